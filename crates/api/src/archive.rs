//! The state of the continuous archive of committed transactions.

use serde::{Deserialize, Serialize};
use xenon_gtid::GtidSet;

/// The archive as one node knows it. A node that does not lead reports only `gaps`, `released` and `keep_ms`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ArchiveStatus {
    /// The ID of the cluster's current history in the store, once it is known.
    pub history: Option<String>,
    /// The position at the end of the archive, including transactions before its start and in its gaps.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub archived: GtidSet,
    /// On the leader: the time up to which all commits are archived, in Unix milliseconds. It advances while the cluster
    /// is idle.
    pub until_unix_ms: Option<u64>,
    /// On the leader: the age of that time or, before the first success, of the leadership. In milliseconds.
    pub lag_ms: Option<u64>,
    /// The number of gaps that this agent has recorded since it started.
    pub gaps: u64,
    /// The reason why the last attempt to read or extend the archive failed.
    pub problem: Option<ArchiveProblem>,
    /// This node no longer keeps unarchived binary logs, because it ran out of time or disk space.
    pub released: bool,
    /// This node's `backup.keep`, in milliseconds.
    pub keep_ms: Option<u64>,
}

/// A failed attempt to read or extend the archive. The agent keeps retrying.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ArchiveProblem {
    /// The kind of failure.
    pub cause: ArchiveCause,
    /// The error, with a remedy if one is known.
    pub detail: String,
}

/// The kinds of [`ArchiveProblem`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ArchiveCause {
    /// The store is unreachable, full, slow or damaged, or a key is wrong.
    Store,
    /// The server encrypts its binary logs, so the agent cannot read them.
    EncryptedLogs,
    /// The binary logs are unreadable, or only another member has the next transactions.
    Logs,
    /// The location holds the archive of an unrelated cluster.
    OtherCluster,
    /// A cause that this version does not know.
    #[serde(other)]
    Other,
}
