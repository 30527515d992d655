//! Requests and results of crash recovery: rewinding a former primary (W1) and rescuing its transactions (W2).

use std::path::PathBuf;
use xenon_api::StreamRequest;
use xenon_election::NodeId;
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::HostError;
use xenon_plan::LogPaths;
use xenon_plan::rewind::Tail;

/// The result of comparing a dead server's binary log with the leader's GTID set.
#[derive(Debug, Clone)]
pub struct TailFound {
    /// The transactions outside that set, if any, or the read error.
    pub tail: Result<Option<Tail>, HostError>,
    /// The server's log shows that an orderly shutdown had begun, possibly while no agent was running.
    pub shut_down: bool,
}

/// A pending or completed binlog truncation.
#[derive(Debug, Clone)]
pub struct Rewind {
    /// W3: the quarantine directory.
    pub quarantine: PathBuf,
    /// The transactions that are cut off.
    pub gtids: GtidSet,
    /// The server's `gtid_executed` after that.
    pub expected: GtidSet,
    /// I4: the server's new `server_uuid`.
    pub new_server_uuid: Uuid,
    /// The binlog has been truncated.
    pub cut: bool,
    /// The total bytes and directories in quarantine, including this one.
    pub kept: (u64, usize),
}

/// Why a tail could not be cut off.
#[derive(Debug, Clone)]
pub struct TruncateError {
    /// The reason.
    pub why: String,
    /// The cause was a disk error, so a retry may succeed.
    pub may_repeat: bool,
}

/// The result of a step of a rewind.
#[derive(Debug, Clone)]
pub enum RewindOutcome {
    /// The tail is quarantined, or why not.
    Quarantined(Result<Box<Rewind>, HostError>),
    /// The tail is cut off, or why not.
    Truncated(Result<(), TruncateError>),
}

/// The result of a step that prevents GTID reuse.
#[derive(Debug, Clone)]
pub enum GtidReuseOutcome {
    /// How mysqld ended last.
    Ended {
        /// The server exited through a shutdown.
        in_order: bool,
    },
    /// The result of changing the `server_uuid`.
    Renamed {
        /// The new `server_uuid`.
        server_uuid: Uuid,
        /// The error, if the change failed.
        result: Result<(), HostError>,
    },
}

/// The tables to compare with the leader's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ComparedTables {
    /// W1: the tables that the transactions in this quarantine directory have touched.
    Rewound(PathBuf),
    /// The tables that an operator has named, each by its database and name.
    Requested(Vec<(String, String)>),
    /// The same for tables without snapshots, which are read under locks.
    Locked(Vec<(String, String)>),
}

/// S5: an order to compare the tables that are not crash-safe with the leader's.
#[derive(Debug, Clone)]
pub struct Verification {
    /// The leader.
    pub leader: NodeId,
    /// The cluster's UUID.
    pub cluster: Uuid,
    /// The database and name of each table, as they were after the crash.
    pub tables: Vec<(String, String)>,
    /// How long this server may take to reach the leader's position. A table's writers may wait that long.
    pub patience: std::time::Duration,
}

/// S5: the result of a [`Verification`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TableVerdict {
    /// Every table is sound, and has the leader's rows.
    Intact,
    /// The node needs a rebuild. The text names a table and its fault.
    Damaged(String),
}

/// W2: an order to fetch transactions from a voter that cannot lead, and to execute them here.
#[derive(Debug, Clone)]
pub struct Rescue {
    /// The node whose agent has them.
    pub from: NodeId,
    /// The request to that agent.
    pub request: StreamRequest,
    /// This node's received set, which must be applied before the fetched transactions.
    pub received: GtidSet,
    /// The transactions to fetch.
    pub lacks: GtidSet,
}

/// An order to send a candidate the transactions that it lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TailRequest {
    /// The paths of the logs.
    pub paths: LogPaths,
    /// The transactions that are not sent.
    pub skipped: GtidSet,
    /// The size limit in bytes.
    pub bytes_max: u64,
    /// The logs to read.
    pub source: TailSource,
}

/// The logs that a tail is read from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TailSource {
    /// The binary log of a dead server.
    DeadServer,
    /// The binary log and relay log of a running replica that cannot apply.
    Replica {
        /// Nothing is sent unless the logs hold all of these transactions.
        required: GtidSet,
    },
}
