//! V9, F2: a replica whose agent misses a failover receives the next marker behind transactions that no leader has.

use anyhow::{Result, ensure};
use std::time::Instant;
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, options_of, slow_election_options};

const ACKNOWLEDGED: &str = "app.t WHERE v = 'acknowledged'";

/// Kills the primary's server when only `absent` has received an update. Commits wait for two replicas.
async fn crash_with_tail(story: &mut Story, primary: usize, absent: usize) -> Result<()> {
    let mut writer = story.cluster.admin(primary).await?;
    let others: Vec<usize> = (0..5).filter(|node| ![primary, absent].contains(node)).collect();
    // These agents would restart their receivers.
    let mut stopped = Vec::new();
    for node in &others {
        stopped.push(story.strike(Fault::Stop(*node, FaultTarget::Agent)).await?);
    }
    let stops = others.iter().map(|node| story.run_on(*node, "STOP REPLICA IO_THREAD"));
    futures_util::future::try_join_all(stops).await?;
    let update = tokio::spawn(async move { writer.run("UPDATE app.t SET v = 'tail'", HEALS).await });
    story.wait_for_count(absent, "app.t WHERE v = 'tail'", 1).await?;
    stopped.push(story.strike(Fault::Kill(primary, FaultTarget::Mysqld)).await?);
    ensure!(update.await?.is_err(), "the update was acknowledged");
    for fault in stopped {
        story.heal(fault).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rewound_commit_does_not_return_with_the_fifth_voter() -> Result<()> {
    let (mut story, first) = Story::quiet_on(LocalCluster::create(slow_election_options(5)?)?).await?;
    story.run_on(first, "CREATE TABLE app.t (id INT PRIMARY KEY, v TEXT)").await?;
    story.run_on(first, "INSERT INTO app.t VALUES (1, 'first')").await?;
    for node in 0..5 {
        story.wait_for_count(node, "app.t", 1).await?;
    }
    let absent = (first + 1) % 5;
    let absence = story.strike(Fault::Kill(absent, FaultTarget::Agent)).await?;
    crash_with_tail(&mut story, first, absent).await?;

    let successor = async || story.cluster.leader().await.filter(|leader| *leader != first);
    let second = story.cluster.wait_until(HEALS, "another node leads", successor).await?.value;
    story.run_on(second, "UPDATE app.t SET v = 'acknowledged'").await?;
    story.wait_for_count(absent, ACKNOWLEDGED, 1).await?;

    // The next election needs the vote of the returning node, which has more transactions than the others.
    let mut lost = Vec::new();
    for node in [second, first] {
        lost.push(story.strike(Fault::Kill(node, FaultTarget::Both)).await?);
    }
    let returned = Instant::now();
    story.heal(absence).await?;
    let third = story.cluster.wait_for_leader(HEALS).await?.value;
    ensure!(third != absent, "the node with the tail leads");
    story.event(absent, "1 errant transaction", returned, HEALS).await?;

    for fault in lost {
        story.heal(fault).await?;
    }
    story.rebuilt(absent, HEALS).await?;
    story.cluster.wait_all_following(4, HEALS).await?;
    for node in 0..5 {
        let value: String =
            story.cluster.admin(node).await?.row("SELECT v FROM app.t", STATEMENT_TIMEOUT).await?;
        ensure!(value == "acknowledged", "node{} has '{value}'", node + 1);
    }
    story.add_clients(1).await?;
    story.wait_for_writes().await?;
    story.end(4, Vec::new()).await?;
    Ok(())
}

/// MariaDB's replicas resume by position, so they would never receive a write that precedes their last marker.
#[tokio::test(flavor = "multi_thread")]
async fn a_mariadb_replica_does_not_lead_with_a_local_write_before_the_marker() -> Result<()> {
    let (mut story, first) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let absent = (first + 1) % 3;
    story.insert_ids(first, 0..1).await?;
    story.wait_for_count(absent, "app.t", 1).await?;
    let absence = story.strike(Fault::Kill(absent, FaultTarget::Agent)).await?;
    story.run_on(absent, "INSERT INTO app.t VALUES (100)").await?;
    let term = story.cluster.status(first).await?.view_id;
    let crash = story.strike(Fault::Kill(first, FaultTarget::Mysqld)).await?;
    story.heal(crash).await?;
    story.wait_for_status(first, "is in the next term", |status| status.view_id > term).await?;
    let second = story.cluster.wait_for_leader(HEALS).await?.value;
    story.insert_ids(second, 1..2).await?;
    story.wait_for_count(absent, "app.t", 3).await?;

    let loss = story.strike(Fault::Kill(second, FaultTarget::Both)).await?;
    story.heal(absence).await?;
    let third = story.cluster.wait_for_leader(HEALS).await?.value;
    ensure!(third != absent, "the node with the local write leads");
    story.heal(loss).await?;
    story.rebuilt(absent, HEALS).await?;
    for node in 0..3 {
        story.wait_for_count(node, "app.t", 2).await?;
    }
    story.cluster.end()
}
