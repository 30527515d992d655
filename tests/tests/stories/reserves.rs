//! F2: an INVALID voter acknowledges commits for as long as no other voter can.

use anyhow::{Result, ensure};
use xenon_api::JobState;
use xenon_election::Rejoin;
use xenon_tests::{COMES_UP, HEALS, REBUILT, Story, slow_election_options};

#[tokio::test(flavor = "multi_thread")]
async fn writes_continue_when_a_voter_returns_far_behind() -> Result<()> {
    let (story, leader) = Story::begin_with(slow_election_options(3)?, COMES_UP).await?;
    let (reserve, behind) = ((leader + 1) % 3, (leader + 2) % 3);
    story.rejoin(Rejoin::Ask).await?;
    story.make_invalid(reserve).await?;
    story.cluster.kill_node(behind)?;
    story.wait_for_writes().await?;
    // Without these logs the returning voter stays behind for as long as the test needs.
    story.purge_binlogs(&[leader]).await?;
    let before = story.cluster.status(leader).await?;

    story.cluster.start_agent(behind)?;
    let needs_rebuild = async || {
        let status = story.cluster.status(behind).await.ok()?;
        status.warnings.iter().any(|text| text.contains("must be rebuilt")).then_some(())
    };
    story.cluster.wait_until(HEALS, "the returned voter cannot catch up", needs_rebuild).await?;
    story.wait_for_writes().await?;
    let after = story.cluster.status(leader).await?;
    ensure!(
        (after.view_id, after.mysqld.pid) == (before.view_id, before.mysqld.pid),
        "the primary was disturbed: {after:#?}"
    );

    story.rejoin(Rejoin::Auto).await?;
    for node in [behind, reserve] {
        story.job(node, "the replica is rebuilt", 2 * REBUILT, |job| job.state == JobState::Done).await?;
    }
    story.end(2, Vec::new()).await?;
    Ok(())
}
