//! L7: servers that keep their connections and accept no new ones.

use anyhow::{Context, Result, ensure};
use std::time::Instant;
use xenon_testkit::{FirewallRule, Flavor, LocalCluster, Sql};
use xenon_tests::{HEALS, Story, on_hosts, options_of};

async fn wait_for_primary(story: &Story, is_wanted: impl Fn(usize) -> bool) -> Result<usize> {
    let found = async || story.cluster.leader().await.filter(|leader| is_wanted(*leader));
    Ok(story.cluster.wait_until(HEALS, "the primary changes", found).await?.value)
}

#[test]
fn a_primary_that_accepts_no_connections_is_replaced_and_not_chosen_again() -> Result<()> {
    on_hosts(3, async |story, closed| {
        let network = story.cluster.network().context("the network")?;
        let began = Instant::now();
        network.close_ports(&[(closed, story.cluster.node(closed)?.mysql_port)])?;
        let second = wait_for_primary(&story, |leader| leader != closed).await?;
        println!("replaced after {:?}", began.elapsed());
        story.wait_for_output(second, &["status"], "new logins to the server of").await?;

        story.cluster.stop_agent(second, HEALS)?;
        ensure!(wait_for_primary(&story, |leader| leader != second).await? != closed);
        story.cluster.start_agent(second)?;
        network.close_ports(&[])?;
        story.wait_for_writes().await?;
        story.end(2, Vec::new()).await.map(drop)
    })
}

#[test]
fn nightly_a_primary_that_no_replica_reaches_is_replaced() -> Result<()> {
    on_hosts(3, async |story, old| {
        let network = story.cluster.network().context("the network")?;
        let port = story.cluster.node(old)?.mysql_port;
        let began = Instant::now();
        network.wall(&[1, 2].map(|step| FirewallRule { from: (old + step) % 3, to: old, port }))?;
        wait_for_primary(&story, |leader| leader != old).await?;
        println!("replaced after {:?}", began.elapsed());
        network.wall(&[])?;
        story.wait_for_writes().await?;
        story.end_with_returned(old).await.map(drop)
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn exhausted_connections_are_reported_and_cause_no_handover() -> Result<()> {
    let (story, primary) = Story::quiet(2).await?;
    let node = story.cluster.node(primary)?;
    let mut admin = story.cluster.admin(primary).await?;
    let mut clients = Vec::new();
    for _ in 0..10 {
        clients.push(Sql::connect(&node, &story.cluster.accounts().app).await?);
    }
    admin.run("SET GLOBAL max_connections = 10", HEALS).await?;
    story.warning(1 - primary, "has no free connection", Instant::now(), HEALS).await?;
    admin.run("SET GLOBAL max_connections = 100", HEALS).await?;
    story.wait_for_output(primary, &["status"], "HEALTHY").await?;
    ensure!(story.cluster.leader().await == Some(primary));
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_logins_leave_nothing_in_the_error_log_of_mariadb() -> Result<()> {
    let mut options = options_of(Flavor::MariaDb, 2)?;
    options.server_lines.push("userstat=1".to_owned());
    let (story, primary) = Story::quiet_on(LocalCluster::create(options)?).await?;
    let replica = 1 - primary;
    let logins = "information_schema.USER_STATISTICS WHERE USER = 'repl' AND TOTAL_CONNECTIONS >= 5";
    story.wait_for_count(replica, logins, 1).await?;
    let log = std::fs::read_to_string(story.cluster.node(replica)?.server_log())?;
    // The formation and the check of the account may each log in once.
    ensure!(log.matches("user: 'repl'").count() <= 2, "{log}");
    story.cluster.end()
}
