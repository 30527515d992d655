//! Inputs: everything that a node is told.

use crate::Caller;
use crate::action::TailFound;
use crate::address::{AddressEvent, HookFailure};
use crate::duties::DutiesOutcome;
use crate::formation::{Entry, Newcomers};
use crate::members::majority::{SurvivorAnswer, SurvivorQuestion};
use crate::rebuild::backup::BackupEvent;
use crate::rebuild::gaps::Lacked;
use crate::rebuild::work::PhaseEvent;
use crate::recovery::compared::Comparison;
use crate::recovery::numbers::NumbersOutcome;
use crate::recovery::rewind::RewindOutcome;
use crate::server::disk::DiskAttempt;
use crate::server::harmless::Reading;
use crate::server::local::Mysqld;
use crate::server::op::{Done, StepReport};
use crate::switchover::Preflight;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Instant;
use xenon_api::{Call, DrainId, Envelope, Reply, StreamRequest};
use xenon_election::NodeId;
use xenon_gtid::Uuid;
use xenon_plan::health::Probe;
use xenon_plan::observation::ServerState;
use xenon_plan::purge::PurgeAnswer;
use xenon_plan::{
    AcknowledgingList, Committing, Connections, Judged, LockWait, LogPaths, Purged, ServerPaths, SqlError,
    ToPersist,
};

/// One thing that happened.
#[derive(Debug)]
pub enum Input {
    /// Time has gone by: [`Node::wake_at`](crate::Node::wake_at) has come.
    Wake,
    /// The record is on disk, or why not.
    Saved(Result<(), String>),
    /// A message of another agent, whose identity is verified, and the address from which it came.
    Peer(Box<Envelope>, IpAddr),
    /// A call of the command line, or of another agent.
    Call(Box<Call>, Caller),
    /// The caller does not wait for an answer any more.
    Left(Caller),
    /// The answer to a call that the agent has looked up.
    Answered(Caller, Reply),
    /// A member, whose identity is verified, asks for a stream.
    Stream(Box<StreamRequest>, Caller),
    /// An observation of the server has ended. `began`: what was changed later is not in it.
    Observed {
        /// When it began.
        began: Instant,
        /// What it shows.
        result: Box<Result<ServerState, SqlError>>,
    },
    /// A probe has ended.
    Probed {
        /// When it began: what was asked of a process that is gone by now says nothing.
        began: Instant,
        /// Its result.
        probe: Probe,
        /// The result in words.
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
        /// Its process ID.
        pid: i32,
    },
    /// Nothing is left of the process.
    Gone {
        /// Its process ID.
        pid: i32,
        /// How it ended, and the errors that it logged last.
        words: String,
    },
    /// The process could not be killed.
    NotKilled {
        /// Its process ID.
        pid: i32,
        /// The reason.
        why: String,
    },
    /// S3: whether the run of mysqld before the current one ended by a shutdown.
    HowItEnded {
        /// Identifies the start after that run.
        start: String,
        /// It ended by a shutdown.
        has_shut_down: bool,
    },
    /// The server has said where its files are.
    ServerPaths {
        /// Their paths.
        places: Box<ServerPaths>,
        /// One folder of each disk, as far as the agent can see it.
        disks: Vec<PathBuf>,
        /// The server runs as root.
        as_root: bool,
    },
    /// A test write to a disk has ended.
    Disk(Box<DiskAttempt>),
    /// A test write takes long.
    DiskWaits {
        /// The folder that is written to.
        folder: PathBuf,
        /// The device does nothing at all.
        stands_still: bool,
    },
    /// The sessions that were committing when the server was asked. What was asked of another process says nothing.
    Committing {
        /// When it was asked.
        began: Instant,
        /// The sessions.
        found: Committing,
    },
    /// The tables that the applier is working on; empty if they are unknown.
    ApplierTables(Vec<String>),
    /// Who waits for whose locks.
    Locks(Result<Vec<LockWait>, SqlError>),
    /// A session that a promotion waits for may not be ended, and why.
    NotEnded(String),
    /// How many connections the server gives.
    Connections(Result<Connections, SqlError>),
    /// The number of replication threads that slept because the disk was full, and were killed.
    Woken(Result<usize, SqlError>),
    /// Nodes that are to join or form a cluster were inspected, and it is known how they come in.
    Enter(Newcomers, Entry),
    /// W5: databases and tables of the leader that this server lacks; `None`: one of them does not say.
    Lacked(Option<Lacked>),
    /// What clients are doing at the primary (T1).
    Preflight(Box<Preflight>),
    /// The client ports have drained, or the time for that has passed (T1).
    PortsDrained {
        /// The handover attempt.
        drain: DrainId,
        /// The nodes that did not finish in time.
        late: Vec<NodeId>,
    },
    /// Where the server keeps its logs (V4).
    Logs(Box<LogPaths>),
    /// What transactions of this server do was read in its binary log, or why not (F2).
    Judged {
        /// How much was read.
        reading: Reading,
        /// What was found.
        judged: Result<Judged, String>,
    },
    /// A job about a dead mysqld has ended (W1).
    Rewind(RewindOutcome),
    /// W1: what its binary log has that the leader lacks.
    Tail(TailFound),
    /// I4: whether a dead server has forgotten GTIDs that it gave out.
    Numbers(NumbersOutcome),
    /// The tables that a rewind had to do with were compared with the leader's (W1), or why not yet.
    Compared(Result<Comparison, String>),
    /// What the other members have executed; those that did not answer are left out.
    PurgeAnswers(BTreeMap<String, PurgeAnswer>),
    /// A round of purging binlogs has ended.
    Purged(Box<Result<Purged, SqlError>>),
    /// The server has persisted what keeps it closed at its next start (L5), or why not.
    ClosedStart(Result<Vec<ToPersist>, SqlError>),
    /// Which replicas acknowledge commits (L4).
    WhoAcknowledges {
        /// When it was asked: those of another process say nothing.
        began: Instant,
        /// The replicas.
        result: Result<AcknowledgingList, SqlError>,
    },
    /// A promotion waits for something that an operator may want to know.
    Awaited(String),
    /// One step of a plan has ended.
    Step(Box<StepReport>),
    /// The operation has ended.
    Done(Box<Done>),
    /// W2: transactions and bytes of the dead server's log that were sent to another node, or why not.
    Served(Result<(u64, u64), String>),
    /// W4: sending a copy of the data here to another node has ended.
    Given {
        /// The node that gets it.
        to: NodeId,
        /// The number of bytes sent, or why it failed.
        result: Result<u64, String>,
    },
    /// W1: sending checksums to another node has ended.
    ChecksumsServed,
    /// A phase of a rebuild reports.
    Rebuild(Box<PhaseEvent>),
    /// A backup reports.
    Backup(Box<BackupEvent>),
    /// The fencing attempt with this number reports.
    Fence(u64, crate::FenceEvent),
    /// A hook has ended.
    Hook {
        /// The start command.
        up: bool,
        /// Its output, or how it failed.
        result: Result<String, HookFailure>,
    },
    /// The service address, as the agent itself moves it.
    Address(Box<AddressEvent>),
    /// What the primary does beside taking writes, and what of it was taken up here.
    Duties(Box<DutiesOutcome>),
    /// A step of flow control has ended.
    Throttled(crate::ThrottleOutcome),
    /// Servers of members whose agents are away have answered.
    Sources {
        /// The server here.
        own: Uuid,
        /// Each member, with the `server_uuid` that its server replicates from.
        servers: Vec<(NodeId, Option<Uuid>)>,
    },
    /// C6: what came of asking the other members what they have.
    Survivors(SurvivorQuestion, BTreeMap<NodeId, SurvivorAnswer>),
    /// SIGTERM or SIGINT.
    Stop,
}
