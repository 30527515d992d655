//! Processes are suspended and later resumed, as by SIGSTOP, a stalled virtual machine or heavy swapping.

use anyhow::{Result, ensure};
use std::time::Duration;
use xenon_testkit::{Fault, FaultTarget};
use xenon_tests::{HEALS, OUTAGE_TIMEOUT, on_hosts};

/// Another node takes over, and what wakes up later writes nothing that is not its own any more.
fn replaced(whom: FaultTarget) -> Result<()> {
    on_hosts(3, async move |mut story, leader| {
        if whom != FaultTarget::Mysqld {
            // Its server wakes up as open as it fell asleep, and stays so until its agent has looked. Nobody acknowledges
            // what it is sent.
            story.allow_unfenced_old_primary();
        }
        let struck = story.strike(Fault::Stop(leader, whom)).await?;
        story.taken_over(struck.at, OUTAGE_TIMEOUT).await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.wait_for_step_down(leader, HEALS).await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

#[test]
fn nightly_replaces_primary_with_suspended_mysqld() -> Result<()> {
    replaced(FaultTarget::Mysqld)
}

#[test]
fn replaces_suspended_primary_host() -> Result<()> {
    replaced(FaultTarget::Both)
}

#[test]
fn nightly_replaces_primary_with_suspended_agent() -> Result<()> {
    replaced(FaultTarget::Agent)
}

#[test]
fn nightly_suspended_replica_causes_no_election() -> Result<()> {
    on_hosts(3, async |mut story, leader| {
        let replica = (leader + 1) % 3;
        let term = story.cluster.status(leader).await?.view_id;
        let struck = story.strike(Fault::Stop(replica, FaultTarget::Both)).await?;
        let begun = struck.at;
        story
            .cluster
            .wait_until(HEALS, "the client is served for some seconds without the replica", async || {
                (begun.elapsed() > Duration::from_secs(4)).then_some(())
            })
            .await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.cluster.wait_all_following(2, HEALS).await?;
        let status = story.cluster.status(leader).await?;
        ensure!(status.view_id == term && status.leads(), "there was an election: {status:?}");
        if let Some(gap) = story.longest_gap(begun) {
            println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
        }
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}
