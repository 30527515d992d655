//! W1, W4: a rewind or rebuild never discards the last copy of an acknowledged transaction.

use crate::schedule::Fault;
use crate::world::queue::{SECOND, Us};
use crate::world::{Node, World};
use xenon_gtid::GtidSet;
use xenon_plan::observation::ReceiverState;

/// A replica counts as steady if it has been connected this long, and has received a transaction within this time.
const STEADY: Us = 5 * SECOND;

impl World {
    /// Checks a rewind. `committed` has the truncated transactions that the storage engine had already committed.
    pub(crate) fn check_cut(&mut self, at: usize, gtids: &GtidSet, committed: &GtidSet) {
        if !committed.is_empty() {
            let message =
                format!("{} cuts {committed} off, which its engine had committed", self.nodes[at].id);
            return self.history.violate("W1", message);
        }
        self.check_last_copy("W1", at, gtids);
    }

    /// Checks the data that a rebuild has replaced.
    pub(crate) fn check_replaced_data(&mut self, at: usize, gtids: &GtidSet) {
        self.check_last_copy("W4", at, gtids);
    }

    /// W2: a rescue that reports success has executed every fetched transaction.
    pub(crate) fn check_rescued(&mut self, at: usize, fetched: &GtidSet) {
        let hole = fetched.subtract(&self.nodes[at].mysqld.executed);
        if !hole.is_empty() {
            self.history.violate("W2", format!("{} finishes a rescue without {hole}", self.nodes[at].id));
        }
    }

    /// Checks that no steady replica needs the purged transactions. Schedules that disrupt agent traffic are exempt,
    /// because a member with an unreachable agent may time out.
    pub(crate) fn check_purge(&mut self, at: usize, gtids: &GtidSet) {
        let silences = |fault: &Fault| match fault {
            Fault::Cut { traffic, .. } | Fault::Split { traffic, .. } => traffic.agents(),
            Fault::Loss { .. } => true,
            _ => false,
        };
        if self.schedule.entries.iter().any(|entry| silences(&entry.fault)) {
            return;
        }
        let config = self.nodes[at].record.as_ref().and_then(|record| record.config.as_ref());
        let Some(config) = config.filter(|_| !gtids.is_empty()) else { return };
        let lacked_by = |node: &Node| {
            // I6: a MariaDB replica cannot apply a FLUSH whose number it has passed.
            let binlog = self.nodes[at].mysqld.binlog.iter();
            let passed = binlog.filter(|tx| tx.is_empty() && node.mysqld.refuses(&tx.gtid));
            gtids.subtract(&node.mysqld.on_disk()).subtract(&passed.map(|tx| tx.gtid).collect())
        };
        let needs = |node: &&Node| {
            let (since, last) = node.mysqld.received;
            let steady = since + STEADY < self.now && last + STEADY > self.now;
            node.at != at
                && config.members.contains_key(&node.id)
                && node.mysqld.receiver == ReceiverState::Running
                && steady
                && !lacked_by(node).is_empty()
        };
        if let Some(node) = self.nodes.iter().find(needs) {
            let lacks = lacked_by(node);
            let message = format!("{} purges {lacks}, which {} still needs", self.nodes[at].id, node.id);
            self.history.violate("purge", message);
        }
    }

    fn check_last_copy(&mut self, rule: &'static str, at: usize, gtids: &GtidSet) {
        let mut lost = self.history.all_acknowledged().intersect(gtids);
        for node in &self.nodes {
            lost = lost.subtract(&node.mysqld.on_disk());
        }
        if !lost.is_empty() {
            let message =
                format!("{} gives up {lost}, which was acknowledged and nobody else has", self.nodes[at].id);
            self.history.violate(rule, message);
        }
    }
}
