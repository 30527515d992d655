//! W4: an interrupted rebuild resumes or restarts without losing data.

use anyhow::{Result, bail, ensure};
use std::time::{Duration, Instant};
use xenon_api::{JobPhase, JobState};
use xenon_testkit::{Damage, Direction, Fault, InjectedFault, Reach, Signal, Volume};
use xenon_tests::{COMES_UP, HEALS, REBUILT, Story, on_hosts, options, skip_without_pause_support, strike};

/// A copy that gets nothing is given up after a minute.
const STALLED: Duration = Duration::from_secs(120);

/// The agent is killed where it stands, and started again.
async fn killed_at(phases: &[&str]) -> Result<()> {
    if skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    for phase in phases {
        story.pause_at(node, phase)?;
        story.begin_rebuild(node, None).await?;
        story.wait_for_pause(node, phase).await?;
        story.wait_for_writes().await?;
        story.cluster.kill_agent(node)?;
        story.pause_at(node, "")?;
        story.cluster.start_agent(node)?;
        story.cluster.wait_for_agents(COMES_UP).await?;
        let job = story.rebuilt(node, REBUILT).await?;
        let said = job.lines.last().cloned().unwrap_or_default();
        ensure!(!said.contains("kept"), "the others have all that this node had: {said}");
    }
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// mysqld crashes while another node is down. Its data may be the last copy, so it is kept until that node is healthy.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_keeps_old_data_while_another_node_is_down() -> Result<()> {
    if skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let (node, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let before = story.cluster.status(node).await?.mysql.server_uuid;
    story.pause_at(node, "stop")?;
    story.begin_rebuild(node, None).await?;
    story.wait_for_pause(node, "stop").await?;
    story.wait_for_writes().await?;
    story.cluster.kill_agent(node)?;
    story.cluster.start_agent(node)?;
    story.cluster.wait_for_agents(COMES_UP).await?;
    story.wait_for_pause(node, "stop").await?;

    story.cluster.kill_node(other)?;
    strike(story.cluster.mysqld(node)?, Signal::KILL)?;
    story.pause_at(node, "")?;
    let kept =
        |job: &xenon_api::JobStatus| job.last_error.contains("is kept until the other nodes are healthy");
    story.job(node, "its own data is not given up", HEALS, kept).await?;
    let serves = async || {
        let status = story.cluster.status(node).await.ok()?;
        (status.mysql.alive && status.mysql.server_uuid == before).then_some(())
    };
    story.cluster.wait_until(HEALS, "its own mysqld runs again meanwhile", serves).await?;
    story.wait_for_writes().await?;
    story.cluster.start_agent(other)?;
    story.rebuilt(node, REBUILT).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn survives_agent_crash_at_swap() -> Result<()> {
    killed_at(&["swap"]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_survives_agent_crash_in_every_phase() -> Result<()> {
    killed_at(&["copy", "verify", "stop", "swap", "start", "follow", "clean"]).await
}

/// Before anything is copied: a first check leaves nothing behind, and a later one is made again.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_survives_agent_crash_during_preflight() -> Result<()> {
    if skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    let before = story.cluster.status(node).await?.mysql.server_uuid;
    let restart = async || {
        story.cluster.kill_agent(node)?;
        story.cluster.start_agent(node)?;
        story.cluster.wait_for_agents(COMES_UP).await
    };
    story.pause_at(node, "check")?;
    let (asked, ()) = tokio::try_join!(async { Ok(story.begin_rebuild(node, None).await) }, async {
        story.wait_for_pause(node, "check").await?;
        restart().await.map(drop)
    })?;
    ensure!(asked.is_err(), "whoever waits for the answer hears that there is none");
    story.cluster.wait_all_following(2, HEALS).await?;
    let status = story.cluster.status(node).await?;
    ensure!(status.job.is_none() && status.mysql.server_uuid == before, "nothing was begun: {status:?}");

    story.pause_at(node, "copy")?;
    story.begin_rebuild(node, None).await?;
    story.wait_for_pause(node, "copy").await?;
    story.pause_at(node, "check")?;
    for _ in 0..2 {
        restart().await?;
        story.wait_for_pause(node, "check").await?;
    }
    story.pause_at(node, "")?;
    story.rebuilt(node, REBUILT).await?;
    ensure!(story.cluster.status(node).await?.mysql.server_uuid != before, "it has a copy");
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// Checks the phase only, because a small copy may finish before it reports any bytes.
fn copies(job: &xenon_api::JobStatus) -> bool {
    job.phase == JobPhase::Copy
}

/// Begins a rebuild, and strikes while it copies: again, should the copy have been quicker than the fault.
async fn inject_during_copy(story: &mut Story, node: usize, fault: Fault) -> Result<InjectedFault> {
    for _ in 0..5 {
        story.begin_rebuild(node, Some(10)).await?;
        story.job(node, "it copies, or is over", HEALS, |job| copies(job) || !job.is_active()).await?;
        let struck = story.strike(fault).await?;
        let hit = |job: &xenon_api::JobStatus| copies(job) || !job.last_error.is_empty();
        if story.cluster.status(node).await?.job.is_some_and(|job| hit(&job)) {
            return Ok(struck);
        }
        story.heal(struck).await?;
        story.rebuilt(node, REBUILT).await?;
    }
    bail!("no copy took as long as a fault takes to strike")
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_restarted_copy_can_be_cancelled() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    story.fill(leader, 11).await?;
    story.begin_rebuild(node, Some(10)).await?;
    story.job(node, "it copies", HEALS, copies).await?;
    story.cluster.kill_agent(node)?;
    story.cluster.start_agent(node)?;
    story.cluster.wait_for_agents(COMES_UP).await?;
    let before = story.cluster.status(node).await?.mysql.server_uuid;
    story.job(node, "it copies again", HEALS, |job| copies(job) && job.tries == 2).await?;
    let cancelled = story.xenoncli(node, &["rebuild", "--cancel"]).await?;
    ensure!(cancelled.status.success(), "cancelled");
    story.job(node, "it is over", HEALS, |job| job.state == JobState::Cancelled).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    let status = story.cluster.status(node).await?;
    ensure!(
        status.mysql.server_uuid == before && status.possible_loss.is_none(),
        "its own data is untouched"
    );
    let work = story.cluster.node(node)?.data().with_extension("xenon-rebuild");
    story
        .cluster
        .wait_until(HEALS, "the half copy is removed", async || (!work.exists()).then_some(()))
        .await?;
    let done = story.xenoncli(node, &["mysql", "rebuildme"]).await?;
    ensure!(done.status.success(), "a second one");
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_survives_donor_crash() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let (node, donor) = ((leader + 1) % 3, (leader + 2) % 3);
    story.begin_rebuild(node, Some(10)).await?;
    let job = story.job(node, "it copies", HEALS, copies).await?;
    ensure!(job.donor == Some(story.cluster.node(donor)?.id()), "the replica gives: {job:?}");
    strike(story.cluster.mysqld(donor)?, Signal::KILL)?;
    let job = story.rebuilt(node, REBUILT).await?;
    println!("{} tries: {}", job.tries, job.last_error);
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// If mysqld does not start on the copy, the old data is restored, even across agent crashes.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_rolls_back_copy_that_does_not_start() -> Result<()> {
    if skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    story.pause_at(node, "start")?;
    story.begin_rebuild(node, None).await?;
    story.job(node, "the copy is in place", REBUILT, |job| job.phase == JobPhase::Start).await?;
    let copy = story.cluster.node(node)?.data();
    std::fs::write(copy.join("mysql.ibd"), b"no tablespace at all")?;
    story.pause_at(node, "put-back")?;
    story.wait_for_pause(node, "put-back").await?;
    story.cluster.kill_agent(node)?;
    story.cluster.start_agent(node)?;
    story.wait_for_pause(node, "put-back").await?;
    story.cluster.kill_agent(node)?;
    // As if it had been killed half-way: the copy is away, and the old data not back yet.
    std::fs::rename(&copy, copy.with_extension("xenon-rebuild").join("data"))?;
    let at = Instant::now();
    story.pause_at(node, "check")?;
    story.cluster.start_agent(node)?;
    story.event(node, "the old data is in place again", at, HEALS).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    // As if it did not follow with the next copy: there is a way out, and the old data is still there.
    story.pause_at(node, "follow")?;
    let job =
        story.job(node, "the next copy is in place", REBUILT, |job| job.phase == JobPhase::Follow).await?;
    ensure!(job.tries == 2, "{job:?}");
    let cancelled = story.xenoncli(node, &["rebuild", "--cancel"]).await?;
    let said = String::from_utf8_lossy(&cancelled.stdout).into_owned();
    let old = said.split_once("is kept in ").and_then(|(_, rest)| rest.split_once(": ")).map(|(old, _)| old);
    let old = std::path::PathBuf::from(old.unwrap_or_default());
    ensure!(cancelled.status.success() && old.join("ibdata1").exists(), "{said}");
    story.job(node, "it is over", HEALS, |job| job.state == JobState::Cancelled).await?;
    Ok(())
}

#[test]
fn nightly_retries_after_partition() -> Result<()> {
    on_hosts(3, async |mut story, leader| {
        let node = (leader + 1) % 3;
        let cut = Fault::Cut(node, Direction::Both, Reach::Nodes);
        let struck = inject_during_copy(&mut story, node, cut).await?;
        story.wait_for_writes().await?;
        // A short cut harms no connection: this one lasts until the copy is given up.
        let given_up = |job: &xenon_api::JobStatus| !job.last_error.is_empty();
        let job = story.job(node, "this try has failed", STALLED, given_up).await?;
        println!("{}", job.last_error);
        story.heal(struck).await?;
        let job = story.rebuilt(node, REBUILT).await?;
        ensure!(job.tries >= 2, "{job:?}");
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_recovers_from_full_disk() -> Result<()> {
    if std::fs::File::options().write(true).open("/dev/loop-control").is_err() {
        xenon_skip::unsupported("separate disks need root and loop devices");
        return Ok(());
    }
    let mut options = options(3)?;
    options.disks = vec![Volume::Data];
    let (mut story, leader) = Story::begin_with(options, COMES_UP).await?;
    let node = (leader + 1) % 3;
    let full = Fault::Disk(node, Volume::Data, Damage::Full);
    let struck = inject_during_copy(&mut story, node, full).await?;
    story.job(node, "this try has failed", HEALS, |job| !job.last_error.is_empty()).await?;
    story.heal(struck).await?;
    let ended = |job: &xenon_api::JobStatus| !job.is_active();
    let job = story.job(node, "it has ended", REBUILT, ended).await?;
    if job.state == JobState::Failed {
        let done = story.xenoncli(node, &["mysql", "rebuildme"]).await?;
        ensure!(done.status.success(), "a second one");
    }
    story.end(2, Vec::new()).await?;
    Ok(())
}
