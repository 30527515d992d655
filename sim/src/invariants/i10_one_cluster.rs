//! I10: nodes that form a cluster by themselves never found a second one.

use crate::world::{Node, World};

impl World {
    /// Checks a record that has just reached the disk.
    pub(crate) fn check_one_cluster(&mut self, at: usize) {
        let cluster_of = |node: &Node| Some(node.record.as_ref()?.config.as_ref()?.cluster);
        let Some(own) = cluster_of(&self.nodes[at]).filter(|_| self.schedule.listed) else { return };
        if let Some(other) = self.nodes.iter().find(|node| cluster_of(node).is_some_and(|its| its != own)) {
            let message =
                format!("{} and {} have records of different clusters", self.nodes[at].id, other.id);
            self.history.violate("I10", message);
        }
    }
}
