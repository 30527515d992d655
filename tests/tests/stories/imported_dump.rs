//! A default `mysqldump` file is loaded on the primary: its GTIDs and its rows are in no binary log.

use anyhow::{Result, ensure};
use std::time::{Duration, Instant};
use xenon_testkit::{Fault, FaultTarget, Sql};
use xenon_tests::{HEALS, REBUILT, STATEMENT_TIMEOUT, Story};

/// Runs the first part of a dump, and returns its session.
async fn begin_import(story: &Story, leader: usize) -> Result<Sql> {
    story.cluster.wait_all_following(2, HEALS).await?;
    let mut session = story.cluster.admin(leader).await?;
    let dump = "SET sql_log_bin = 0; SET GLOBAL gtid_purged = '+11111111-2222-3333-4444-555555555555:1-500'; \
                CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY)";
    session.run(dump, STATEMENT_TIMEOUT).await?;
    Ok(session)
}

async fn finish_import(session: &mut Sql) -> Result<()> {
    session.run("INSERT INTO shop.t VALUES (1), (2), (3); SET sql_log_bin = 1", STATEMENT_TIMEOUT).await
}

async fn ensure_imported(story: &Story, node: usize) -> Result<()> {
    let rows: u64 =
        story.cluster.admin(node).await?.row("SELECT COUNT(*) FROM shop.t", STATEMENT_TIMEOUT).await?;
    ensure!(rows == 3, "node{} has {rows} imported rows", node + 1);
    Ok(())
}

async fn end_with_rebuilt_replicas(story: Story, leader: usize) -> Result<()> {
    for replica in (0..3).filter(|node| *node != leader) {
        story.rebuilt(replica, REBUILT).await?;
        ensure_imported(&story, replica).await?;
    }
    story.wait_for_writes().await?;
    story.end(2, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_replicas_when_the_import_has_ended() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let mut session = begin_import(&story, leader).await?;
    let began = Instant::now();
    let is_reported = async || story.cluster.status((leader + 1) % 3).await.ok()?.repair;
    story.cluster.wait_until(HEALS, "the import is reported", is_reported).await?;
    println!("reported after {:?}", began.elapsed());
    story.wait_for_output(leader, &["status"], "a dump was imported").await?;
    story.warning((leader + 1) % 3, "may still be importing", began, HEALS).await?;
    finish_import(&mut session).await?;
    end_with_rebuilt_replicas(story, leader).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_replicas_that_cannot_reconnect() -> Result<()> {
    let (story, leader) = Story::quiet(3).await?;
    let mut session = begin_import(&story, leader).await?;
    finish_import(&mut session).await?;
    let senders = "SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%'";
    for id in session.rows::<u64>(senders, STATEMENT_TIMEOUT).await? {
        session.run(&format!("KILL {id}"), STATEMENT_TIMEOUT).await?;
    }
    let has_no_replica = async || {
        let (_, _, replicas) = story.cluster.status(leader).await.ok()?.mysql.semi_sync_source?;
        (replicas == 0).then_some(())
    };
    story.cluster.wait_until(HEALS, "no replica is connected", has_no_replica).await?;
    // This commit blocks CLONE until the agent restarts mysqld, and must never be acknowledged.
    let write = session.run("UPDATE shop.t SET id = 4 WHERE id = 3", HEALS).await;
    ensure!(write.is_err(), "a commit was acknowledged without a replica");
    story.rebuilt((leader + 1) % 3, REBUILT).await?;
    end_with_rebuilt_replicas(Story::of(story.cluster).await?, leader).await
}

#[tokio::test(flavor = "multi_thread")]
async fn keeps_the_only_copy_after_a_failover() -> Result<()> {
    let (mut story, leader) = Story::begin(3).await?;
    finish_import(&mut begin_import(&story, leader).await?).await?;
    let killed = story.strike(Fault::Kill(leader, FaultTarget::Both)).await?;
    story.wait_for_recovery(Instant::now(), HEALS).await?;
    story.heal(killed).await?;
    story.warning(leader, "only copy", Instant::now(), HEALS).await?;
    // Any other INVALID node is rebuilt after ten seconds.
    tokio::time::sleep(Duration::from_secs(13)).await;
    ensure!(story.cluster.status(leader).await?.job.is_none(), "a rebuild has begun");
    ensure_imported(&story, leader).await?;
    story.wait_for_output(leader, &["status"], "only copy").await?;

    let endpoint = story.cluster.node(leader)?.endpoint;
    ensure!(story.xenoncli(leader, &["rebuild", &endpoint]).await?.status.success());
    story.rebuilt(leader, REBUILT).await?;
    story.end(2, Vec::new()).await.map(drop)
}
