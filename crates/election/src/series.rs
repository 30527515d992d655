//! Version compatibility: a replica must not be of an older release series than its source.

use crate::core::{Election, Role};
use crate::effect::Refused;
use crate::ids::NodeId;
use crate::leader::Leader;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A server's family and the first two numbers of its version.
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
        let mut numbers = version.split(['.', '-', '+']).map(|number| number.parse().ok());
        let (major, minor) = (numbers.next()??, numbers.next()??);
        Some(Series { mariadb: version.contains("MariaDB"), major, minor })
    }

    /// Whether such a server is too old to replicate from one of that series. All of MySQL 9 counts as one.
    pub fn is_too_old_for(self, source: Series) -> bool {
        let place = |it: Series| (it.major, if it.mariadb || it.major < 9 { it.minor } else { 0 });
        self.mariadb == source.mariadb && place(self) < place(source)
    }

    /// Returns a MySQL series between this one and `newer`. Upgrades and replication cannot skip a series.
    pub fn skipped_before(self, newer: Series) -> Option<Series> {
        let long_lived = [(8, 0), (8, 4)].map(|(major, minor)| Series { mariadb: false, major, minor });
        long_lived.into_iter().find(|between| self.is_too_old_for(*between) && between.is_too_old_for(newer))
    }

    /// Formats the version without the family, such as `11.8`.
    pub fn numbers(self) -> String {
        format!("{}.{}", self.major, self.minor)
    }
}

impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let family = if self.mariadb { "MariaDB" } else { "MySQL" };
        write!(f, "{family} {}.{}", self.major, self.minor)
    }
}

impl Election {
    /// V8: returns the members that are too old to replicate from `target`. This node is excluded, because a rolling
    /// upgrade always upgrades the leader last.
    pub(crate) fn too_old_for(&self, leader: &Leader, target: &NodeId) -> Vec<(NodeId, Series)> {
        let source = leader.peers.get(target).and_then(|peer| peer.report.series);
        source.map_or_else(Vec::new, |source| self.older_than(leader, source))
    }

    /// Returns the members that are too old to replicate from `source`. An unknown version counts as new enough.
    fn older_than(&self, leader: &Leader, source: Series) -> Vec<(NodeId, Series)> {
        let Some(config) = self.config() else { return Vec::new() };
        let others = config.members.keys().filter(|id| **id != self.id && !config.is_witness(id));
        let of = |id: &NodeId| leader.peers.get(id).and_then(|peer| peer.report.series);
        let known = others.filter_map(|id| Some((id.clone(), of(id)?)));
        known.filter(|(_, series)| series.is_too_old_for(source)).collect()
    }

    /// T1: refuses a handover if other members are too old to replicate from the target.
    pub(crate) fn refuse_too_old(&self, leader: &Leader, target: &NodeId) -> Option<Refused> {
        let source = leader.peers.get(target).and_then(|peer| peer.report.series)?;
        let old = self.too_old_for(leader, target);
        let numbers = source.numbers();
        let each = old
            .iter()
            .map(|(id, series)| format!("{id} runs {series} and could not replicate from {numbers}"));
        let what = each.collect::<Vec<_>>().join("; ");
        let hint = if old.len() > 1 { "upgrade them first" } else { "upgrade it first" };
        (!old.is_empty()).then(|| Refused { what, hint: hint.to_owned() })
    }

    /// Returns a warning for each member that is too old to replicate from this leader, as after a failover or before
    /// the old primary is upgraded.
    pub fn too_old_to_follow(&self) -> Vec<String> {
        let own = self.local.server.as_ref().and_then(|server| server.series);
        let (Some(own), Role::Leader(leader)) = (own, &self.role) else { return Vec::new() };
        let tell = |(id, series): (NodeId, Series)| {
            format!(
                "{id} runs {series}, which is too old to replicate from {} here: upgrade it",
                own.numbers()
            )
        };
        self.older_than(leader, own).into_iter().map(tell).collect()
    }
}
