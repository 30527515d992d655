//! Decides when the threads of another member's client port are ended: when that port has stopped reporting them.
//!
//! A restarted agent reports under a new ID, so the threads of its former life expire in the same way.

use std::collections::{BTreeMap, BTreeSet};

/// The interval between calls of [`PortLeases::on_tick`].
pub const TICK_MS: u64 = 1_000;
/// A port reports every two seconds. The lease counts ticks, so that it does not run out while this agent is suspended.
/// The lease outlasts the five seconds after which other ports close the sessions that depend on the lost port's locks.
const LEASE_TICKS: u32 = 8;

/// The threads of one port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortLease {
    /// The agent that has reported the threads.
    pub agent: String,
    /// The server's connection IDs. Some may have ended.
    pub threads: BTreeSet<u32>,
    /// The time of the oldest report that has contributed to `threads`.
    pub since_ms: u64,
    silent_ticks: u32,
}

/// The leases of the ports that have threads on this node's server.
#[derive(Debug, Default)]
pub struct PortLeases {
    by_port: BTreeMap<u64, PortLease>,
}

impl PortLeases {
    /// Renews a port's lease. A complete list replaces the known threads.
    pub fn on_report(&mut self, port: u64, agent: String, threads: Vec<u32>, is_complete: bool, now_ms: u64) {
        let known = self.by_port.remove(&port).filter(|_| !is_complete);
        let mut lease =
            known.unwrap_or(PortLease { agent, threads: BTreeSet::new(), since_ms: now_ms, silent_ticks: 0 });
        lease.threads.extend(threads);
        lease.silent_ticks = 0;
        if !lease.threads.is_empty() {
            self.by_port.insert(port, lease);
        }
    }

    /// Returns the expired leases by port. They stay until [`PortLeases::end`], so that a failed attempt is repeated.
    pub fn on_tick(&mut self) -> Vec<(u64, PortLease)> {
        self.by_port.values_mut().for_each(|lease| lease.silent_ticks = lease.silent_ticks.saturating_add(1));
        let expired = self.by_port.iter().filter(|(_, lease)| lease.silent_ticks >= LEASE_TICKS);
        expired.map(|(port, lease)| (*port, lease.clone())).collect()
    }

    /// Forgets a port whose threads were ended, unless it has reported again meanwhile.
    pub fn end(&mut self, port: u64) {
        self.by_port.retain(|known, lease| *known != port || lease.silent_ticks < LEASE_TICKS);
    }

    /// Returns whether no tick is needed.
    pub fn is_empty(&self) -> bool {
        self.by_port.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_silent_port_loses_its_threads() {
        let mut leases = PortLeases::default();
        leases.on_report(1, "lost".into(), vec![10, 11], true, 0);
        leases.on_report(1, "lost".into(), vec![11], true, 100);
        leases.on_report(1, "lost".into(), vec![12], false, 200);
        leases.on_report(2, "alive".into(), vec![20], true, 0);
        for _ in 1..LEASE_TICKS {
            assert_eq!(leases.on_tick(), []);
            leases.on_report(2, "alive".into(), Vec::new(), false, 300);
        }
        for _ in 0..2 {
            let [(1, lease)] = &leases.on_tick()[..] else { panic!("{leases:?}") };
            assert_eq!((&lease.threads, lease.since_ms), (&BTreeSet::from([11, 12]), 100));
        }
        leases.end(1);
        leases.on_report(2, "alive".into(), Vec::new(), true, 400);
        assert!(leases.is_empty());
    }
}
