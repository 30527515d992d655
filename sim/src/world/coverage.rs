//! Records the state of a node when a fault hits it, for the soak test.

use super::World;
use super::queue::{MS, Us};
use crate::mysqld::Process;
use std::collections::{BTreeMap, BTreeSet};
use xenon_election::State;

/// The most injection points that a run records per state.
const MOMENTS_MAX: usize = 4;

/// The combinations of fault and node state in a run, and the points at which others could be tried.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Coverage {
    /// The kind of fault, and the situation of a node that it reached.
    pub(crate) met: BTreeSet<(String, &'static str)>,
    /// Nodes that were in each situation, and since when.
    pub(crate) moments: BTreeMap<&'static str, Vec<(usize, Us)>>,
}

impl World {
    fn situation(&self, at: usize) -> &'static str {
        let node = &self.nodes[at];
        let Some(agent) = node.agent.as_ref() else { return "agent away" };
        let core = agent.core();
        match core.state() {
            _ if agent.node.is_rebuilding() => "rebuilds",
            _ if node.rewind_state.rewind.is_some() => "rewinds",
            State::Candidate => "campaigns",
            State::Leader if core.is_handing_over() => "hands over",
            State::Leader if !core.is_open_leader() => "opens",
            State::Leader if core.is_paused() => "leads, paused",
            State::Leader => "leads",
            _ if node.mysqld.process == Process::Down => "mysqld down",
            _ if core.leader().is_none() => "knows no leader",
            State::Invalid => "has errant transactions",
            State::Learner => "catches up",
            State::Idle => "follows for ever",
            State::Stopped => "takes no part",
            State::Follower => "follows",
        }
    }

    /// Records the node's state after a turn.
    pub(crate) fn record_state(&mut self, at: usize) {
        if self.coverage.is_none() || self.healed.is_some() {
            return;
        }
        let (situation, now) = (self.situation(at), self.now);
        let Some(coverage) = &mut self.coverage else { return };
        let moments = coverage.moments.entry(situation).or_default();
        let is_new =
            moments.iter().rev().find(|(node, _)| *node == at).is_none_or(|(_, us)| now > us + 500 * MS);
        if is_new && moments.len() < MOMENTS_MAX {
            moments.push((at, now));
        }
    }

    /// Records the start of a fault on `node`, or on all nodes.
    pub(crate) fn record_fault(&mut self, kind: &str, node: Option<usize>) {
        if self.coverage.is_none() {
            return;
        }
        let nodes = node.map_or(0..self.nodes.len(), |node| node..node + 1);
        let met: Vec<_> = nodes.map(|at| (kind.to_owned(), self.situation(at))).collect();
        if let Some(coverage) = &mut self.coverage {
            coverage.met.extend(met);
        }
    }
}
