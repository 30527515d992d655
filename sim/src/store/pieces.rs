//! Reads a leader's binary log with the product's rules (A2), and checks that no history ends without need (A4).

use super::StoredHistory;
use crate::mysqld::Tx;
use crate::world::World;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::last_term;
use xenon_plan::archive::{Chain, Committed, Discontinuity, HistoryEnd, Logged, Place};
use xenon_plan::store::{Header, Position};

/// Returns `after` and `required` of the piece that follows `last`, or `None` if the log has diverged.
pub(super) fn read(
    last: &Header,
    committed: &Committed,
    binlog: &[Tx],
) -> Option<(GtidSet, Option<GtidSet>)> {
    let executed = &committed.executed;
    if last_term(executed).is_none() {
        return Some((executed.clone(), None));
    }
    let mut chain = Chain::after(last);
    let mut logged = GtidSet::new();
    for tx in binlog.iter().filter(|tx| executed.contains(&tx.gtid)) {
        let next = Logged { gtid: tx.gtid, has_effect: !tx.is_empty(), before: &logged };
        match chain.place(next, executed) {
            Place::Archived => {}
            // The store's own faults stand for missing logs.
            Place::Next | Place::Broken(Discontinuity::Missing) => chain.push(next),
            Place::Broken(Discontinuity::Diverged) => return None,
        }
        logged.insert_range(tx.gtid.uuid, None, 1, tx.gtid.number);
    }
    Some(chain.finish(executed))
}

impl StoredHistory {
    /// Records the exact contents of the next entry, or of the start.
    pub(super) fn note(&mut self, committed: &Committed, binlog: &[Tx], is_unread: bool) {
        for tx in binlog.iter().filter(|tx| committed.executed.contains(&tx.gtid)) {
            if !tx.is_empty() {
                self.rows.insert(tx.gtid);
            } else if is_unread {
                self.unread.insert(tx.gtid);
            }
        }
    }
}

impl World {
    /// A4: unless an election was forced, a history ends only if the leader's rows differ from it.
    pub(super) fn check_end(&mut self, leader: usize, ended: usize, why: HistoryEnd) {
        let stored = &self.store.histories[ended];
        let server = &self.nodes[leader].mysqld;
        let end = Position::of(&stored.last().after);
        let passed = server.binlog.iter().filter(|tx| !tx.is_empty() && end.contains(tx.gtid));
        let rows: GtidSet = passed.map(|tx| tx.gtid).collect();
        let is_same = rows == stored.rows && server.in_binlog.contains_set(&stored.unread);
        if is_same && matches!(why, HistoryEnd::Lacking | HistoryEnd::Diverged) {
            let message =
                format!("history {} ends although the leader has its rows: {why}", stored.history.id);
            self.history.violate("I13", message);
        }
    }
}
