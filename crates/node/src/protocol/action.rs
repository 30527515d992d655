//! The side effects that a node requests. The agent or simulator executes them in order, makes no decisions, and
//! reports each result as an [`Input`](crate::Input).

use crate::{
    AddressRequest, BackupRequest, Caller, CheckRequest, DiskTarget, DonorRequest, FollowUp, Inquiry,
    KnownCluster, Newcomers, Op, PhaseRequest, RebuildWork, ScanScope, Snapshot,
};
use std::path::PathBuf;
use std::time::Duration;
use xenon_api::{CopyMethod, DrainId, Envelope, EventCode, EventKind, Reply, Report, Request};
use xenon_election::{NodeId, Record};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::{LogPaths, Search};

/// A side effect for the driver to execute.
#[derive(Debug, Clone)]
pub enum Action {
    /// S1: make the record durable, in both slots. Before [`Input::Saved`](crate::Input::Saved) nothing else is done,
    /// and no other input is given.
    Save(Box<Record>),
    /// Write a file in the agent's state directory.
    WriteState(StateWrite),
    /// Send a message to another agent.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message with its envelope.
        envelope: Box<Envelope>,
    },
    /// Call another agent without waiting for its answer.
    Notify {
        /// The node that is called.
        node: NodeId,
        /// The request.
        request: Request,
    },
    /// Send the leader follow-ups about a former primary.
    SendFollowUps {
        /// The leader.
        leader: NodeId,
        /// The additions to the failover report.
        follow_up: Vec<FollowUp>,
    },
    /// Answer a caller.
    Answer {
        /// The caller.
        caller: Caller,
        /// The answer.
        reply: Reply,
    },
    /// Record an event: for the log, for operators and for the disk.
    Log {
        /// The event's kind.
        kind: EventKind,
        /// The code, if programs react to the event.
        code: Option<EventCode>,
        /// The lasting warning that begins or ends.
        topic: Option<String>,
        /// The event's message.
        text: String,
        /// Milliseconds since the failover or handover under way began.
        since_start_ms: Option<f64>,
    },
    /// Write a warning to the agent's own log only.
    Warn(String),
    /// A failover or handover begins with the next event.
    BeginTrace {
        /// When it began, milliseconds since 1970, as in its report.
        began_unix_ms: u64,
    },
    /// Add the events of the finished failover or handover to its report, and store the report.
    StoreReport(Box<Report>),
    /// Add something to the newest report about an old primary.
    AmendReport {
        /// The old primary.
        node: NodeId,
        /// The addition to the report.
        follow_up: FollowUp,
        /// The old primary is back, or not waited for any more.
        back: bool,
    },
    /// Observe the server now.
    Observe,
    /// Run a step of flow control, and report [`Input::Throttled`](crate::Input::Throttled).
    Throttle(crate::ThrottleStep),
    /// D2: keep these idle readers connected to the server, and end all others.
    HoldIdleReaders(xenon_plan::IdleReaders),
    /// Run an operation at the server; the one under way was abandoned before.
    Operate {
        /// The operation's number.
        id: u64,
        /// The operation.
        op: Box<Op>,
        /// W2: first remove what an earlier rescue may have left over.
        clear: bool,
    },
    /// Abandon the operation under way: nothing of it may take effect later.
    AbortOperation,
    /// Refuse new clients at the client ports, and end their sessions between transactions. Answered by
    /// [`crate::Input::PortsClosed`].
    ClosePorts,
    /// Query the server outside the regular observations.
    Query(Query),
    /// Start mysqld, read-only.
    StartMysqld {
        /// The data directory that the server reported.
        data_dir: Option<PathBuf>,
        /// The agent purges the binlogs, so the server must not do so by age.
        agent_purges: bool,
        /// W1: the server has a rejected tail, and must admit no application.
        offline: bool,
    },
    /// Find the process of a server that answers.
    FindMysqld {
        /// The data directory that the server reported.
        data_dir: Option<PathBuf>,
    },
    /// Check at this interval whether mysqld's process still runs.
    WatchMysqld {
        /// The interval.
        every: Duration,
    },
    /// Send SIGKILL to mysqld.
    KillMysqld {
        /// The PID of mysqld. The action has no effect if that process has exited.
        pid: i32,
    },
    /// Send SIGTERM to mysqld.
    TerminateMysqld {
        /// The PID of mysqld. The action has no effect if that process has exited.
        pid: i32,
    },
    /// Close idle sessions to speed up the server's shutdown.
    CloseIdle,
    /// Start test writes to a disk, or update their target.
    WatchDisk(DiskTarget),
    /// Stop test writes in this directory.
    UnwatchDisk(PathBuf),
    /// Kill these sessions.
    KillSessions {
        /// The sessions' connection IDs.
        sessions: Vec<u64>,
        /// The sessions block a promotion, so a failure to kill one must be reported.
        for_promotion: bool,
    },
    /// L7: log in to another member's server with the replication account.
    LogIn {
        /// The number of the login.
        attempt: u64,
        /// The member.
        node: NodeId,
        /// The name or address of its server.
        host: String,
        /// The port of its server.
        port: u16,
        /// The time limit.
        timeout: Duration,
    },
    /// Send a request to other agents, and report [`crate::Input::Replies`] when all calls have ended.
    AskAgents {
        /// The reason for asking. It goes back with the replies.
        inquiry: Inquiry,
        /// The nodes that are called.
        nodes: Vec<NodeId>,
        /// The request.
        request: Request,
        /// The time limit of each call.
        timeout: Duration,
    },
    /// Set `max_connections`.
    SetMaxConnections(u32),
    /// F2: scan the binary log to find out whether these transactions change rows.
    ClassifyTransactions {
        /// How much of the log may be read.
        reading: ScanScope,
        /// The locations of the server's logs.
        paths: Box<LogPaths>,
        /// The transactions.
        wanted: GtidSet,
        /// Where to search in the log.
        search: Search,
    },
    /// W1: find what the dead server's binary log has that is not in `set`.
    FindTail {
        /// The locations of the server's logs.
        paths: Box<LogPaths>,
        /// The leader's GTID set.
        set: GtidSet,
    },
    /// W3: quarantine the tail that was found.
    QuarantineTail {
        /// The locations of the server's logs.
        paths: Box<LogPaths>,
        /// The reason, for whoever finds the quarantine.
        why: String,
        /// The server's `server_uuid`.
        old: Uuid,
        /// I4: the `server_uuid` that it gets.
        new: Uuid,
        /// The evidence of whether the clients of the tail's commits heard OK.
        evidence: Box<xenon_plan::repeat::Evidence>,
    },
    /// W1: cut the quarantined tail off the binary log.
    TruncateBinlog,
    /// Remove the rewind's journal.
    ForgetRewind,
    /// I4: find out whether the dead server had shut down.
    CheckLastShutdown(Box<LogPaths>),
    /// I4: give a dead server another `server_uuid`.
    ChangeServerUuid {
        /// The server's data directory.
        data_dir: PathBuf,
        /// The new `server_uuid`.
        server_uuid: Uuid,
    },
    /// Look for commits that the cluster has lost.
    Loss(Box<crate::LossAction>),
    /// S5: verify the tables that are not crash-safe.
    VerifyTables {
        /// Identifies the answer.
        round: u64,
        /// The tables and the leader.
        order: Box<crate::Verification>,
    },
    /// Compare tables with the leader's.
    CompareTables {
        /// The leader.
        leader: NodeId,
        /// The cluster's UUID.
        cluster: Uuid,
        /// The tables.
        tables: crate::ComparedTables,
        /// How long this server may take to reach the leader's position. Its applier may be held that long.
        patience: Duration,
    },
    /// Do a piece of work for a rebuild or restore.
    Rebuild {
        /// The number of the work.
        id: u64,
        /// The work.
        work: RebuildWork,
        /// The parameters of the work.
        request: Box<PhaseRequest>,
    },
    /// Abandon the work for a rebuild or restore.
    AbortRebuild,
    /// Find out what a rebuild would do, for an operator.
    DryRun {
        /// The input for the admission check.
        request: Box<CheckRequest>,
        /// The caller.
        caller: Caller,
    },
    /// Make a backup.
    Backup(BackupRequest),
    /// Cancel the backup, and remove its files.
    CancelBackup,
    /// Run a restore drill, and record its result in the store.
    Drill {
        /// The data directory that the server reported.
        data_dir: Option<PathBuf>,
    },
    /// Remove the files of an interrupted backup.
    RemoveBackup {
        /// The number under which the removal is reported.
        number: u64,
        /// The backup directory.
        to: PathBuf,
    },
    /// Describe this node as a donor to another agent that wants to copy its data.
    DescribeDonor {
        /// The node state that the answer needs.
        request: Box<DonorRequest>,
        /// The caller.
        caller: Caller,
    },
    /// List client activity and anything else that blocks a switchover.
    ListBlockers {
        /// The delay before the check.
        pause: Duration,
        /// Host and port of the server that this one would replicate from.
        target: Option<(String, u16)>,
        /// The node whose binary log outside readers would need.
        history: Option<NodeId>,
        /// For a dry run: the nodes whose client ports are asked for sessions that cannot move.
        dry_run_ports: Option<Vec<NodeId>>,
    },
    /// Ask these nodes to drain their client ports, and report when all have answered or the time has passed.
    DrainPorts {
        /// The handover attempt.
        drain: DrainId,
        /// The nodes, this one included.
        ports: Vec<NodeId>,
        /// The longest wait, milliseconds.
        timeout_ms: u64,
    },
    /// Answer the caller when this node's client port has drained.
    AwaitDrain {
        /// The leader's call.
        caller: Caller,
        /// The longest wait.
        timeout: Duration,
        /// The statements to let through meanwhile.
        pass: xenon_api::DrainPass,
    },
    /// Answer the caller with the sessions at this node's client port that cannot move.
    ListPinned {
        /// The leader's call.
        caller: Caller,
    },
    /// Query the replication source of each member whose agent is unreachable.
    AskSources {
        /// The `server_uuid` of the server here.
        own: Uuid,
        /// Each member, with host and port of its server.
        servers: Vec<(NodeId, String, u16)>,
    },
    /// F2: ask the leader to repeat this replica's `XA COMMIT` and `XA ROLLBACK` statements. Nothing is reported back.
    ForwardXaDecisions {
        /// The leader.
        leader: NodeId,
        /// The statements.
        decisions: Vec<xenon_plan::xa::LoggedDecision>,
    },
    /// List the primary's scheduled events, external channels and binlog readers.
    ObservePrimaryTasks {
        /// Where the tasks come from.
        source: crate::TasksSource,
        /// The last known tasks.
        known: Option<crate::KnownTasks>,
    },
    /// Extend the archive of committed transactions.
    Archive(Box<super::ArchiveRound>),
    /// Purge binlogs that no member needs.
    Purge {
        /// The GTIDs that may be purged. With `None`, only the server's own expiry is disabled.
        within: Option<GtidSet>,
    },
    /// End the running [`Action::Purge`] early. It still reports its result.
    StopPurge,
    /// C7: ask the nodes of `raft.members` whether a cluster exists.
    SurveyMembers(crate::SurveyRequest),
    /// Inspect nodes that are to join or form a cluster.
    InspectNewcomers {
        /// The nodes.
        newcomers: Newcomers,
        /// This node's view of the cluster.
        known: KnownCluster,
    },
    /// W5: find databases and tables that the leader has and this server lacks.
    CompareData {
        /// The leader.
        leader: NodeId,
    },
    /// Answer an operator's query about the server or its host.
    Admin {
        /// The request.
        request: Request,
        /// The caller.
        caller: Caller,
        /// The node state that the answer needs.
        snapshot: Box<Snapshot>,
    },
    /// Pass a request to the address worker.
    Address(AddressRequest),
    /// Run a configured hook, after killing any hook that is still running.
    RunHook {
        /// The command.
        command: crate::HookCommand,
        /// The command's environment variables.
        environment: Vec<(&'static str, String)>,
        /// Whether this is the start command.
        up: bool,
        /// The timeout.
        bound: Duration,
    },
    /// Kill the running start command.
    KillHook,
    /// Probe or fence a former leader.
    Fence(crate::FenceAction),
    /// Give a member the stream that it has asked for, or the reason why not.
    Stream {
        /// The caller.
        caller: Caller,
        /// The stream.
        stream: Result<ServedStream, super::StreamRefusal>,
    },
}

/// A stream for another agent.
#[derive(Debug, Clone)]
pub enum ServedStream {
    /// W2: the transactions that a candidate lacks.
    Tail(Box<crate::TailRequest>),
    /// W1: checksums of these tables.
    Checksums {
        /// Schema and name of each.
        tables: Vec<(String, String)>,
        /// An operator has asked, so no table is too large.
        is_requested: bool,
    },
    /// S5: the checksum of a table, under a lock.
    LockedChecksum {
        /// The table's schema and name.
        table: (String, String),
        /// How long the lock waits for the requesting node.
        hold: Duration,
        /// An operator has asked, so no table is too large.
        is_requested: bool,
    },
    /// W4: a copy of the data here.
    Copy {
        /// The node that gets it.
        to: NodeId,
        /// The copy method.
        method: CopyMethod,
        /// The limit in MiB a second; 0: none.
        throttle_mib_s: u32,
        /// The local data directory.
        data_dir: PathBuf,
    },
}

/// A question to the server, or to its files.
#[derive(Debug, Clone)]
pub enum Query {
    /// Read the paths of the server's files.
    ServerPaths,
    /// V4: read the paths of the server's logs.
    Logs,
    /// List the sessions that are committing.
    Committing,
    /// Kill and count the replication threads that wait for disk space, so that they can be restarted.
    SpaceWaiters,
    /// L5: persist the settings that make the server start read-only.
    PersistStartup,
    /// L4: list the semi-sync replicas.
    SemiSyncReplicas,
    /// How many connections are free?
    Connections,
    /// Which tables is the applier working on?
    ApplierTables,
    /// W4: count XA transactions, and abort a CLONE that has deadlocked with one.
    Clone(xenon_plan::CloneCheck),
    /// S5: list the user tables whose engine is not crash-safe.
    UnsafeTables {
        /// Identifies the answer.
        round: u64,
    },
    /// L2: note the AUTO_INCREMENT counters that a promotion need not read. There is no answer.
    AutoIncrements,
    /// List the lock waits.
    Locks,
    /// S3: did its last run end by a shutdown?
    LastShutdown {
        /// Identifies the start after that run.
        start: String,
        /// The binary log that it wrote last.
        binlog: String,
        /// The locations of the server's logs.
        paths: Option<Box<LogPaths>>,
    },
    /// W1: whether the server, which is down, has ended with a shutdown.
    EndedCleanly(Box<LogPaths>),
}

/// The files that the node keeps in the agent's state directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StateFile {
    /// The run history of mysqld.
    RunHistory,
    /// The last observed GTID sets of mysqld.
    Position,
    /// The scheduled switchover.
    ScheduledSwitchover,
    /// The end of this node's maintenance.
    Maintenance,
    /// The end of a pause.
    PauseEnd,
    /// The change that flow control has made to the server's variables.
    Throttle,
    /// Where the server keeps its logs.
    Logs,
    /// The primary's scheduled events, replication channels and binlog readers.
    PrimaryTasks,
    /// The list of members, for operators.
    Members,
    /// Where the service address was left.
    Address,
    /// The former leaders that may need fencing.
    Fencing,
    /// The owner of the applier's `UNTIL` condition.
    Until,
    /// The newest backup, for which binary logs are kept.
    BackupHold,
    /// The tables whose rows differ from the primary's.
    DifferingTables,
}

/// A state file to write. A newer version may supersede it before it is written.
#[derive(Debug, Clone)]
pub struct StateWrite {
    /// The file.
    pub file: StateFile,
    /// The text; `None` removes the file.
    pub text: Option<Vec<u8>>,
    /// Later actions wait for the write, with a timeout in case the disk hangs.
    pub is_awaited: bool,
    /// The caller to answer after the write, the message, and the text to append if the write fails.
    pub answer: Option<(Caller, String, &'static str)>,
}

impl StateWrite {
    pub(crate) fn new(file: StateFile, text: Vec<u8>) -> StateWrite {
        StateWrite { file, text: Some(text), is_awaited: false, answer: None }
    }

    pub(crate) fn removed(file: StateFile) -> StateWrite {
        StateWrite { file, text: None, is_awaited: false, answer: None }
    }

    pub(crate) fn awaited(self) -> StateWrite {
        StateWrite { is_awaited: true, ..self }
    }

    pub(crate) fn answering(self, caller: Caller, message: String, if_not: &'static str) -> StateWrite {
        StateWrite { answer: Some((caller, message, if_not)), ..self }
    }
}
