//! Requests between agents that are answered with a stream of bytes.

use crate::CopyMethod;
use serde::{Deserialize, Serialize};
use std::fmt;
use xenon_election::NodeId;
use xenon_gtid::{GtidSet, Uuid};

/// A request for a stream, with the requesting node and its cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamRequest {
    /// [`crate::PROTOCOL_VERSION`] of the requesting node.
    pub version: u32,
    /// The requesting node; the channel's certificate must name it, and only members are answered.
    pub from: NodeId,
    /// The requesting node's cluster.
    pub cluster: Uuid,
    /// The stream that is requested.
    pub what: Wanted,
}

/// Streams that can be requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "stream", rename_all = "snake_case")]
pub enum Wanted {
    /// W2: the end of a dead mysqld's binary log that the requesting node lacks, as relay log files after a
    /// [`BinlogTailHead`].
    BinlogTail {
        /// The transactions that the requesting node has received.
        received: GtidSet,
        /// The size limit of the stream.
        bytes_max: u64,
    },
    /// W4: a copy of all data, as the donor's backup tool writes it (`--stream=xbstream`).
    Copy {
        /// The copy method, which names the tool; not [`CopyMethod::Clone`].
        method: CopyMethod,
        /// Limit in MiB a second; 0 = no limit.
        throttle_mib_s: u32,
    },
    /// W1: checksums of tables, for a node that compares its own with the leader's: lines of JSON, first a
    /// [`ChecksumsHead`], then a [`TableChecksum`] for each.
    Checksums {
        /// The schema and name of each table.
        tables: Vec<(String, String)>,
        /// An operator has asked, so no table is too large. Empty lines show that the leader is still reading.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_requested: bool,
    },
    /// S5: the checksum of a table that has no snapshots: lines of JSON, first a [`LockedHead`], then a [`TableChecksum`].
    /// Empty lines show that the leader is still reading.
    LockedChecksum {
        /// The table's schema and name.
        table: (String, String),
        /// The leader keeps writers out for at least this long, unless the requesting node hangs up.
        hold_ms: u64,
        /// An operator has asked, so no table is too large.
        is_requested: bool,
    },
}

/// The first line of [`Wanted::LockedChecksum`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LockedHead {
    /// The table is locked, and this GTID set includes all of its changes.
    Locked(GtidSet),
    /// Reading the table would stop its writers for too long. Nothing follows.
    TooLarge,
}

/// The first line of a [`Wanted::BinlogTail`]: the content that follows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinlogTailHead {
    /// The GTIDs of the transactions.
    pub gtids: GtidSet,
    /// The number of transactions.
    pub transactions: u64,
    /// Length of each relay log file, bytes, in their order.
    pub files: Vec<u64>,
}

/// The first line of [`Wanted::Checksums`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChecksumsHead {
    /// `gtid_executed` at which the checksums are made.
    pub position: GtidSet,
    /// The tables have no later changes. Otherwise a difference may come from a commit under way.
    pub exact: bool,
}

/// A table's line in [`Wanted::Checksums`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableChecksum {
    /// The result of `CHECKSUM TABLE`, or a sum over the values if the table has a multi-valued index. `None` if the
    /// table does not exist or was skipped.
    pub checksum: Option<u64>,
    /// The reason why the table was skipped.
    pub why: Option<String>,
    /// A checksum of the separate string values, in a comparison that an operator has asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strings: Option<String>,
}

impl fmt::Display for Wanted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wanted::BinlogTail { .. } => write!(f, "the end of this node's binary log that it lacks"),
            Wanted::Copy { method, .. } => write!(f, "a copy of this node's data by {}", method.word()),
            Wanted::LockedChecksum { .. } => write!(f, "the checksum of a table of this node"),
            Wanted::Checksums { tables, .. } => {
                write!(f, "checksums of {} table(s) of this node", tables.len())
            }
        }
    }
}
