//! S4: a voter that has no record may have lost its volume, and with it its votes and the transactions that it
//! acknowledged. It takes no part until a leader that the other voters have confirmed sends it the config.

use crate::core::{Election, Out};
use crate::group::{ConfigId, GroupConfig};
use crate::ids::{NodeId, Term};
use crate::leader::{Leader, Peer};
use crate::record::PossibleLoss;
use crate::rules::Rule;
use xenon_gtid::mariadb::last_term;

/// A paused leader counts as confirmed for this many heartbeat rounds after a majority has answered.
const CONFIRMED_ROUNDS: u64 = 4;

impl Election {
    /// Returns whether this node has no record although it votes in a config that has had a leader. A node that missed
    /// the formation looks the same.
    pub fn has_lost_its_record(&self, config: &GroupConfig) -> bool {
        let is_blank = self.record.config.is_none() && self.record.term == 0;
        is_blank && config.id.term > 0 && config.is_voter(&self.id)
    }

    /// Returns the server's last marker if it is as recent as the config, which shows that the data has survived.
    pub(crate) fn surviving_marker(&self, config: &GroupConfig) -> Option<Term> {
        let received = self.received()?;
        // Without a cluster ID, a MariaDB observation shows terms only in its sequence numbers.
        let marker = received.last_number(&config.cluster).or_else(|| last_term(received))?;
        (marker >= config.id.term).then_some(marker)
    }

    /// Puts the node in doubt (S3) after it has received its config again from `sender`.
    pub(crate) fn on_record_restored(&mut self, sender: &NodeId, out: &mut Out) {
        if !self.rules.keep(Rule::DoubtAfterLostRecord) {
            return;
        }
        let marker = self.config().and_then(|config| self.surviving_marker(config));
        self.record.term = self.record.term.max(marker.unwrap_or(0));
        // The node may already have voted in this term.
        self.record.vote = Some(sender.clone());
        self.dirty = true;
        let kind = if marker.is_some() { PossibleLoss::of_tail } else { PossibleLoss::with_holes };
        self.possible_loss("this voter started without a record", kind, out);
    }

    /// MariaDB: marks a non-voter for a rebuild if it lacks a term in which its own `server_id` has written. Without
    /// semi-sync it skips those transactions, and would get its vote with a hole in its data.
    pub(crate) fn detect_skipped_own_writes(&mut self, out: &mut Out) {
        let (Some(leader), Some(server)) = (&self.leader, &self.local.server) else { return };
        let is_regular = self.config().is_some_and(|config| config.regular_voters().any(|id| *id == self.id));
        if !server.waits_for_one || is_regular {
            return;
        }
        let own = leader.info.received.only_uuid(&server.server_uuid);
        if last_term(&own).unwrap_or(0) > last_term(&server.received).unwrap_or(0) {
            let reason = "its server would skip the transactions that were written under its server_id";
            self.possible_loss(reason, PossibleLoss::of_rows, out);
        }
    }

    /// Returns whether this leader acts without a lease, so that another node may lead a later term (T3, T4).
    pub(crate) fn is_unconfirmed(&self, leader: &Leader) -> bool {
        let lease_is_over = self.is_paused() && leader.majority_round + CONFIRMED_ROUNDS < leader.round;
        (leader.resuming || lease_is_over)
            && !self.is_in_every_majority()
            && self.rules.keep(Rule::RecordFromConfirmedLeader)
    }
}

impl Peer {
    /// Returns whether the member replied with a config. Without one, it may have forgotten a later term.
    pub(crate) fn has_record(&self) -> bool {
        self.config != ConfigId::default()
    }
}
