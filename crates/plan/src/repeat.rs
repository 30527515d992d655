//! W3: decides which quarantined commits an operator may repeat.
//!
//! An ordinary election keeps every acknowledged commit (I2). The client of a commit that it drops has heard no OK, so
//! that client or its port (L9) may have sent the work again, and a repetition would double it.

use serde::{Deserialize, Serialize};
use std::ops::Range;
use xenon_gtid::{Gtid, GtidSet, Uuid, mariadb};

/// The node's knowledge of how the cluster came to lack some of its transactions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Circumstances {
    /// The UUID of the cluster's markers.
    pub markers: Uuid,
    /// The terms whose successor an operator has forced (C6, G4).
    pub given_up_terms: Vec<Range<u64>>,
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
            is_given_up: self.is_restored || self.given_up_terms.iter().any(|terms| terms.contains(&term)),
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
        for is_mariadb in [false, true] {
            let circumstances = Circumstances {
                markers: MARKERS,
                given_up_terms: vec![3..9, 12..20],
                ..Circumstances::default()
            };
            for (term, expected) in [(2, false), (3, true), (8, true), (9, false), (12, true), (20, false)] {
                assert_eq!(
                    circumstances.evidence(&history(&[1, term], is_mariadb)).is_given_up,
                    expected,
                    "term {term}"
                );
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
