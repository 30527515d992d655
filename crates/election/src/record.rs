//! The durable election state, which must be on disk before a message that depends on it is sent (S1).

use crate::group::{ConfigId, GroupConfig};
use crate::ids::{NodeId, Term};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use xenon_gtid::{GtidSet, Uuid};

/// A node's term, vote and config. Errant transactions are saved too, or after a restart they would make the node
/// refuse every candidate.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Record {
    /// Current term.
    pub term: Term,
    /// Whom this node voted for in `term`.
    pub vote: Option<NodeId>,
    /// The member list; `None` on a node that never belonged to a cluster.
    pub config: Option<GroupConfig>,
    /// Transactions that a leader was seen not to have (F2).
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub errant: GtidSet,
    /// T1: the `server_uuid` of each handover target in `term`. A target may already lead the next term, so its writes
    /// are not errant until this term's leader has heard of them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub targets: BTreeSet<Uuid>,
    /// S3: why this node may have lost what it has acknowledged; `None` when it cannot have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "doubt")]
    pub possible_loss: Option<PossibleLoss>,
    /// The boot of the host in which this record was written last (S3).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
    /// Identifies the last observed start of mysqld (S3).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_start: Option<String>,
    /// The last observed `server_uuid`. A change means a different data directory (S3).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_uuid: Option<Uuid>,
    /// MariaDB: the data directory's ID, which serves the same purpose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "folder")]
    pub dir: Option<Uuid>,
    /// C5: the config that this node saw settle as leader. If it needs every voter, every election needs this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settled: Option<ConfigId>,
    /// C6.15: this node has learned of a forced repair while it was not a member. It is rebuilt when it is added again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub missed_repair: bool,
    /// S3: the server has had undecided XA branches, and the other nodes know of no decision.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undecided_xa: bool,
    /// F2, MariaDB: what the last open leader that this node followed had of this server's own writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_writes: Option<KnownWrites>,
    /// V9: the last marker up to which the server's transactions were compared with a leader's.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub checked_marker: Term,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde asks for")]
fn is_zero(term: &Term) -> bool {
    *term == 0
}

/// F2, MariaDB: the transactions of one server that a leader had. Its other writes up to that term were acknowledged to
/// no client (I2).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KnownWrites {
    /// The leader's term.
    pub term: Term,
    /// The server that wrote them.
    pub server_uuid: Uuid,
    /// The transactions.
    pub gtids: GtidSet,
}

/// S3: a possible loss of acknowledged transactions. The node's vote counts only if all voters vote.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PossibleLoss {
    /// A description of the cause.
    pub reason: String,
    /// The host lost power or was restarted: a server that syncs every write has lost nothing by that.
    pub by_reboot: bool,
    /// The GTID set may have gaps, so a marker proves nothing about earlier transactions and the node must not
    /// campaign. Replication never restores transactions with the server's own `server_id`.
    #[serde(default)]
    pub holes: bool,
    /// Tables may lack rows that the GTID set includes. Only a rebuild repairs that, and the node must not campaign.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rows: bool,
    /// The node has lost executed transactions, which no crash or reboot does to a durable server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost_data: bool,
    /// C6: this node's data predates a forced election. Any survivor may hold the only copy of an
    /// acknowledged transaction, so this node needs every voter's vote.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forced: bool,
}
