//! Renders the nodes' statuses for `xenoncli status`, without IO.

use crate::names::Names;
use crate::page::{columns, cut, one_line, wrap};
use crate::paint::Paint;
use crate::session::Answer;
use crate::{status_text, warnings};
use serde::Serialize;
use xenon_api::{FlowStatus, Level, Outage, StoreStatus};
use xenon_diagnosis::{Cluster, Health, Row, State};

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
        let mut nodes = cluster.rows(&health);
        for row in &mut nodes {
            row.role = status_text::role(row);
        }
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

    /// Renders the line of `status --check`: the state and the worst finding.
    pub(super) fn line(&self) -> String {
        let mut wrong = self.health.findings.iter().filter(|finding| finding.state != State::Healthy);
        let first = wrong.next().map(|finding| format!("; {finding}")).unwrap_or_default();
        let rest = match wrong.count() {
            0 => String::new(),
            more => format!(" (and {more} more: xenoncli status)"),
        };
        one_line(&self.names.substitute(&format!("{}{first}{rest}", self.health.headline)))
    }

    /// Lines of at most `width` columns.
    pub(super) fn lines(&self, width: usize, paint: Paint) -> Vec<String> {
        let headline = wrap(&one_line(&self.names.substitute(&self.health.headline)), width);
        let mut lines: Vec<String> =
            self.names.title().iter().map(|title| paint.strong(&cut(title, width))).collect();
        lines.extend(headline.iter().map(|line| paint.level(self.health.state.level(), line)));
        let has_names = self.names.has_names();
        let cells: Vec<Vec<String>> = self.nodes.iter().map(|row| cells(row, has_names)).collect();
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

/// `has_names`: some node has a name, so that each has its endpoint in a column of its own.
fn cells(row: &Row, has_names: bool) -> Vec<String> {
    vec![
        row.name.as_ref().unwrap_or(&row.node).clone(),
        if has_names { row.node.clone() } else { String::new() },
        row.site.clone().unwrap_or_default(),
        row.role.clone(),
        row.server.word().to_owned(),
        row.lag.clone(),
        row.behind_text.clone(),
    ]
}
