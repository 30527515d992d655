//! Copy errors, grouped by how the caller can react.

use std::io;
use std::path::{Path, PathBuf};

use xenon_mysqld::StartError;
use xenon_plan::SqlError;

use crate::StreamError;

/// A failed copy. Says what was being done, what happened, and what to try; never holds a password.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The caller cancelled the copy.
    #[error("{what}: cancelled")]
    Cancelled {
        /// The operation that failed.
        what: String,
    },
    /// The donor serves another copy, or runs a statement that no copy may run beside.
    #[error("{what}: the donor is busy ({cause}); wait for it, or copy from another node")]
    DonorBusy {
        /// The operation that failed.
        what: String,
        /// The server's error message.
        cause: String,
    },
    /// The donor cannot be reached, refuses the account, or went away: another one may do.
    #[error(
        "{what}: the donor cannot be copied from ({cause}); check that its mysqld runs and that the replication \
         account may log in there with BACKUP_ADMIN, or copy from another node"
    )]
    Donor {
        /// The operation that failed.
        what: String,
        /// The server's error message.
        cause: String,
    },
    /// The servers are incompatible for this method: their versions, plugins, character sets or settings differ.
    #[error("{what}: not possible: {why}")]
    Impossible {
        /// The operation that failed.
        what: String,
        /// Why not, and what to do instead.
        why: String,
    },
    /// The disk is too small.
    #[error("{what}: not enough space ({cause}); free some, or copy to a larger disk")]
    NoSpace {
        /// The operation that failed.
        what: String,
        /// How much is there and how much is wanted, as far as it is known.
        cause: String,
    },
    /// The copy stalled or exceeded its timeout.
    #[error(
        "{what}: {state} after {after_ms} ms; is the disk or the network slow, or does a statement block it?"
    )]
    TooSlow {
        /// The operation that failed.
        what: String,
        /// What did not happen in time.
        state: &'static str,
        /// How long it was waited for, milliseconds.
        after_ms: u64,
    },
    /// The copy is incomplete or damaged.
    #[error("{folder}: {why}")]
    Incomplete {
        /// The copy.
        folder: PathBuf,
        /// What is wrong with it, and what to try.
        why: String,
    },
    /// The node's keyring cannot decrypt the copy.
    #[error(
        "the copy needs the encryption key(s) {}, and a server with this node's keyring cannot read it ({cause}). \
         Nothing was replaced: give this node the keys of the server that the copy comes from",
        keys.join(", ")
    )]
    Keys {
        /// The names of all keys that the copy needs.
        keys: Vec<String>,
        /// The server's error.
        cause: String,
    },
    /// A file or directory.
    #[error("{doing} {path}: {source}")]
    Io {
        /// `cannot create`, `cannot rename` …
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A scratch mysqld did not start, or ended by itself.
    #[error("{what}: the scratch mysqld exited unexpectedly: {said}")]
    Scratch {
        /// The operation that failed.
        what: String,
        /// The end of its error log.
        said: String,
    },
    /// A scratch mysqld could not be started at all.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The server that copies.
    #[error(transparent)]
    Sql(#[from] SqlError),
    /// The tool that copies.
    #[error(transparent)]
    Stream(Box<StreamError>),
}

impl From<StreamError> for CopyError {
    fn from(error: StreamError) -> Self {
        match error {
            StreamError::Copy(error) => error,
            error => Self::Stream(Box::new(error)),
        }
    }
}

impl CopyError {
    /// Returns whether a retry with another donor may succeed.
    pub fn is_the_donors(&self) -> bool {
        matches!(self, Self::Donor { .. } | Self::DonorBusy { .. })
    }

    pub(crate) fn io(doing: &'static str, path: &Path, source: io::Error) -> Self {
        if source.kind() == io::ErrorKind::StorageFull {
            return Self::NoSpace { what: format!("{doing} {}", path.display()), cause: source.to_string() };
        }
        Self::Io { doing, path: path.to_owned(), source }
    }

    pub(crate) fn impossible(what: &str, why: impl Into<String>) -> Self {
        Self::Impossible { what: what.to_owned(), why: why.into() }
    }

    pub(crate) fn incomplete(folder: &Path, why: impl Into<String>) -> Self {
        Self::Incomplete { folder: folder.to_owned(), why: why.into() }
    }
}
