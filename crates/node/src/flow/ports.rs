//! The leader's view of the writers at all client ports.

use crate::Context;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Instant;
use xenon_api::{PACING_LIST_MAX, PacedAccount, PortLoad};
use xenon_election::NodeId;

#[derive(Default)]
pub(super) struct Ports(BTreeMap<NodeId, (Instant, PortLoad)>);

impl Ports {
    pub(super) fn on_report(&mut self, cx: &Context, id: &NodeId, load: Option<&PortLoad>) {
        match load {
            Some(load) => self.0.insert(id.clone(), (cx.now, load.clone())),
            None => self.0.remove(id),
        };
    }

    pub(super) fn forget_silent(&mut self, cx: &Context) {
        self.0.retain(|_, (heard, _)| cx.now < *heard + 2 * cx.clock.election());
    }

    pub(super) fn peak_rate(&self) -> u64 {
        self.0.values().map(|(_, load)| load.peak_rate).max().unwrap_or(0)
    }

    pub(super) fn paced(&self) -> Vec<PacedAccount> {
        first_distinct(self.0.values().flat_map(|(_, load)| &load.paced))
    }

    /// Returns the stalled hosts of all ports except that of `node`, which knows more about its own.
    pub(super) fn stalled_hosts_for(&self, node: &NodeId) -> Vec<IpAddr> {
        let others = self.0.iter().filter(|(id, _)| *id != node);
        first_distinct(others.flat_map(|(_, (_, load))| &load.stalled_hosts))
    }
}

fn first_distinct<'a, T: Ord + Clone + 'a>(items: impl Iterator<Item = &'a T>) -> Vec<T> {
    items.collect::<BTreeSet<_>>().into_iter().take(PACING_LIST_MAX).cloned().collect()
}
