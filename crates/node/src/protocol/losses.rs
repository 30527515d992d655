//! Requests and results about commits that the cluster has lost.

use std::path::PathBuf;
use xenon_api::KeptDirectory;
use xenon_gtid::GtidSet;
use xenon_plan::lost_commits::LostCommits;
use xenon_plan::{HostError, LogPaths};

/// Work that ends with a [`LossEvent`].
#[derive(Debug, Clone)]
pub enum LossAction {
    /// Count the commits in the local binary log that the cluster lacks, and report [`LossEvent::Counted`].
    Count {
        /// The paths of the logs.
        paths: LogPaths,
        /// The cluster's transactions.
        known: GtidSet,
        /// The other transactions that the server is known to have.
        expected: GtidSet,
    },
    /// Find the directories that rebuilds have kept, and report [`LossEvent::Kept`].
    FindKept {
        /// The data directory, if the server has reported it.
        data_dir: Option<PathBuf>,
    },
    /// Report [`LossEvent::Kept`] with those of these directories that still exist.
    CheckKept(Vec<KeptDirectory>),
}

/// The result of a [`LossAction`].
#[derive(Debug, Clone)]
pub enum LossEvent {
    /// The local binary log has been read.
    Counted(Result<LostCommits, HostError>),
    /// The kept directories.
    Kept(Vec<KeptDirectory>),
}
