//! A clean shutdown of the primary's mysqld: by SQL, and by a signal.

use anyhow::Result;
use std::process::Command;
use std::time::Instant;
use xenon_testkit::Signal;
use xenon_tests::{HEALS, Story, strike};

#[tokio::test(flavor = "multi_thread")]
async fn nightly_fails_over_after_mysqladmin_shutdown() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let node = story.cluster.node(leader)?;
    let fault = Instant::now();
    let status = Command::new(story.cluster.base().client("mysqladmin"))
        .arg(format!("--defaults-file={}", node.admin_login().display()))
        .arg("shutdown")
        .status()?;
    assert!(status.success(), "mysqladmin shutdown: {status}");
    expect_failover(story, leader, fault).await
}

#[tokio::test(flavor = "multi_thread")]
async fn fails_over_after_sigterm() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::TERM)?;
    expect_failover(story, leader, fault).await
}

async fn expect_failover(story: Story, leader: usize, fault: Instant) -> Result<()> {
    story.taken_over(fault, HEALS).await?;
    story.wait_for_writes().await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    assert_ne!(now, leader, "a replica took over");
    story.end_with_returned(leader).await?;
    Ok(())
}
