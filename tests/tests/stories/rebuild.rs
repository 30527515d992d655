//! W4: manual and automatic rebuilds of a node from another node's data.

use anyhow::{Context, Result, ensure};
use rustix::fs::{FallocateFlags, fallocate, statvfs};
use std::time::{Duration, Instant};
use xenon_api::{JobPhase, Request};
use xenon_election::Rejoin;
use xenon_testkit::{Fault, Flavor, Volume};
use xenon_tests::{COMES_UP, HEALS, REBUILT, Story, options, options_of, skip_without_pause_support};

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_invalid_node_on_request() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    story.rejoin(Rejoin::Ask).await?;
    let (node, donor) = ((leader + 1) % 3, (leader + 2) % 3);
    let at = Instant::now();
    story.make_invalid(node).await?;
    // By then `auto` would have begun.
    story.event(node, "the policy is `ask`", at, HEALS).await?;
    ensure!(story.cluster.status(node).await?.job.is_none(), "it asks, and begins nothing");
    let before = story.cluster.status(node).await?.mysql.server_uuid;
    let endpoint = |node| anyhow::Ok(story.cluster.node(node)?.endpoint);

    let refused = story.xenoncli(leader, &["mysql", "rebuildme"]).await?;
    ensure!(
        refused.status.code() == Some(1) && text(&refused.stderr).contains("never rebuilt"),
        "the leader is refused"
    );
    for (from, says) in [(endpoint(node)?, "is this node itself"), ("127.0.0.1:1".to_owned(), "not a member")]
    {
        let refused = story.xenoncli(node, &["mysql", "rebuildme", "--from", &from]).await?;
        ensure!(
            refused.status.code() == Some(1) && text(&refused.stderr).contains(says),
            "{from} is refused"
        );
    }
    let refused = story.xenoncli(donor, &["mysql", "rebuildme", "--from", &endpoint(node)?]).await?;
    ensure!(
        refused.status.code() == Some(1) && text(&refused.stderr).contains("is INVALID"),
        "its data is not what the others have"
    );
    let dry = story.xenoncli(node, &["mysql", "rebuildme", "--dry-run"]).await?;
    ensure!(dry.status.success() && text(&dry.stdout).contains(&endpoint(donor)?), "a replica gives");
    ensure!(story.cluster.status(node).await?.job.is_none(), "a dry run begins nothing");

    // The primary is asked by nobody but a person.
    let done = story.xenoncli(node, &["mysql", "rebuildme", "--from", &endpoint(leader)?]).await?;
    ensure!(done.status.success() && text(&done.stdout).contains("rebuilt"), "rebuilt");
    let job = story.cluster.status(node).await?.job.context("the rebuild")?;
    ensure!(job.donor == Some(story.cluster.node(leader)?.id()), "{job:?}");
    let after = story.wait_for_status(node, "no loss is suspected", |it| it.possible_loss.is_none()).await?;
    ensure!(after.mysql.server_uuid != before, "a server_uuid of its own");
    ensure!(after.errant.is_empty(), "{after:?}");
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_replica_with_deleted_data() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    story.strike(Fault::DataDeleted(node)).await?;
    let job = story.job(node, "it is being rebuilt", HEALS, |_| true).await?;
    ensure!(job.by == "policy", "{job:?}");
    story.rebuilt(node, REBUILT).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// W4.20: the primary is restarted to free the copy. A commit of this client would block it again.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_both_replicas_beside_a_client_with_super() -> Result<()> {
    let (story, leader) = Story::begin_with(options_of(Flavor::MySql, 3)?, COMES_UP).await?;
    story.run_on(leader, "CREATE TABLE app.privileged (id INT AUTO_INCREMENT PRIMARY KEY)").await?;
    let writer = async {
        loop {
            // The server is down or closed for much of the time.
            let _ = story.run_on(leader, "INSERT INTO app.privileged VALUES ()").await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let recovery = async {
        let replicas = [(leader + 1) % 3, (leader + 2) % 3];
        for node in replicas {
            story.strike(Fault::DataDeleted(node)).await?;
        }
        let is_closed = async || {
            let warnings = story.cluster.status(leader).await.ok()?.warnings;
            warnings.iter().find(|warning| warning.contains("stays read-only until a rebuilt"))?;
            let mut sql = story.cluster.admin(leader).await.ok()?;
            sql.row::<u8>("SELECT @@super_read_only", HEALS).await.ok().filter(|is_on| *is_on == 1)
        };
        story.cluster.wait_until(REBUILT, "the restarted primary admits no writer", is_closed).await?;
        story.cluster.wait_all_following(2, REBUILT).await
    };
    tokio::select! {
        recovered = recovery => recovered?,
        () = writer => unreachable!("the writer never ends"),
    };
    story.end(2, Vec::new()).await.map(drop)
}

/// It cannot follow with the copy either: that try has failed, and the next one begins.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_retries_when_copy_becomes_invalid() -> Result<()> {
    if skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(3).await?;
    let node = (leader + 1) % 3;
    story.pause_at(node, "follow")?;
    story.strike(Fault::DataDeleted(node)).await?;
    story.job(node, "the copy is in place", REBUILT, |job| job.phase == JobPhase::Follow).await?;
    story.make_invalid(node).await?;
    story.pause_at(node, "")?;
    let again = |job: &xenon_api::JobStatus| job.last_error.contains("that the leader lacks");
    story.job(node, "this try has failed", HEALS, again).await?;
    let job = story.rebuilt(node, REBUILT).await?;
    ensure!(job.tries == 2, "{job:?}");
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_old_primary_with_lost_data() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    story.cluster.kill_node(leader)?;
    let at = Instant::now();
    std::fs::remove_dir_all(story.cluster.node(leader)?.data())?;
    story.taken_over(at, xenon_tests::OUTAGE_TIMEOUT).await?;
    story.cluster.start_agent(leader)?;
    story.rebuilt(leader, REBUILT).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// What it lacks is in nobody's binlog any more, so replication alone could not bring it.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuilds_new_node_after_purge() -> Result<()> {
    let (story, _) = Story::begin(3).await?;
    story.purge_binlogs(&[0, 1, 2]).await?;
    let fourth = story.cluster.add_node()?;
    story.cluster.start_agent(fourth)?;
    story.cluster.wait_for_agents(COMES_UP).await?;
    let id = story.cluster.node(fourth)?.id();
    story.ask_leader(Request::ClusterAdd { nodes: vec![id], idle: false }).await?;
    let job = story.rebuilt(fourth, REBUILT).await?;
    ensure!(job.by == "policy", "{job:?}");
    story.end(3, Vec::new()).await?;
    Ok(())
}

/// A new host on which nobody has initialised anything.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_node_without_a_data_dir_joins() -> Result<()> {
    let (story, _) = Story::begin(3).await?;
    let fourth = story.cluster.add_node()?;
    let node = story.cluster.node(fourth)?;
    std::fs::remove_dir_all(node.data())?;
    story.cluster.start_agent(fourth)?;
    story.cluster.wait_for_agents(COMES_UP).await?;
    story.ask_leader(Request::ClusterAdd { nodes: vec![node.id()], idle: false }).await?;
    let job = story.rebuilt(fourth, REBUILT).await?;
    ensure!(job.by == "policy", "{job:?}");
    story.end(3, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_refuses_without_disk_space() -> Result<()> {
    if std::fs::File::options().write(true).open("/dev/loop-control").is_err() {
        xenon_skip::unsupported("separate disks need root and loop devices");
        return Ok(());
    }
    let mut options = options(3)?;
    options.disks = vec![Volume::Data];
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    let node = (leader + 1) % 3;
    let elsewhere = tempfile::tempdir()?;
    let kept = std::fs::canonicalize(elsewhere.path())?.join("kept");
    let done = story.xenoncli(node, &["mysql", "backup", &format!("--to={}", kept.display())]).await?;
    ensure!(done.status.success(), "a backup on another disk");
    let place = story.cluster.node(node)?.data().parent().context("the disk")?.to_owned();
    let free = statvfs(&place)?.f_bavail * statvfs(&place)?.f_frsize;
    let filler = std::fs::File::create(place.join("big"))?;
    fallocate(&filler, FallocateFlags::empty(), 0, free - (80 << 20))?;
    let refused = story.xenoncli(node, &["mysql", "rebuildme"]).await?;
    ensure!(refused.status.code() == Some(1) && text(&refused.stderr).contains("are needed"), "no room");
    ensure!(story.cluster.status(node).await?.job.is_none_or(|job| !job.is_active()), "nothing goes on");
    let backup = format!("--to={}", place.join("backup").display());
    let refused = story.xenoncli(node, &["mysql", "backup", &backup]).await?;
    ensure!(
        refused.status.code() == Some(1) && text(&refused.stderr).contains("are needed"),
        "nor for a backup"
    );
    let begun = std::fs::read_dir(&place)?
        .flatten()
        .any(|entry| text(entry.file_name().as_encoded_bytes()).starts_with("backup"));
    ensure!(!begun, "nothing of it was made");
    let from = format!("--from={}", kept.display());
    let refused = story.xenoncli(node, &["restore", &from, "--force"]).await?;
    ensure!(
        refused.status.code() == Some(1) && text(&refused.stderr).contains("are needed"),
        "nor for a restore"
    );
    // What is open is not free.
    drop(filler);
    std::fs::remove_file(place.join("big"))?;
    let done = story.xenoncli(node, &["mysql", "rebuildme"]).await?;
    ensure!(done.status.success(), "rebuilt");
    story.end(2, Vec::new()).await?;
    Ok(())
}
