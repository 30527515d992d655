//! The events that the driver delivers to a node.

use crate::{
    AddressEvent, BackupEvent, DiskProbe, GtidReuseOutcome, HookFailure, JoinMode, MissingData, Mysqld,
    Newcomers, OperationDone, PhaseEvent, Preflight, RewindOutcome, ScanScope, StepReport, TailFound,
    TasksOutcome,
};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Instant;
use xenon_api::{Call, DrainId, Envelope, Reply, StreamRequest};
use xenon_election::NodeId;
use xenon_gtid::Uuid;
use xenon_plan::health::Probe;
use xenon_plan::observation::ServerState;
use xenon_plan::{
    AcknowledgingList, Classification, Committing, Connections, HostError, LockWait, LogPaths, Purged,
    ServerPaths, SqlError, ToPersist,
};

/// An event for the node to handle.
#[derive(Debug)]
pub enum Input {
    /// The deadline from [`Node::wake_at`](crate::Node::wake_at) has passed.
    Wake,
    /// The record is on disk, or why not.
    Saved(Result<(), HostError>),
    /// A message of another agent, whose identity is verified, and the address from which it came.
    Peer(Box<Envelope>, IpAddr),
    /// The verified addresses of the members whose endpoints are host names.
    Located(BTreeMap<NodeId, MemberLocation>),
    /// A call of the command line, or of another agent.
    Call(Box<Call>, Caller),
    /// The agent's import founds the cluster, or changes its stage.
    Import(Box<xenon_election::Request>),
    /// The agent's import wants a physical copy.
    ImportCopy(Box<super::ImportCopyRequest>),
    /// The caller does not wait for an answer any more.
    Disconnected(Caller),
    /// The answer to a call that the agent has looked up.
    Answered(Caller, Reply),
    /// A member, whose identity is verified, asks for a stream.
    Stream(Box<StreamRequest>, Caller),
    /// An observation of the server has ended.
    Observed {
        /// The start time. Later changes may be missing from the result.
        began: Instant,
        /// The server's state, or the error.
        result: Box<Result<ServerState, SqlError>>,
    },
    /// A probe has ended.
    Probed {
        /// The start time, used to discard probes of an earlier process.
        began: Instant,
        /// The probe's result.
        probe: Probe,
        /// A description of the result.
        detail: String,
        /// The process has ended, though that was not reported yet.
        ending: bool,
    },
    /// mysqld was started or found.
    Started(Mysqld),
    /// A server answers, and its process is not to be found.
    NotFound,
    /// mysqld was not started.
    StartFailed(String),
    /// There is no data to start mysqld with.
    NoData(PathBuf),
    /// The process has ended or is about to.
    Exiting {
        /// The PID of mysqld.
        pid: i32,
    },
    /// The process has fully exited.
    Exited {
        /// The PID of mysqld.
        pid: i32,
        /// How it ended, and the errors that it logged last.
        detail: String,
    },
    /// The process could not be killed.
    KillFailed {
        /// The PID of mysqld.
        pid: i32,
        /// The reason.
        why: String,
    },
    /// S3: whether the run of mysqld before the current one ended by a shutdown.
    LastShutdown {
        /// Identifies the start after that run.
        start: String,
        /// The server exited through a shutdown.
        has_shut_down: bool,
    },
    /// W1: whether the server, which is down, has ended with a shutdown.
    EndedCleanly(bool),
    /// The server has reported its file paths.
    ServerPaths {
        /// The paths of the server's files.
        paths: Box<ServerPaths>,
        /// One directory on each disk that the agent can see.
        disks: Vec<PathBuf>,
        /// The server runs as root.
        as_root: bool,
    },
    /// A test write to a disk has ended.
    Disk(Box<DiskProbe>),
    /// A test write takes long.
    DiskProbePending {
        /// The tested directory.
        dir: PathBuf,
        /// The device shows no activity.
        is_stalled: bool,
    },
    /// The sessions that are committing.
    Committing {
        /// The query's start time, used to discard results from an earlier process.
        began: Instant,
        /// The sessions.
        found: Committing,
    },
    /// The tables that the applier is working on; empty if they are unknown.
    ApplierTables(Vec<String>),
    /// The result of the check for a deadlocked CLONE.
    CloneChecked(Result<xenon_plan::CloneFindings, SqlError>),
    /// The current lock waits.
    Locks(Result<Vec<LockWait>, SqlError>),
    /// The agent could not kill a session that blocks a promotion, for this reason.
    SessionKillFailed(String),
    /// L7: a login to another member's server has ended.
    LoggedIn {
        /// The number of the login.
        attempt: u64,
        /// The result of the login.
        result: Result<(), SqlError>,
    },
    /// C6.31: the holder of one of this node's tokens has sent a forced config.
    Notice(Box<xenon_election::GroupConfig>),
    /// The outcome of each call of [`crate::Action::AskAgents`].
    Replies(crate::Inquiry, BTreeMap<NodeId, crate::CallResult>),
    /// The server's connection limit and usage.
    Connections(Result<Connections, SqlError>),
    /// The number of replication threads that slept because the disk was full, and were killed.
    Woken(Result<usize, SqlError>),
    /// Nodes have passed the inspection for joining or forming a cluster.
    Inspected(Newcomers, JoinMode),
    /// C7: a survey of `raft.members` has ended.
    Surveyed(crate::SurveyOutcome),
    /// W5: the leader's databases and tables that this server lacks. `None` if either server did not answer.
    MissingData(Option<MissingData>),
    /// The client activity on the primary (T1).
    Preflight(Box<Preflight>),
    /// The client ports have drained, or the time for that has passed (T1).
    PortsDrained {
        /// The handover attempt.
        drain: DrainId,
        /// The nodes that did not finish in time.
        late: Vec<NodeId>,
    },
    /// The locations of the server's logs (V4).
    Logs(Box<LogPaths>),
    /// F2: a binlog scan has classified local transactions.
    Classified {
        /// How much was read.
        reading: ScanScope,
        /// The classification, or the error.
        judged: Result<Classification, HostError>,
    },
    /// W1: a step of a rewind has ended.
    Rewind(RewindOutcome),
    /// W1: the transactions in the dead server's binary log that the leader lacks.
    Tail(TailFound),
    /// I4: a step of the check against GTID reuse has ended.
    GtidReuse(GtidReuseOutcome),
    /// W1: the result of comparing the tables affected by a rewind with the leader's.
    Compared(Result<xenon_api::Comparison, HostError>),
    /// S5: the user tables whose engine is not crash-safe.
    UnsafeTables {
        /// The round of the query.
        round: u64,
        /// The database and name of each.
        result: Result<Vec<(String, String)>, SqlError>,
    },
    /// S5: those tables were compared with the leader's.
    TablesVerified {
        /// The round of the order.
        round: u64,
        /// The verdict, or why there is none.
        result: Result<crate::TableVerdict, HostError>,
    },
    /// The result of a search for commits that the cluster has lost.
    Loss(Box<crate::LossEvent>),
    /// The archiver reports on its round.
    Archive(Box<super::ArchiveEvent>),
    /// A round of purging binlogs has ended.
    Purged(Box<Result<Purged, SqlError>>),
    /// L5: the result of persisting the settings for a read-only start.
    StartupPersisted(Result<Vec<ToPersist>, SqlError>),
    /// The replicas that acknowledge commits (L4).
    SemiSyncReplicas {
        /// The query's start time, used to discard results from an earlier process.
        began: Instant,
        /// The replicas.
        result: Result<AcknowledgingList, SqlError>,
    },
    /// A promotion waits for something that an operator may want to know.
    PromotionWaiting(String),
    /// One step of a plan has ended.
    Step(Box<StepReport>),
    /// The operation has ended.
    Done(Box<OperationDone>),
    /// W2: transactions and bytes of the dead server's log that were sent to another node, or why not.
    TailServed(Result<(u64, u64), HostError>),
    /// W4: sending a copy of the data here to another node has ended.
    CopyServed {
        /// The node that gets it.
        to: NodeId,
        /// The number of bytes sent, or why it failed.
        result: Result<u64, HostError>,
    },
    /// W1: sending checksums to another node has ended.
    ChecksumsServed,
    /// A phase of a rebuild reports.
    Rebuild(Box<PhaseEvent>),
    /// A backup reports.
    Backup(Box<BackupEvent>),
    /// The scheduler's summary of the backup store.
    StoreSummary {
        /// The summary, or `None` after this node has stopped leading.
        summary: Option<Box<xenon_api::StoreStatus>>,
        /// The archive's gap counter before the store was listed.
        gaps_seen: u64,
    },
    /// The report or the error of a restore drill.
    DrillEnded(Result<String, HostError>),
    /// D5: the commands of the fencing attempt with this number have ended.
    Fenced(u64, Result<(), HostError>),
    /// A hook has ended.
    Hook {
        /// The start command.
        up: bool,
        /// The command's output or error.
        result: Result<String, HookFailure>,
    },
    /// A report from the address worker.
    Address(Box<AddressEvent>),
    /// The result of polling or taking over the primary's tasks.
    PrimaryTasks(Box<TasksOutcome>),
    /// A step of flow control has ended.
    Throttled(crate::ThrottleOutcome),
    /// The replication sources of members whose agents are unreachable.
    Sources {
        /// The local `server_uuid`.
        own: Uuid,
        /// Each member, with the `server_uuid` that its server replicates from.
        servers: Vec<(NodeId, Option<Uuid>)>,
    },
    /// The client ports have no sessions left, or `client.drain` has passed.
    PortsClosed,
    /// SIGTERM or SIGINT.
    Stop,
}

/// Identifies a caller that waits for an answer. The driver assigns numbers from [`Caller::FIRST`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller(pub u64);

impl Caller {
    /// The node itself, for a scheduled switchover.
    pub(crate) const SCHEDULED_SWITCHOVER: Caller = Caller(0);
    /// The node itself, for a cluster that has never had a leader.
    pub(crate) const FORMATION: Caller = Caller(1);
    /// The first number that a driver may give.
    pub const FIRST: u64 = 2;
}

/// The address at which a member's agent has proved its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberLocation {
    /// The address.
    pub address: IpAddr,
    /// mysqld must be given the address instead of the member's host name.
    pub replaces_name: bool,
}
