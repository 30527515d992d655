//! The primary's host is lost: its agent and its mysqld die together. Later both come back.

use anyhow::{Result, ensure};
use std::time::Duration;
use xenon_testkit::Signal;
use xenon_tests::{End, HEALS, Story, skip_without_rewind_support, strike};

#[tokio::test(flavor = "multi_thread")]
async fn nightly_fails_over_and_old_primary_rejoins() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let mysqld = story.cluster.mysqld(leader)?;
    story.cluster.kill_agent(leader)?;
    let fault = strike(mysqld, Signal::KILL)?;
    story.wait_for_recovery(fault, HEALS).await?;
    story.wait_for_writes().await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    assert_ne!(now, leader, "a replica took over");
    story.cluster.start_agent(leader)?;
    story.end_with_returned(leader).await?;
    Ok(())
}

/// The agent that comes back has only its files to know by that what the binlog ends with was told to nobody.
#[tokio::test(flavor = "multi_thread")]
async fn old_primary_is_rewound_when_it_returns() -> Result<()> {
    if skip_without_rewind_support()? {
        return Ok(());
    }
    let bound = Duration::from_secs(30);
    let (story, leader) = Story::begin(3).await?;
    let mut sql = story.cluster.admin(leader).await?;
    sql.run("CREATE TABLE app.t (id INT PRIMARY KEY)", Duration::from_secs(5)).await?;
    let died = story.end_with_tail(leader, &[&["INSERT INTO app.t VALUES (2)"]], End::HostLost).await?;
    ensure!(died.acknowledged_count == 0, "a statement without an acknowledgement was told OK");
    story.wait_for_recovery(died.at, bound).await?;
    story.rewound(leader, &died, bound).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}
