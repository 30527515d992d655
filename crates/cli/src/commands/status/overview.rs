//! Renders the nodes' statuses for `xenoncli status`, without IO.

use crate::failure::Failure;
use crate::names::Names;
use crate::page::{columns, cut, one_line, wrap};
use crate::paint::Paint;
use crate::session::Answer;
use crate::{status_text, warnings};
use serde::Serialize;
use xenon_api::{FlowStatus, JobKind, Level, MemberStatus, NodeState, NodeStatus, Outage, StoreStatus};
use xenon_diagnosis::{Cluster, Health, Silence, State};
use xenon_gtid::Count;

const COLUMNS: [&str; 7] = ["NODE", "ENDPOINT", "SITE", "ROLE", "SERVER", "LAG", "TRANSACTIONS BEHIND"];

/// The cluster at one moment.
#[derive(Debug, Serialize)]
pub(super) struct Overview {
    #[serde(flatten)]
    health: Health,
    /// The cluster's short name.
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<String>,
    primary: Option<Primary>,
    /// The current write outage.
    #[serde(skip_serializing_if = "Option::is_none")]
    outage: Option<Outage>,
    /// The expected failover time, and any throttling.
    #[serde(skip_serializing_if = "Option::is_none")]
    flow_control: Option<FlowStatus>,
    /// The restorable windows, the last backup and the last drill.
    #[serde(skip_serializing_if = "Option::is_none")]
    backups: Option<Box<StoreStatus>>,
    nodes: Vec<Row>,
    /// Short names for text output. JSON keeps the endpoints.
    #[serde(skip)]
    names: Names,
}

/// The server that takes writes.
#[derive(Debug, Serialize)]
pub(super) struct Primary {
    pub(super) node: String,
    /// Host and port for applications.
    pub(super) address: String,
    /// Host and port of its mysqld.
    pub(super) server: String,
    /// The time since the node became the leader, in seconds.
    for_s: u64,
}

#[derive(Debug, Serialize)]
struct Row {
    node: String,
    /// The node's short name.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    /// The node's site.
    #[serde(skip_serializing_if = "Option::is_none")]
    site: Option<String>,
    role: String,
    server: &'static str,
    lag_s: Option<u64>,
    /// The number of the primary's transactions that the node has not executed. JSON has the certain part.
    #[serde(serialize_with = "certain_part")]
    behind: Option<Count>,
    #[serde(skip)]
    lag: String,
    #[serde(skip)]
    level: Level,
}

/// Returns the newest leader's server if it is writable.
pub(super) fn primary(cluster: &Cluster) -> Option<Primary> {
    let leader = cluster.primary()?;
    Some(Primary {
        node: leader.id.to_string(),
        address: leader.address_for_applications().to_owned(),
        server: leader.mysql.address.clone(),
        for_s: leader.state_uptime_s,
    })
}

impl Overview {
    /// Builds the overview as seen from the node `local`.
    pub(super) fn of(local: &str, answers: &[Answer], names: Names) -> Self {
        let cluster = warnings::cluster(local, answers);
        let (health, primary) = (cluster.health(), primary(&cluster));
        let row = |answer: &Answer| {
            let row = match answer.status() {
                Some(status) => row(status, cluster.member(&answer.id), cluster.leader()),
                None => silent(answer, &cluster),
            };
            let site = cluster.member(&answer.id).and_then(|member| member.site.clone());
            Row { name: names.name(&answer.id).map(str::to_owned), site, ..row }
        };
        let nodes = answers.iter().map(row).collect();
        let outage = Outage::of(answers.iter().filter_map(Answer::status));
        let outage = outage.filter(|_| health.state == State::NoPrimary).cloned();
        let flow_control = cluster.primary().and_then(|primary| primary.flow_control.clone());
        let backups = cluster.leader().and_then(|leader| leader.backups.clone());
        let cluster = names.cluster().map(str::to_owned);
        Self { health, cluster, primary, outage, flow_control, backups, nodes, names }
    }

    pub(super) fn state(&self) -> State {
        self.health.state
    }

    pub(super) fn text(&self) -> &str {
        &self.health.text
    }

    fn headline(&self) -> String {
        let word = self.health.state.word();
        match self.health.text.strip_prefix("no primary").filter(|_| self.health.state == State::NoPrimary) {
            Some(rest) => {
                let (how, why) = rest.split_once(':').unwrap_or((rest, ""));
                format!("{word}{how}{}:{why}", self.duration())
            }
            None => format!("{word}: {}", self.health.text),
        }
    }

    /// Formats the length of the current outage, such as ` for 7 s`.
    fn duration(&self) -> String {
        let Some(Outage { for_ms, at_least, .. }) = &self.outage else { return String::new() };
        let least = if *at_least { "at least " } else { "" };
        format!(" for {least}{}", status_text::span(for_ms / 1000))
    }

    /// Renders the line of `status --check`: the state and the worst finding.
    pub(super) fn line(&self) -> String {
        let mut wrong = self.health.findings.iter().filter(|finding| finding.state != State::Healthy);
        let first = wrong.next().map(|finding| format!("; {finding}")).unwrap_or_default();
        let rest = match wrong.count() {
            0 => String::new(),
            more => format!(" (and {more} more: xenoncli status)"),
        };
        one_line(&self.names.substitute(&format!("{}{first}{rest}", self.headline())))
    }

    /// Lines of at most `width` columns.
    pub(super) fn lines(&self, width: usize, paint: Paint) -> Vec<String> {
        let headline = wrap(&one_line(&self.names.substitute(&self.headline())), width);
        let mut lines: Vec<String> =
            self.names.title().iter().map(|title| paint.strong(&cut(title, width))).collect();
        lines.extend(headline.iter().map(|line| paint.level(self.health.state.level(), line)));
        let has_names = self.names.has_names();
        let cells: Vec<Vec<String>> = self.nodes.iter().map(|row| row.cells(has_names)).collect();
        let (names, rows) = columns(&COLUMNS, &cells);
        lines.extend([String::new(), paint.strong(&cut(&names, width))]);
        for (node, row) in self.nodes.iter().zip(rows) {
            let row = cut(&row, width);
            lines.push(if node.level == Level::Ok { row } else { paint.level(node.level, &row) });
        }
        if !self.health.sites.is_empty() {
            lines.push(String::new());
        }
        for site in &self.health.sites {
            lines.extend(wrap(&one_line(&format!("Site {}: {}.", site.name, site.text)), width));
        }
        if let Some(text) = self.flow_control.as_ref().and_then(describe_flow) {
            lines.push(String::new());
            lines.extend(wrap(&one_line(&self.names.substitute(&text)), width));
        }
        if let Some(store) = &self.backups {
            lines.push(String::new());
            lines.extend(super::backups::describe(store).iter().flat_map(|text| wrap(text, width)));
        }
        if !self.health.findings.is_empty() {
            lines.push(String::new());
        }
        for finding in &self.health.findings {
            let text = wrap(&one_line(&self.names.substitute(&finding.to_string())), width);
            let level = finding.state.level();
            lines.extend(text.into_iter().map(|line| match level {
                Level::Ok => line,
                level => paint.level(level, &line),
            }));
        }
        lines
    }
}

/// Describes the expected failover time and any throttling.
fn describe_flow(flow: &FlowStatus) -> Option<String> {
    let seconds = flow.expected_failover_ms? as f64 / 1000.0;
    let least = if flow.stalled { "at least " } else { "" };
    let replica =
        flow.replica.as_ref().filter(|_| seconds >= 0.1).map(|id| format!(" on {id}")).unwrap_or_default();
    let mut text = format!("Expected failover: election + {least}{seconds:.1} s of backlog{replica}.");
    if !flow.paced.is_empty() {
        let accounts: Vec<_> =
            flow.paced.iter().map(|it| format!("{} from {}", it.user, it.client)).collect();
        text += &format!(" Flow control paces {}.", accounts.join(", "));
    }
    text += &match (&flow.error, flow.held_percent, flow.delay_us) {
        (Some(error), ..) => format!(" Flow control fails: {error}"),
        _ if !flow.enabled => " Flow control is off.".to_owned(),
        (None, _, 0) => String::new(),
        (None, percent, us) => format!(
            " Flow control delays commits by {:.1} ms, for {percent} % of the time.",
            us as f64 / 1000.0
        ),
    };
    Some(text)
}

fn row(status: &NodeStatus, member: Option<&MemberStatus>, leader: Option<&NodeStatus>) -> Row {
    let mysql = &status.mysql;
    let is_witness = member.is_some_and(|member| member.witness);
    let replication = mysql.replication.as_ref().filter(|_| mysql.alive && !mysql.writable);
    let stands_still = replication.is_some_and(|it| !it.io_running || !it.sql_running);
    let maintenance = status.own_maintenance().filter(|_| !status.leads());
    let role = maintenance.map_or_else(|| role(status, member), status_text::maintenance_role);
    let level = match () {
        () if is_witness || maintenance.is_some() => Level::Ok,
        () if !mysql.alive || status.state == NodeState::Invalid => Level::Error,
        () if stands_still || role.starts_with(char::is_uppercase) => Level::Warn,
        () => Level::Ok,
    };
    Row {
        node: status.id.to_string(),
        name: None,
        site: None,
        role,
        server: if is_witness { "none" } else { status_text::server(status) },
        lag_s: replication.and_then(|replication| replication.seconds_behind),
        behind: status_text::behind(status, leader),
        lag: status_text::delay(mysql),
        level,
    }
}

/// Returns the node's role. Abnormal roles are in upper case.
fn role(status: &NodeStatus, member: Option<&MemberStatus>) -> String {
    let job = status.job.as_ref().filter(|job| job.is_active());
    let word = match (job.map(|job| (job.kind, job.percent)), status.state) {
        (Some((JobKind::Rebuild, percent)), _) => return format!("REBUILDING {percent} %"),
        (Some((JobKind::Restore, percent)), _) => return format!("RESTORING {percent} %"),
        _ if status.cluster.is_none() => "no member",
        _ if status.warns_of(&[xenon_api::Code::EndpointChanged]) => "NEW ENDPOINT",
        _ if member.is_none() => "REMOVED",
        _ if member.is_some_and(|member| member.witness) => "witness",
        (_, NodeState::Leader) if status.mysql.alive && status.mysql.writable => "primary",
        (_, NodeState::Leader) => "leader",
        (_, NodeState::Follower) => "replica",
        (_, NodeState::Candidate) => "candidate",
        (_, NodeState::Idle | NodeState::Learner) if member.is_some_and(|member| member.standby) => "standby",
        (_, NodeState::Learner) => "learner",
        (_, NodeState::Idle) => "idle",
        (_, other) => other.word(),
    };
    word.to_owned()
}

/// Builds the row of a node whose agent does not answer.
fn silent(answer: &Answer, cluster: &Cluster) -> Row {
    let (state, server) = match cluster.agent_down(&answer.id) {
        Some(down) if down.replicating => (State::AgentDown, "replicating"),
        Some(_) => (State::AgentDown, "running"),
        None => (State::NodeDown, "unknown"),
    };
    let maintenance = cluster.maintenance(&answer.id);
    let role = match answer.status.as_ref().err().and_then(Failure::silence) {
        Some(Silence::WrongSecret) => "OTHER SECRET".to_owned(),
        _ => maintenance.map_or_else(|| state.word().to_owned(), status_text::maintenance_role),
    };
    Row {
        node: answer.id.clone(),
        name: None,
        site: None,
        role,
        server,
        lag_s: None,
        behind: None,
        lag: String::new(),
        level: if maintenance.is_some() { Level::Ok } else { state.level() },
    }
}

impl Row {
    /// `has_names`: some node has a name, so that each has its endpoint in a column of its own.
    fn cells(&self, has_names: bool) -> Vec<String> {
        let behind = self.behind.map(Count::short).unwrap_or_default();
        let name = self.name.as_ref().unwrap_or(&self.node).clone();
        let endpoint = if has_names { self.node.clone() } else { String::new() };
        vec![
            name,
            endpoint,
            self.site.clone().unwrap_or_default(),
            self.role.clone(),
            self.server.to_owned(),
            self.lag.clone(),
            behind,
        ]
    }
}

fn certain_part<S: serde::Serializer>(count: &Option<Count>, serializer: S) -> Result<S::Ok, S::Error> {
    count.map(Count::at_least).serialize(serializer)
}
