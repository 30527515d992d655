//! Requests to the archiver, and its reports.

use xenon_api::ArchiveProblem;
use xenon_election::NodeId;
use xenon_gtid::GtidSet;
use xenon_plan::LogPaths;
use xenon_plan::archive::{Committed, HistoryEnd};

/// A request to extend the archive from the local binary logs. Only one round runs at a time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchiveRound {
    /// The position to reach.
    pub committed: Committed,
    /// The location of the logs.
    pub paths: LogPaths,
    /// This node's part.
    pub role: ArchiveRole,
}

/// The reason why a node writes to the archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ArchiveRole {
    /// The node leads, so it may also begin a history or record a gap.
    Leader {
        /// The other members with data.
        members: Vec<NodeId>,
    },
    /// A3: the node supplies transactions that the leader's logs lack.
    Supplier {
        /// The leader's history.
        history: String,
    },
}

/// The progress of an [`ArchiveRound`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ArchiveEvent {
    /// The archive has reached a position.
    Advanced {
        /// The history's ID.
        history: String,
        /// The position at its end.
        archived: GtidSet,
    },
    /// This node has begun a history after another one.
    Ended {
        /// The ID of the history that has ended.
        history: String,
        /// The ID of the new one.
        next: String,
        /// The reason.
        why: HistoryEnd,
    },
    /// This node has recorded a gap with these transactions.
    Gap(GtidSet),
    /// The round has ended. If it reached its position, the result has that position's time.
    Finished(Result<Option<u64>, ArchiveProblem>),
}
