//! `kill -9` of the primary's mysqld.

use anyhow::Result;
use xenon_testkit::Signal;
use xenon_tests::{HEALS, Story, strike};

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_takes_over_and_the_killed_one_comes_back() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.served_again(fault, HEALS).await?;
    story.some_more().await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    assert_ne!(now, leader, "a replica took over");
    story.end_with_rewound(leader).await?;
    Ok(())
}

/// Commits wait for two acknowledgements there, and the replicas do not connect at the same moment.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_with_five_nodes_too() -> Result<()> {
    let (story, leader) = Story::begin(5).await?;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.served_again(fault, xenon_tests::SERVES_AGAIN).await?;
    story.some_more().await?;
    story.end_with_rewound(leader).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn with_two_nodes_too() -> Result<()> {
    let (story, leader) = Story::begin(2).await?;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.served_again(fault, HEALS).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}
