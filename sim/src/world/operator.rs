//! Sends the requests of xenoncli on behalf of a simulated operator.

use super::World;
use super::queue::{Event, MS, SECOND};
use xenon_api::{RebuildOptions, Request};
use xenon_election::{NodeId, State};

/// The time for which a switchover waits for its blockers.
const WAIT_MS: u64 = 2_000;

impl World {
    /// Runs `xenoncli cluster add` on the first node, and retries until that node has a config.
    pub(crate) fn form(&mut self) {
        if self.nodes[0].record.as_ref().is_some_and(|record| record.config.is_some()) {
            return;
        }
        self.enqueue(SECOND, Event::Form);
        let others = self.nodes.iter().take(self.schedule.nodes).skip(1);
        let nodes: Vec<NodeId> = others.map(|node| node.id.clone()).collect();
        self.command(0, Request::ClusterAdd { nodes, idle: false });
    }

    /// Returns the node that claims leadership in the newest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let leaders = self.nodes.iter().enumerate().filter_map(|(at, node)| {
            let agent = node.agent.as_ref().filter(|agent| agent.core().state() == State::Leader)?;
            Some((agent.core().record().term, at))
        });
        leaders.max().map(|(_, at)| at)
    }

    pub(super) fn ask_leader(&mut self, request: Request) {
        if let Some(leader) = self.leader() {
            self.command(leader, request);
        }
    }

    fn id(&self, node: usize) -> NodeId {
        self.nodes[node].id.clone()
    }

    pub(crate) fn ask_handover(&mut self, target: Option<usize>) {
        self.ask_leader(Request::HandOver { target: target.map(|target| self.id(target)) });
    }

    /// T1: requests an immediate or scheduled switchover.
    pub(crate) fn ask_switchover(&mut self, target: Option<usize>, in_ms: u64) {
        let target = target.map(|target| self.id(target));
        self.ask_leader(match in_ms {
            0 => Request::Switchover { target, dry_run: false, wait_ms: WAIT_MS },
            _ => Request::PlanSwitchover { target, at_unix_ms: self.unix_ms() + in_ms, wait_ms: WAIT_MS },
        });
    }

    pub(crate) fn ask_add(&mut self, node: usize) {
        self.ask_leader(Request::ClusterAdd { nodes: vec![self.id(node)], idle: false });
    }

    pub(crate) fn ask_remove(&mut self, node: usize) {
        self.ask_leader(Request::ClusterRemove { nodes: vec![self.id(node)] });
    }

    pub(crate) fn ask_rebuild(&mut self, node: usize) {
        self.command(node, Request::Rebuild(RebuildOptions::default()));
    }

    /// Pauses or resumes the cluster. Without a leader, the resume goes to a subset of nodes derived from the clock
    /// (T4).
    pub(crate) fn ask_pause(&mut self, pause: bool) {
        match (self.leader(), pause) {
            (Some(leader), true) => self.command(leader, Request::Pause),
            (Some(leader), false) => self.command(leader, Request::Resume),
            (None, true) => {}
            (None, false) => {
                let bits = self.now as usize;
                let certain = bits % self.nodes.len();
                for at in 0..self.nodes.len() {
                    if at == certain || (bits >> 8) >> (at % 16) & 1 == 1 {
                        self.command(at, Request::Resume);
                    }
                }
            }
        }
    }

    pub(crate) fn ask_maintenance(&mut self, node: usize, for_ms: u64) {
        let until_unix_ms = Some(self.unix_ms() + for_ms);
        self.command(node, Request::Maintenance { until_unix_ms });
    }

    /// The wall clock of all hosts.
    pub(crate) fn unix_ms(&self) -> u64 {
        crate::driver::BEGAN_UNIX_MS + self.now / MS
    }

    pub(crate) fn ask_prefer(&mut self, node: usize, priority: u32) {
        self.ask_leader(Request::SetPriority { node: self.id(node), priority: Some(priority) });
    }

    pub(crate) fn ask_disable(&mut self, node: usize, disable: bool) {
        self.command(node, if disable { Request::RaftDisable } else { Request::RaftEnable });
    }
}
