//! Release series, and the rules for replicating between them.

use crate::{Dialect, Flavor};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A server's flavor and the first two numbers of its version, as agents report them to each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Series {
    /// The server is MariaDB rather than MySQL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mariadb: bool,
    /// The major version.
    pub major: u16,
    /// The minor version.
    pub minor: u16,
}

impl Series {
    /// Parses `@@version`. Returns `None` unless it starts with two numbers.
    pub fn of(version: &str) -> Option<Series> {
        let Dialect { flavor, version } = Dialect::parse(version)?;
        Some(Series { mariadb: flavor == Flavor::MariaDb, major: version.major, minor: version.minor })
    }

    /// Returns whether this series is too old to replicate from `source`. All of MySQL 9 counts as one series.
    pub fn is_too_old_for(self, source: Series) -> bool {
        let rank = |it: Series| (it.major, if it.mariadb || it.major < 9 { it.minor } else { 0 });
        self.mariadb == source.mariadb && rank(self) < rank(source)
    }

    /// Returns a MySQL series between this one and `newer`. Upgrades and replication cannot skip a series.
    pub fn skipped_before(self, newer: Series) -> Option<Series> {
        let lts = [(8, 0), (8, 4)].map(|(major, minor)| Series { mariadb: false, major, minor });
        lts.into_iter().find(|between| self.is_too_old_for(*between) && between.is_too_old_for(newer))
    }

    /// Returns whether this is the series before `source`, and can apply its ordinary transactions. MySQL 5.7 cannot: it
    /// fails on the default collation of every 8.0 session (seen with 5.7.20).
    pub fn is_way_back_from(self, source: Series) -> bool {
        self.is_too_old_for(source)
            && (self.mariadb || self.major >= 8 && self.skipped_before(source).is_none())
    }

    /// Formats the version without the flavor, such as `11.8`.
    pub fn numbers(self) -> String {
        format!("{}.{}", self.major, self.minor)
    }
}

impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flavor = if self.mariadb { Flavor::MariaDb } else { Flavor::MySql };
        write!(f, "{flavor} {}.{}", self.major, self.minor)
    }
}
