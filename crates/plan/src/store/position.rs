//! Compares GTID sets of one history.
//!
//! A MariaDB backup records the last sequence number of each domain, but not exactly which servers wrote the earlier
//! ones. Numbers only grow within a history, so the comparison ignores the servers.

use xenon_gtid::mariadb::{self, last_of_domains, server_of, uuid_of};
use xenon_gtid::{Gtid, GtidSet};

/// A GTID set without MariaDB's server IDs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Position(GtidSet);

impl Position {
    /// Converts a set.
    pub fn of(set: &GtidSet) -> Self {
        let mut domains = GtidSet::new();
        for last in last_of_domains(set) {
            mariadb::insert(&mut domains, mariadb::Position { server_id: 0, ..last });
        }
        Self(if domains.is_empty() { set.clone() } else { domains })
    }

    /// Returns whether the position includes a transaction.
    pub fn contains(&self, gtid: Gtid) -> bool {
        let uuid = server_of(&gtid.uuid).map_or(gtid.uuid, |(domain, _)| uuid_of(domain, 0));
        self.0.contains(&Gtid { uuid, ..gtid })
    }

    /// Returns whether the position includes all of a set.
    pub fn covers(&self, set: &GtidSet) -> bool {
        self.0.contains_set(&Self::of(set).0)
    }
}
