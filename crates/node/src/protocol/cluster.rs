//! Requests and results that involve other members: formation, quorum loss, fencing and switchovers.

use crate::Caller;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
pub use xenon_api::SurvivorAnswer;
use xenon_api::{FoundingFacts, PinnedSession, Refusal};
use xenon_election::{GroupConfig, NodeId, Term};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::primary_tasks::{PrimaryTasks, ServerActivity};
use xenon_plan::{SessionActivity, SqlError};

/// This node's view of the cluster, as input for an inspection.
#[derive(Debug, Clone)]
pub struct KnownCluster {
    /// This node.
    pub me: NodeId,
    /// The cluster that the nodes join, or `None` if they form a new one.
    pub joins: Option<Uuid>,
    /// The leader.
    pub leader: Option<NodeId>,
    /// The current members.
    pub members: Vec<NodeId>,
}

/// Nodes that are to join or form a cluster.
#[derive(Debug, Clone)]
pub struct Newcomers {
    /// The nodes' endpoints.
    pub nodes: Vec<NodeId>,
    /// The nodes become permanent replicas that never lead.
    pub idle: bool,
    /// The node whose data a new cluster starts with, if an operator has named one.
    pub keep: Option<NodeId>,
    /// The caller.
    pub reply: Caller,
}

/// The procedure by which nodes become members.
#[derive(Debug, Clone)]
pub enum JoinMode {
    /// The nodes join the cluster that this node leads.
    Join,
    /// The nodes form a cluster with this node, and all vote from the start.
    FormTogether,
    /// This node forms a cluster alone, and the others join it.
    FormAlone {
        /// A description of the cluster's initial data.
        what: String,
        /// The highest term of any of the nodes.
        after: Term,
        /// C9: clients already write to this node's server.
        is_in_use: bool,
    },
}

/// C7: the input of a survey of `raft.members`.
#[derive(Debug, Clone)]
pub struct SurveyRequest {
    pub(crate) me: NodeId,
    /// This node's list and claim at the start of the survey.
    pub(crate) own: FoundingFacts,
    /// The time for which each agent must have run without receiving a config.
    pub(crate) uptime_min: Duration,
}

/// C7: the result of a survey.
#[derive(Debug, Clone)]
pub enum SurveyOutcome {
    /// The node waits, as this message explains.
    Waiting(String),
    /// The node waits for an operator.
    Refused(Refusal),
    /// This node is the founder. It must claim that, and survey again.
    Claim,
    /// This node founds the cluster.
    Found {
        /// A description of the cluster's initial data.
        what: String,
        /// The term in which the node starts.
        after: Term,
        /// C9: clients already write to this node's server.
        is_in_use: bool,
    },
}

/// The reason for which a node asks other agents.
#[derive(Debug, Clone)]
pub enum Inquiry {
    /// L7: does another voter's agent answer this one?
    Link,
    /// W1: does another voter hear a leader, or is its server starting?
    VoterState,
    /// C6: which commits does only a lost member have?
    LostCommits,
    /// D5: does a former leader's agent answer?
    Fencing {
        /// The attempt's number.
        attempt: u64,
    },
    /// C6: what do the other members have, and know of those that may be lost?
    Survivors(ForceMajorityRequest),
    /// What have the other members of this config executed?
    Purge(Box<GroupConfig>),
}

/// An operator's request that depends on the state of all members.
#[derive(Debug, Clone)]
pub struct ForceMajorityRequest {
    pub(crate) purpose: SurvivorsPurpose,
    /// The operator's name.
    pub(crate) by: String,
    pub(crate) caller: Caller,
}

/// The reason for comparing the survivors.
#[derive(Debug, Clone)]
pub(crate) enum SurvivorsPurpose {
    /// C6: return the plan with the best survivor.
    Plan,
    /// G4: return the plan with the best survivor of this site.
    PlanPromotion(String),
    /// C6: make this node the primary without these members.
    Force(Vec<NodeId>),
    /// G5: let the restarted voters elect a leader.
    ConfirmSite,
}

/// A member's database server, as passed to external commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberServer {
    /// The endpoint of its agent.
    pub node: NodeId,
    /// The port of its mysqld.
    pub mysql_port: u16,
}

/// A fencing task for the driver.
#[derive(Debug, Clone)]
pub enum FenceAction {
    /// Run the fencing commands, and report [`crate::Input::Fenced`].
    Run {
        /// The attempt's number.
        attempt: u64,
        /// The former leader.
        target: MemberServer,
        /// This leader's term.
        term: Term,
        /// The commands must be killed at this time, even if the agent hangs or has died.
        until: Instant,
    },
    /// Move the time at which the commands are killed.
    Extend(Instant),
    /// Kill the commands now.
    Kill,
}

/// The facts that decide whether a switchover can begin.
#[derive(Debug)]
pub struct Preflight {
    /// The sessions at the primary.
    pub work: Result<Vec<SessionActivity>, SqlError>,
    /// The error with which the target's server refuses the replication account.
    pub login: Option<SqlError>,
    /// The GTIDs that the target has purged, if outside readers may need them.
    pub purged: GtidSet,
    /// Client activity that outlasts single statements.
    pub activity: ClientActivity,
}

/// Long-lived client activity that a switchover would interrupt.
#[derive(Debug, Clone, Default)]
pub struct ClientActivity {
    /// Prepared XA transactions that the primary would still commit after it is closed.
    pub prepared_xa: BTreeSet<String>,
    /// The accounts whose authentication plugin the target's server lacks.
    pub locked_out: Vec<String>,
    /// Sessions that cannot move, with the node of their client port. Collected for a dry run only.
    pub pinned: Vec<(NodeId, PinnedSession)>,
    /// Helper tables of online schema change tools. Collected for a dry run only.
    pub schema_changes: Vec<String>,
}

/// The tasks of one primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownTasks {
    /// The primary.
    pub of: NodeId,
    /// The primary's scheduled events and external channels.
    #[serde(rename = "duties")]
    pub tasks: PrimaryTasks,
    /// The outside readers of this node's own binary log when it last was the primary.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own_readers: Vec<xenon_plan::readers::Reader>,
}

impl KnownTasks {
    /// Describes the tasks of a primary.
    pub fn new(of: NodeId, tasks: PrimaryTasks) -> KnownTasks {
        KnownTasks { of, tasks, own_readers: Vec::new() }
    }
}

/// Where a node reads the primary's tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TasksSource {
    /// The agent of this leader.
    Leader(NodeId),
    /// The local server, after it has taken over the tasks of the named former primary, if any.
    OwnServer(Option<NodeId>),
    /// The former primary and the local server, which stepped down before it had taken over that primary's tasks.
    FormerAndOwnServer {
        /// The former primary.
        former: NodeId,
        /// Whether it is also the successor. It then waits for this node's tasks, and cannot be asked.
        leads_again: bool,
    },
}

/// The result of polling or taking over tasks.
#[derive(Debug, Clone, Default)]
pub struct TasksOutcome {
    /// The primary's tasks.
    pub known: Option<KnownTasks>,
    /// The former primary whose tasks this node has taken over.
    pub inherited: Option<KnownTasks>,
    /// The former primary has not finished its final poll, so nothing was taken over.
    pub awaits_former: bool,
    /// The local server's current activities.
    pub here: Option<ServerActivity>,
    /// The XA transactions that are prepared on this server, if it is the primary.
    pub prepared_xa: BTreeSet<String>,
    /// Descriptions of the tasks that were taken over.
    pub done: Vec<String>,
    /// The steps that an operator must perform.
    pub manual_steps: Vec<String>,
    /// The errors from taking over tasks.
    pub failed: Vec<String>,
}

/// An addition to a failover report about the former primary.
#[derive(Debug, Clone, Default)]
pub struct FollowUp {
    /// The message.
    pub what: String,
    /// W3: the transactions that were quarantined.
    pub quarantined: GtidSet,
    /// An operator must review the message or the quarantined transactions.
    pub decide: bool,
}
