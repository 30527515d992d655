//! Errors that prevent reading a server's GTID position from its files.

use std::io;
use std::path::PathBuf;

use xenon_binlog::ScanError;

/// The files give no answer that a vote may rest on. Says which file, what, and what to try.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// MariaDB has purged a relay log that it had not applied.
    #[error("the relay logs have a gap after the last applied transaction")]
    RelayLogGap {
        /// The complete transactions after the gap, as far as they were read.
        received: xenon_gtid::GtidSet,
    },
    /// This server's binary log does not hold all that it has.
    #[error("cannot determine this server's GTID set from its files: {why}")]
    NotInTheFiles {
        /// Why not, and what to do about it.
        why: String,
    },
    /// A mysqld works in the directory: then it is to be asked, and its files change while they are read.
    #[error("mysqld runs in {data_dir} (process {pid}): query it, or wait until it exits")]
    Running {
        /// Its data directory.
        data_dir: PathBuf,
        /// Its process id.
        pid: i32,
    },
    /// The directory belongs to another server than the one that was last seen.
    #[error(
        "{data_dir} belongs to the server {found}, and {wanted} was last seen there; start mysqld so that the agent \
         can identify it"
    )]
    OtherServer {
        /// The data directory.
        data_dir: PathBuf,
        /// `server_uuid` in its `auto.cnf`; on MariaDB the `server_id` in its binary log.
        found: String,
        /// Last seen.
        wanted: String,
    },
    /// The list of the log's files is not there.
    #[error(
        "{path} is missing, so it is not known which log files there are; start mysqld, or rebuild this node"
    )]
    NoIndex {
        /// The index file.
        path: PathBuf,
    },
    /// The list of the log's files is not in order.
    #[error("{path}: {what}; start mysqld, or rebuild this node")]
    BadIndex {
        /// The index file.
        path: PathBuf,
        /// What is wrong with it.
        what: &'static str,
    },
    /// A file cannot be read.
    #[error("cannot read {path}: {source}")]
    Io {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A file is damaged, encrypted, or no log.
    #[error("{path}: {source}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// What is wrong with it, and what to try.
        source: ScanError,
    },
    /// A file is encrypted, and its server did not list its events.
    #[error("{path}: {source}")]
    NotListed {
        /// The file.
        path: PathBuf,
        /// The failure of the statement.
        source: Box<xenon_plan::SqlError>,
    },
    /// A file was closed cleanly by its server, and is shorter now.
    #[error(
        "{path} was closed in order and ends in the middle of an event or transaction at offset {at}: the file is \
         truncated; rebuild this node"
    )]
    ClosedAndTorn {
        /// The file.
        path: PathBuf,
        /// Where the tear begins, bytes.
        at: u64,
    },
    /// More bytes than may be read.
    #[error(
        "{path} has {file_bytes} bytes, and only {left_bytes} more may be read; start mysqld, and its position is \
         read from the server"
    )]
    TooBig {
        /// The file.
        path: PathBuf,
        /// Its length, bytes.
        file_bytes: u64,
        /// What was left of the limit, bytes.
        left_bytes: u64,
    },
    /// The deadline passed.
    #[error("the log files could not be read within {after_ms} ms; check the disk")]
    TooSlow {
        /// The deadline, milliseconds.
        after_ms: u64,
    },
}

impl DiskError {
    /// Returns whether only the running server can read the file.
    pub fn is_encrypted(&self) -> bool {
        matches!(self, Self::Unreadable { source: ScanError::Encrypted, .. })
    }
}
