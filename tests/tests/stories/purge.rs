//! Every node purges the binary logs that no member needs. Logs are retained for an absent member for a limited time.

use anyhow::{Context, Result, ensure};
use std::time::Instant;
use xenon_api::{BackupOptions, JobState, NodeStatus, Request};
use xenon_election::Rejoin;
use xenon_testkit::{Flavor, LocalCluster, Options, Signal};
use xenon_tests::{
    COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, Story, options, skip_without_pause_support, strike,
};

/// Small files, and a round every 300 ms.
fn purging(nodes: usize, wait_ms: u64) -> Result<Options> {
    let mut options = options(nodes)?;
    options.server_lines.push("max-binlog-size = 4096".to_owned());
    let key = |name: &str, value: u64| ("raft".to_owned(), name.to_owned(), value.into());
    options.agent_keys.extend([key("purge-binlog-interval", 300), key("purge-binlog-wait", wait_ms)]);
    Ok(options)
}

/// A day: longer than any story.
const DAY_MS: u64 = 86_400_000;

async fn send_request(story: &Story, node: usize, request: Request) -> Result<()> {
    let endpoint = story.cluster.node(node)?.endpoint;
    story.cluster.caller().demand(&endpoint, request, STATEMENT_TIMEOUT).await.map(drop)
}

/// Waits until the node has purged more files.
async fn wait_for_purge(story: &Story, node: usize) -> Result<()> {
    let before = story.cluster.status(node).await?.purge;
    let now = story
        .wait_for_status(node, "binlogs are purged", |status| {
            let purge = &status.purge;
            // What was held goes a few files at a time.
            purge.purged_files > before.purged_files + 3 && purge.oldest != before.oldest && purge.files < 100
        })
        .await?;
    ensure!(now.purge.on, "{:?}", now.purge);
    Ok(())
}

/// Checks that the node retains binary logs for the absent `holder`.
async fn holds(story: &Story, node: usize, holder: usize) -> Result<()> {
    expect_retention(story, node, holder, "it is gone").await
}

/// Checks that the node retains binary logs for `holder`, with this reason.
async fn expect_retention(story: &Story, node: usize, holder: usize, why: &str) -> Result<()> {
    let id = story.cluster.node(holder)?.id();
    // Wait for several purge rounds, because each uses the positions from the round before.
    let held = |status: &NodeStatus| {
        let mut holds = status.purge.held_by.iter();
        holds.any(|hold| hold.node == id && hold.why.contains(why) && hold.for_s >= 2)
    };
    let mut before = story.wait_for_status(node, "binlogs are held", held).await?.purge;
    let accumulate = async || {
        let now = story.cluster.status(node).await.ok().filter(held)?.purge;
        // Files that the holder does not need may still be purged.
        if now.purged_files != before.purged_files || now.oldest != before.oldest {
            before = now;
            return None;
        }
        (now.files > before.files + 10).then_some(())
    };
    story.cluster.wait_until(HEALS, "binlogs accumulate and none is purged", accumulate).await.map(drop)
}

const EXPIRY: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN \
     ('binlog_expire_logs_auto_purge', 'binlog_expire_logs_seconds', 'expire_logs_days')";

#[tokio::test(flavor = "multi_thread")]
async fn purges_all_nodes_but_retains_logs_for_absent_replica() -> Result<()> {
    let (story, leader) = Story::begin_with(purging(3, DAY_MS)?, COMES_UP).await?;
    let (replica, other) = ((leader + 1) % 3, (leader + 2) % 3);
    for node in 0..3 {
        wait_for_purge(&story, node).await?;
        let mut sql = story.cluster.admin(node).await?;
        let by_itself: Vec<(String, String)> = sql.rows(EXPIRY, STATEMENT_TIMEOUT).await?;
        let switch = by_itself.iter().find(|(name, _)| name == "binlog_expire_logs_auto_purge");
        // Before 8.0.29 the age itself is the switch.
        let is_off = switch.map_or_else(
            || by_itself.iter().all(|(_, age)| age.parse() == Ok(0.0)),
            |(_, switched)| switched == "OFF",
        );
        ensure!(is_off, "the server of node{} does not purge by itself", node + 1);
    }

    send_request(&story, replica, Request::MysqlShutdown).await?;
    for node in [leader, other] {
        holds(&story, node, replica).await?;
    }
    send_request(&story, replica, Request::MysqlStart).await?;
    for node in 0..3 {
        wait_for_purge(&story, node).await?;
    }

    // Switched off on one node, by an operator: only there.
    send_request(&story, other, Request::PurgeBinlog { on: false }).await?;
    story.wait_for_status(other, "purging is off", |status| !status.purge.on).await?;
    for node in [leader, replica] {
        wait_for_purge(&story, node).await?;
    }
    let mut sql = story.cluster.admin(other).await?;
    let first = async |sql: &mut xenon_testkit::Sql| -> Result<String> {
        // With a third column since 8.0.
        let files: Vec<mysql_async::Row> = sql.rows("SHOW BINARY LOGS", STATEMENT_TIMEOUT).await?;
        files.first().and_then(|file| file.get(0)).context("a binlog")
    };
    let oldest = first(&mut sql).await?;
    wait_for_purge(&story, leader).await?;
    ensure!(first(&mut sql).await? == oldest, "nothing goes on node{}", other + 1);
    send_request(&story, other, Request::PurgeBinlog { on: true }).await?;
    wait_for_purge(&story, other).await?;
    ensure!(story.cluster.status(replica).await?.job.is_none(), "the replica needed a rebuild");
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_keeps_logs_back_to_the_newest_backup() -> Result<()> {
    let (story, leader) = Story::begin_with(purging(2, DAY_MS)?, COMES_UP).await?;
    let cluster = &story.cluster;
    let back_up = async |node: usize| {
        let to = cluster.node(node)?.dir.join("backup").display().to_string();
        send_request(&story, node, Request::Backup(BackupOptions { to, throttle_mib_s: None })).await?;
        let has_ended = async || cluster.status(node).await.ok()?.job.filter(|job| !job.is_active());
        let job = cluster.wait_until(REBUILT, "the backup ends", has_ended).await?.value;
        ensure!(job.state == JobState::Done, "{job:?}");
        Ok(())
    };
    back_up(1 - leader).await?;
    for node in 0..2 {
        cluster.kill_agent(node)?;
    }
    for node in 0..2 {
        cluster.start_agent(node)?;
    }
    let mut oldest = Vec::new();
    for node in 0..2 {
        let is_purging = |status: &NodeStatus| status.purge.files > 0 && status.purge.waits.is_none();
        let mut purge = story.wait_for_status(node, "purge rounds run", is_purging).await?.purge;
        for _round in 0..3 {
            let has_more = |status: &NodeStatus| is_purging(status) && status.purge.files > purge.files;
            purge = story.wait_for_status(node, "binlogs accumulate", has_more).await?.purge;
        }
        // This flag also requires that the backup contains all of gtid_purged.
        ensure!(purge.held_for_backup, "{purge:?}");
        oldest.push(purge.oldest);
    }
    back_up(leader).await?;
    for (node, oldest) in oldest.iter().enumerate() {
        let has_moved = |status: &NodeStatus| status.purge.oldest != *oldest && status.purge.held_for_backup;
        story.wait_for_status(node, "the hold moves to the new backup", has_moved).await?;
    }
    story.end(1, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_expired_retention_warns_and_requires_rebuild() -> Result<()> {
    let (story, leader) = Story::begin_with(purging(3, 6_000)?, COMES_UP).await?;
    let (replica, other) = ((leader + 1) % 3, (leader + 2) % 3);
    story.rejoin(Rejoin::Ask).await?;
    wait_for_purge(&story, leader).await?;
    let at = Instant::now();
    send_request(&story, replica, Request::MysqlShutdown).await?;
    let id = story.cluster.node(replica)?.id();
    holds(&story, leader, replica).await?;
    for node in [leader, other] {
        story.warning(node, "binlogs are kept for it for", at, HEALS).await?;
        story.event(node, &format!("{id} has not reported its GTID set"), at, HEALS).await?;
    }
    let warned = at.elapsed();
    for node in [leader, other] {
        story.warning(node, "longer than raft.purge-binlog-wait", at, HEALS).await?;
        wait_for_purge(&story, node).await?;
    }
    println!("warned after {warned:?}, let go after {:?}", at.elapsed());
    send_request(&story, replica, Request::MysqlStart).await?;
    story.warning(replica, "this node needs a rebuild", at, HEALS).await?;
    // A MariaDB server does not say what it has purged.
    let lacks = match story.cluster.base().flavor {
        Flavor::MySql => "lacks transactions whose binlogs are purged here",
        Flavor::MariaDb => "answers, lacks transactions, and has executed nothing new",
    };
    story.warning(leader, &format!("{id} {lacks}"), at, HEALS).await?;
    // It does not hold anything any more.
    wait_for_purge(&story, leader).await?;
    // The short time limit also applies to the rebuild, which can take longer.
    send_request(&story, leader, Request::PurgeBinlog { on: false }).await?;
    story.rejoin(Rejoin::Auto).await?;
    story.rebuilt(replica, REBUILT).await?;
    send_request(&story, leader, Request::PurgeBinlog { on: true }).await?;
    wait_for_purge(&story, leader).await?;
    wait_for_purge(&story, replica).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// A copy is as old as its beginning: what was committed since then must still be there when the node follows.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_retains_logs_during_rebuild() -> Result<()> {
    if skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin_with(purging(3, DAY_MS)?, COMES_UP).await?;
    let (rebuilt, other) = ((leader + 1) % 3, (leader + 2) % 3);
    wait_for_purge(&story, leader).await?;
    story.pause_at(rebuilt, "verify")?;
    story.begin_rebuild(rebuilt, None).await?;
    story.wait_for_pause(rebuilt, "verify").await?;
    // The old server still replicates, so only the rebuild retains the logs.
    for node in [leader, other] {
        expect_retention(&story, node, rebuilt, "it is being rebuilt").await?;
    }
    story.pause_at(rebuilt, "")?;
    let job = story.rebuilt(rebuilt, REBUILT).await?;
    ensure!(job.tries == 1, "it has found all that its copy lacked: {job:?}");
    for node in 0..3 {
        wait_for_purge(&story, node).await?;
    }
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_retains_logs_for_idle_node_across_failover() -> Result<()> {
    let cluster = LocalCluster::create(purging(3, DAY_MS)?)?;
    let leader = cluster.serve(COMES_UP).await?;
    // Nobody has written yet, so that no binlog is gone that a fresh node needs.
    let idle = cluster.add_node()?;
    cluster.start_agent(idle)?;
    cluster.wait_for_agents(COMES_UP).await?;
    let nodes = vec![cluster.node(idle)?.id()];
    let request = Request::ClusterAdd { nodes, idle: true };
    cluster.caller().demand(&cluster.node(leader)?.endpoint, request, HEALS).await?;
    cluster.wait_all_following(3, HEALS).await?;
    let story = Story::of(cluster).await?;
    for node in 0..4 {
        wait_for_purge(&story, node).await?;
    }

    send_request(&story, idle, Request::MysqlShutdown).await?;
    holds(&story, leader, idle).await?;
    let killed = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.wait_for_recovery(killed, HEALS).await?;
    let new = story.cluster.wait_for_leader(HEALS).await?.value;
    // Whoever leads now knows for whom to keep what.
    holds(&story, new, idle).await?;
    send_request(&story, idle, Request::MysqlStart).await?;
    wait_for_purge(&story, new).await?;
    wait_for_purge(&story, idle).await?;
    Ok(())
}
