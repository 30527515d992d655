//! S3, W2: a MariaDB replica that has purged an unapplied transaction neither replays nor passes on the later ones.

use crate::forced_repair::run_printed_command;
use anyhow::{Context, Result};
use std::time::Instant;
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::{HEALS, REBUILT, Story, options_of};

/// Loses the primary when one replica has acknowledged rows 1 and 2, and has purged row 1. Returns both nodes.
async fn lose_primary_beside_a_gap() -> Result<(Story, usize, usize)> {
    let (story, primary) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let (cluster, replica, behind) = (&story.cluster, (primary + 1) % 3, (primary + 2) % 3);
    story.insert_ids(primary, 0..1).await?;
    for node in [replica, behind] {
        story.wait_for_count(node, "app.t", 1).await?;
    }
    cluster.kill_node(behind)?;
    story.run_on(replica, "SET sql_log_bin = 0; INSERT INTO app.t VALUES (1), (2)").await?;
    story.insert_ids(primary, 1..2).await?;
    story.run_on(replica, "FLUSH LOCAL RELAY LOGS").await?;
    let index = cluster.node(replica)?.data().join("relay.index");
    let files = std::fs::read_to_string(&index)?;
    let mut newest = files.lines().rev().filter_map(|path| path.rsplit('/').next());
    let (empty, failed) = newest.next().zip(newest.next()).context("the relay log has not rotated")?;
    story.run_on(replica, "FLUSH LOCAL RELAY LOGS").await?;
    story.insert_ids(primary, 2..3).await?;
    cluster.kill_agent(replica)?;
    cluster.kill_node(primary)?;

    // The parallel applier moves its position like this only in a race. The server then purges, and stops at row 2.
    let skip = format!(
        "STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID = no, MASTER_LOG_FILE = 'any.000000', RELAY_LOG_FILE = '{empty}', \
         RELAY_LOG_POS = 4; START SLAVE SQL_THREAD"
    );
    story.run_on(replica, &skip).await?;
    let is_purged = async || std::fs::read_to_string(&index).ok().filter(|files| !files.contains(failed));
    cluster.wait_until(HEALS, "the server purges the relay log", is_purged).await?;
    story.run_on(replica, "STOP SLAVE; SET sql_log_bin = 0; DELETE FROM app.t WHERE id > 0").await?;
    cluster.start_agent(replica)?;
    cluster.start_agent(behind)?;
    story.event(behind, "no longer hold all transactions", Instant::now(), HEALS).await?;
    story.wait_for_output(replica, &["status"], "STOP SLAVE; RESET SLAVE ALL").await?;
    Ok((story, primary, replica))
}

#[tokio::test(flavor = "multi_thread")]
async fn waits_for_the_node_that_has_the_purged_transaction() -> Result<()> {
    let (story, primary, _) = lose_primary_beside_a_gap().await?;
    story.cluster.start_agent(primary)?;
    story.cluster.wait_all_following(2, REBUILT).await?;
    for node in 0..3 {
        story.wait_for_count(node, "app.t", 3).await?;
    }
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_the_advice_opens_a_primary_without_the_unapplied_transactions() -> Result<()> {
    let (story, _, replica) = lose_primary_beside_a_gap().await?;
    story.run_on(replica, "STOP SLAVE; RESET SLAVE ALL").await?;
    run_printed_command(&story, replica, "may be lost").await?;
    let primary = story.cluster.wait_all_following(1, REBUILT).await?.value;
    story.wait_for_count(primary, "app.t", 1).await?;
    story.cluster.end()
}
