//! Requests and results about commits that the cluster has lost.

use std::path::PathBuf;
use xenon_api::{KeptDirectory, Request};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;
use xenon_plan::lost_commits::LostCommits;
use xenon_plan::{HostError, LogPaths};

/// Work that ends with a [`LossEvent`].
#[derive(Debug, Clone)]
pub enum LossAction {
    /// C6: ask a member that was declared lost for its commits, and report [`LossEvent::Answered`].
    Ask {
        /// The lost member.
        node: NodeId,
        /// The question.
        request: Request,
    },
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
    /// A question to a lost member has ended.
    Answered {
        /// The lost member.
        node: NodeId,
        /// The outcome.
        answer: LostMemberAnswer,
    },
    /// The local binary log has been read.
    Counted(Result<LostCommits, HostError>),
    /// The kept directories.
    Kept(Vec<KeptDirectory>),
}

/// The outcome of asking a lost member for its commits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LostMemberAnswer {
    /// The member has counted the commits that only it has.
    Counted(LostCommits),
    /// The member's agent runs, and cannot count them for this reason.
    NotCounted(String),
    /// An agent with another cluster secret, or with a refused certificate, runs there.
    WrongSecret,
    /// No agent of that name answers.
    Silent,
}
