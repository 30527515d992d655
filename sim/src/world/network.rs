//! The two simulated networks: independent messages between agents, and ordered streams between servers.

use super::queue::{MS, Us};
use crate::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The one-way delay between two sites.
const LINK_DELAY: Us = 30 * MS;

/// The current network faults.
#[derive(Debug, Default)]
pub(crate) struct Network {
    /// The nodes of the second site.
    west: Range<usize>,
    /// The nodes whose servers accept no new connections.
    closed_ports: BTreeSet<usize>,
    /// The number of active faults that block each direction, by sender and receiver.
    agents: BTreeMap<(usize, usize), u32>,
    servers: BTreeMap<(usize, usize), u32>,
    /// The nodes that have missed a change of the cluster secret. Their agents reach only each other.
    pub(crate) old_secret: BTreeSet<usize>,
    pub(crate) loss_percent: u64,
    pub(crate) repeat_percent: u64,
    pub(crate) lost_acks_percent: u64,
    /// The maximum extra delay of messages.
    pub(crate) agent_delay: Us,
    /// The maximum extra delay of replication.
    pub(crate) server_delay: Us,
}

impl Network {
    pub(crate) fn with_sites(east: usize, west: usize) -> Network {
        Network { west: east..east + west, ..Network::default() }
    }

    /// Returns the delay that the link between the sites adds.
    pub(crate) fn link_delay(&self, from: usize, to: usize) -> Us {
        if self.west.contains(&from) == self.west.contains(&to) { 0 } else { LINK_DELAY }
    }

    pub(crate) fn cut(&mut self, from: usize, to: usize, agents: bool, servers: bool) {
        for (wanted, cuts) in [(agents, &mut self.agents), (servers, &mut self.servers)] {
            if wanted {
                *cuts.entry((from, to)).or_default() += 1;
            }
        }
    }

    pub(crate) fn join(&mut self, from: usize, to: usize, agents: bool, servers: bool) {
        for (wanted, cuts) in [(agents, &mut self.agents), (servers, &mut self.servers)] {
            if let Some(count) = cuts.get_mut(&(from, to)).filter(|_| wanted) {
                *count -= 1;
                if *count == 0 {
                    cuts.remove(&(from, to));
                }
            }
        }
    }

    pub(crate) fn heal(&mut self) {
        let old_secret = std::mem::take(&mut self.old_secret);
        *self = Network { west: self.west.clone(), old_secret, ..Network::default() };
    }

    pub(crate) fn agents_cut(&self, from: usize, to: usize) -> bool {
        self.is_link_cut(from, to) || self.secrets_differ(from, to)
    }

    pub(crate) fn is_link_cut(&self, from: usize, to: usize) -> bool {
        !self.agents.is_empty() && self.agents.contains_key(&(from, to))
    }

    pub(crate) fn secrets_differ(&self, from: usize, to: usize) -> bool {
        self.old_secret.contains(&from) != self.old_secret.contains(&to)
    }

    pub(crate) fn servers_cut(&self, from: usize, to: usize) -> bool {
        !self.servers.is_empty() && self.servers.contains_key(&(from, to))
    }

    pub(crate) fn set_port_closed(&mut self, node: usize, is_closed: bool) {
        if is_closed {
            self.closed_ports.insert(node);
        } else {
            self.closed_ports.remove(&node);
        }
    }

    pub(crate) fn is_port_closed(&self, node: usize) -> bool {
        self.closed_ports.contains(&node)
    }

    /// Returns whether a new connection reaches a node's server.
    pub(crate) fn connects(&self, from: usize, to: usize) -> bool {
        !self.servers_cut(from, to) && !self.servers_cut(to, from) && !self.closed_ports.contains(&to)
    }

    pub(crate) fn loses(&self, rng: &mut Rng) -> bool {
        self.loss_percent > 0 && rng.percent(self.loss_percent)
    }

    pub(crate) fn repeats(&self, rng: &mut Rng) -> bool {
        self.repeat_percent > 0 && rng.percent(self.repeat_percent)
    }

    pub(crate) fn loses_ack(&self, rng: &mut Rng) -> bool {
        self.lost_acks_percent > 0 && rng.percent(self.lost_acks_percent)
    }

    pub(crate) fn agent_delay(&self, rng: &mut Rng) -> Us {
        rng.skewed(MS / 5, 5 * MS) + rng.below(self.agent_delay + 1)
    }

    pub(crate) fn server_delay(&self, rng: &mut Rng) -> Us {
        rng.skewed(MS / 10, 3 * MS) + rng.below(self.server_delay + 1)
    }
}
