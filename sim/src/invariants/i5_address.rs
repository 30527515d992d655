//! I5: at most one writable node holds the service address.
//!
//! An agent that is dead, suspended or blocked on its disk cannot fence its node. The check therefore fails only if the
//! older primary's agent was healthy and had a second to act.

use crate::world::World;
use crate::world::queue::{SECOND, Us};

/// The time allowed for fencing.
const GRACE: Us = SECOND;

impl World {
    /// Runs at every client write.
    pub(crate) fn check_address(&mut self) {
        let may_write = |at: &usize| {
            let node = &self.nodes[*at];
            node.address_held && node.host_up && node.mysqld.takes_writes() && node.mysqld.answers()
        };
        let holders: Vec<usize> = (0..self.nodes.len()).filter(may_write).collect();
        if holders.len() < 2 {
            self.history.two_holders = None;
            return;
        }
        let since = *self.history.two_holders.get_or_insert(self.now);
        let Some(older) = holders.iter().copied().min_by_key(|at| self.nodes[*at].mysqld.term) else {
            return;
        };
        let node = &self.nodes[older];
        let is_violation = node.agent.as_ref().is_some_and(|agent| !agent.hung)
            && self.now > node.disturbed_until
            && self.now - since > GRACE;
        if is_violation {
            let ids: Vec<_> = holders.iter().map(|at| self.nodes[*at].id.to_string()).collect();
            let message = format!(
                "{} hold the address and may write, for {} ms; {} should have let go",
                ids.join(" and "),
                (self.now - since) / 1000,
                node.id
            );
            self.history.violate("I5", message);
        }
    }
}
