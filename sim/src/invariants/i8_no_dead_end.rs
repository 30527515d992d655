//! I8: if a majority of the voters is up and the members that are up hold every acknowledged transaction, a primary
//! opens. It does so by itself or after one decision that the status proposes. Lost hosts stay down until then.

use super::RECOVERY_TIMEOUT;
use crate::world::queue::{SECOND, Us};
use crate::world::{Node, World};
use xenon_election::GroupConfig;

impl World {
    /// Checks the invariant, or I17 after a disaster, and brings the lost hosts back once it is met or does not apply.
    pub(super) fn check_no_dead_end(&mut self, healed: Us) {
        let acknowledged = self.history.acknowledged_count();
        let has_progress =
            self.awaits_primary.replace(acknowledged).is_some_and(|before| acknowledged > before);
        let is_open = self.leader().is_some_and(|at| self.nodes[at].mysqld.takes_writes());
        let (invariant, applies) = match self.schedule.disaster {
            true => ("I17", self.some_data_could_serve()),
            false => ("I8", self.survivors_suffice()),
        };
        if self.schedule.disaster && !applies {
            // Only a backup brings this cluster back.
            self.settled = Some(self.now);
        } else if has_progress && is_open && self.has_gone_member() {
            // I6 does not apply, because this fault never ends.
            self.settled = Some(self.now);
        } else if has_progress && is_open || self.is_reverted() || !applies {
            self.awaits_primary = None;
            self.return_lost_hosts();
        } else if self.now > healed + RECOVERY_TIMEOUT {
            let status = self.read_status().map(|health| health.text).unwrap_or_default();
            let message =
                format!("no write succeeds for {} s; the status says: {status}", RECOVERY_TIMEOUT / SECOND);
            self.history.violate(invariant, message);
        }
    }

    fn has_gone_member(&self) -> bool {
        let config = self.leader().and_then(|at| self.nodes[at].record.as_ref()?.config.as_ref());
        config.is_some_and(|config| config.members.keys().any(|id| self.is_gone(id)))
    }

    /// Counts a command with which the operator accepts a risk to the data.
    pub(crate) fn note_decision(&mut self) {
        self.decisions += 1;
        if self.decisions > if self.hidden_conflict { 2 } else { 1 } {
            self.history.violate("I8", "the status asks for a second decision".to_owned());
        }
    }

    /// Returns whether the premise holds. A lost leader may have changed the members without telling the survivors, so
    /// it must hold for the newest config and for the newest one that a survivor has.
    fn survivors_suffice(&self) -> bool {
        let survivors = || self.nodes.iter().filter(|node| !node.is_lost);
        let suffice = |config: &GroupConfig| {
            let members = survivors().filter(|node| config.members.contains_key(&node.id));
            let missing = members
                .fold(self.history.all_acknowledged(), |rest, node| rest.subtract(&node.mysqld.on_disk()));
            missing.is_empty()
                && survivors().filter(|node| config.is_voter(&node.id)).count() >= config.majority()
        };
        newest_config(self.nodes.iter()).is_some_and(suffice)
            && newest_config(survivors()).is_some_and(suffice)
    }
}

pub(super) fn newest_config<'a>(nodes: impl Iterator<Item = &'a Node>) -> Option<&'a GroupConfig> {
    nodes.filter_map(|node| node.record.as_ref()?.config.as_ref()).max_by_key(|config| config.id)
}
