//! The status of a node, for every table of `xenoncli`.

use crate::job::{BlockedRepair, GivenCopy, JobStatus};
use crate::maintenance::Maintenance;
use crate::outage::Outage;
use crate::planned::PlannedSwitchover;
use crate::{CauseCode, NodeState};
use serde::{Deserialize, Serialize};
use xenon_election::{NodeId, Rejoin, Standing};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::{Code, Warning};

/// One node's whole status.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeStatus {
    /// The node.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub id: NodeId,
    /// Its short name, as its own configuration has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The short name of the cluster, as this node's configuration has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_name: Option<String>,
    /// The node's role in elections.
    pub state: NodeState,
    /// Raft term.
    pub view_id: u64,
    /// Version of the member list; 0 = member of no cluster.
    pub epoch_id: u64,
    /// The cluster's UUID; `None` = member of no cluster.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub cluster: Option<Uuid>,
    /// The leader that this node hears or is.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub leader: Option<NodeId>,
    /// The members, this node among them.
    pub members: Vec<MemberStatus>,
    /// The process.
    pub mysqld: MysqldStatus,
    /// The server.
    pub mysql: MysqlStatus,
    /// Backups.
    pub backup: BackupStatus,
    /// The long job (rebuild, backup, restore) under way, or the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<JobStatus>,
    /// The copy that this node serves as a donor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gives: Option<GivenCopy>,
    /// On the leader: members whose agents it does not hear, while their servers answer it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub agents_down: Vec<AgentDown>,
    /// On the primary: the expected failover time, and any throttling.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flow_control: Option<crate::FlowStatus>,
    /// The scheduled switchover that this node keeps as the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned_switchover: Option<PlannedSwitchover>,
    /// Members in maintenance, as far as this node has heard; itself among them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub maintenance: Vec<Maintenance>,
    /// Warnings that are not among `troubles` because this node is in maintenance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_back: Vec<String>,
    /// Why this node has possibly lost transactions that it had acknowledged; `None` when it has not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "doubt")]
    pub possible_loss: Option<String>,
    /// What the agents do with a node that cannot rejoin with its data.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub rejoin: Rejoin,
    /// Counters since the agent started.
    pub counters: Counters,
    /// Why this node may not lead; `None` when it may.
    pub unfit: Option<String>,
    /// The code for `unfit`. Agents of version 0.1 do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub unfit_code: Option<Code>,
    /// The node's position and its knowledge of the last primary, while it knows no leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<serde_json::Map<String, serde_json::Value>>"))]
    pub election: Option<Box<crate::SurvivorFacts>>,
    /// Errant transactions: those that the leader does not have.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub errant: GtidSet,
    /// What the agent is doing with its mysqld, as sentences.
    pub doing: Vec<String>,
    /// Warnings for the operator.
    #[serde(rename = "troubles")]
    pub warnings: Vec<String>,
    /// The same warnings with their codes. Agents of version 0.1 send only `troubles`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Warning>,
    /// What the agent does, or is about to do, to repair the node's data. What that repairs is not among `troubles`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<String>,
    /// The reason why a rebuild of this node does not begin or continue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair_blocked: Option<BlockedRepair>,
    /// Its binary logs, and the members that they are kept for.
    #[serde(default)]
    pub purge: PurgeStatus,
    /// Why no member may purge binary logs for now: this node is being rebuilt, or serves a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holds_binlogs: Option<String>,
    /// The addresses that follow the primary, where the agent moves them itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub service_address: Vec<ServiceAddressStatus>,
    /// For how long clients cannot write, as far as this node knows; `None` while they can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// The progress of a promotion that waits for this node's applier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promotion: Option<PromotionProgress>,
    /// The last promotion on this node, with the duration of its phases.
    pub last_promotion: Option<TimingStatus>,
    /// Path of the configuration file.
    pub config_path: String,
    /// The settings that `xenoncli cluster xenon` shows, a line each; empty from agents of an older version.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub settings: String,
    /// Version of the agent.
    pub version: String,
    /// Process id of the agent.
    pub pid: u32,
    /// Seconds since the agent started.
    pub uptime_s: u64,
    /// Seconds since the node took on its present state.
    pub state_uptime_s: u64,
}

impl NodeStatus {
    /// How the warning begins that commits wait for no replica.
    pub const DEGRADED: &str = "DEGRADED: ";
    /// How the warning begins that nobody is elected for now.
    pub const PAUSED: &str = "the cluster is paused";

    /// Returns whether this node is the elected leader.
    pub fn leads(&self) -> bool {
        self.state == NodeState::Leader
    }

    /// Returns whether clients can write to this node's server.
    pub fn takes_writes(&self) -> bool {
        self.mysql.alive && self.mysql.writable
    }

    /// This node's own maintenance, if it is in one.
    pub fn own_maintenance(&self) -> Option<&Maintenance> {
        self.maintenance.iter().find(|it| it.node == self.id)
    }
}

/// A member whose agent is not heard, while its server answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AgentDown {
    /// The member.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// Its server still replicates from the primary.
    pub replicating: bool,
}

impl AgentDown {
    /// The state as a sentence, without the node's name.
    pub fn words(&self) -> &'static str {
        match self.replicating {
            true => "agent down, server still replicating",
            false => "agent down, server still running, and not replicating from the primary",
        }
    }

    /// The entry for a member in the leader's status.
    pub fn find<'a>(node: &NodeId, told: impl IntoIterator<Item = &'a NodeStatus>) -> Option<&'a AgentDown> {
        told.into_iter()
            .filter(|status| status.leads())
            .flat_map(|status| &status.agents_down)
            .find(|down| down.node == *node)
    }
}

/// A service address, as seen by the answering node.
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ServiceAddressStatus {
    /// The address with its prefix, as the config has it.
    pub address: String,
    /// The interface that has it, while it is on this node.
    #[serde(default)]
    pub interface: Option<String>,
    /// Where it is.
    pub state: AddressState,
    /// Why it could not be moved; empty when it could.
    #[serde(default)]
    pub last_error: String,
    /// How long the last move took, milliseconds: to take and announce it, or to reset connections and remove it.
    #[serde(default)]
    pub moved_ms: Option<f64>,
}

/// Where a service address is.
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AddressState {
    /// On this node.
    Here,
    /// Not on this node.
    Away,
    /// Being taken or given up.
    Moving,
    /// Not known: the agent has just started, or a move failed.
    Unknown,
}

/// A member in the answering node's list of members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberStatus {
    /// The member.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub id: NodeId,
    /// Its standing: voter, learner and so on.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub standing: Standing,
    /// Preference among equally up-to-date nodes; 0 leads only as a last resort.
    pub priority: u32,
    /// It votes and has no data.
    #[serde(default)]
    pub witness: bool,
    /// Its short name, as the cluster knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// The mysqld process.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MysqldStatus {
    /// It runs.
    pub running: bool,
    /// Its process id.
    pub pid: Option<u32>,
    /// The agent restarts it when it dies.
    pub monitor: bool,
    /// The error of the last start or exit.
    pub last_error: String,
    /// Times the agent has started it.
    pub starts: u64,
    /// Times it has ended or hung as the primary in the last ten minutes, at most 8.
    #[serde(default)]
    pub primary_failures: u32,
}

/// The MySQL server.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MysqlStatus {
    /// It answers.
    pub alive: bool,
    /// Clients may write: neither `read_only` nor `super_read_only` nor `offline_mode`, and no majority is missing.
    pub writable: bool,
    /// Host and port at which clients and replicas reach it.
    pub address: String,
    /// `@@version`.
    pub version: String,
    /// `@@server_uuid`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub server_uuid: Option<Uuid>,
    /// `gtid_executed`.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub executed: GtidSet,
    /// `gtid_purged`: the part of it whose binary log is gone.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub purged: GtidSet,
    /// Greatest term marker received.
    pub marker: u64,
    /// Current binlog file.
    pub binlog_file: String,
    /// Position in it, bytes.
    pub binlog_position: u64,
    /// Replication, on a replica.
    pub replication: Option<ReplicationStatus>,
    /// Semi-sync source side: on, acknowledgements waited for, replicas that acknowledge.
    pub semi_sync_source: Option<(bool, u32, u32)>,
    /// Semi-sync replica side: on.
    pub semi_sync_replica: Option<bool>,
    /// The error of the last observation.
    pub last_error: String,
}

/// Replication on a replica.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicationStatus {
    /// Address of the source.
    pub source: String,
    /// The receiver runs and is connected.
    pub io_running: bool,
    /// The applier runs.
    pub sql_running: bool,
    /// `Retrieved_Gtid_Set`.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub retrieved: GtidSet,
    /// `Source_Log_File`.
    pub source_log_file: String,
    /// `Read_Source_Log_Pos`, bytes.
    pub read_source_log_pos: u64,
    /// `Seconds_Behind_Source`.
    pub seconds_behind: Option<u64>,
    /// How far it is behind, microseconds: the age of the oldest transaction that was received and is not applied, by
    /// the clocks of both hosts; 0 when there is none. `None` while receiver or applier does not run.
    #[serde(default)]
    pub lag_us: Option<u64>,
    /// The filters and skipped errors by which it leaves out applications' data; empty when none. Such a node never
    /// leads, and serves no copy.
    #[serde(default)]
    pub left_out: String,
    /// Last error of receiver or applier.
    pub last_error: String,
}

/// Backups and rebuilds, in the words of the Go tool.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupStatus {
    /// `NONE`, `BACKUPING` or `REBUILDING`.
    pub state: String,
    /// The error of the last one.
    pub last_error: String,
}

/// The binary logs of a node's server, as of the last round of purging.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PurgeStatus {
    /// The agent purges them.
    pub on: bool,
    /// How many files there are.
    pub files: u64,
    /// Their size, bytes.
    pub bytes: u64,
    /// The oldest of them.
    pub oldest: String,
    /// `gtid_purged`: transactions whose binary log is purged. A node that lacks some of them needs a rebuild to
    /// replicate from here.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub gtid_purged: GtidSet,
    /// Files purged since the agent started.
    pub purged_files: u64,
    /// Why nothing is purged at all; `None` when files may be purged.
    pub waits: Option<String>,
    /// Files younger than this are kept although no member needs them, seconds: an operator has set
    /// `binlog_expire_logs_seconds`.
    #[serde(default)]
    pub keeps_younger_s: Option<u64>,
    /// Members for which files are kept.
    pub held_by: Vec<PurgeHold>,
}

/// A member for which binary logs are kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PurgeHold {
    /// The member.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// Why.
    pub why: String,
    /// For how long already, seconds, as far as the answering agent knows.
    pub for_s: u64,
}

/// Counters since the agent started; the names are those of `cluster raft`'s columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Counters {
    /// Times the node was idle.
    pub idle_count: u64,
    /// Times it became the leader.
    pub leader_promotes: u64,
    /// Times it stopped leading.
    pub leader_degrades: u64,
    /// Heartbeats received while leading.
    pub leader_gets_heartbeats: u64,
    /// Vote requests received while leading.
    pub leader_gets_votes: u64,
    /// Campaigns begun.
    pub candidate_promotes: u64,
    /// Campaigns given up.
    pub candidate_degrades: u64,
}

/// The progress of a leader that applies its relay logs before it accepts writes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PromotionProgress {
    /// The time that the promotion has waited for the applier, milliseconds.
    pub waited_ms: u64,
    /// The number of transactions applied in that time.
    pub applied: u64,
    /// The number of transactions left to apply.
    pub remaining: u64,
    /// The tables that the applier is working on; empty if the server does not show them.
    pub tables: Vec<String>,
}

/// How long the phases of a promotion took.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TimingStatus {
    /// The term.
    pub term: u64,
    /// When the server took writes, milliseconds since 1970; 0 from an older agent.
    #[serde(default)]
    pub unix_ms: u64,
    /// The cause of the promotion.
    pub cause: String,
    /// The code for `cause`. Agents of version 0.1 do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause_code: Option<CauseCode>,
    /// The longest that clients can have been without a primary before it, milliseconds; `None` = not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage_ms: Option<f64>,
    /// Phase by phase, in order: name and milliseconds since the promotion's first event on this node.
    pub phases: Vec<(String, f64)>,
}
