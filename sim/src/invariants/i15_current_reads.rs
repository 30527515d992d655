//! I15: when a primary accepts a write, no client port holds a read lease of an earlier term.

use crate::schedule::Fault;
use crate::world::World;
use std::time::Duration;

impl World {
    /// Checks a server that accepts a client write.
    pub(super) fn check_read_leases(&mut self, primary: usize) {
        let term = self.nodes[primary].mysqld.term;
        let stale = self.nodes.iter().find_map(|node| {
            let agent = node.agent.as_ref()?;
            let lease = agent.node.read_lease();
            let is_valid =
                self.host_clock(node.at, self.now) < agent.began + Duration::from_millis(lease.until_ms);
            (is_valid && lease.term < term).then_some((&node.id, lease.term))
        });
        let Some((holder, earlier)) = stale else { return };
        // C6, T4: an operator has overridden the quorum on which the lease rests.
        let overrides = |fault| matches!(fault, Fault::Promote { .. } | Fault::Pause { .. });
        if self.decisions > 0 || self.schedule.entries.iter().any(|entry| overrides(entry.fault)) {
            return;
        }
        let primary = &self.nodes[primary].id;
        let message = format!(
            "{primary} accepts a write in term {term}, and {holder} has a read lease of term {earlier}"
        );
        self.history.violate("I15", message);
    }
}
