//! The work that a rebuild gives to the agent, one phase at a time, and the results.

use std::path::PathBuf;
use xenon_api::BlockedRepair;
use xenon_election::NodeId;
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::rebuild::{CopyMethod, Donor, Journal, Permit, Recipient};

/// What every phase needs to know.
#[derive(Debug, Clone, Default)]
pub struct PhaseRequest {
    /// The journal of the rebuild.
    pub journal: Journal,
    /// The data folder, as the server has said it.
    pub data_dir: Option<PathBuf>,
    /// This node's cluster.
    pub cluster: Option<Uuid>,
    /// W3: how to quarantine what only the old data has; `None`: all of the old data is kept.
    pub dropped: Option<Dropped>,
}

/// W3: what is given up with the old data.
#[derive(Debug, Clone)]
pub struct Dropped {
    /// Errant transactions.
    pub errant: GtidSet,
    /// Transactions that are known to exist elsewhere.
    pub known: GtidSet,
    /// A word for the folder's name.
    pub reason: String,
    /// A sentence for whoever finds it.
    pub why: String,
}

/// What the check needs to know: whether the cluster allows a rebuild, and who can be the donor.
#[derive(Debug, Clone)]
pub struct CheckRequest {
    /// This node.
    pub me: NodeId,
    /// Who leads.
    pub leader: Option<NodeId>,
    /// The other members that have data, and whether they are voters.
    pub others: Vec<(NodeId, bool)>,
    /// This node votes.
    pub is_voter: bool,
    /// This node replicates, and lacks nothing that it had.
    pub is_well: bool,
    /// This node's receiver cannot run until it is rebuilt, and its position is known.
    pub cannot_receive: bool,
    /// The cluster is paused.
    pub paused: bool,
    /// What this node has, and its version.
    pub recipient: Recipient,
    /// The donor that an operator has named.
    pub from: Option<String>,
    /// An operator insists.
    pub force: bool,
    /// Only the answer is wanted: nothing is begun.
    pub dry_run: bool,
    /// The policy asks for it, not an operator.
    pub automatic: bool,
    /// The copy method that an operator has named.
    pub wanted: Option<CopyMethod>,
    /// The data folder, as the server has said it.
    pub data_dir: Option<PathBuf>,
}

/// One phase, or what belongs to one.
#[derive(Debug, Clone)]
pub enum Work {
    /// Write the journal.
    Note,
    /// Check whether a rebuild may begin.
    Check(Box<CheckRequest>),
    /// Check whether a restore from this backup may begin; with the cluster, where that counts on the data that is
    /// given up.
    CheckBackup {
        /// Its folder.
        backup: PathBuf,
        /// Data of this node's own does not prevent it.
        force: bool,
        /// As for a rebuild.
        cluster: Option<Box<CheckRequest>>,
    },
    /// Copy the data beside the data folder.
    Copy {
        /// This node's own server serves, and can take the copy.
        own: bool,
    },
    /// Verify the copy, and prepare it for its place.
    Verify,
    /// Check again whether the others can do without this node's data.
    MayStop(Box<CheckRequest>),
    /// Move the old data aside, and the copy into its place.
    Swap,
    /// Make the server on the copy a member's own: with all that the donor had, and without a source.
    Settle,
    /// Remove the copy, and put the old data back.
    PutBack,
    /// Remove the old data, and quarantine what only it had.
    Clean,
    /// Write the journal, then remove the copy.
    GiveUp,
}

/// A check that allows the rebuild.
#[derive(Debug, Clone)]
pub struct Checked {
    /// The donor.
    pub donor: Donor,
    /// The copy method.
    pub way: CopyMethod,
    /// What was found, for the operator.
    pub lines: Vec<String>,
}

/// Progress of a piece of work.
#[derive(Debug, Clone)]
pub enum Told {
    /// How many bytes are copied.
    Bytes {
        /// Bytes done.
        done: u64,
        /// Bytes in all.
        total: u64,
    },
    /// Something worth an event.
    Line(String),
}

/// What is reported of a piece of work.
#[derive(Debug, Clone)]
pub enum PhaseOutcome {
    /// Progress: the work goes on.
    Told(Told),
    /// The journal is on disk, or why not.
    Noted(Result<(), String>),
    /// The result of either check.
    Checked(Box<Result<Checked, BlockedRepair>>),
    /// The copy is complete, or why not.
    Copied(Result<(), String>),
    /// The copy is verified: where the old data will be; or why it cannot be used.
    Verified(Result<Option<PathBuf>, String>),
    /// This node's own data may go, or why not yet.
    MayStop(Result<Permit, BlockedRepair>),
    /// The copy is in its place, or why not.
    Swapped(Result<(), String>),
    /// The server on the copy is this node's own, or why not.
    Settled(Result<(), String>),
    /// The old data is in its place again, or why not.
    PutBack(Result<(), String>),
    /// What was kept of the old data, as a sentence.
    Cleaned(Result<Option<String>, String>),
}

/// What became of one [`Work`].
#[derive(Debug, Clone)]
pub struct PhaseEvent {
    /// The number of the work.
    pub work: u64,
    /// What is reported.
    pub what: PhaseOutcome,
}
