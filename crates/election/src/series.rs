//! Which server may replicate from which: a replica may be of a newer series than its source, not of an older one.

use crate::core::{Election, Role};
use crate::effect::Refused;
use crate::ids::NodeId;
use crate::leader::Leader;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A server's family and the first two numbers of its version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Series {
    /// It is MariaDB's, and not MySQL's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mariadb: bool,
    /// The first number.
    pub major: u16,
    /// The second number.
    pub minor: u16,
}

impl Series {
    /// That of a server by its `@@version`; `None` when it says no two numbers.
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

    /// The series of MySQL that lies between this one and a newer one: it upgrades and replicates from one to the next only.
    pub fn skipped_before(self, newer: Series) -> Option<Series> {
        let long_lived = [(8, 0), (8, 4)].map(|(major, minor)| Series { mariadb: false, major, minor });
        long_lived.into_iter().find(|between| self.is_too_old_for(*between) && between.is_too_old_for(newer))
    }

    /// Its numbers alone: `11.8`.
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
    /// V8: members that could follow this leader and not the target, since their servers are too old for it. Not this
    /// node: the last one to be upgraded always leads before.
    pub(crate) fn too_old_for(&self, leader: &Leader, target: &NodeId) -> Vec<(NodeId, Series)> {
        let source = leader.peers.get(target).and_then(|peer| peer.report.series);
        source.map_or_else(Vec::new, |source| self.older_than(leader, source))
    }

    /// Members whose servers are too old to replicate from one of this series. Who does not say counts as new enough.
    fn older_than(&self, leader: &Leader, source: Series) -> Vec<(NodeId, Series)> {
        let Some(config) = self.config() else { return Vec::new() };
        let others = config.members.keys().filter(|id| **id != self.id && !config.is_witness(id));
        let of = |id: &NodeId| leader.peers.get(id).and_then(|peer| peer.report.series);
        let known = others.filter_map(|id| Some((id.clone(), of(id)?)));
        known.filter(|(_, series)| series.is_too_old_for(source)).collect()
    }

    /// T1: why the others would be left without a source that they can replicate from.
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

    /// Members whose servers are too old for this leader's own, with what to do: after a failover, or while the old
    /// primary has yet to be upgraded.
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
