//! L6: a server that hangs since before its agent was started, so that nobody has ever seen it answer.

use anyhow::Result;
use std::time::Instant;
use xenon_testkit::Signal;
use xenon_tests::{HEALS, SERVES_AGAIN, Story, strike};

#[tokio::test(flavor = "multi_thread")]
async fn nightly_of_an_old_primary_is_ended_and_it_comes_back() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let mysqld = story.cluster.mysqld(leader)?;
    let fault = strike(mysqld, Signal::STOP)?;
    story.cluster.kill_agent(leader)?;
    story.taken_over(fault, SERVES_AGAIN).await?;
    let started = Instant::now();
    story.cluster.start_agent(leader)?;
    story.event(leader, "mysqld hangs", started, HEALS).await?;
    story.event(leader, "cannot be closed any other way", started, HEALS).await?;
    assert!(mysqld.wait_dead(HEALS), "it might have been open");
    story.end_with_returned(leader).await?;
    Ok(())
}
