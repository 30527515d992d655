//! The data of a node's server, read before a cluster is formed.

use crate::doctor::NodeFacts;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use xenon_election::{NodeId, Wish};
use xenon_gtid::{GtidSet, Uuid};

/// The facts that decide whether a node can join a cluster.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct FormationFacts {
    /// The node's configured membership settings.
    pub wish: Wish,
    /// The node's cluster is not known to have had a leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub never_led: bool,
    /// The server's data; `None` on a witness, or if the server does not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<ServerData>,
    /// Settings that must differ between servers.
    pub facts: NodeFacts,
    /// A permanent reason why the server cannot be a primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub never_leads: Option<String>,
    /// The only such reason is that the server would not log what it replicates, and it replicates nothing now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_lead_first: bool,
    /// A permanent reason why the server cannot be a replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub never_follows: Option<String>,
    /// The server does not answer, and its data directory has no database.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_empty_on_disk: bool,
    /// The reason why the server has only a part of a new cluster's first data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<String>,
    /// The node's part in a cluster that forms itself.
    #[serde(default)]
    pub founding: FoundingFacts,
}

/// The facts by which the nodes of `raft.members` agree on one founder.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FoundingFacts {
    /// The node's `raft.members`.
    pub listed: BTreeSet<NodeId>,
    /// The node is about to found the cluster.
    pub claims: bool,
}

impl crate::NodeStatus {
    /// Returns whether the node has no cluster yet, and forms or joins one by itself.
    pub fn awaits_formation(&self) -> bool {
        self.cluster.is_none()
            && self.warns_of(&[crate::Code::FormationWaiting, crate::Code::FormationRefused])
    }
}

/// The transactions and databases of a server.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ServerData {
    /// `server_uuid`.
    pub uuid: Uuid,
    /// `gtid_executed`, and the received transactions that are not applied.
    pub received: GtidSet,
    /// Clients may write.
    pub writable: bool,
    /// A source is configured.
    #[serde(default)]
    pub is_replica: bool,
    /// The `server_uuid` of its source, while receiver and applier have no error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Uuid>,
    /// The databases; `None` if they could not be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holds: Option<DataSummary>,
}

/// A server's non-empty application databases.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct DataSummary {
    /// The sorted names, at most [`DataSummary::DATABASES_MAX`].
    pub databases: Vec<String>,
    /// The list of databases is truncated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
    /// The day on which the oldest of their tables was created, like `2024-03-01`; `None` = not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
    /// The databases' tables and views, as `database.table`; `None` when they could not be read,
    /// and when there are more than [`DataSummary::TABLES_MAX`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables: Option<Vec<String>>,
    /// The server has too many tables to list.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more_tables: bool,
}

impl DataSummary {
    /// At most this many databases are named.
    pub const DATABASES_MAX: usize = 1000;
    /// At most this many tables are named: the longest names still fit into an answer.
    pub const TABLES_MAX: usize = 10_000;
    /// At most this many are shown in a sentence.
    const SHOWN: usize = 3;
}

/// `databases crm, shop (oldest table of 2024-03-01)`.
impl fmt::Display for DataSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown: Vec<&str> = self.databases.iter().take(Self::SHOWN).map(String::as_str).collect();
        match self.databases.len() {
            0 => return f.write_str("no databases"),
            1 => write!(f, "database {}", shown.concat())?,
            _ => write!(f, "databases {}", shown.join(", "))?,
        }
        match self.databases.len().saturating_sub(shown.len()) {
            0 => {}
            _ if self.more => f.write_str(" and many more")?,
            others => write!(f, " and {others} more")?,
        }
        match &self.since {
            Some(since) => write!(f, " (oldest table of {since})"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::DataSummary;

    #[test]
    fn truncates_long_database_lists() {
        let of = |names: &str, since: Option<&str>| DataSummary {
            databases: names.split_whitespace().map(str::to_owned).collect(),
            since: since.map(str::to_owned),
            ..DataSummary::default()
        };
        for (data, text) in [
            (of("", None), "no databases"),
            (of("shop", Some("2024-03-01")), "database shop (oldest table of 2024-03-01)"),
            (of("a b", None), "databases a, b"),
            (of("a b c d e", None), "databases a, b, c and 2 more"),
            (DataSummary { more: true, ..of("a b c d", None) }, "databases a, b, c and many more"),
        ] {
            assert_eq!(data.to_string(), text);
        }
    }
}
