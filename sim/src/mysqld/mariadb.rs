//! MariaDB's differences from MySQL.
//!
//! The simulator tracks exact GTID sets for the invariants. Agents see only each server's last sequence number
//! (`xenon_gtid::mariadb`).

use super::{MARKER, Mysqld, Tx, Waiter};
use crate::driver::StatementState;
use crate::mutants::Mutant;
use crate::world::World;
use std::collections::BTreeMap;
use xenon_election::Term;
use xenon_gtid::mariadb::{Position, first_number, insert, server_of, term_of, uuid_of, with_terms};
use xenon_gtid::{Gtid, GtidSet, Uuid};
use xenon_node::StepOutcome;
use xenon_plan::Classification;
use xenon_plan::observation::{ReceiverState, ServerState};

/// All data is in this domain.
const DOMAIN: u32 = 0;
/// The applier meets a number that is not greater than the last one in the binlog.
const OUT_OF_ORDER: &str = "error 1950: An attempt was made to binlog a GTID which would create an out-of-order sequence \
                            number with an existing GTID, and gtid strict mode is enabled";

/// `@@server_id` of a node's server.
pub(crate) fn server_id(at: usize) -> u32 {
    1 + u32::try_from(at).unwrap_or(0)
}

/// Returns the substitute for a server's `server_uuid`. Only a rewind changes it.
pub(crate) fn server_uuid(at: usize) -> Uuid {
    uuid_of(DOMAIN, server_id(at))
}

/// Reduces a set to each server's last sequence number. `markers` is the cluster's UUID.
fn visible_set(set: &GtidSet, markers: Option<Uuid>) -> GtidSet {
    let mut shown = GtidSet::new();
    for uuid in set.uuids() {
        if let (Some((domain, server_id)), Some(number)) = (server_of(&uuid), set.last_number(&uuid)) {
            insert(&mut shown, Position { domain, server_id, number });
        }
    }
    markers.map_or(shown.clone(), |markers| with_terms(shown, &markers))
}

fn last_of(set: &GtidSet) -> Option<Gtid> {
    let last = set.intervals().max_by_key(|interval| interval.last)?;
    Some(Gtid::untagged(last.uuid, last.last))
}

impl Mysqld {
    /// Returns the binlog's last transaction. Sequence numbers increase across all writers.
    pub(crate) fn last(&self) -> Option<Gtid> {
        last_of(&self.in_binlog)
    }

    /// Returns whether `gtid_strict_mode` rejects the transaction as out of order.
    pub(crate) fn refuses(&self, gtid: &Gtid) -> bool {
        self.is_mariadb && self.last().is_some_and(|last| last.number >= gtid.number)
    }

    /// Stops the applier with error 1950.
    pub(super) fn stop_out_of_order(&mut self) {
        self.applier = false;
        self.applying = false;
        self.applier_error = OUT_OF_ORDER;
    }

    /// Deletes the relay logs, as START SLAVE and CHANGE MASTER do while both threads are stopped.
    pub(crate) fn delete_relay_logs(&mut self) {
        self.relay.clear();
        self.retrieved = GtidSet::new();
        self.io_pos = None;
    }

    /// Returns the position from which to replicate. A former primary includes its own writes, and a replica does not.
    /// The server was the primary if it wrote in a later term than all others.
    pub(crate) fn resume_position(&self) -> Option<Gtid> {
        let (own, others) = (
            last_of(&self.in_binlog.only_uuid(&self.uuid)),
            last_of(&self.in_binlog.without_uuid(&self.uuid)),
        );
        let term = |last: Option<Gtid>| last.map(|last| term_of(last.number));
        let has_led = match (term(own), term(others)) {
            (Some(0), Some(0)) => self.channel.is_none(),
            (own, others) => own > others,
        };
        if has_led { self.last() } else { others }
    }

    /// Runs RESET MASTER, and restores the binlog state and the files without these GTIDs.
    pub(crate) fn forget_own(&mut self, gtids: &GtidSet) {
        self.binlog.truncate(self.committed);
        self.purged_until =
            self.binlog.iter().take(self.purged_until).filter(|tx| !gtids.contains(&tx.gtid)).count();
        self.purged = self.purged.subtract(gtids);
        self.binlog.retain(|tx| !gtids.contains(&tx.gtid));
        self.in_binlog = self.binlog.iter().map(|tx| tx.gtid).collect();
        self.executed = self.in_binlog.clone();
        self.harmless = self.harmless.intersect(&self.in_binlog);
        self.committed = self.binlog.len();
        // No source has the removed GTIDs, so replication resumes after the last remaining one.
        self.slave_pos = self.slave_pos.filter(|last| !gtids.contains(last)).or_else(|| self.last());
        self.in_earlier_files = self.committed;
    }

    /// S3: prepares to start the applier by file position, at its first unapplied transaction.
    pub(super) fn keep_relay_logs(&mut self) {
        while self.relay.front().is_some_and(|tx| self.in_binlog.contains(&tx.gtid)) {
            self.relay.pop_front();
        }
        if self.relay.is_empty() {
            return self.delete_relay_logs();
        }
        if let Some(channel) = &mut self.channel {
            // MASTER_USE_GTID=no, until it is pointed at a source again.
            channel.configured = false;
        }
    }

    /// Returns the binlog index of the next transaction for a replica at position `last`.
    pub(super) fn index_after(&self, last: Option<Gtid>) -> Result<usize, &'static str> {
        let next = match last {
            None => 0,
            Some(last) if self.last().is_none_or(|here| here.number < last.number) => {
                return Err("error 1236: requested to start from a GTID which is not in the master's binlog");
            }
            Some(last) => 1 + self.binlog.iter().rposition(|tx| tx.gtid == last).ok_or(
                "error 1236: requested to start from a GTID which is not in the master's binlog: the slave has diverged",
            )?,
        };
        if next < self.purged_until {
            return Err("error 1236: the binary logs that this replica needs were purged");
        }
        Ok(next)
    }

    /// Returns the position that a starting receiver requests.
    pub(super) fn requested_position(&self) -> Option<Gtid> {
        self.relay.back().map(|tx| tx.gtid).or(self.slave_pos)
    }

    /// Returns the retrieved set. The agent reads it from the relay log files if the server does not report it.
    fn received(&self) -> GtidSet {
        let follows_gtids = self.channel.as_ref().is_some_and(|channel| channel.configured);
        match self.io_pos.filter(|_| follows_gtids) {
            Some(_) => self.retrieved.clone(),
            None if self.receiver == ReceiverState::Stopped => {
                self.relay.iter().map(|tx| tx.gtid).filter(|gtid| !self.in_binlog.contains(gtid)).collect()
            }
            None => GtidSet::new(),
        }
    }
}

impl World {
    /// A set as this node's agent sees it.
    pub(crate) fn visible_set(&self, at: usize, set: &GtidSet) -> GtidSet {
        let node = &self.nodes[at];
        if !node.mysqld.is_mariadb {
            return set.clone();
        }
        let config = node.record.as_ref().and_then(|record| record.config.as_ref());
        visible_set(set, config.map(|config| config.cluster))
    }

    /// Returns whether the server has applied the set, as the agent's wait decides that.
    pub(crate) fn has_applied(&self, at: usize, set: &GtidSet) -> bool {
        let server = &self.nodes[at].mysqld;
        if !server.is_mariadb {
            return server.executed.contains_set(set);
        }
        // MASTER_GTID_WAIT counts only replicated transactions.
        let replicated = last_of(&server.in_binlog.without_uuid(&server.uuid));
        let reached = |last: &Position| replicated.is_some_and(|here| here.number >= last.number);
        self.visible_set(at, &server.in_binlog).contains_set(set)
            || xenon_gtid::mariadb::last_of_domains(set).iter().all(reached)
    }

    /// Converts an observation to MariaDB's form.
    pub(super) fn as_mariadb(&self, at: usize, state: ServerState) -> ServerState {
        let server = &self.nodes[at].mysqld;
        let replication = state.replication.map(|mut replication| {
            replication.retrieved = self.visible_set(at, &server.received());
            replication
        });
        let mut state = ServerState {
            // The set includes commits that wait for an acknowledgement.
            executed: self.visible_set(at, &server.in_binlog),
            logged: visible_set(&server.in_binlog, None),
            under_way: Some(GtidSet::new()),
            purged: GtidSet::new(),
            super_read_only: state.read_only,
            replication,
            repoint_drops_relay_logs: true,
            dir: Some(server.dir),
            has_ordered_gtids: true,
            waits_for_one: true,
            kill_can_tear_binlog: true,
            unacknowledged_marker: self.unacknowledged_marker(at),
            // The position moves only when a commit finishes.
            binlog_position: server.committed as u64,
            ..state
        };
        state.drop_rejected_transactions();
        state
    }

    /// V3: returns the position that a voter compares.
    pub(crate) fn position(&self, at: usize, state: &ServerState) -> GtidSet {
        let says_it = self.nodes[at].mysqld.io_pos.is_some();
        match self.setup.mutant {
            Some(Mutant::ForgetRelayFiles) if state.repoint_drops_relay_logs && !says_it => {
                state.executed.clone()
            }
            _ => state.received(),
        }
    }

    /// Returns the term of this server's marker, until its agent has seen an acknowledgement.
    fn unacknowledged_marker(&self, at: usize) -> Option<Term> {
        let (node, server) = (&self.nodes[at], &self.nodes[at].mysqld);
        let last = server.last().filter(|last| last.uuid == server.uuid && server.read_only)?;
        let term = Some(term_of(last.number)).filter(|term| *term > 0)?;
        let acknowledged = node.agent.as_ref().map_or(0, |agent| agent.acknowledged_marker);
        let counts_all = self.setup.mutant == Some(Mutant::CountUnacknowledgedMarker);
        (acknowledged != term && !counts_all).then_some(term)
    }

    /// L3: writes a no-op statement as the term's first transaction, or again if no acknowledgement is known.
    pub(crate) fn write_mariadb_marker(&mut self, at: usize, term: Term, late: bool) -> StatementState {
        let written = self.nodes[at].operation.as_ref().and_then(|operation| operation.marker);
        let gtid = match written {
            Some(gtid) => gtid,
            None => {
                let server = &self.nodes[at].mysqld;
                let last = server.last().map_or(0, |last| last.number);
                let number = match term_of(last) {
                    later if later > term => {
                        return StatementState::Failed(format!("the binary log is in term {later} already"));
                    }
                    same if same == term => {
                        if server.read_only && self.unacknowledged_marker(at).is_none() {
                            return StatementState::Ended(StepOutcome::Done(None));
                        }
                        last + 1
                    }
                    _ => first_number(term),
                };
                if server.disk_full {
                    return if late {
                        StatementState::Failed("the disk is full".to_owned())
                    } else {
                        StatementState::Waits
                    };
                }
                let gtid = Gtid::untagged(server.uuid, number);
                let server = &mut self.nodes[at].mysqld;
                (server.term, server.marker) = (term, Some(gtid));
                if let Some(operation) = &mut self.nodes[at].operation {
                    operation.marker = Some(gtid);
                }
                let content = MARKER | (at as u64) << 40 | term;
                self.append(at, Tx { gtid, content, term }, Waiter::Marker);
                gtid
            }
        };
        match (self.nodes[at].mysqld.executed.contains(&gtid), late) {
            (true, _) => {
                if let Some(agent) = &mut self.nodes[at].agent {
                    agent.acknowledged_marker = term;
                }
                self.history.marker_acknowledged(term);
                StatementState::Ended(StepOutcome::Done(None))
            }
            (false, true) => StatementState::Failed("nobody acknowledged the marker in time".to_owned()),
            (false, false) => StatementState::Waits,
        }
    }
}

impl World {
    /// Acknowledges the whole binary log, if it still ends with a transaction of `held`.
    pub(crate) fn acknowledge_commits(&mut self, at: usize, held: &GtidSet) -> StatementState {
        let server = &mut self.nodes[at].mysqld;
        if !server.last().is_some_and(|last| held.contains(&last)) {
            return StatementState::Ended(StepOutcome::NotYet);
        }
        server.acknowledged.insert(at, server.binlog.len());
        self.release(at);
        StatementState::Ended(StepOutcome::Done(None))
    }

    /// Kills an abandoned marker before a new operation. That commits it locally, unless an earlier commit is waiting.
    pub(crate) fn kill_abandoned_marker(&mut self, at: usize) {
        let server = &self.nodes[at].mysqld;
        let is_first = server
            .waiting
            .front()
            .is_some_and(|first| first.waiter == Waiter::Marker && first.index == server.committed);
        if server.is_mariadb
            && server.makes_progress()
            && is_first
            && self.setup.mutant != Some(Mutant::MarkerWaitsForEver)
        {
            let (gtid, until) = (server.binlog[server.committed].gtid, server.committed + 1);
            // L2: a marker that is committed without an acknowledgement does not allow the server to open.
            if server.read_only {
                self.nodes[at].mysqld.marker.take_if(|marker| *marker == gtid);
            }
            self.commit_until(at, until);
        }
    }
}

/// F2: classifies transactions. Each also stands for the unused numbers since its server's previous one.
pub(crate) fn classify(server: &Mysqld, wanted: &GtidSet) -> Classification {
    let (mut judged, mut before) = (Classification::default(), BTreeMap::new());
    for (index, tx) in server.binlog.iter().enumerate() {
        let last = before.insert(tx.gtid.uuid, tx.gtid.number).unwrap_or(0);
        if index >= server.purged_until && wanted.contains(&tx.gtid) {
            let found = if tx.is_empty() { &mut judged.harmless } else { &mut judged.others };
            found.insert_range(tx.gtid.uuid, None, last + 1, tx.gtid.number);
        }
    }
    judged
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mysqld::NO_ROWS;

    fn server() -> Mysqld {
        let mut server = Mysqld::new(server_uuid(0));
        server.is_mariadb = true;
        server
    }

    fn write(server: &mut Mysqld, at: usize, number: u64) {
        let gtid = Gtid::untagged(server_uuid(at), number);
        server.binlog.push(Tx { gtid, content: NO_ROWS, term: 0 });
        server.in_binlog.insert(gtid);
    }

    #[test]
    fn numbers_only_grow_whoever_writes_them() {
        let mut server = server();
        write(&mut server, 0, 1);
        write(&mut server, 1, first_number(2));
        assert_eq!(server.last(), Some(Gtid::untagged(server_uuid(1), first_number(2))));
        assert!(server.refuses(&Gtid::untagged(server_uuid(0), 2)));
        assert!(!server.refuses(&Gtid::untagged(server_uuid(0), first_number(3))));
    }

    #[test]
    fn an_agent_sees_the_last_number_of_each_server_and_the_term() {
        let mut server = server();
        write(&mut server, 0, 7);
        write(&mut server, 1, first_number(2));
        let markers = Uuid::from_bytes([9; 16]);
        let seen = visible_set(&server.in_binlog, Some(markers));
        assert!(seen.contains(&Gtid::untagged(server_uuid(0), 3)));
        assert_eq!(seen.last_number(&markers), Some(2));
    }

    #[test]
    fn a_source_finds_the_place_of_a_replica_or_says_why_not() {
        let mut server = server();
        (1..=3).for_each(|number| write(&mut server, 0, number));
        let gtid = |number| Some(Gtid::untagged(server_uuid(0), number));
        assert_eq!(server.index_after(gtid(2)), Ok(2));
        assert_eq!(server.index_after(None), Ok(0));
        server.purged_until = 2;
        assert!(server.index_after(gtid(1)).is_err_and(|why| why.contains("purged")));
        assert!(server.index_after(gtid(4)).is_err_and(xenon_plan::is_ahead_of_source));
        write(&mut server, 1, 5);
        assert!(server.index_after(gtid(4)).is_err_and(|why| why.contains("diverged")));
    }
}
