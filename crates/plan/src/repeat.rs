//! W3: decides which quarantined commits an operator may repeat.
//!
//! An ordinary election keeps every acknowledged commit (I2). The client of a commit that it drops has heard no OK, so
//! that client or its port (L9) may have sent the work again, and a repetition would double it.

use serde::{Deserialize, Serialize};
use xenon_gtid::{Gtid, GtidSet, Uuid, mariadb};

/// The node's knowledge of how the cluster came to lack some of its transactions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Circumstances {
    /// The UUID of the cluster's markers.
    pub markers: Uuid,
    /// The cluster's transactions.
    pub history: GtidSet,
    /// The term of the last forced config.
    pub forced_in: Option<u64>,
    /// A backup has replaced the data while no other node led.
    pub is_restored: bool,
    /// The commits that waited for a replica when this server last died as the primary.
    pub unacknowledged: GtidSet,
}

impl Circumstances {
    /// Judges the dropped transactions that follow `preceding` in the server's log.
    pub fn evidence(&self, preceding: &GtidSet) -> Evidence {
        let term = last_term(preceding, &self.markers);
        Evidence {
            is_given_up: self.is_restored || was_given_up(term, self.forced_in, &self.history, &self.markers),
            unacknowledged: self.unacknowledged.clone(),
        }
    }
}

/// What the agent knows about the clients of dropped transactions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Evidence {
    /// An operator has begun another history, which may lack acknowledged commits. No port replays across that (L9.5).
    pub is_given_up: bool,
    /// The commits that still waited for a replica when their primary died, unless the history was given up.
    pub unacknowledged: GtidSet,
}

/// The reason why a commit must not be repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LeftOut {
    /// A client port has tagged it. The port has replayed it, or has given its client no OK.
    Tagged,
    /// It still waited for a replica.
    Unacknowledged,
}

impl Evidence {
    /// Returns why a commit must not be repeated, or `None` if its client may have seen it succeed.
    pub fn left_out(&self, gtid: Option<&Gtid>, is_tagged: bool) -> Option<LeftOut> {
        if self.is_given_up {
            return None;
        }
        if is_tagged {
            return Some(LeftOut::Tagged);
        }
        gtid.is_some_and(|gtid| self.unacknowledged.contains(gtid)).then_some(LeftOut::Unacknowledged)
    }
}

/// Returns whether the leader after `term` was forced (C6, G4). `history` has the cluster's transactions, and `markers`
/// is its UUID. An ordinary leader in between has already dropped what the history lacks of `term`.
pub fn was_given_up(term: u64, forced_in: Option<u64>, history: &GtidSet, markers: &Uuid) -> bool {
    let Some(forced_in) = forced_in.filter(|forced_in| *forced_in > term) else { return false };
    let is_between = |led: u64| term < led && led < forced_in;
    // The markers of a MariaDB set cover all earlier terms, so only each server's last term is known to have had a leader.
    let has_ordinary_leader = match mariadb::last_term(history) {
        Some(_) => {
            history.uuids().filter_map(|uuid| mariadb::last_term(&history.only_uuid(&uuid))).any(is_between)
        }
        None => history
            .only_uuid(markers)
            .intervals()
            .any(|led| is_between(led.first.max(term + 1).min(led.last))),
    };
    !has_ordinary_leader
}

/// Returns the term of the last marker in a server's transactions.
fn last_term(logged: &GtidSet, markers: &Uuid) -> u64 {
    mariadb::last_term(logged).or(logged.last_number(markers)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARKERS: Uuid = Uuid::from_bytes([7; 16]);

    /// The history of a cluster in which another server has led each of these terms.
    fn history(terms: &[u64], is_mariadb: bool) -> GtidSet {
        let mut set = GtidSet::new();
        for (server_id, term) in (1..).zip(terms) {
            if is_mariadb {
                set.insert_range(mariadb::uuid_of(0, server_id), None, 1, mariadb::first_number(*term) + 9);
            } else {
                set.insert(Gtid::untagged(MARKERS, *term));
            }
        }
        mariadb::with_terms(set, &MARKERS)
    }

    #[test]
    fn w3_only_a_forced_successor_gives_commits_up() {
        let table: [(&str, Option<u64>, &[u64], bool); 6] = [
            ("an ordinary failover", None, &[3, 4], false),
            ("an earlier forced election", Some(3), &[3, 4], false),
            ("a forced election", Some(4), &[3, 4], true),
            ("failed elections, and then a forced one", Some(9), &[2, 3, 9, 10], true),
            ("an ordinary failover, and then a forced election", Some(9), &[3, 5, 9], false),
            ("the same in consecutive terms", Some(5), &[3, 4, 5], false),
        ];
        for (case, forced_in, terms, expected) in table {
            for is_mariadb in [false, true] {
                assert_eq!(last_term(&history(&[2, 3], is_mariadb), &MARKERS), 3);
                let history = history(terms, is_mariadb);
                assert_eq!(was_given_up(3, forced_in, &history, &MARKERS), expected, "{case}: {history}");
            }
        }
    }

    #[test]
    fn w3_a_commit_is_repeated_only_if_its_client_may_have_heard_ok() {
        let [waited, other] = [1, 2].map(|number| Gtid::untagged(MARKERS, number));
        let table = [
            (false, other, true, Some(LeftOut::Tagged)),
            (false, waited, false, Some(LeftOut::Unacknowledged)),
            (false, other, false, None),
            (true, other, true, None),
            (true, waited, false, None),
        ];
        for (is_given_up, gtid, is_tagged, expected) in table {
            let evidence = Evidence { is_given_up, unacknowledged: waited.into() };
            assert_eq!(evidence.left_out(Some(&gtid), is_tagged), expected);
        }
    }
}
