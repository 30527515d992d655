//! A `FLUSH` or an `ANALYZE` on a MariaDB replica is removed from its binary log. That must not take transactions away
//! from a reader or a member that is behind, nor hide a row.

use anyhow::{Result, ensure};
use std::process::Command;
use xenon_election::Rejoin;
use xenon_testkit::{Flavor, LocalCluster, Sql};
use xenon_tests::{HEALS, Story, options_of};

/// Starts a cluster with one row. Automatic rebuilds are off, so they cannot hide a failure.
async fn start() -> Result<(Story, usize)> {
    let (story, leader) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    story.rejoin(Rejoin::Ask).await?;
    story.insert_ids(leader, 0..1).await?;
    for node in 0..3 {
        story.wait_for_count(node, "app.t", 1).await?;
    }
    Ok((story, leader))
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_member_catches_up_from_a_flushed_replica_after_the_primary_is_lost() -> Result<()> {
    let (story, leader) = start().await?;
    let (flushed, behind) = ((leader + 1) % 3, (leader + 2) % 3);
    story.cluster.kill_node(behind)?;
    story.insert_ids(leader, 1..20).await?;
    story.wait_for_count(flushed, "app.t", 20).await?;
    let mut application = Sql::connect(&story.cluster.node(flushed)?, &story.cluster.accounts().app).await?;
    application.run("ANALYZE TABLE app.t PERSISTENT FOR ALL", HEALS).await?;
    story.insert_ids(leader, 20..30).await?;
    story.wait_for_count(flushed, "app.t", 30).await?;
    let maintenance = "FLUSH PRIVILEGES; FLUSH LOCAL BINARY LOGS; OPTIMIZE TABLE app.t; REPAIR TABLE app.t";
    story.run_on(flushed, maintenance).await?;
    story.insert_ids(leader, 30..40).await?;
    story.wait_for_count(flushed, "app.t", 40).await?;
    let log = read_binary_log(&story, flushed)?;
    ensure!(log.matches("### INSERT INTO `app`.`t`").count() == 40 && !log.contains("ANALYZE"), "{log}");
    // A replica whose applier is blocked soon after it joins has not created the replication account yet.
    let user = story.cluster.accounts().replication.user;
    story.run_on(flushed, &format!("SET sql_log_bin = 0; DROP USER IF EXISTS '{user}'@'%'")).await?;

    story.cluster.kill_node(leader)?;
    let has_no_leader =
        async || story.cluster.status(flushed).await.ok().filter(|status| status.leader.is_none());
    story.cluster.wait_until(HEALS, "the replica has lost its leader", has_no_leader).await?;
    story.cluster.start_agent(behind)?;
    story.wait_for_count(behind, "app.t", 40).await?;
    let primary = story.cluster.wait_all_following(1, HEALS).await?.value;
    story.insert_ids(primary, 40..41).await?;
    story.cluster.start_agent(leader)?;
    for node in 0..3 {
        story.wait_for_count(node, "app.t", 41).await?;
    }
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn row_written_during_or_after_the_reset_makes_the_replica_invalid() -> Result<()> {
    let (story, leader) = start().await?;
    let replica = (leader + 1) % 3;
    let (mut gate, mut writer) = (story.cluster.admin(replica).await?, story.cluster.admin(replica).await?);
    gate.run("DO GET_LOCK('gate', 0)", HEALS).await?;
    let insert = writer.run("INSERT INTO app.t VALUES (100 + GET_LOCK('gate', 600))", 3 * HEALS);
    let flush = async {
        let sessions = "information_schema.PROCESSLIST WHERE STATE =";
        story.wait_for_count(replica, &format!("{sessions} 'User lock'"), 1).await?;
        story.run_on(replica, "FLUSH HOSTS").await?;
        // The agent has decided on the reset, and waits for the running INSERT.
        story.wait_for_count(replica, &format!("{sessions} 'Waiting for backup lock'"), 1).await?;
        gate.run("DO RELEASE_LOCK('gate')", HEALS).await
    };
    tokio::try_join!(insert, flush)?;
    expect_errant_row(&story, replica).await?;

    // On an idle cluster, the row gets the GTID that the removed FLUSH had.
    let replica = (leader + 2) % 3;
    story.run_on(replica, "FLUSH HOSTS").await?;
    story.wait_for_count(replica, "DUAL WHERE @@gtid_binlog_pos = @@gtid_slave_pos", 1).await?;
    story.run_on(replica, "INSERT INTO app.t VALUES (200)").await?;
    expect_errant_row(&story, replica).await?;
    story.cluster.end()
}

/// Reads a server's whole binary log through the server, as change data capture does.
fn read_binary_log(story: &Story, node: usize) -> Result<String> {
    let node = story.cluster.node(node)?;
    let admin = story.cluster.accounts().admin;
    let mut command = Command::new(story.cluster.base().client("mysqlbinlog"));
    command.args([
        "--no-defaults",
        "--read-from-remote-server",
        "--to-last-log",
        "--verbose",
        "binlog.000001",
    ]);
    command.arg(format!("--socket={}", node.socket().display())).arg(format!("--user={}", admin.user));
    let output = command.env("MYSQL_PWD", &admin.password).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

async fn expect_errant_row(story: &Story, node: usize) -> Result<()> {
    let is_errant = async || story.cluster.status(node).await.ok().filter(|status| !status.errant.is_empty());
    story.cluster.wait_until(HEALS, "the row is errant", is_errant).await.map(drop)
}
