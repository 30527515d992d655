//! I8: if a majority of the voters is up and the members that are up hold every acknowledged transaction, a primary
//! opens. It does so by itself or after one decision that the status proposes. Lost hosts stay down until then.

use super::BOUND;
use crate::world::queue::{SECOND, Us};
use crate::world::{Node, World};
use xenon_election::GroupConfig;

impl World {
    /// Checks the invariant, and brings the lost hosts back once it is met or does not apply.
    pub(super) fn check_no_dead_end(&mut self, healed: Us) {
        let acknowledged = self.history.acknowledged_count();
        let has_progress =
            self.awaits_primary.replace(acknowledged).is_some_and(|before| acknowledged > before);
        let is_open = self.leader().is_some_and(|at| self.nodes[at].mysqld.takes_writes());
        if has_progress && is_open || !self.survivors_suffice() {
            self.awaits_primary = None;
            self.return_lost_hosts();
        } else if self.now > healed + BOUND {
            let status = self.read_status().map(|health| health.text).unwrap_or_default();
            let sentence = format!("no write succeeds for {} s; the status says: {status}", BOUND / SECOND);
            self.history.broken("I8", sentence);
        }
    }

    /// Counts a command with which the operator accepts a risk to the data.
    pub(crate) fn note_decision(&mut self) {
        self.decisions += 1;
        if self.decisions > 1 {
            self.history.broken("I8", "the status asks for a second decision".to_owned());
        }
    }

    /// An exception to I8: on MariaDB, a row written on a replica takes a sequence number of the primary, and strict mode
    /// then refuses the relay log. Only a voter without such a row can rescue that log, and only if no vote is in doubt.
    fn is_blocked_by_errant_writes(&self, config: &GroupConfig) -> bool {
        let survivors = || self.nodes.iter().filter(|node| !node.is_lost && !node.witness);
        let voters = || survivors().filter(|node| config.is_voter(&node.id));
        let has_row = |node: &Node| {
            node.mysqld.is_mariadb && node.mysqld.in_binlog.intersects(&self.history.errant_writes)
        };
        let is_in_doubt =
            |node: &Node| node.record.as_ref().is_some_and(|record| record.possible_loss.is_some());
        self.leader().is_none()
            && survivors().any(has_row)
            && (voters().all(has_row) || voters().any(is_in_doubt))
    }

    /// Returns whether the premise holds. A lost leader may have changed the members without telling the survivors, so
    /// it must hold for the newest config and for the newest one that a survivor has.
    fn survivors_suffice(&self) -> bool {
        let survivors = || self.nodes.iter().filter(|node| !node.is_lost);
        let suffice = |config: &GroupConfig| {
            let members = survivors().filter(|node| config.members.contains_key(&node.id));
            let missing = members
                .fold(self.history.all_acknowledged(), |rest, node| rest.subtract(&node.mysqld.on_disk()));
            // An exception: until a witness beside three servers has lost its vote, a commit needs all three (L4).
            let servers = survivors().filter(|node| config.is_voter(&node.id) && !node.witness).count();
            let can_commit = config.voters().count() <= 3 || servers > config.acknowledgements() as usize;
            missing.is_empty()
                && can_commit
                && !self.is_blocked_by_errant_writes(config)
                && survivors().filter(|node| config.is_voter(&node.id)).count() >= config.majority()
        };
        newest_config(self.nodes.iter()).is_some_and(suffice)
            && newest_config(survivors()).is_some_and(suffice)
    }
}

fn newest_config<'a>(nodes: impl Iterator<Item = &'a Node>) -> Option<&'a GroupConfig> {
    nodes.filter_map(|node| node.record.as_ref()?.config.as_ref()).max_by_key(|config| config.id)
}
