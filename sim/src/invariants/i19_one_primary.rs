//! I19: two primaries whose agents can connect do not both stay open, whatever their credentials are.

use crate::world::queue::{SECOND, Us};
use crate::world::{Node, World};

/// The longest interval between notices, and the time to close a server.
const BOUND: Us = 15 * SECOND;

impl World {
    /// Runs every second.
    pub(crate) fn check_one_primary(&mut self) {
        let serves = |node: &&Node| {
            self.now > node.disturbed_until
                && node.mysqld.takes_writes()
                && node.agent.as_ref().is_some_and(|agent| agent.core().is_open_leader())
        };
        let primaries: Vec<usize> = self.nodes.iter().filter(serves).map(|node| node.at).collect();
        let mut pairs = primaries.iter().flat_map(|one| primaries.iter().map(move |other| (*one, *other)));
        let Some((one, other)) = pairs.find(|(one, other)| one < other && self.are_connected(*one, *other))
        else {
            self.history.two_primaries = None;
            return;
        };
        let since = *self.history.two_primaries.get_or_insert(self.now);
        if self.now - since > BOUND {
            let message = format!(
                "{} and {} have both been primaries for {} s, and the network between them works",
                self.nodes[one].id,
                self.nodes[other].id,
                BOUND / SECOND
            );
            self.history.violate("I19", message);
        }
    }
}
