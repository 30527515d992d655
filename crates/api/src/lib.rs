//! Types shared by agent, command line and HTTP API: messages, status, events.
//!
//! Everything here is plain data with a JSON form. Paths of the agents' channel:
//! [`PATH_PEER`] takes an [`Envelope`] (one-way), [`PATH_CALL`] takes a [`Call`] and
//! answers with a [`Reply`], [`PATH_STREAM`] takes a [`StreamRequest`] and answers with a stream.

mod account;
mod adoption;
mod archive;
mod call;
mod client_port;
mod codes;
mod comparison;
mod continuity;
mod doctor;
mod event;
mod fencing;
mod flow;
mod forced;
mod formation;
mod history;
mod import;
mod job;
mod kept;
mod maintenance;
mod majority;
mod metadata;
mod observation_skew;
mod operation;
mod outage;
mod privilege;
mod reply;
mod report;
mod rotation;
mod scheduled_switchover;
mod set_statement;
mod sites;
mod source_login;
mod stacks;
mod status;
mod store;
mod stream;
mod survivors;
#[cfg(test)]
mod tests;
mod upgrade;

pub use account::{Account, NewAccount, Password, Rights};
pub use adoption::AdoptRequest;
pub use archive::{ArchiveCause, ArchiveProblem, ArchiveStatus};
pub use call::{Call, Request};
pub use client_port::{
    ClosedSessions, DrainId, DrainPass, LockReport, LockUser, PinnedSession, ServerThread, SessionQuestion,
    ThreadReport,
};
pub use codes::{CauseCode, EventCode, JobPhase, NodeState, TaskCode};
pub use comparison::{COMPARED_TABLES_MAX, Comparison, ComparisonState, TableEntry};
pub use continuity::{CommitOutcome, CommitQuestion, ReplayHazards, TransactionCounts};
pub use doctor::{Answered, CheckUp, Diagnosis, Finding, Level, NodeFacts, compare_nodes};
pub use event::{Event, EventKind, EventPage, EventQuery, merged_events};
pub use fencing::{Leadership, Leaderships};
pub use flow::{FlowStatus, PACING_LIST_MAX, PacedAccount, Pacing, PortLoad, SWITCHOVER_CATCH_UP};
pub use forced::{Choice, MemberReplies, Obstacle, SINGLE_ACK_VOTERS_MAX, SurvivorAnswer, is_replaced, span};
pub use formation::{DataSummary, FormationFacts, FoundingFacts, ServerData};
pub use history::History;
pub use import::{ImportCheck, ImportPhase, ImportPlan, ImportRequest, ImportStatus, Verification};
pub use job::{
    BackupOptions, BlockCause, BlockedRepair, DonorFacts, GivenCopy, JobKind, JobState, JobStatus,
    RebuildOptions, RestoreOptions, ToolFacts,
};
pub use kept::{KeptDirectory, LOST_COMMITS_TIMEOUT};
pub use maintenance::{CheckedGlobal, Maintenance};
pub use majority::{LastPrimary, LeftOrLost, MajorityPlan, SurvivorFacts};
pub use metadata::TraceMetadata;
pub use observation_skew::correct_observation_skew;
pub use operation::{CLAIM_LIFETIME, Claim, Operation};
pub use outage::Outage;
pub use privilege::{PrivilegeError, check_privileges};
pub use reply::{Refusal, Reply, Response, SwitchoverPlan};
pub use report::{
    Explanation, NodeExplanation, Report, ReportHead, ReportKind, ReportOutcome, ReportPhase, ReportVote,
    Trigger,
};
pub use rotation::ServerPasswords;
pub use scheduled_switchover::PlannedSwitchover;
pub use set_statement::{Assignment, SetSyntaxError, Value, parse_set, parse_setting};
pub use sites::{PromotionPlan, SitesStatus};
pub use source_login::{LoginError, SourceLogin, SourceTls};
pub use stacks::{StackTool, Stacks, ThreadStack};
pub use status::{
    AddressState, AgentDown, BackupStatus, Counters, MemberStatus, MysqlStatus, MysqldStatus, NodeStatus,
    PromotionProgress, PurgeHold, PurgeStatus, ReplicationStatus, ServiceAddressStatus, TimingStatus,
};
pub use store::{DrillResult, LastBackup, RestorableWindow, StoreStatus};
pub use stream::{BinlogTailHead, ChecksumsHead, LockedHead, StreamRequest, TableChecksum, Wanted};
pub use survivors::Survivors;
pub use upgrade::{SystemTables, UpgradeFacts};
pub use xenon_election::CommitStamp;
pub use xenon_plan::lost_commits::{GroupLoss, LostCommits};
pub use xenon_plan::rebuild::CopyMethod;
pub use xenon_plan::rotation::Stage as RotationStage;
pub use xenon_plan::{Code, Command, Severity, Warning};

use serde::{Deserialize, Serialize};
use xenon_election::{Message, NodeId};
use xenon_gtid::Uuid;

/// The path for [`Envelope`]s.
pub const PATH_PEER: &str = "/peer/v1/message";

/// The path for [`Call`]s.
pub const PATH_CALL: &str = "/peer/v1/call";

/// The path for [`StreamRequest`]s.
pub const PATH_STREAM: &str = "/peer/v1/stream";

/// The file in `raft.meta-datadir` that lists the members, one endpoint per line. `xenoncli` contacts them if the local
/// agent is down.
pub const MEMBERS_FILE: &str = "members";

/// The version of the wire protocol. Agents reject any other version.
pub const PROTOCOL_VERSION: u32 = 1;

/// The progress of a node that stops together with its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopNotice {
    /// The node's client ports may still have open transactions.
    pub has_clients: bool,
    /// The node would keep running if its leader held it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub can_be_held: bool,
}

/// An election message with its sender and cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// [`PROTOCOL_VERSION`] of the sender.
    pub version: u32,
    /// The sender; the channel's certificate must name it.
    pub from: NodeId,
    /// The cluster the message belongs to.
    pub cluster: Uuid,
    /// The message.
    pub message: Message,
    /// Context for the report of a failover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "remark")]
    pub metadata: Option<Box<TraceMetadata>>,
    /// With a heartbeat reply: the sender's backlog.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backlog: Option<xenon_plan::flow::Backlog>,
    /// With a heartbeat of an open leader: whether the replicas can take more writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headroom: Option<bool>,
    /// With a heartbeat, while flow control throttles: the order for the recipient's client port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pacing: Option<Pacing>,
    /// With a heartbeat reply, while there is anything to report: the writers at the sender's client port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port_load: Option<Box<PortLoad>>,
    /// The sender is about to stop, together with its server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopping: Option<StopNotice>,
    /// With a heartbeat: the leader asks the stopping recipient to stay, because commits would wait without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needed: bool,
    /// With a heartbeat: the leader holds the stopping recipient, because the cluster would lose its quorum without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub held: bool,
    /// The leaderships that the sender knows of. Empty unless it has a fencing command.
    #[serde(default, skip_serializing_if = "Leaderships::is_empty")]
    pub leaderships: Leaderships,
    /// The sender's part in the read leases. A message without it is from an agent before 0.4.0, and is ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<xenon_election::LeaseNote>,
    /// S5: the sender's server may have lost rows, so no client port may read there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_lack_rows: bool,
    /// S5, with a heartbeat: identifies the last time that a leader's unverified tables became the cluster's; 0 if never.
    /// Agents of 0.4.0 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables_accepted: Option<u64>,
}
