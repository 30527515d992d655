//! L6: mysqld already hangs when its agent starts. The agent detects that after 30 seconds.

use anyhow::Result;
use std::time::Instant;
use xenon_testkit::Signal;
use xenon_tests::{HEALS, OUTAGE_TIMEOUT, Story, strike};

#[tokio::test(flavor = "multi_thread")]
async fn nightly_kills_and_restarts_hung_old_primary() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let mysqld = story.cluster.mysqld(leader)?;
    let fault = strike(mysqld, Signal::STOP)?;
    story.cluster.kill_agent(leader)?;
    story.taken_over(fault, OUTAGE_TIMEOUT).await?;
    let started = Instant::now();
    story.cluster.start_agent(leader)?;
    story.event(leader, "mysqld hangs", started, HEALS).await?;
    story.event(leader, "cannot be closed any other way", started, HEALS).await?;
    assert!(mysqld.wait_dead(HEALS), "it might have been open");
    story.end_with_returned(leader).await?;
    Ok(())
}
