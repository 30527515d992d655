//! L2: the primary crashes while both replicas have an apply backlog. The new primary must apply it before it accepts
//! writes.

use anyhow::Result;
use std::time::{Duration, Instant};
use xenon_testkit::{Fault, FaultTarget};
use xenon_tests::{HEALS, OUTAGE_TIMEOUT, on_hosts};

/// So long they fall behind.
fn fail_over_with_backlog(held: Duration) -> Result<()> {
    on_hosts(3, async move |mut story, leader| {
        let mut locks = Vec::new();
        for replica in (0..3).filter(|index| *index != leader) {
            locks.push(story.strike(Fault::Behind(replica)).await?);
        }
        let locked = Instant::now();
        story
            .cluster
            .wait_until(held + HEALS, "the replicas are behind", async || {
                (locked.elapsed() > held).then_some(())
            })
            .await?;
        story.wait_for_writes().await?;
        let killed = story.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
        // Whoever held the appliers lets go when the primary is gone, as a long query does.
        for lock in locks {
            story.heal(lock).await?;
        }
        // Applying takes its time, and on a slow machine as long as writing did.
        let bound = OUTAGE_TIMEOUT + held;
        story.wait_for_recovery(killed.at, bound).await?;
        story.heal(killed).await?;
        story.wait_for_writes().await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

#[test]
fn nightly_fails_over_with_ten_second_backlog() -> Result<()> {
    fail_over_with_backlog(Duration::from_secs(10))
}

#[test]
fn nightly_fails_over_with_one_minute_backlog() -> Result<()> {
    fail_over_with_backlog(Duration::from_secs(60))
}
