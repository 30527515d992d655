//! W4: a dead donor, a partition or a full disk in each rebuild phase. The rebuild succeeds, or reports the obstacle
//! and continues when it is removed. `rebuild_faults.rs` covers faults during the copy.

use anyhow::{Context, Result, ensure};
use xenon_api::{JobState, JobStatus};
use xenon_election::Rejoin;
use xenon_testkit::{Damage, Direction, Fault, FaultTarget, Options, Reach, Volume};
use xenon_tests::{HEALS, REBUILT, Story, on_hosts_with, skip_without_pause_support};

/// What becomes of a rebuild while the fault lasts.
#[derive(Debug, Clone, Copy)]
enum Outcome {
    /// It ends well.
    Succeeds,
    /// It says this, and the node has its own data.
    Reports(&'static str),
    /// The copy is in place, and it waits at this phase.
    Waits(&'static str),
}

use Outcome::{Reports, Succeeds, Waits};

const DONOR: Fault = Fault::Kill(0, FaultTarget::Both);
const NETWORK: Fault = Fault::Cut(0, Direction::Both, Reach::Nodes);
const DATA: Fault = Fault::Disk(0, Volume::Data, Damage::Full);
const RECORD: Fault = Fault::Disk(0, Volume::Record, Damage::Full);

/// The fault at the node that it is meant for.
fn aimed(fault: Fault, node: usize, donor: usize) -> Fault {
    match fault {
        Fault::Kill(_, whom) => Fault::Kill(donor, whom),
        Fault::Cut(_, way, reach) => Fault::Cut(node, way, reach),
        Fault::Disk(_, volume, damage) => Fault::Disk(node, volume, damage),
        other => other,
    }
}

async fn uuid(story: &Story, node: usize) -> Result<String> {
    let seen = async || story.cluster.status(node).await.ok().filter(|status| status.mysql.alive);
    let status = story.cluster.wait_until(HEALS, "its server runs", seen).await?.value;
    Ok(format!("{:?}", status.mysql.server_uuid))
}

async fn strike_at(story: &mut Story, phase: &str, fault: Fault, outcome: Outcome) -> Result<()> {
    println!("--- {phase}: {fault}: {outcome:?}");
    let leader = story.cluster.wait_for_leader(HEALS).await?.value;
    let node = (leader + 1) % 3;
    let before = uuid(story, node).await?;
    story.pause_at(node, phase)?;
    story.begin_rebuild(node, None).await?;
    let job = story.wait_for_pause(node, phase).await?;
    let donor = job.donor.context("a donor")?;
    let donor = story.cluster.nodes().iter().position(|node| node.id() == donor).context("its node")?;
    let struck = story.strike(aimed(fault, node, donor)).await?;
    // No phase's name, and not nothing: an empty file would leave room on the disk that is full.
    story.pause_at(node, "none")?;
    match outcome {
        Succeeds => drop(story.rebuilt(node, REBUILT).await?),
        Reports(what) => {
            let says = |job: &JobStatus| job.last_error.contains(what);
            story.job(node, "it says what is in its way", HEALS, says).await?;
        }
        Waits(at) => {
            story.job(node, "it waits", HEALS, |job| job.phase.word() == at && job.is_active()).await?;
        }
    }
    story.heal(struck).await?;
    let job = story.job(node, "it has ended", REBUILT, |job| !job.is_active()).await?;
    if job.state == JobState::Failed {
        ensure!(uuid(story, node).await? == before, "its own data is in place: {job:#?}");
        ensure!(story.xenoncli(node, &["mysql", "rebuildme"]).await?.status.success(), "a second one");
    }
    ensure!(uuid(story, node).await? != before, "it has a copy");
    story.cluster.wait_all_following(2, HEALS).await?;
    story.wait_for_writes().await
}

fn at_phases(rows: &'static [(&'static str, Fault, Outcome)]) -> Result<()> {
    if skip_without_pause_support() {
        return Ok(());
    }
    let disks = |options: &mut Options| options.disks = vec![Volume::Data, Volume::Record];
    on_hosts_with(3, disks, async |mut story, _| {
        story.rejoin(Rejoin::Ask).await?;
        for (phase, fault, outcome) in rows {
            strike_at(&mut story, phase, *fault, *outcome).await?;
        }
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

const UNTIL_WELL: &str = "is kept until the other nodes are healthy";
const JOURNAL: &str = "the journal of the rebuild cannot be written";

#[test]
fn nightly_survives_donor_loss() -> Result<()> {
    at_phases(&[
        ("verify", DONOR, Reports(UNTIL_WELL)),
        ("stop", DONOR, Reports(UNTIL_WELL)),
        ("swap", DONOR, Succeeds),
        ("start", DONOR, Succeeds),
        ("follow", DONOR, Succeeds),
        ("clean", DONOR, Succeeds),
    ])
}

#[test]
fn nightly_survives_partition() -> Result<()> {
    at_phases(&[
        ("verify", NETWORK, Reports(UNTIL_WELL)),
        ("stop", NETWORK, Reports(UNTIL_WELL)),
        ("swap", NETWORK, Waits("follow")),
        ("start", NETWORK, Waits("follow")),
        ("follow", NETWORK, Waits("follow")),
        ("clean", NETWORK, Succeeds),
    ])
}

#[test]
fn nightly_survives_full_data_disk() -> Result<()> {
    at_phases(&[
        ("verify", DATA, Reports("No space left")),
        ("stop", DATA, Reports("does not start")),
        ("swap", DATA, Reports("does not start")),
        ("start", DATA, Reports("does not start")),
        ("follow", DATA, Waits("follow")),
        ("clean", DATA, Succeeds),
    ])
}

#[test]
fn nightly_survives_full_journal_disk() -> Result<()> {
    at_phases(&[("copy", RECORD, Reports(JOURNAL)), ("stop", RECORD, Reports(JOURNAL))])
}

#[test]
fn nightly_survives_full_journal_disk_in_late_phases() -> Result<()> {
    at_phases(&[
        ("verify", RECORD, Reports(JOURNAL)),
        ("swap", RECORD, Succeeds),
        ("start", RECORD, Succeeds),
        ("follow", RECORD, Succeeds),
        ("clean", RECORD, Succeeds),
    ])
}
