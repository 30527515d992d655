//! Query results of the MySQL client, as plain values for the planner.

use crate::account::Repair;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use xenon_dialect::Dialect;
use xenon_gtid::{GtidSet, Uuid};

/// A server's log locations, for reading the files while it is down. The caller saves them across its restarts and
/// refreshes them periodically: `gtid_purged` grows, although later files also list what was purged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPaths {
    /// `@@datadir`.
    pub data_dir: PathBuf,
    /// `@@log_bin_index`, the list of binary log files; `None` when the server writes no binary log.
    pub binlog_index: Option<PathBuf>,
    /// `@@relay_log_index`, the list of relay log files of the default channel.
    pub relay_log_index: PathBuf,
    /// `@@log_replica_updates`: applied transactions are written to the binary log.
    pub log_replica_updates: bool,
    /// The default channel has a source, so there must be relay logs.
    pub follows: bool,
    /// `@@gtid_purged`: the executed transactions that are not in the binary log.
    pub purged: GtidSet,
    /// `@@server_uuid`. If it is unknown, the identity of the data directory is not checked.
    pub server_uuid: Option<Uuid>,
}

/// A server's directories, which do not change while it runs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServerPaths {
    /// `@@datadir`.
    pub data: PathBuf,
    /// The binlog directory; `None` without a binlog.
    pub binlog: Option<PathBuf>,
    /// The redo log directory.
    pub redo: Option<PathBuf>,
    /// The directories of `@@tmpdir`.
    pub tmp: Vec<PathBuf>,
}

/// The result of one round of binlog purging.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Purged {
    /// How many files were purged.
    pub files: u64,
    /// The total size of those files, in bytes.
    pub bytes: u64,
    /// The oldest file that is left.
    pub first_left: String,
    /// How many are left.
    pub files_left: u64,
    /// The total size of those files, in bytes.
    pub bytes_left: u64,
    /// The transactions that kept the oldest purge candidate, because a member lacks some of them.
    pub blocked: Option<GtidSet>,
    /// The minimum age in seconds, if files were kept only because they are younger.
    pub young: Option<u64>,
    /// This round disabled the server's own binlog expiry.
    pub stopped_expiry: bool,
}

/// A binary log position, as in `SHOW BINARY LOG STATUS`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BinlogPosition {
    /// The file name, without its directory.
    pub file: String,
    /// Offset in it, bytes.
    pub position: u64,
}

/// The part of the binary log to search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Search {
    /// From this position, which covers the writes since an observation.
    Since(BinlogPosition),
    /// In all files that can have them, the newest first.
    Everywhere,
}

/// The classification of the requested transactions. Those in neither set were not found within the search limits.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Classification {
    /// Transactions that change no rows.
    pub harmless: GtidSet,
    /// Transactions that change rows, or of which that is not known.
    pub others: GtidSet,
    /// The local setup transactions among `others`: account changes, and anything logged before the first transaction
    /// from another server.
    pub set_up: GtidSet,
    /// The server's own `XA COMMIT` and `XA ROLLBACK` among `others`. MariaDB refuses them on a replica, and lists none.
    pub xa_decisions: Vec<crate::xa::LoggedDecision>,
}

/// The state of the sessions and appliers that write.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Committing {
    /// Sessions that are in the middle of a commit.
    pub sessions: BTreeSet<u64>,
    /// Other sessions wait for a global lock that blocks writes.
    pub locked_out: bool,
}

/// The outcome of a check of the replication account.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccountCheck {
    /// The repairs that were made.
    pub repaired: Vec<Repair>,
    /// The failed repairs, with advice for the operator.
    pub warnings: Vec<String>,
}

/// A server's settings, plugins and grants.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServerSettings {
    /// Global variables and replication filters, names in lower case.
    pub variables: BTreeMap<String, String>,
    /// Plugins that matter, lower case, with their status.
    pub plugins: BTreeMap<String, String>,
    /// The administrative account's GRANT statements.
    pub grants: Vec<String>,
    /// The server's offset from UTC, seconds.
    pub utc_offset_s: Option<i64>,
    /// The password lifetime of the agent's account; 0 if unlimited or unknown.
    pub password_days: u64,
}

impl ServerSettings {
    /// Returns the server's dialect, or that of the oldest MySQL 8.0 if the version is unknown.
    pub fn dialect(&self) -> Dialect {
        self.variables.get("version").and_then(|version| Dialect::parse(version)).unwrap_or(Dialect::OLDEST)
    }
}
