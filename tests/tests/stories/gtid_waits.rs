//! Clients that wait in MariaDB's `MASTER_GTID_WAIT()` must not keep a replica from replicating.

use anyhow::{Result, ensure};
use std::time::Duration;
use tokio::task::JoinSet;
use xenon_testkit::{Executables, Flavor, LocalCluster, Options, Signal};
use xenon_tests::{HEALS, Story, strike};

/// Waits for a GTID that no test reaches. `DO` hides the error of an interrupted query.
const ENDLESS_WAIT: &str = "DO MASTER_GTID_WAIT('0-1-999999999999999999')";
const WAITING: &str = "information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting in MASTER_GTID_WAIT%'";
const CLIENT_TIMEOUT: Duration = Duration::from_secs(600);

async fn begin() -> Result<(Story, usize)> {
    let base = xenon_testkit::require_server(Flavor::MariaDb)?;
    let cluster = LocalCluster::create(Options::new(3, base, Executables::find()?))?;
    let (story, leader) = Story::quiet_on(cluster).await?;
    story.insert_ids(leader, 0..1).await?;
    story.cluster.wait_for_replication(leader, HEALS).await?;
    Ok((story, leader))
}

/// Starts eight clients that wait once.
async fn start_readers(story: &Story, node: usize) -> Result<JoinSet<Result<()>>> {
    const READERS: u64 = 8;
    let mut readers = JoinSet::new();
    for _ in 0..READERS {
        let mut sql = story.cluster.admin(node).await?;
        readers.spawn(async move { sql.run(ENDLESS_WAIT, CLIENT_TIMEOUT).await });
    }
    story.wait_for_count(node, WAITING, READERS).await?;
    Ok(readers)
}

/// Reconnects and waits again after every error. Ends only with a failure.
async fn keep_waiting(story: &Story, node: usize) -> Result<()> {
    loop {
        let mut sql = story.cluster.admin(node).await?;
        let outcome = sql.run(ENDLESS_WAIT, CLIENT_TIMEOUT).await;
        ensure!(outcome.is_err(), "a repeated wait succeeded without its transaction");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failover_leaves_waiting_readers_alone() -> Result<()> {
    let (story, first) = begin().await?;
    let mut replicas = Vec::new();
    for node in [(first + 1) % 3, (first + 2) % 3] {
        replicas.push((node, start_readers(&story, node).await?));
    }
    // The old primary stays down, so every commit needs the remaining replica.
    let mysqld = story.cluster.mysqld(first)?;
    story.cluster.kill_agent(first)?;
    strike(mysqld, Signal::KILL)?;

    let second = story.cluster.wait_for_leader(HEALS).await?.value;
    story.insert_ids(second, 1..2).await?;
    for (node, readers) in replicas.iter_mut().filter(|(node, _)| *node != second) {
        story.wait_for_count(*node, "app.t", 2).await?;
        ensure!(readers.try_join_next().is_none(), "a reader was interrupted needlessly");
    }
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn local_flush_is_removed_although_readers_keep_waiting() -> Result<()> {
    let (story, leader) = begin().await?;
    let replica = (leader + 1) % 3;
    let server = story.cluster.status(replica).await?.mysqld.pid;
    let readers = start_readers(&story, replica).await?;

    story.run_on(replica, "FLUSH HOSTS").await?;
    story.insert_ids(leader, 1..2).await?;
    tokio::select! {
        applied = story.wait_for_count(replica, "app.t", 2) => applied?,
        failed = keep_waiting(&story, replica) => failed?,
    }
    let outcomes = readers.join_all().await;
    ensure!(outcomes.iter().all(Result::is_err), "a wait succeeded without its transaction");
    ensure!(story.cluster.status(replica).await?.mysqld.pid == server, "the replica was restarted");
    story.cluster.end()
}
