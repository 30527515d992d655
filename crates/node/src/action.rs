//! Actions: what a node wants done outside of itself. The agent or the simulator carries them out in order and reports
//! back with an [`Input`](crate::Input); it decides nothing.

use crate::Caller;
use crate::formation::{KnownCluster, Newcomers};
use crate::members::majority::SurvivorQuestion;
use crate::node::admin::{DonorRequest, Snapshot};
use crate::rebuild::backup::BackupRequest;
use crate::rebuild::work::{CheckRequest, PhaseRequest, Work};
use crate::report::follow_up::FollowUp;
use crate::server::disk::Target;
use crate::server::harmless::Reading;
use crate::server::op::Op;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use xenon_api::{CopyMethod, DrainId, Envelope, EventKind, Reply, Report, Request};
use xenon_election::{GroupConfig, NodeId, Record};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::rewind::Tail;
use xenon_plan::{LogPaths, Search};

/// One thing to do.
#[derive(Debug, Clone)]
pub enum Action {
    /// S1: make the record durable, in both slots. Before [`Input::Saved`](crate::Input::Saved) nothing else is done,
    /// and no other input is given.
    Save(Box<Record>),
    /// Write a file in the agent's own folder.
    Note(Note),
    /// Send a message to another agent.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message with its envelope.
        envelope: Box<Envelope>,
    },
    /// Call another agent without waiting for its answer.
    Tell {
        /// The node that is called.
        node: NodeId,
        /// The request.
        request: Request,
    },
    /// Report to the leader what became known of a former primary.
    TellLeader {
        /// The leader.
        leader: NodeId,
        /// What became known.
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
        /// Its kind.
        kind: EventKind,
        /// One sentence.
        text: String,
        /// Milliseconds since the failover or handover under way began.
        since_start_ms: Option<f64>,
    },
    /// Write a warning to the agent's own log only.
    Warn(String),
    /// A failover or handover begins with the next event.
    TraceBegins {
        /// When it began, milliseconds since 1970, as in its report.
        began_unix_ms: u64,
    },
    /// The failover or handover is over: add its events to the report, and keep that.
    KeepReport(Box<Report>),
    /// Add something to the newest report about an old primary.
    Amend {
        /// The old primary.
        node: NodeId,
        /// What became known of it.
        follow_up: FollowUp,
        /// The old primary is back, or not waited for any more.
        back: bool,
    },
    /// Observe the server now.
    Observe,
    /// Run a step of flow control, and report [`Input::Throttled`](crate::Input::Throttled).
    Throttle(crate::ThrottleStep),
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
    Abandon,
    /// Ask the server something besides observations.
    Ask(Question),
    /// Start mysqld, read-only.
    StartMysqld {
        /// The data folder, as the server has reported it.
        data_dir: Option<PathBuf>,
        /// The agent purges the binlogs, so the server must not do so by age.
        agent_purges: bool,
    },
    /// Find the process of a server that answers.
    FindMysqld {
        /// The data folder, as the server has reported it.
        data_dir: Option<PathBuf>,
    },
    /// Check at this interval whether mysqld's process still runs.
    WatchMysqld {
        /// The interval.
        every: Duration,
    },
    /// Send SIGKILL to mysqld.
    KillMysqld {
        /// Its process ID; a process that has ended is left alone.
        pid: i32,
    },
    /// Send SIGTERM to mysqld.
    TerminateMysqld {
        /// Its process ID; a process that has ended is left alone.
        pid: i32,
    },
    /// End idle sessions of a server that shuts down: the sooner they end, the sooner it is back.
    CloseIdle,
    /// Make test writes to a disk, or make them otherwise from now on.
    WatchDisk(Target),
    /// Make no more test writes in this folder.
    LeaveDisk(PathBuf),
    /// Kill these sessions.
    EndSessions {
        /// Their connection IDs.
        sessions: Vec<u64>,
        /// A promotion waits for them: it is reported when one may not be killed.
        for_promotion: bool,
    },
    /// Set `max_connections`.
    SetMaxConnections(u32),
    /// F2: read in the binary log what these transactions of the server do.
    Judge {
        /// How much of the log may be read.
        reading: Reading,
        /// Where the binary log is.
        places: Box<LogPaths>,
        /// The transactions.
        wanted: GtidSet,
        /// Where to search in the log.
        search: Search,
    },
    /// W1: find what the dead server's binary log has that is not in `set`.
    FindTail {
        /// Where the binary log is.
        places: Box<LogPaths>,
        /// The leader's GTID set.
        set: GtidSet,
    },
    /// W3: quarantine the tail that was found.
    KeepTail {
        /// Where the binary log is.
        places: Box<LogPaths>,
        /// The reason, for whoever finds the quarantine.
        why: String,
        /// The server's `server_uuid`.
        old: Uuid,
        /// I4: the `server_uuid` that it gets.
        new: Uuid,
    },
    /// W1: cut the quarantined tail off the binary log.
    CutTail,
    /// Remove the note of the rewind.
    ForgetRewind,
    /// I4: find out whether the dead server had shut down.
    AskEnd(Box<LogPaths>),
    /// I4: give a dead server another `server_uuid`.
    RenameServer {
        /// Its data folder.
        data_dir: PathBuf,
        /// The new `server_uuid`.
        server_uuid: Uuid,
    },
    /// Compare the tables that a quarantine names with the leader's.
    CompareTables {
        /// The leader.
        leader: NodeId,
        /// The cluster's UUID.
        cluster: Uuid,
        /// The quarantine's folder.
        quarantine: PathBuf,
    },
    /// Do a piece of work for a rebuild or restore.
    Rebuild {
        /// The number of the work.
        id: u64,
        /// The work.
        work: Work,
        /// What the work needs to know.
        order: Box<PhaseRequest>,
    },
    /// Abandon the work for a rebuild or restore.
    AbandonRebuild,
    /// Find out what a rebuild would do, for an operator.
    DryRun {
        /// What is checked.
        order: Box<CheckRequest>,
        /// The caller.
        caller: Caller,
    },
    /// Make a backup.
    Backup(BackupRequest),
    /// Cancel the backup, and remove its files.
    CancelBackup,
    /// Remove what an earlier agent has left of a backup.
    RemoveBackup {
        /// The number under which the removal is reported.
        number: u64,
        /// The backup's folder.
        to: PathBuf,
    },
    /// Describe this node as a donor to another agent that wants to copy its data.
    DescribeDonor {
        /// What the node knows.
        order: Box<DonorRequest>,
        /// The caller.
        caller: Caller,
    },
    /// List the work of clients, and what else blocks a switchover.
    ListBlockers {
        /// The pause before that.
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
    },
    /// Answer a client port's question about a session.
    DescribeSession {
        /// The other agent's call.
        caller: Caller,
        /// The question.
        question: xenon_api::SessionQuestion,
    },
    /// Answer the caller with the sessions at this node's client port that cannot move.
    ListPinned {
        /// The leader's call.
        caller: Caller,
    },
    /// Ask the servers of members whose agents are silent from whom they replicate.
    AskSources {
        /// The `server_uuid` of the server here.
        own: Uuid,
        /// Each member, with host and port of its server.
        servers: Vec<(NodeId, String, u16)>,
    },
    /// Find out what the primary does besides taking writes.
    ObserveDuties {
        /// The leader to ask; `None`: this node is the primary.
        leader: Option<NodeId>,
        /// What is known so far.
        known: Option<crate::duties::Known>,
    },
    /// C6: ask the other members what they have, and what they know of those that may be lost.
    AskSurvivors {
        /// The other members.
        others: Vec<NodeId>,
        /// The operator's question; it goes back with the answers.
        question: SurvivorQuestion,
    },
    /// Ask the other members what they have executed.
    AskForPurge(Box<GroupConfig>),
    /// Purge binlogs that nobody needs.
    Purge {
        /// What may be purged; `None`: nothing, but the server is kept from purging by itself.
        within: Option<GtidSet>,
    },
    /// Inspect nodes that are to join or form a cluster.
    InspectNewcomers {
        /// The nodes.
        newcomers: Newcomers,
        /// What this node knows.
        known: KnownCluster,
    },
    /// W5: find databases and tables that the leader has and this server lacks.
    CompareData {
        /// The leader.
        leader: NodeId,
    },
    /// Answer what operators ask about a server and its host.
    People {
        /// The request.
        request: Request,
        /// The caller.
        caller: Caller,
        /// What the node knows.
        snapshot: Box<Snapshot>,
    },
    /// Pass a request to the address worker.
    Address(AddressRequest),
    /// Run a hook of the config; one that still runs is ended first.
    RunHook {
        /// The command.
        command: crate::HookCommand,
        /// Its environment variables.
        environment: Vec<(&'static str, String)>,
        /// It is the start command.
        up: bool,
        /// How long it may take.
        bound: Duration,
    },
    /// End the start command that runs.
    EndHook,
    /// Probe or fence a former leader.
    Fence(crate::FenceAction),
    /// Give a member the stream that it has asked for, or the reason why not.
    Stream {
        /// The caller.
        caller: Caller,
        /// The stream.
        stream: Result<ServedStream, String>,
    },
}

/// A stream for another agent.
#[derive(Debug, Clone)]
pub enum ServedStream {
    /// W2: the transactions that a candidate lacks.
    Tail(Box<crate::TailOrder>),
    /// W1: checksums of these tables.
    Checksums {
        /// Schema and name of each.
        tables: Vec<(String, String)>,
    },
    /// W4: a copy of the data here.
    Copy {
        /// The node that gets it.
        to: NodeId,
        /// The copy method.
        method: CopyMethod,
        /// The limit in MiB a second; 0: none.
        throttle_mib_s: u32,
        /// The data folder here.
        data_dir: PathBuf,
    },
}

/// A question to the server, or to its files.
#[derive(Debug, Clone)]
pub enum Question {
    /// Where are its files?
    ServerPaths,
    /// Where are its logs (V4)?
    Logs,
    /// Who is in the middle of a commit?
    Committing,
    /// How many replication threads sleep because the disk was full? They are killed, to be started again.
    SpaceWaiters,
    /// L5: does the server start read-only, whoever starts it? It is made to.
    ClosedStart,
    /// L4: who acknowledges?
    Acknowledging,
    /// How many connections are free?
    Connections,
    /// Which tables is the applier working on?
    ApplierTables,
    /// Who waits for whose locks?
    Locks,
    /// S3: did its last run end by a shutdown?
    HowItEnded {
        /// Identifies the start after that run.
        start: String,
        /// The binary log that it wrote last.
        binlog: String,
        /// Where the logs are.
        places: Option<Box<LogPaths>>,
    },
}

/// A request to the address worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddressRequest {
    /// The address may be wanted here soon: find out who has it.
    Prepare,
    /// Take the address, and hold it until then.
    Take {
        /// The address is dropped then, unless it was extended.
        until: Instant,
    },
    /// Hold the address until then.
    Hold {
        /// The address is dropped then, unless it was extended.
        until: Instant,
    },
    /// Drop the address.
    Drop,
}

/// What a comparison of a dead server's binary log with a leader's set has found.
#[derive(Debug, Clone)]
pub struct TailFound {
    /// What is outside of the set, if anything; or why that cannot be read.
    pub tail: Result<Option<Tail>, String>,
    /// The server did not just die: its own log shows that an orderly shutdown had begun, perhaps while no agent
    /// watched.
    pub shut_down: bool,
}

/// The files of the agent's own folder that the node keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NoteFile {
    /// The run history of mysqld.
    RunHistory,
    /// The scheduled switchover.
    Planned,
    /// The end of this node's maintenance.
    Maintenance,
    /// The end of a pause.
    PauseEnd,
    /// The change that flow control has made to the server's variables.
    Throttle,
    /// Where the server keeps its logs.
    Logs,
    /// What the primary does beside taking writes.
    Duties,
    /// The list of members, for operators.
    Members,
    /// Where the service address was left.
    Address,
    /// The former leaders that may need fencing.
    Fencing,
}

/// A file to write. A newer text of the same file may take its place before it is written.
#[derive(Debug, Clone)]
pub struct Note {
    /// The file.
    pub file: NoteFile,
    /// The text; `None` removes the file.
    pub text: Option<Vec<u8>>,
    /// The actions after it wait until it is on disk, or a little longer.
    pub is_awaited: bool,
    /// Who is answered then, with what, and what is added if the disk does not take it.
    pub answer: Option<(Caller, String, &'static str)>,
}

impl Note {
    pub(crate) fn new(file: NoteFile, text: Vec<u8>) -> Note {
        Note { file, text: Some(text), is_awaited: false, answer: None }
    }

    pub(crate) fn removed(file: NoteFile) -> Note {
        Note { file, text: None, is_awaited: false, answer: None }
    }

    pub(crate) fn awaited(self) -> Note {
        Note { is_awaited: true, ..self }
    }

    pub(crate) fn answering(self, caller: Caller, message: String, if_not: &'static str) -> Note {
        Note { answer: Some((caller, message, if_not)), ..self }
    }
}
