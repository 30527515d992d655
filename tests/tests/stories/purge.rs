//! Binlog purge: what nobody can need goes on every node, a member that is gone holds it for a while, and is told before and
//! after it holds it no more.

use anyhow::{Context, Result, ensure};
use std::time::Instant;
use xenon_api::{NodeStatus, Request};
use xenon_election::Rejoin;
use xenon_testkit::{Flavor, LocalCluster, Options, Signal};
use xenon_tests::{COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, Story, never_pauses, options, strike};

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

async fn tell(story: &Story, node: usize, request: Request) -> Result<()> {
    let endpoint = story.cluster.node(node)?.endpoint;
    story.cluster.caller().demand(&endpoint, request, STATEMENT_TIMEOUT).await.map(drop)
}

/// Files go on this node, from now on.
async fn goes_on(story: &Story, node: usize) -> Result<()> {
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

/// Files are kept on this node for that one, which is gone, however many there are.
async fn holds(story: &Story, node: usize, holder: usize) -> Result<()> {
    holds_since(story, node, holder, "it is gone").await
}

/// The same, for the reason that is told in these words.
async fn holds_since(story: &Story, node: usize, holder: usize, why: &str) -> Result<()> {
    let id = story.cluster.node(holder)?.id();
    // For some rounds: what was seen of the others last is taken in only in the next one.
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
async fn binlogs_go_on_all_nodes_and_a_replica_that_is_gone_holds_them() -> Result<()> {
    let (story, leader) = Story::begin_with(purging(3, DAY_MS)?, COMES_UP).await?;
    let (replica, other) = ((leader + 1) % 3, (leader + 2) % 3);
    for node in 0..3 {
        goes_on(&story, node).await?;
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

    tell(&story, replica, Request::MysqlShutdown).await?;
    for node in [leader, other] {
        holds(&story, node, replica).await?;
    }
    tell(&story, replica, Request::MysqlStart).await?;
    for node in 0..3 {
        goes_on(&story, node).await?;
    }

    // Switched off on one node, by an operator: only there.
    tell(&story, other, Request::PurgeBinlog { on: false }).await?;
    story.wait_for_status(other, "purging is off", |status| !status.purge.on).await?;
    for node in [leader, replica] {
        goes_on(&story, node).await?;
    }
    let mut sql = story.cluster.admin(other).await?;
    let first = async |sql: &mut xenon_testkit::Sql| -> Result<String> {
        // With a third column since 8.0.
        let files: Vec<mysql_async::Row> = sql.rows("SHOW BINARY LOGS", STATEMENT_TIMEOUT).await?;
        files.first().and_then(|file| file.get(0)).context("a binlog")
    };
    let oldest = first(&mut sql).await?;
    goes_on(&story, leader).await?;
    ensure!(first(&mut sql).await? == oldest, "nothing goes on node{}", other + 1);
    tell(&story, other, Request::PurgeBinlog { on: true }).await?;
    goes_on(&story, other).await?;
    ensure!(story.cluster.status(replica).await?.job.is_none(), "the replica needed a rebuild");
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_one_that_is_gone_for_too_long_is_warned_of_let_go_and_needs_a_rebuild() -> Result<()> {
    let (story, leader) = Story::begin_with(purging(3, 6_000)?, COMES_UP).await?;
    let (replica, other) = ((leader + 1) % 3, (leader + 2) % 3);
    story.rejoin(Rejoin::Ask).await?;
    goes_on(&story, leader).await?;
    let at = Instant::now();
    tell(&story, replica, Request::MysqlShutdown).await?;
    let id = story.cluster.node(replica)?.id();
    holds(&story, leader, replica).await?;
    for node in [leader, other] {
        story.warning(node, "binlogs are kept for it for", at, HEALS).await?;
        story.event(node, &format!("{id} has not reported its GTID set"), at, HEALS).await?;
    }
    let warned = at.elapsed();
    for node in [leader, other] {
        story.warning(node, "longer than raft.purge-binlog-wait", at, HEALS).await?;
        goes_on(&story, node).await?;
    }
    println!("warned after {warned:?}, let go after {:?}", at.elapsed());
    tell(&story, replica, Request::MysqlStart).await?;
    story.warning(replica, "this node needs a rebuild", at, HEALS).await?;
    // A MariaDB server does not say what it has purged.
    let lacks = match story.cluster.base().flavor {
        Flavor::MySql => "lacks transactions whose binlogs are purged here",
        Flavor::MariaDb => "answers, lacks transactions, and has executed nothing new",
    };
    story.warning(leader, &format!("{id} {lacks}"), at, HEALS).await?;
    // It does not hold anything any more.
    goes_on(&story, leader).await?;
    // Left to itself it is rebuilt, and finds what its copy lacks: nothing is purged meanwhile.
    story.rejoin(Rejoin::Auto).await?;
    story.rebuilt(replica, REBUILT).await?;
    goes_on(&story, leader).await?;
    goes_on(&story, replica).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// A copy is as old as its beginning: what was committed since then must still be there when the node follows.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_rebuild_holds_what_its_copy_lacks() -> Result<()> {
    if never_pauses() {
        return Ok(());
    }
    let (story, leader) = Story::begin_with(purging(3, DAY_MS)?, COMES_UP).await?;
    let (rebuilt, other) = ((leader + 1) % 3, (leader + 2) % 3);
    goes_on(&story, leader).await?;
    story.pause_at(rebuilt, "verify")?;
    story.begin_rebuild(rebuilt, None).await?;
    story.stands_at(rebuilt, "verify").await?;
    // Its old server still runs and follows: without the rebuild's word everything would go.
    for node in [leader, other] {
        holds_since(&story, node, rebuilt, "it is being rebuilt").await?;
    }
    story.pause_at(rebuilt, "")?;
    let job = story.rebuilt(rebuilt, REBUILT).await?;
    ensure!(job.tries == 1, "it has found all that its copy lacked: {job:?}");
    for node in 0..3 {
        goes_on(&story, node).await?;
    }
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_an_idle_node_holds_too_and_a_new_leader_goes_on() -> Result<()> {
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
        goes_on(&story, node).await?;
    }

    tell(&story, idle, Request::MysqlShutdown).await?;
    holds(&story, leader, idle).await?;
    let killed = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.served_again(killed, HEALS).await?;
    let new = story.cluster.wait_for_leader(HEALS).await?.value;
    // Whoever leads now knows for whom to keep what.
    holds(&story, new, idle).await?;
    tell(&story, idle, Request::MysqlStart).await?;
    goes_on(&story, new).await?;
    goes_on(&story, idle).await?;
    Ok(())
}
