//! The reasons why a restore is refused or fails.

use std::io;
use std::path::{Path, PathBuf};

/// A failed restore. No node's data has changed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the fields")]
pub enum RestoreError {
    /// The archive does not cover the requested point.
    #[error("this point cannot be restored: {0}; xenoncli backup list shows the restorable periods")]
    Unreachable(String),
    /// Two clusters have run at the same time, so the newer history may belong to a copy with other data.
    #[error(
        "the histories {0} and {1} are of two clusters that ran at the same time; choose one with --history or \
         bootstrap.restore-history"
    )]
    Ambiguous(String, String),
    /// The backup cannot be downloaded, or is damaged.
    #[error("the backup {id} is not usable: {source}")]
    Backup { id: String, source: Box<RestoreError> },
    /// A piece has a valid checksum, but not the expected transactions.
    #[error("piece {piece} of the archive is damaged: {why}; restore to an earlier point")]
    Damaged { piece: u64, why: String },
    /// The local server program cannot start on the backup.
    #[error("{0}")]
    Incompatible(String),
    /// The server rejected or skipped a transaction.
    #[error("the replay failed: {0}")]
    Replay(String),
    /// `CHECK TABLE` reported an error.
    #[error("the restored table {table} fails its check: {why}")]
    Table { table: String, why: String },
    /// Another process holds the work directory.
    #[error("another restore is using {0}; wait for it, or choose another work directory")]
    Busy(PathBuf),
    /// The work directory's disk is too small.
    #[error("{dir} has {} MiB free, and {} MiB are needed; choose another work directory", free >> 20, needed >> 20)]
    NoSpace { dir: PathBuf, free: u64, needed: u64 },
    /// A file operation failed.
    #[error("cannot use {path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    /// The store cannot be read.
    #[error(transparent)]
    Archive(#[from] xenon_archive::ArchiveError),
    /// The backup or the scratch server failed.
    #[error(transparent)]
    Copy(#[from] xenon_backup::CopyError),
    /// A statement failed.
    #[error(transparent)]
    Sql(#[from] xenon_plan::SqlError),
}

pub(crate) type Result<T = ()> = std::result::Result<T, RestoreError>;

pub(crate) fn io_error(path: &Path) -> impl Fn(io::Error) -> RestoreError + '_ {
    |source| RestoreError::Io { path: path.to_owned(), source }
}

/// Runs file operations on a blocking thread.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let joined = tokio::task::spawn_blocking(work).await;
    joined.map_err(io::Error::other).map_err(io_error(Path::new("the work directory")))?
}
