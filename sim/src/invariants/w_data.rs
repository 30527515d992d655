//! W1 and W4: what is given up of a server's data is nobody's last copy of anything that was acknowledged to a client.

use crate::schedule::Fault;
use crate::world::queue::{SECOND, Us};
use crate::world::{Node, World};
use xenon_gtid::GtidSet;
use xenon_plan::observation::ReceiverState;

/// A replica that is connected for longer, and has received something within this, is not given up by anybody.
const STEADY: Us = 5 * SECOND;

impl World {
    /// The end of a dead server's log is cut off. `committed`: what its engine had committed all the same.
    pub(crate) fn check_cut(&mut self, at: usize, gtids: &GtidSet, committed: &GtidSet) {
        if !committed.is_empty() {
            let sentence =
                format!("{} cuts {committed} off, which its engine had committed", self.nodes[at].id);
            return self.history.broken("W1", sentence);
        }
        self.check_last_copy("W1", at, gtids);
    }

    /// A copy has taken the place of a server's data.
    pub(crate) fn check_given_up(&mut self, at: usize, gtids: &GtidSet) {
        self.check_last_copy("W4", at, gtids);
    }

    /// W2: a rescue that reports success has executed every fetched transaction.
    pub(crate) fn check_rescued(&mut self, at: usize, fetched: &GtidSet) {
        let hole = fetched.subtract(&self.nodes[at].mysqld.executed);
        if !hole.is_empty() {
            self.history.broken("W2", format!("{} finishes a rescue without {hole}", self.nodes[at].id));
        }
    }

    /// Binary logs go while a member that replicates steadily still needs them. One whose agent cannot be asked may be
    /// given up all the same.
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
        let needs = |node: &&Node| {
            let (since, last) = node.mysqld.received;
            let steady = since + STEADY < self.now && last + STEADY > self.now;
            node.at != at
                && config.members.contains_key(&node.id)
                && node.mysqld.receiver == ReceiverState::Running
                && steady
                && !node.mysqld.on_disk().contains_set(gtids)
        };
        if let Some(node) = self.nodes.iter().find(needs) {
            let lacks = gtids.subtract(&node.mysqld.on_disk());
            let sentence = format!("{} purges {lacks}, which {} still needs", self.nodes[at].id, node.id);
            self.history.broken("purge", sentence);
        }
    }

    fn check_last_copy(&mut self, rule: &'static str, at: usize, gtids: &GtidSet) {
        let mut lost = self.history.all_acknowledged().intersect(gtids);
        for node in &self.nodes {
            lost = lost.subtract(&node.mysqld.on_disk());
        }
        if !lost.is_empty() {
            let sentence =
                format!("{} gives up {lost}, which was acknowledged and nobody else has", self.nodes[at].id);
            self.history.broken(rule, sentence);
        }
    }
}
