//! The primary's mysqld is suspended with SIGSTOP and resumed after the failover.

use anyhow::Result;
use xenon_testkit::Signal;
use xenon_tests::{HEALS, Story, strike};

#[tokio::test(flavor = "multi_thread")]
async fn fails_over_without_split_brain() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let mysqld = story.cluster.mysqld(leader)?;
    let fault = strike(mysqld, Signal::STOP)?;
    story.wait_for_recovery(fault, HEALS).await?;
    story.wait_for_writes().await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    assert_ne!(now, leader, "a replica took over");
    // Its agent may have ended it already.
    if mysqld.is_alive() {
        strike(mysqld, Signal::CONT)?;
    }
    story.wait_for_writes().await?;
    story.end_with_rewound(leader).await?;
    Ok(())
}
