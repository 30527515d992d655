//! Describes each node in one row, which `xenoncli status`, `xenoncli top` and the dashboard show.
//!
//! A row has no colour of its own: its level is that of the node's worst finding.

use crate::{Cluster, Health, Node, Silence, unambiguous_names};
use serde::Serialize;
use xenon_api::{Code, JobKind, JobStatus, Level, MemberStatus, MysqlStatus, NodeState, NodeStatus};
use xenon_election::Standing;
use xenon_gtid::mariadb::last_of_domains;
use xenon_gtid::{Count, GtidSet};

/// One node, as `xenoncli status` and the dashboard show it. A text is empty if it is unknown or does not apply.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "NodeRow"))]
pub struct Row {
    /// The node's endpoint.
    pub node: String,
    /// The node's short name, unless it could mean another member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The node's site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The role as text. An abnormal role is in upper case.
    pub role: String,
    /// The role for programs.
    pub role_code: Role,
    /// The state of the node's server.
    pub server: ServerState,
    /// The level of the node's worst finding. It is at least `unknown` during a maintenance.
    pub level: Level,
    /// A replica's `Seconds_Behind_Source`.
    pub lag_s: Option<u64>,
    /// A replica's lag as text, or the reason why it has none.
    pub lag: String,
    /// The number of the leader's transactions that the node has not executed. On MariaDB it can be a lower bound.
    pub behind: Option<u64>,
    /// The same number as text; a lower bound ends with `+`.
    pub behind_text: String,
    /// The number of executed transactions; on MariaDB, the last GTID of each domain.
    pub position: String,
    /// The number of errant transactions, if there are any; a lower bound ends with `+`.
    pub errant: String,
    /// The server's part in semi-synchronous replication.
    pub semi_sync: String,
    /// The reason why a switchover to this node would be refused, as far as its status shows.
    pub cannot_lead: Option<String>,
    /// The end of the node's maintenance, in Unix milliseconds.
    pub maintenance_until_unix_ms: Option<u64>,
    /// The node's entry in the newest member list.
    pub member: Option<MemberStatus>,
}

/// A node's role.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "NodeRole"))]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// The node leads, and its server takes writes.
    Primary,
    /// The node leads, and its server takes no writes.
    Leader,
    /// The node follows a leader, or waits for one.
    Replica,
    /// The node requests votes.
    Candidate,
    /// The node has no vote while it joins or leaves.
    Learner,
    /// The node replicates, but never votes or leads.
    Idle,
    /// The node is idle because its site is not active.
    Standby,
    /// The node votes, and has no server.
    Witness,
    /// An operator has taken the node out of service.
    Maintenance,
    /// The node belongs to no cluster.
    NoMember,
    /// Another node's data replaces this node's.
    Rebuilding,
    /// A backup replaces the node's data.
    Restoring,
    /// The node has errant transactions.
    Invalid,
    /// The node takes no part in elections.
    Stopped,
    /// The member list has another endpoint for this node.
    NewEndpoint,
    /// The member list lacks the node.
    Removed,
    /// The agent does not answer, and its server runs.
    AgentDown,
    /// The agent does not answer, and nothing is known of its server.
    NodeDown,
    /// The agent has another cluster secret, or a certificate is refused.
    OtherSecret,
    /// A newer agent reports a state that this version does not know.
    #[default]
    Unknown,
}

impl Role {
    fn word(self) -> &'static str {
        match self {
            Role::Primary => "primary",
            Role::Leader => "leader",
            Role::Replica => "replica",
            Role::Candidate => "candidate",
            Role::Learner => "learner",
            Role::Idle => "idle",
            Role::Standby => "standby",
            Role::Witness => "witness",
            Role::Maintenance => "maintenance",
            Role::NoMember => "no member",
            Role::Rebuilding => "REBUILDING",
            Role::Restoring => "RESTORING",
            Role::Invalid => "INVALID",
            Role::Stopped => "STOPPED",
            Role::NewEndpoint => "NEW ENDPOINT",
            Role::Removed => "REMOVED",
            Role::AgentDown => "AGENT DOWN",
            Role::NodeDown => "NODE DOWN",
            Role::OtherSecret => "OTHER SECRET",
            Role::Unknown => "UNKNOWN",
        }
    }
}

/// The state of a node's server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ServerState {
    /// The server takes writes.
    #[serde(rename = "READWRITE")]
    ReadWrite,
    /// The server answers, and refuses writes.
    ReadOnly,
    /// mysqld is starting, or hangs.
    #[serde(rename = "no answer")]
    NoAnswer,
    /// mysqld does not run.
    Down,
    /// A witness has no server.
    None,
    /// The agent does not answer, and the server replicates from the primary.
    Replicating,
    /// The agent does not answer, and the server runs without replicating.
    Running,
    /// Neither the agent nor the server answers.
    #[default]
    Unknown,
}

impl ServerState {
    /// Returns the word in tables and in JSON.
    pub fn word(self) -> &'static str {
        match self {
            ServerState::ReadWrite => "READWRITE",
            ServerState::ReadOnly => "readonly",
            ServerState::NoAnswer => "no answer",
            ServerState::Down => "down",
            ServerState::None => "none",
            ServerState::Replicating => "replicating",
            ServerState::Running => "running",
            ServerState::Unknown => "unknown",
        }
    }
}

impl Cluster<'_> {
    /// Describes the nodes in the order of their answers. `health` is this cluster's.
    pub fn rows(&self, health: &Health) -> Vec<Row> {
        let names = unambiguous_names(self.nodes.iter().map(|node| (node.id, self.name(node))));
        let row = |node: &Node| {
            let member = self.member(node.id);
            let row = match &node.status {
                Ok(status) => self.answering_row(status, member),
                Err(silence) => self.silent_row(node.id, silence),
            };
            let findings = health.findings.iter().filter(|it| it.nodes.iter().any(|id| id == node.id));
            Row {
                node: node.id.to_owned(),
                name: names.get(node.id).cloned(),
                site: member.and_then(|member| member.site.clone()),
                level: findings.map(|finding| finding.level).fold(row.level, Level::max),
                member: member.cloned(),
                ..row
            }
        };
        self.nodes.iter().map(row).collect()
    }

    fn name(&self, node: &Node) -> Option<&str> {
        let own = || self.status(node.id)?.name.as_deref();
        self.member(node.id).and_then(|member| member.name.as_deref()).or_else(own)
    }

    fn answering_row(&self, status: &NodeStatus, member: Option<&MemberStatus>) -> Row {
        let mysql = &status.mysql;
        let job = status.job.as_ref().filter(|job| job.is_active());
        let role = role(status, member, job);
        let mut row = self.row_of(status.id.as_str(), role);
        if let (Role::Rebuilding | Role::Restoring, Some(job)) = (role, job) {
            row.role += &format!(" {} %", job.percent);
        }
        row.server = server(status, member);
        row.cannot_lead = cannot_lead(status, member);
        if !status.errant.is_empty() {
            row.errant = status.errant.counted().short();
        }
        if !mysql.alive {
            return row;
        }
        row.position = position(&mysql.executed);
        row.semi_sync = semi_sync(status);
        if !mysql.writable {
            row.lag_s = mysql.replication.as_ref().and_then(|replication| replication.seconds_behind);
            row.lag = lag(mysql);
        }
        let leader = self.leader().filter(|leader| leader.id != status.id);
        let behind = leader.map(|leader| leader.mysql.executed.count_beyond(&mysql.executed));
        Row {
            behind: behind.map(Count::at_least),
            behind_text: behind.map(Count::short).unwrap_or_default(),
            ..row
        }
    }

    fn silent_row(&self, id: &str, silence: &Silence) -> Row {
        let (role, server) = match self.agent_down(id) {
            Some(down) if down.replicating => (Role::AgentDown, ServerState::Replicating),
            Some(_) => (Role::AgentDown, ServerState::Running),
            None => (Role::NodeDown, ServerState::Unknown),
        };
        let role = match silence {
            Silence::WrongSecret => Role::OtherSecret,
            _ if self.maintenance(id).is_some() => Role::Maintenance,
            _ => role,
        };
        Row { server, cannot_lead: Some("its agent does not answer".to_owned()), ..self.row_of(id, role) }
    }

    fn row_of(&self, id: &str, role: Role) -> Row {
        let mut row = Row { role: role.word().to_owned(), role_code: role, ..Row::default() };
        if role == Role::Maintenance {
            row.maintenance_until_unix_ms = self.maintenance(id).map(|window| window.until_unix_ms);
            row.level = Level::Unknown;
        }
        row
    }
}

fn role(status: &NodeStatus, member: Option<&MemberStatus>, job: Option<&JobStatus>) -> Role {
    if status.own_maintenance().is_some() && !status.leads() {
        return Role::Maintenance;
    }
    match job.map(|job| job.kind) {
        Some(JobKind::Rebuild) => return Role::Rebuilding,
        Some(JobKind::Restore) => return Role::Restoring,
        _ => {}
    }
    if status.cluster.is_none() {
        return Role::NoMember;
    }
    if status.warns_of(&[Code::EndpointChanged]) {
        return Role::NewEndpoint;
    }
    let Some(member) = member else { return Role::Removed };
    match status.state {
        _ if member.witness => Role::Witness,
        NodeState::Leader if status.takes_writes() => Role::Primary,
        NodeState::Leader => Role::Leader,
        NodeState::Follower => Role::Replica,
        NodeState::Candidate => Role::Candidate,
        NodeState::Idle | NodeState::Learner if member.standby => Role::Standby,
        NodeState::Learner => Role::Learner,
        NodeState::Idle => Role::Idle,
        NodeState::Invalid => Role::Invalid,
        NodeState::Stopped => Role::Stopped,
        _ => Role::Unknown,
    }
}

fn server(status: &NodeStatus, member: Option<&MemberStatus>) -> ServerState {
    if member.is_some_and(|member| member.witness) {
        return ServerState::None;
    }
    match status.mysql {
        MysqlStatus { alive: true, writable: true, .. } => ServerState::ReadWrite,
        MysqlStatus { alive: true, .. } => ServerState::ReadOnly,
        _ if status.mysqld.running => ServerState::NoAnswer,
        _ => ServerState::Down,
    }
}

/// The leader checks more, such as whether the node has caught up.
fn cannot_lead(status: &NodeStatus, member: Option<&MemberStatus>) -> Option<String> {
    let reason = match member {
        _ if status.own_maintenance().is_some() => "it is in maintenance",
        Some(member) if member.standby => "its site is not active",
        Some(member) if member.standing == Standing::Voter => return status.unfit.clone(),
        _ => "it is not a voter",
    };
    Some(reason.to_owned())
}

fn lag(mysql: &MysqlStatus) -> String {
    match &mysql.replication {
        None => "no source".to_owned(),
        Some(replication) if !replication.io_running => "not connected".to_owned(),
        Some(replication) if !replication.sql_running => "stopped".to_owned(),
        Some(replication) => {
            replication.seconds_behind.map(|seconds| format!("{seconds} s")).unwrap_or_default()
        }
    }
}

/// MariaDB records only the last transaction of each server, so its set does not give their number.
fn position(executed: &GtidSet) -> String {
    let last: Vec<String> = last_of_domains(executed).iter().map(ToString::to_string).collect();
    if last.is_empty() { format!("{} trx", executed.count()) } else { last.join(",") }
}

fn semi_sync(status: &NodeStatus) -> String {
    let mysql = &status.mysql;
    match (mysql.semi_sync_source, mysql.semi_sync_replica) {
        (Some((true, wanted, connected)), _) if status.leads() => {
            format!("waits for {wanted} of {connected}")
        }
        (_, Some(true)) if !status.leads() => "acknowledges".to_owned(),
        _ => "off".to_owned(),
    }
}
