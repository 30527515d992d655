//! The data directory of the primary is moved away, or deleted, under the running server.

use anyhow::Result;
use xenon_testkit::Fault;
use xenon_tests::{HEALS, OUTAGE_TIMEOUT, on_hosts};

#[test]
fn nightly_recovers_from_moved_primary_directory() -> Result<()> {
    on_hosts(3, async |mut story, leader| {
        let struck = story.strike(Fault::DataMoved(leader)).await?;
        story.taken_over(struck.at, OUTAGE_TIMEOUT).await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.wait_for_step_down(leader, HEALS).await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

#[test]
fn nightly_recovers_from_deleted_primary_directory() -> Result<()> {
    on_hosts(3, async |mut story, leader| {
        let struck = story.strike(Fault::DataDeleted(leader)).await?;
        story.taken_over(struck.at, OUTAGE_TIMEOUT).await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.wait_for_step_down(leader, HEALS).await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

#[test]
fn nightly_recovers_from_deleted_replica_directory() -> Result<()> {
    on_hosts(3, async |mut story, leader| {
        let struck = story.strike(Fault::DataDeleted((leader + 1) % 3)).await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}
