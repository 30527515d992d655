//! S4: replaces the volume that holds a node's record and data.

use super::{Node, World};
use crate::driver::{RebuildFiles, RewindState};
use crate::mysqld::Mysqld;

impl World {
    /// Does nothing if the host is already down, or if only a backup could bring the cluster back.
    pub(crate) fn lose_volume(&mut self, at: usize, for_ms: u64) {
        if !self.nodes[at].host_up || !self.has_survivor_beside(at) {
            return;
        }
        self.disturb(at, for_ms);
        self.cut_power(at);
        let (uuid, dir) = (self.uuid_of_copy(at), self.next_uuid());
        let node = &mut self.nodes[at];
        let lost = node.mysqld.swap(Mysqld::new(uuid).copy(uuid, dir));
        (node.record, node.scheduled) = (None, None);
        (node.rewind_state, node.rebuild_files) = (RewindState::default(), RebuildFiles::default());
        node.notes.clear();
        self.history.on_lost_volumes.union_with(&lost.received());
        self.log_event(at, "host", || "has lost its volume".to_owned());
    }

    /// Returns whether another listed member has a record and data.
    fn has_survivor_beside(&self, at: usize) -> bool {
        let configs = self.nodes.iter().filter_map(|node| node.record.as_ref()?.config.as_ref());
        let Some(newest) = configs.max_by_key(|config| config.id) else { return true };
        let survives = |node: &Node| {
            node.at != at
                && node.record.is_some()
                && newest.members.contains_key(&node.id)
                && !node.mysqld.on_disk().is_empty()
        };
        self.nodes.iter().take(self.schedule.nodes).any(survives)
    }
}
