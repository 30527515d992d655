//! Errors that prevent reading a server's GTID position from its files.

use std::io;
use std::path::PathBuf;

use xenon_binlog::ScanError;

/// The log files do not give a reliable result.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the fields")]
pub enum DiskError {
    /// MariaDB has purged a relay log that it had not applied.
    #[error("the relay logs have a gap after the last applied transaction")]
    RelayLogGap { received: xenon_gtid::GtidSet },
    /// The logs lack some of the server's transactions.
    #[error("cannot determine this server's GTID set from its files: {why}")]
    NotInTheFiles { why: String },
    /// A mysqld is using the directory, so its files may change.
    #[error("mysqld runs in {data_dir} (process {pid}): query it, or wait until it exits")]
    Running { data_dir: PathBuf, pid: i32 },
    /// The directory belongs to another server than the one that was last seen.
    #[error(
        "{data_dir} belongs to the server {found}, and {wanted} was last seen there; start mysqld so that the agent \
         can identify it"
    )]
    OtherServer { data_dir: PathBuf, found: String, wanted: String },
    /// The index file is missing.
    #[error(
        "{path} is missing, so it is not known which log files there are; start mysqld, or rebuild this node"
    )]
    NoIndex { path: PathBuf },
    /// The index file is malformed.
    #[error("{path}: {what}; start mysqld, or rebuild this node")]
    BadIndex { path: PathBuf, what: &'static str },
    /// A file cannot be read.
    #[error("cannot read {path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    /// A file is damaged, encrypted, or no log.
    #[error("{path}: {source}")]
    Unreadable { path: PathBuf, source: ScanError },
    /// A file is encrypted, and its server did not list its events.
    #[error("{path}: {source}")]
    NotListed { path: PathBuf, source: Box<xenon_plan::SqlError> },
    /// A file was closed cleanly by its server, and is shorter now.
    #[error(
        "{path} was closed in order and ends in the middle of an event or transaction at offset {at}: the file is \
         truncated; rebuild this node"
    )]
    ClosedAndTorn { path: PathBuf, at: u64 },
    /// A file exceeds the remaining read budget.
    #[error(
        "{path} has {file_bytes} bytes, and only {left_bytes} more may be read; start mysqld, and its position is \
         read from the server"
    )]
    TooBig { path: PathBuf, file_bytes: u64, left_bytes: u64 },
    /// The deadline passed.
    #[error("the log files could not be read within {after_ms} ms; check the disk")]
    TooSlow { after_ms: u64 },
}

impl DiskError {
    /// Returns whether only the running server can read the file.
    pub fn is_encrypted(&self) -> bool {
        matches!(self, Self::Unreadable { source: ScanError::Encrypted, .. })
    }
}
