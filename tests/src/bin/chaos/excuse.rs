//! The periods in which a deposed server may still show `read_only=0`, because its agent or its disk is out of action,
//! or because it accepts no connection from its agent.
//!
//! An excuse covers only that setting. A commit that such a server acknowledges still fails the run, and so does a
//! stale read through a write port.

use std::time::{Duration, Instant};
use xenon_testkit::{Damage, Fault, FaultTarget, LocalCluster, WritableOverlap};

/// An agent that runs again has closed its server within this. It includes the five seconds for which the agent tries
/// to connect before it kills the server (D3).
const CLOSES: Duration = Duration::from_secs(8);

/// A time in which a node's server may stay open.
#[derive(Debug)]
pub(crate) struct Excuse {
    node: String,
    from: Instant,
    until: Option<Instant>,
    /// The agent works throughout, so it has only [`CLOSES`] from the first sighting, however long the fault lasts.
    agent_can_act: bool,
}

impl Excuse {
    fn matches(&self, sighting: &WritableOverlap) -> bool {
        let (one, another) = &sighting.nodes;
        (self.node == *one || self.node == *another)
            && sighting.at >= self.from
            && self.until.is_none_or(|until| sighting.at <= until)
    }

    fn covers(&self, sighting: &WritableOverlap, all: &[WritableOverlap]) -> bool {
        if !self.matches(sighting) {
            return false;
        }
        let first = all.iter().find(|other| self.matches(other)).unwrap_or(sighting);
        !self.agent_can_act || sighting.at <= first.at + CLOSES
    }
}

/// All of them so far.
#[derive(Debug, Default)]
pub(crate) struct Excuses(Vec<Excuse>);

impl Excuses {
    /// A fault is about to come.
    pub(crate) fn on_strike(&mut self, cluster: &LocalCluster, fault: Fault) {
        let open = matches!(
            fault,
            Fault::Stop(_, FaultTarget::Agent | FaultTarget::Both)
                | Fault::Kill(_, FaultTarget::Agent)
                | Fault::Disk(_, _, Damage::Stalled)
        );
        // D1.4: the agent may have to wait for a probe's connection, while the successor already opens.
        let agent_can_act = matches!(fault, Fault::Exhausted(..));
        if (open || agent_can_act)
            && let Ok(node) = cluster.node(fault.node())
        {
            self.0.push(Excuse { node: node.name, from: Instant::now(), until: None, agent_can_act });
        }
    }

    /// All faults are taken back.
    pub(crate) fn on_healed(&mut self) {
        for excuse in &mut self.0 {
            excuse.until.get_or_insert(Instant::now() + CLOSES);
        }
    }

    /// Those sightings that nothing excuses.
    pub(crate) fn unexcused(&self, sightings: &[WritableOverlap]) -> Vec<WritableOverlap> {
        let is_excused = |sighting| self.0.iter().any(|excuse| excuse.covers(sighting, sightings));
        sightings.iter().filter(|sighting| !is_excused(sighting)).cloned().collect()
    }
}
