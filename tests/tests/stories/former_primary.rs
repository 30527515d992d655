//! A former primary shows no outdated or rejected rows (L8, W1), and a crash costs it a rewind instead of a copy.

use anyhow::{Result, ensure};
use std::time::{Duration, Instant};
use xenon_api::NodeState;
use xenon_election::Rejoin;
use xenon_testkit::{Direction, Fault, FaultTarget, Flavor, Reach, Signal};
use xenon_tests::client_port::{connect, run, value};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, create_on_hosts, options_of, strike, wait_for_success};

const INIT_CONNECT: &str = "DO 'kept'";

#[test]
fn on_mariadb() -> Result<()> {
    run_cases(Flavor::MariaDb)
}

#[test]
fn nightly_on_mysql() -> Result<()> {
    run_cases(Flavor::MySql)
}

fn run_cases(flavor: Flavor) -> Result<()> {
    let mut options = options_of(flavor, 3)?;
    options.has_client_ports = true;
    options.server_lines.push(format!("init-connect=\"{INIT_CONNECT}\""));
    create_on_hosts(options, async |cluster| {
        let (story, leader) = Story::quiet_on(cluster).await?;
        story.rejoin(Rejoin::Ask).await?;
        story.run_on(leader, "CREATE TABLE app.undone (id INT PRIMARY KEY)").await?;
        story.run_on(leader, "CREATE TABLE app.not_undone (id INT PRIMARY KEY) ENGINE = MyISAM").await?;
        paused_port_reads_current_rows(&story).await?;
        crash_while_cut_off_is_rewound(&story).await?;
        rejected_tail_admits_no_application(&story).await?;
        unchecked_tail_admits_no_application(&story).await
    })
}

async fn settled_leader(story: &Story) -> Result<usize> {
    let leader = story.cluster.wait_all_following(2, HEALS).await?.value;
    for node in 0..3 {
        let is_certain =
            async || story.cluster.status(node).await.ok()?.possible_loss.is_none().then_some(());
        story.cluster.wait_until(HEALS, "no node is in doubt", is_certain).await?;
    }
    Ok(leader)
}

async fn successor_of(story: &Story, old: usize) -> Result<usize> {
    let find = async || {
        for node in [(old + 1) % 3, (old + 2) % 3] {
            if story.cluster.status(node).await.ok()?.takes_writes() {
                return Some(node);
            }
        }
        None
    };
    Ok(story.cluster.wait_until(HEALS, "another primary opens", find).await?.value)
}

async fn paused_port_reads_current_rows(story: &Story) -> Result<()> {
    const COUNT: &str = "SELECT COUNT(*) FROM undone";
    let old = settled_leader(story).await?;
    let mut session = connect(&story.cluster, &story.cluster.node(old)?.clients(), false).await?;
    ensure!(value::<u32>(&mut session, COUNT).await? == 0);
    let paused = story.strike(Fault::Stop(old, FaultTarget::Agent)).await?;
    story.run_on(successor_of(story, old).await?, "INSERT INTO app.undone VALUES (1)").await?;
    // The first poll sends the query, so the port finds it as soon as it continues.
    let (count, healed) = tokio::join!(biased; value::<u32>(&mut session, COUNT), story.cluster.heal(paused));
    healed?;
    ensure!(count? == 1, "the read is stale");
    Ok(())
}

/// Cuts the primary off, lets it log an insert, and kills its mysqld. Heals the network once the node reports its wait.
async fn crash_with_tail(story: &Story, table: &str) -> Result<usize> {
    let old = settled_leader(story).await?;
    let mut writer = story.cluster.admin(old).await?;
    let mut watcher = story.cluster.admin(old).await?;
    let cut = story.strike(Fault::Cut(old, Direction::Both, Reach::Nodes)).await?;
    let insert = format!("INSERT INTO app.{table} VALUES (2)");
    let commit = tokio::spawn(async move { writer.run(&insert, HEALS).await });
    let waiting =
        "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'";
    while watcher.row::<(u32,)>(waiting, STATEMENT_TIMEOUT).await? == (0,) {
        ensure!(!commit.is_finished(), "the insert did not wait: {:?}", commit.await);
    }
    let killed = story.strike(Fault::Kill(old, FaultTarget::Mysqld)).await?;
    ensure!(commit.await?.is_err(), "the insert was acknowledged");
    successor_of(story, old).await?;
    story.warning(old, "stays down until this node reaches the cluster", killed.at, HEALS).await?;
    // The partition outlasts the time that the node allows for an election.
    tokio::time::sleep_until((killed.at + Duration::from_secs(4)).into()).await;
    story.cluster.heal(cut).await?;
    Ok(old)
}

async fn crash_while_cut_off_is_rewound(story: &Story) -> Result<()> {
    let began = Instant::now();
    let old = crash_with_tail(story, "undone").await?;
    story.event(old, "rewound: ", began, HEALS).await?;
    settled_leader(story).await?;
    let rows: Vec<(u32,)> = story
        .cluster
        .admin(old)
        .await?
        .rows("SELECT id FROM app.undone WHERE id = 2", STATEMENT_TIMEOUT)
        .await?;
    ensure!(rows.is_empty(), "the tail is still there");
    Ok(())
}

async fn rejected_tail_admits_no_application(story: &Story) -> Result<()> {
    let old = crash_with_tail(story, "not_undone").await?;
    let address = story.cluster.status(old).await?.mysql.address;
    let read =
        async || run(&mut connect(&story.cluster, &address, false).await?, "SELECT * FROM not_undone").await;
    let is_admitted = async || {
        let is_invalid = story.cluster.status(old).await.ok()?.state == NodeState::Invalid;
        let has_read = read().await.is_ok();
        (is_invalid || has_read).then_some(has_read)
    };
    let was_admitted = story.cluster.wait_until(HEALS, "the node is INVALID", is_admitted).await?.value;
    ensure!(!was_admitted, "an application has read the rejected row");
    let (init_connect,): (String,) =
        story.cluster.admin(old).await?.row("SELECT @@init_connect", STATEMENT_TIMEOUT).await?;
    ensure!(init_connect.ends_with(INIT_CONNECT), "{init_connect}");

    let rebuilt = story.xenoncli(old, &["mysql", "rebuildme", "--force"]).await?;
    ensure!(rebuilt.status.success(), "{rebuilt:?}");
    settled_leader(story).await?;
    wait_for_success(&story.cluster, HEALS, "the rebuilt server admits applications", read).await
}

/// No rewind is possible after a shutdown, so the server starts while it is still cut off.
async fn unchecked_tail_admits_no_application(story: &Story) -> Result<()> {
    let old = settled_leader(story).await?;
    let before = story.cluster.status(old).await?;
    let read = async || {
        run(&mut connect(&story.cluster, &before.mysql.address, false).await?, "SELECT * FROM undone").await
    };
    let cut = story.strike(Fault::Cut(old, Direction::Both, Reach::Nodes)).await?;
    strike(story.cluster.mysqld(old)?, Signal::TERM)?;
    story
        .wait_for_status(old, "mysqld has restarted", |it| {
            it.mysqld.starts > before.mysqld.starts && it.mysql.alive
        })
        .await?;
    ensure!(read().await.is_err(), "an application can read rows that the cluster may have rejected");
    story.cluster.heal(cut).await?;
    wait_for_success(&story.cluster, HEALS, "the server admits applications once it follows", read).await
}
