//! W5: a rebuild checks again whether it is needed before it replaces the data.

use anyhow::{Context, Result, ensure};
use std::time::Instant;
use xenon_api::{JobPhase, JobState, NodeState, NodeStatus};
use xenon_election::Rejoin;
use xenon_tests::{HEALS, REBUILT, STATEMENT_TIMEOUT, Story, xenoncli};

/// Repeats the node's errant transaction on the primary, with the same GTID.
async fn repeat_on_primary(story: &Story, node: usize) -> Result<()> {
    let errant = story.cluster.status(node).await?.errant;
    ensure!(errant.count() == 1, "{errant}");
    let leader = story.cluster.wait_for_leader(HEALS).await?.value;
    let mut sql = story.cluster.admin(leader).await?;
    for statement in [
        &format!("SET gtid_next = '{errant}'"),
        "CREATE TABLE app.by_hand (id INT)",
        "SET gtid_next = 'AUTOMATIC'",
    ] {
        sql.run(statement, STATEMENT_TIMEOUT).await?;
    }
    Ok(())
}

async fn expect_original_data(story: &Story, node: usize, before: &str) -> Result<()> {
    let well = async || (story.cluster.status(node).await.ok()?.state == NodeState::Follower).then_some(());
    story.cluster.wait_until(HEALS, "it is not INVALID any more", well).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    let status = story.cluster.status(node).await?;
    ensure!(format!("{:?}", status.mysql.server_uuid) == before && status.errant.is_empty(), "{status:?}");
    Ok(())
}

async fn uuid(story: &Story, node: usize) -> Result<String> {
    Ok(format!("{:?}", story.cluster.status(node).await?.mysql.server_uuid))
}

#[tokio::test(flavor = "multi_thread")]
async fn skips_rebuild_when_errant_transaction_is_resolved() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    let before = uuid(&story, node).await?;
    story.make_invalid(node).await?;
    repeat_on_primary(&story, node).await?;
    expect_original_data(&story, node, &before).await?;
    ensure!(story.cluster.status(node).await?.job.is_none(), "nothing was begun");
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// Copying may take hours, and another node may lead by the end of it.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_cancels_rebuild_when_resolved_after_copy() -> Result<()> {
    if xenon_tests::skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let (node, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let before = uuid(&story, node).await?;
    story.pause_at(node, "stop")?;
    story.make_invalid(node).await?;
    story.job(node, "the copy is there", REBUILT, |job| job.phase == JobPhase::Stop).await?;
    repeat_on_primary(&story, node).await?;
    let moved = story.xenoncli(other, &["raft", "trytoleader"]).await?;
    ensure!(moved.status.success(), "another one leads");
    story.pause_at(node, "")?;
    let job = story.job(node, "it is over", HEALS, |job| !job.is_active()).await?;
    ensure!(job.state == JobState::Cancelled, "{job:#?}");
    expect_original_data(&story, node, &before).await?;
    let copy = story.cluster.node(node)?.data().with_extension("xenon-rebuild");
    let gone = async || (!copy.exists()).then_some(());
    story.cluster.wait_until(HEALS, "the copy is removed", gone).await?;

    // The cancellation does not suppress later rebuilds.
    let mut sql = story.cluster.admin(node).await?;
    sql.run(
        "SET GLOBAL super_read_only = 0; CREATE TABLE app.later (id INT); SET GLOBAL super_read_only = 1",
        STATEMENT_TIMEOUT,
    )
    .await?;
    story.job(node, "it is rebuilt", REBUILT, |job| job.state == JobState::Done).await?;
    ensure!(uuid(&story, node).await? != before, "it has a copy");
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_new_primary_cancels_its_rebuild_before_the_copy() -> Result<()> {
    Box::pin(new_primary_cancels_its_rebuild(JobPhase::Check)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_new_primary_cancels_its_rebuild_after_the_copy() -> Result<()> {
    Box::pin(new_primary_cancels_its_rebuild(JobPhase::Stop)).await
}

/// The node's priority makes it the primary as soon as its errant transaction is resolved.
async fn new_primary_cancels_its_rebuild(phase: JobPhase) -> Result<()> {
    if xenon_tests::skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    story.pause_at(node, phase.word())?;
    story.make_invalid(node).await?;
    story.job(node, "the rebuild waits", REBUILT, |job| job.phase == phase).await?;
    let name = story.cluster.node(node)?.id().to_string();
    xenoncli(&story.cluster, leader, &["cluster", "set", &name, "--priority", "10"])?;
    repeat_on_primary(&story, node).await?;
    story.wait_for_status(node, "it is the primary", NodeStatus::takes_writes).await?;
    story.pause_at(node, "")?;
    let job = story.job(node, "it is over", HEALS, |job| !job.is_active()).await?;
    ensure!(job.state == JobState::Cancelled && job.last_error.is_empty(), "{job:#?}");
    story.end(2, Vec::new()).await.map(drop)
}

/// W3: a write arrives between the verification of the copy and the shutdown of mysqld.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_quarantines_write_made_just_before_swap() -> Result<()> {
    if xenon_tests::skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    story.rejoin(Rejoin::Ask).await?;
    story.pause_at(node, "stop")?;
    let begun = story.xenoncli(node, &["mysql", "rebuildme", "--detach"]).await?;
    ensure!(begun.status.success(), "begun");
    story.job(node, "the copy is there", REBUILT, |job| job.phase == JobPhase::Stop).await?;
    let mut sql = story.cluster.admin(node).await?;
    sql.run(
        "SET GLOBAL super_read_only = 0; CREATE TABLE app.late (id INT); SET GLOBAL super_read_only = 1",
        STATEMENT_TIMEOUT,
    )
    .await?;
    let at = Instant::now();
    story.pause_at(node, "")?;
    let job = story.rebuilt(node, REBUILT).await?;
    println!("{:.1} s: {:?}", at.elapsed().as_secs_f64(), job.lines.last());
    let quarantine =
        std::fs::read_dir(story.cluster.node(node)?.meta().join("quarantine")).context("it is kept")?;
    let dirs: Vec<_> = quarantine.flatten().map(|entry| entry.path()).collect();
    let summary = std::fs::read_to_string(dirs.first().context("a directory")?.join("summary.txt"))?;
    ensure!(summary.starts_with("1 transaction(s) dropped by a rebuild"), "{summary}");
    story.end(2, Vec::new()).await?;
    Ok(())
}
