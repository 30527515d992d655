//! The work that rebuilds, restores and backups give to the agent, and its results.

use std::collections::BTreeSet;
use std::path::PathBuf;
use xenon_api::{BlockedRepair, DonorFacts, JobPhase};
use xenon_election::NodeId;
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::HostError;
use xenon_plan::rebuild::{CopyMethod, Donor, Journal, Permit, Recipient};
use xenon_plan::repeat::Circumstances;
use xenon_plan::retry::Failure;

/// The parameters that all phases share.
#[derive(Debug, Clone, Default)]
pub struct PhaseRequest {
    /// The journal of the rebuild.
    pub journal: Journal,
    /// The data directory that the server reported.
    pub data_dir: Option<PathBuf>,
    /// This node's cluster, or the one that its import will found.
    pub cluster: Option<Uuid>,
    /// W3: how to quarantine what only the old data has; `None`: all of the old data is kept.
    pub dropped: Option<DiscardedTransactions>,
}

/// W3: describes the transactions that are discarded with the old data.
#[derive(Debug, Clone)]
pub struct DiscardedTransactions {
    /// Errant transactions.
    pub errant: GtidSet,
    /// Transactions that are known to exist elsewhere.
    pub known: GtidSet,
    /// The markers of all terms. They contain no data, and those of failed terms may be in no other log.
    pub markers: GtidSet,
    /// A label for the quarantine directory's name.
    pub reason: String,
    /// The explanation that is stored in the quarantine.
    pub why: String,
    /// The facts that decide which of the transactions may be repeated.
    pub circumstances: Circumstances,
    /// W4.4: the other members with data, whose binary logs may show that a table was dropped.
    pub members: Vec<NodeId>,
}

/// M1: the physical copy that an import has chosen.
#[derive(Debug, Clone)]
pub struct ImportCopyRequest {
    /// The import.
    pub import: Uuid,
    /// The source, or the founder.
    pub donor: Donor,
    /// CLONE, or a backup tool.
    pub method: CopyMethod,
    /// The limit in MiB a second; 0 means none.
    pub throttle_mib_s: u32,
}

/// The input for the admission check and donor selection.
#[derive(Debug, Clone)]
pub struct CheckRequest {
    /// This node.
    pub me: NodeId,
    /// The current leader.
    pub leader: Option<NodeId>,
    /// S5: the leader's last acceptance of tables, which the donor must know too; 0 without a leader.
    pub tables_accepted: u64,
    /// The other members that have data, and whether they are voters.
    pub others: Vec<(NodeId, bool)>,
    /// This node's site.
    pub site: Option<String>,
    /// This node votes.
    pub is_voter: bool,
    /// This node replicates, and lacks nothing that it had.
    pub is_healthy: bool,
    /// This node's receiver cannot run until it is rebuilt, and its position is known.
    pub cannot_receive: bool,
    /// The cluster is paused.
    pub paused: bool,
    /// This node's data and server version.
    pub recipient: Recipient,
    /// The donor that an operator has named.
    pub from: Option<String>,
    /// The operator passed `--force`.
    pub force: bool,
    /// Check only, without starting a rebuild.
    pub dry_run: bool,
    /// The copy method that an operator has named.
    pub wanted: Option<CopyMethod>,
    /// The data directory that the server reported.
    pub data_dir: Option<PathBuf>,
}

/// A unit of work that the agent runs for a rebuild.
#[derive(Debug, Clone)]
pub enum RebuildWork {
    /// Write the journal.
    SaveJournal,
    /// Check whether a rebuild may begin.
    Check(Box<CheckRequest>),
    /// Check whether a restore from this backup may begin.
    CheckBackup {
        /// The backup directory.
        backup: PathBuf,
        /// Restore even if this node has data.
        force: bool,
        /// The admission check, if the cluster relies on the data to be discarded.
        cluster: Option<Box<CheckRequest>>,
    },
    /// Copy the data to a directory next to the data directory.
    Copy {
        /// The local server is healthy and can receive the copy.
        own: bool,
    },
    /// Verify the copy and prepare it for the swap.
    Verify,
    /// Check again whether the others can do without this node's data.
    CheckSwap(Box<CheckRequest>),
    /// Move the old data aside, and the copy into its place.
    Swap,
    /// Ensure that the server on the copy has all of the donor's transactions and no replication source.
    VerifyServer,
    /// Remove the copy, and put the old data back.
    RollBack,
    /// Remove the old data, and quarantine what only it had.
    Clean,
    /// Write the journal, then remove the copy.
    Abort,
}

/// A check that allows the rebuild.
#[derive(Debug, Clone)]
pub struct Admission {
    /// The donor.
    pub donor: Donor,
    /// The copy method.
    pub method: CopyMethod,
    /// The findings to show to the operator.
    pub lines: Vec<String>,
}

/// Progress of a piece of work.
#[derive(Debug, Clone)]
pub enum WorkProgress {
    /// How many bytes are copied.
    Bytes {
        /// Bytes done.
        done: u64,
        /// Bytes in all.
        total: u64,
    },
    /// A line for the event log.
    Line(String),
}

/// The progress or result of a unit of work.
#[derive(Debug, Clone)]
pub enum PhaseOutcome {
    /// Progress: the work goes on.
    Progress(WorkProgress),
    /// The journal is on disk, or why not.
    JournalSaved(Result<(), HostError>),
    /// The result of either check.
    Checked(Box<Result<Admission, BlockedRepair>>),
    /// The copy is complete, or why not.
    Copied(Result<(), Failure>),
    /// The result of the verification, with the path that the old data will be moved to.
    Verified(Result<Option<PathBuf>, Failure>),
    /// The permission to discard this node's data, or the reason to wait.
    SwapChecked(Result<Permit, BlockedRepair>),
    /// The result of the swap.
    Swapped(Result<(), HostError>),
    /// The result of [`RebuildWork::VerifyServer`].
    ServerVerified(Result<(), HostError>),
    /// The result of the rollback.
    RolledBack(Result<(), HostError>),
    /// The result of the cleanup, with a description of any data that was kept.
    Cleaned(Result<Option<String>, HostError>),
}

/// A report about one [`RebuildWork`].
#[derive(Debug, Clone)]
pub struct PhaseEvent {
    /// The number of the work.
    pub work: u64,
    /// The progress or result.
    pub what: PhaseOutcome,
}

/// The node state needed to describe this node as a donor.
#[derive(Debug, Clone)]
pub struct DonorRequest {
    /// The facts, as far as the node knows them.
    pub facts: DonorFacts,
    /// The data directory.
    pub data_dir: PathBuf,
}

/// The parameters of a backup.
#[derive(Debug, Clone)]
pub struct BackupRequest {
    /// The backup's number.
    pub number: u64,
    /// The destination directory, or `None` for the store.
    pub to: Option<PathBuf>,
    /// The limit in MiB a second; 0: none.
    pub throttle_mib_per_s: u32,
    /// The data directory that the server reported.
    pub data_dir: Option<PathBuf>,
    /// This node's cluster.
    pub cluster: Option<Uuid>,
    /// Why this node's data may not be the cluster's.
    pub possible_loss: Option<String>,
}

/// A report about a backup.
#[derive(Debug, Clone)]
pub struct BackupEvent {
    /// The backup's number.
    pub number: u64,
    /// The progress or result.
    pub what: BackupOutcome,
}

/// The progress or the end of a backup.
#[derive(Debug, Clone)]
pub enum BackupOutcome {
    /// The estimated size in bytes, or the reason why the backup cannot start.
    Checked(Result<u64, HostError>),
    /// The phase, and how far it is.
    Progress {
        /// The phase's name.
        phase: JobPhase,
        /// Bytes done.
        done: u64,
        /// Bytes in all.
        total: u64,
    },
    /// The backup is complete and verified.
    Done {
        /// The backup's size in bytes.
        bytes: u64,
        /// The number of its files.
        files: usize,
        /// The GTID set that it has.
        executed: GtidSet,
    },
    /// The backup was cancelled.
    Cancelled,
    /// The backup failed, and why.
    Failed(String),
}

/// The leader's data that a server lacks and cannot get by replication.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MissingData {
    /// Databases, and tables as `database.table`.
    pub names: BTreeSet<String>,
    /// Why tables were not compared; `None` when they were.
    pub not_compared: Option<String>,
    /// The part of the leader's `gtid_purged` that the server has not executed. If there is any, no names are compared.
    pub purged: GtidSet,
}
