//! W4: nodes are rebuilt one at a time, each from a healthy donor.

use anyhow::{Context, Result, ensure};
use std::time::Duration;
use xenon_api::{JobPhase, JobState};
use xenon_election::{NodeId, Rejoin};
use xenon_tests::{HEALS, REBUILT, Story};

/// Two rebuilds, the second of which waits for the first.
const BOTH: Duration = Duration::from_secs(180);

/// The start and end of a rebuild in Unix milliseconds, and its donor.
struct RebuildSpan {
    from: u64,
    to: u64,
    donor: NodeId,
}

async fn rebuild_span(story: &Story, node: usize) -> Result<RebuildSpan> {
    let events = story.events(node).await?;
    let at = |text: &str| events.iter().rev().find(|event| event.text.contains(text));
    at("S10  the copy is there").context("the line that the migration guide names")?;
    let job = story.cluster.status(node).await?.job.context("a job")?;
    Ok(RebuildSpan {
        from: at("S9  copying").context("it copied")?.unix_ms,
        to: at("this node is rebuilt from").context("it ended")?.unix_ms,
        donor: job.donor.context("a donor")?,
    })
}

/// Checks that the rebuilds did not overlap, and that no INVALID node was a donor.
async fn expect_no_overlap(story: &Story, [a, b]: [usize; 2]) -> Result<()> {
    let [one, two] = [rebuild_span(story, a).await?, rebuild_span(story, b).await?];
    let ((first, index), (second, _)) =
        if one.from < two.from { ((one, a), (two, b)) } else { ((two, b), (one, a)) };
    println!(
        "node{} first, for {} ms; the other {} ms later",
        index + 1,
        first.to - first.from,
        second.from - first.to
    );
    ensure!(first.to <= second.from, "both at once: {} ms", first.to - second.from);
    let other = story.cluster.node(if index == a { b } else { a })?.id();
    ensure!(first.donor != other, "an INVALID node gave");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_serializes_automatic_rebuilds() -> Result<()> {
    let (story, leader) = Story::begin(4).await?;
    let nodes = [(leader + 1) % 4, (leader + 2) % 4];
    tokio::try_join!(story.make_invalid(nodes[0]), story.make_invalid(nodes[1]))?;
    for node in nodes {
        let job = story.job(node, "it is rebuilt", BOTH, |job| job.state == JobState::Done).await?;
        ensure!(job.by == "policy" && job.tries == 1, "{job:?}");
    }
    expect_no_overlap(&story, nodes).await?;
    story.end(3, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_serializes_manual_rebuilds() -> Result<()> {
    let (story, leader) = Story::begin(4).await?;
    story.rejoin(Rejoin::Ask).await?;
    let nodes = [(leader + 1) % 4, (leader + 2) % 4];
    tokio::try_join!(story.make_invalid(nodes[0]), story.make_invalid(nodes[1]))?;
    let words = ["mysql", "rebuildme"];
    let (one, two) = tokio::try_join!(story.xenoncli(nodes[0], &words), story.xenoncli(nodes[1], &words))?;
    ensure!(one.status.success() && two.status.success(), "both are rebuilt");
    expect_no_overlap(&story, nodes).await?;
    story.end(3, Vec::new()).await?;
    Ok(())
}

/// Its next try may be a quarter of an hour away, in which it copies nothing.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_retry_delay_does_not_block_other_rebuilds() -> Result<()> {
    if xenon_tests::skip_without_pause_support() {
        return Ok(());
    }
    let (story, leader) = Story::begin(4).await?;
    let [failing, other] = [(leader + 1) % 4, (leader + 2) % 4];
    story.pause_at(failing, "start")?;
    ensure!(story.xenoncli(failing, &["mysql", "rebuildme", "--detach"]).await?.status.success());
    story.job(failing, "the copy is in place", HEALS, |job| job.phase == JobPhase::Start).await?;
    // Meanwhile it is that node's turn.
    let queued = story.xenoncli(other, &["mysql", "rebuildme", "--detach"]).await?;
    let said = String::from_utf8_lossy(&queued.stdout).into_owned();
    ensure!(queued.status.success() && said.contains("this one begins when that is done"), "{said}");
    std::fs::write(story.cluster.node(failing)?.data().join("mysql.ibd"), b"no tablespace at all")?;
    // As if its pause were a long one.
    story.pause_at(failing, "check")?;
    story.rebuilt(other, REBUILT).await?;
    let job = story.cluster.status(failing).await?.job.context("a job")?;
    ensure!(job.is_active() && job.phase == JobPhase::Check && job.tries == 1, "{job:?}");
    story.pause_at(failing, "")?;
    story.rebuilt(failing, REBUILT).await?;
    story.end(3, Vec::new()).await?;
    Ok(())
}
