//! S3, S4: replaces or rolls back the volume of a node, or resets its binary log.

use super::{Node, World};
use crate::driver::{RebuildFiles, RewindState};
use crate::mysqld::Mysqld;
use xenon_gtid::GtidSet;
use xenon_node::StateFile;

/// The time for which the agent is down while a snapshot is restored.
const RESTORE_MS: u64 = 1_000;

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
        node.notices = Default::default();
        self.history.on_lost_volumes.union_with(&lost.received());
        self.log_event(at, "host", || "has lost its volume".to_owned());
    }

    pub(crate) fn take_snapshot(&mut self, at: usize) {
        self.nodes[at].snapshot = Some(self.nodes[at].mysqld.snapshot());
    }

    /// Rolls the data back, and keeps the agent's state.
    pub(crate) fn restore_snapshot(&mut self, at: usize) {
        let Some(snapshot) = self.nodes[at].snapshot.take() else { return };
        if !snapshot.is_of(&self.nodes[at].mysqld) || !self.is_loss_covered(at, &snapshot.received()) {
            return;
        }
        self.disturb(at, RESTORE_MS);
        self.kill_agent(at, RESTORE_MS);
        self.end_server(at, "killed");
        let lost = self.nodes[at].mysqld.swap(snapshot);
        self.history.on_lost_volumes.union_with(&lost.received());
        self.log_event(at, "host", || "has an older snapshot of its data".to_owned());
    }

    /// A MariaDB replica is spared, because it keeps its position in `gtid_slave_pos`.
    pub(crate) fn reset_binlog(&mut self, at: usize) {
        let server = &self.nodes[at].mysqld;
        let is_spared = server.is_mariadb && !server.takes_writes();
        if is_spared
            || !server.answers()
            || !server.waiting.is_empty()
            || !self.is_loss_covered(at, &GtidSet::new())
        {
            return;
        }
        self.history.on_lost_volumes.union_with(&server.on_disk());
        self.nodes[at].mysqld.reset_binlog();
        self.close_all_of(at);
        self.receiver_lost(at);
        self.log_event(at, "mysqld", || "has reset its binary log".to_owned());
    }

    /// Returns whether the protocol covers a loss of everything but `kept`: another voter has data, and the recorded
    /// position shows the loss (S3.18).
    fn is_loss_covered(&self, at: usize, kept: &GtidSet) -> bool {
        let node = &self.nodes[at];
        let recorded = |field: &str| {
            let mut position: serde_json::Value =
                serde_json::from_slice(node.notes.get(&StateFile::Position)?).ok()?;
            serde_json::from_value::<GtidSet>(position.get_mut(field)?.take()).ok()
        };
        let shows = |field| recorded(field).is_some_and(|set| !self.visible_set(at, kept).contains_set(&set));
        let is_shared = node.agent.as_ref().is_some_and(|agent| {
            let core = agent.core();
            core.has_member(&node.id) && !core.has_the_only_data()
        });
        // S3.20: a recent snapshot of MariaDB looks like a crash, so it must not take the last copy of anything.
        // A relay log that is not synced is no such copy, because a later power loss can shorten it.
        let others = self.nodes.iter().filter(|other| other.at != at);
        let nowhere = others.fold(self.history.all_acknowledged().subtract(kept), |rest, other| {
            if other.synced {
                rest.subtract(&other.mysqld.on_disk())
            } else {
                rest.subtract(&other.mysqld.in_binlog)
            }
        });
        let is_noticed =
            shows("settled") || shows("executed") && (!node.mysqld.is_mariadb || nowhere.is_empty());
        is_shared && self.has_survivor_beside(at) && is_noticed
    }

    /// Returns whether another listed member has a record and data.
    fn has_survivor_beside(&self, at: usize) -> bool {
        let configs = self.nodes.iter().filter_map(|node| node.record.as_ref()?.config.as_ref());
        let Some(newest) = configs.max_by_key(|config| config.id) else { return true };
        let survives = |node: &Node| {
            node.at != at
                && node.record.is_some()
                && newest.members.contains_key(&node.id)
                && !node.mysqld.was_reset()
                && !node.mysqld.on_disk().is_empty()
        };
        self.nodes.iter().take(self.schedule.nodes).any(survives)
    }
}
