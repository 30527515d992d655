//! Two processes are killed at the same time. The test restarts dead agents, as systemd would, and the cluster must
//! recover.

use anyhow::Result;
use std::time::{Duration, Instant};
use xenon_testkit::{Fault, FaultTarget};
use xenon_tests::{HEALS, OUTAGE_TIMEOUT, Story, on_hosts};

/// A process, as seen from the primary: 0 is its own node, 1 and 2 are the replicas.
type Victim = (usize, FaultTarget);

fn kill_and_recover(victims: [Victim; 2]) -> Result<()> {
    on_hosts(3, async move |mut story, leader| {
        let fault = Instant::now();
        let mut struck = Vec::new();
        for (node, whom) in victims {
            struck.push(story.strike(Fault::Kill((leader + node) % 3, whom)).await?);
        }
        if victims.contains(&(0, FaultTarget::Agent)) {
            // For the moment in which nobody watches it.
            story.allow_unfenced_old_primary();
        }
        for struck in struck {
            story.heal(struck).await?;
        }
        let gap = served(&story, fault).await?;
        println!("served {:.1} ms after the deaths", gap.as_secs_f64() * 1e3);
        story.wait_for_writes().await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

/// Until the client is served by whoever leads when the dust has settled.
async fn served(story: &Story, fault: Instant) -> Result<Duration> {
    let gap = story.wait_for_recovery(fault, OUTAGE_TIMEOUT).await?;
    story.cluster.wait_for_leader(HEALS).await?;
    Ok(gap)
}

#[test]
fn primary_and_replica() -> Result<()> {
    kill_and_recover([(0, FaultTarget::Mysqld), (1, FaultTarget::Mysqld)])
}

#[test]
fn nightly_both_replicas() -> Result<()> {
    kill_and_recover([(1, FaultTarget::Mysqld), (2, FaultTarget::Mysqld)])
}

#[test]
fn nightly_primary_and_the_agent_of_a_replica() -> Result<()> {
    kill_and_recover([(0, FaultTarget::Mysqld), (1, FaultTarget::Agent)])
}

#[test]
fn nightly_the_agent_of_the_primary_and_a_replica() -> Result<()> {
    kill_and_recover([(0, FaultTarget::Agent), (1, FaultTarget::Mysqld)])
}

#[test]
fn nightly_two_agents() -> Result<()> {
    kill_and_recover([(0, FaultTarget::Agent), (1, FaultTarget::Agent)])
}

#[test]
fn nightly_the_agents_of_both_replicas() -> Result<()> {
    kill_and_recover([(1, FaultTarget::Agent), (2, FaultTarget::Agent)])
}
