//! `kill -9` of the primary's mysqld.

use anyhow::Result;
use xenon_testkit::Signal;
use xenon_tests::{HEALS, Story, strike};

#[tokio::test(flavor = "multi_thread")]
async fn fails_over_and_old_primary_rejoins() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.wait_for_recovery(fault, HEALS).await?;
    story.wait_for_writes().await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    assert_ne!(now, leader, "a replica took over");
    story.end_with_rewound(leader).await?;
    Ok(())
}

/// Commits wait for two acknowledgements there, and the replicas do not connect at the same moment.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_fails_over_with_five_nodes() -> Result<()> {
    let (story, leader) = Story::begin(5).await?;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.wait_for_recovery(fault, xenon_tests::OUTAGE_TIMEOUT).await?;
    story.wait_for_writes().await?;
    story.end_with_rewound(leader).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn recovers_with_two_nodes() -> Result<()> {
    let (story, leader) = Story::begin(2).await?;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.wait_for_recovery(fault, HEALS).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}
