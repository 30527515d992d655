//! Plans how a primary and its replicas come under their agents while the primary serves.
//!
//! The plan follows from the servers' state alone, so an interrupted adoption continues when it is planned again.

mod outside_readers;

use crate::import::{Obstacle, Risk, unaccepted};
use crate::readers::LogSession;
use serde::{Deserialize, Serialize};
use std::fmt;
use xenon_gtid::{GtidSet, Uuid};

/// MySQL accepts only the next of these values, and only while no server is more than one behind.
const GTID_MODES: [&str; 4] = ["OFF", "OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"];
const GTID_MODE: &str = "gtid_mode";

/// The state of one server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerFacts {
    /// The server's node.
    pub node: String,
    /// The server's identity.
    pub server_uuid: Uuid,
    /// The executed GTIDs.
    pub executed: GtidSet,
    /// MySQL's `gtid_mode`; `None` on MariaDB.
    pub gtid_mode: Option<String>,
    /// The running transactions that have no GTID.
    pub anonymous_transactions: u64,
    /// Clients can write.
    pub is_writable: bool,
    /// The end of the binary log.
    pub logged: LogPosition,
    /// The default replication channel.
    pub channel: Option<Channel>,
    /// The variables that must change and can do so online, with their new values.
    pub online: Vec<(String, String)>,
    /// The variables that must change by a restart.
    pub at_restart: Vec<String>,
    /// The option file.
    pub option_file: String,
    /// The lines for those variables that the option file lacks.
    pub missing_lines: Vec<String>,
    /// The option file gives the relay logs another name than the running server does.
    pub renames_relay_logs: bool,
    /// The agent starts its server.
    pub can_restart: bool,
    /// The server's own unit, if that would still restart it, or delete the directory of its socket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub competing_unit: Option<String>,
    /// The agent has not found the server's process, and so could neither fence nor restart it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_process_unknown: bool,
    /// M2: the ways in which the server could still commit as a replica.
    #[serde(default)]
    pub write_paths: Vec<Obstacle>,
    /// The sessions that read the binary log, including those of the other servers.
    #[serde(default)]
    pub log_sessions: Vec<LogSession>,
    /// The accounts whose password the agent would replace with that of its replication account.
    #[serde(default)]
    pub collision: Option<Risk>,
}

impl ServerFacts {
    /// M2: returns the reasons against a switchover from this server.
    pub fn switchover_obstacles(&self) -> impl Iterator<Item = Obstacle> {
        self.write_paths.iter().map(|path| {
            let what = format!("{} could still commit after the switchover: {}", self.node, path.what);
            obstacle(what, format!("on the primary: {}", path.remedy))
        })
    }
}

/// A position in a binary log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    /// The file's name.
    pub file: String,
    /// The offset in bytes.
    pub offset: u64,
}

impl LogPosition {
    /// Returns whether this position is not before `other` in the same server's logs.
    pub fn has_reached(&self, other: &LogPosition) -> bool {
        (self.file.len(), &self.file, self.offset) >= (other.file.len(), &other.file, other.offset)
    }
}

/// A replica's channel.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Channel {
    /// The source, as host:port.
    pub source: String,
    /// The source's identity, if the receiver has connected.
    pub source_uuid: Option<Uuid>,
    /// Both threads run.
    pub runs: bool,
    /// The error of either thread.
    pub error: String,
    /// The channel finds its position by GTIDs.
    pub uses_gtids: bool,
    /// The applier is delayed or has filters.
    pub is_restricted: bool,
    /// The applier's position in the source's binary log.
    pub applied: LogPosition,
}

/// A change that an agent makes to a server without a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "change", rename_all = "snake_case")]
pub enum ServerChange {
    /// Sets a global variable.
    Set {
        /// The variable.
        name: String,
        /// The new value.
        value: String,
    },
    /// Starts the stopped channel.
    StartReplication,
    /// Makes the channel find its position by GTIDs.
    UseGtids,
    /// MariaDB: removes the GTIDs that the replica has written itself, which would stop its applier in strict mode.
    ForgetLocalGtids,
}

impl fmt::Display for ServerChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set { name, value } => write!(f, "set {name} = {value}"),
            Self::StartReplication => f.write_str("start replication"),
            Self::UseGtids => f.write_str("replicate by GTIDs instead of file positions"),
            Self::ForgetLocalGtids => f.write_str(
                "reset the binary log, which has local transactions; their rows stay on this replica",
            ),
        }
    }
}

/// One step of an adoption.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Changes a node's server.
    Change(String, ServerChange),
    /// Waits until all replicas have applied what the primary has logged.
    CatchUp,
    /// Restarts a replica's server.
    Restart(String),
    /// Forms the cluster around the primary.
    Form,
    /// Hands over to a replica.
    SwitchOver,
}

/// The steps, and the primary that they begin with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Adoption {
    /// The primary's node.
    pub primary: String,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

impl Adoption {
    /// Describes a step to an operator.
    pub fn describe(&self, step: &Step) -> String {
        let primary = &self.primary;
        match step {
            Step::Change(node, change) => format!("{node}: {change}"),
            Step::CatchUp => "wait until the replicas have caught up".to_owned(),
            Step::Restart(node) => format!("{node}: restart mysqld"),
            Step::Form => format!("form the cluster; {primary} stays the primary, and its clients reconnect"),
            Step::SwitchOver => format!("switch over from {primary}; its clients move to the new primary"),
        }
    }
}

/// Plans the rest of an adoption. `leader` is the leader, once the cluster is formed. `accepted` names
/// the risks that the operator takes.
///
/// # Errors
/// Everything that an operator must change first.
pub fn plan(
    servers: &[ServerFacts],
    leader: Option<&str>,
    accepted: &[String],
) -> Result<Adoption, Vec<Obstacle>> {
    let primary = match leader {
        Some(leader) => servers.iter().find(|server| server.node == leader),
        None => only_primary(servers),
    };
    let Some(primary) = primary else {
        let what = "exactly one of the servers must accept writes and replicate from none";
        return Err(vec![obstacle(what, "name one primary and its replicas; set read_only on the others")]);
    };
    let replicas: Vec<&ServerFacts> = servers.iter().filter(|server| server.node != primary.node).collect();
    let mut obstacles: Vec<Obstacle> = servers.iter().flat_map(setup_obstacles).collect();
    if leader.is_none() {
        obstacles.extend(replicas.iter().filter_map(|replica| replica_obstacle(replica, primary)));
    }
    if replicas.is_empty() && !primary.at_restart.is_empty() {
        let what = format!(
            "{} needs a restart for {}, and has no replica",
            primary.node,
            primary.at_restart.join(", ")
        );
        obstacles
            .push(obstacle(what, "restart it yourself, or import it into new nodes: xenoncli import --help"));
    }
    let steps = steps_for(primary, &replicas, leader);
    if steps.contains(&Step::SwitchOver) {
        obstacles.extend(primary.switchover_obstacles());
    }
    let mut risks = outside_readers::risks(servers, primary, &steps);
    if leader.is_none() {
        risks.extend(servers.iter().find_map(|server| server.collision.clone()));
    }
    obstacles.extend(unaccepted(&risks, accepted));
    if !obstacles.is_empty() {
        return Err(obstacles);
    }
    Ok(Adoption { primary: primary.node.clone(), steps })
}

fn steps_for(primary: &ServerFacts, replicas: &[&ServerFacts], leader: Option<&str>) -> Vec<Step> {
    let mut steps = if leader.is_none() { before_forming(primary, replicas) } else { Vec::new() };
    for replica in replicas.iter().filter(|replica| !replica.at_restart.is_empty()) {
        steps.push(Step::Restart(replica.node.clone()));
        if leader.is_none() {
            steps.push(Step::Change(replica.node.clone(), ServerChange::StartReplication));
        }
        steps.push(Step::CatchUp);
    }
    if leader.is_none() {
        if steps.last() != Some(&Step::CatchUp) && !replicas.is_empty() {
            steps.push(Step::CatchUp);
        }
        steps.push(Step::Form);
    }
    if !primary.at_restart.is_empty() {
        steps.extend([Step::SwitchOver, Step::Restart(primary.node.clone())]);
    }
    steps
}

fn obstacle(what: impl Into<String>, remedy: impl Into<String>) -> Obstacle {
    Obstacle { what: what.into(), remedy: remedy.into() }
}

fn only_primary(servers: &[ServerFacts]) -> Option<&ServerFacts> {
    let is_primary =
        |it: &&ServerFacts| it.is_writable && it.channel.as_ref().is_none_or(|channel| !channel.runs);
    let mut primaries = servers.iter().filter(is_primary);
    let primary = primaries.next()?;
    primaries.next().is_none().then_some(primary)
}

fn setup_obstacles(server: &ServerFacts) -> Vec<Obstacle> {
    let ServerFacts { node, option_file, missing_lines, at_restart, .. } = server;
    let mut found = Vec::new();
    if !missing_lines.is_empty() {
        let remedy = format!("add below [mysqld], and restart nothing: {}", missing_lines.join("; "));
        found.push(obstacle(format!("{node}: {option_file} lacks settings that a member needs"), remedy));
    }
    if server.is_process_unknown {
        let what = format!("{node}: mysqld answers, but the agent has not found its process");
        found.push(obstacle(what, "run the agent as mysqld's user, and outside of any container of its own"));
    }
    if let Some(unit) = &server.competing_unit {
        let what = format!("{node}: mysqld belongs to {unit}, so the agent could not start it again");
        let remedy = format!(
            "run the agent as xenon.service, and see journalctl -u xenon-host; or stop {unit}, and the agent starts mysqld"
        );
        found.push(obstacle(what, remedy));
    }
    if !at_restart.is_empty() && server.renames_relay_logs {
        let what =
            format!("{node}: {option_file} changes relay_log, so replication would fail after the restart");
        found.push(obstacle(what, "give relay_log the value that the server runs with, or remove the line"));
    }
    if !at_restart.is_empty() && !server.can_restart {
        let what = format!(
            "{node} needs a restart for {}, and its agent does not start mysqld",
            at_restart.join(", ")
        );
        found
            .push(obstacle(what, "restart it through its service manager, or remove mysql.monitor-disabled"));
    }
    found
}

fn replica_obstacle(replica: &ServerFacts, primary: &ServerFacts) -> Option<Obstacle> {
    let node = &replica.node;
    let Some(channel) = &replica.channel else {
        let remedy = format!("leave it out, and add it afterwards: xenoncli cluster add {node}");
        return Some(obstacle(format!("{node} does not replicate"), remedy));
    };
    if channel.source_uuid.is_some_and(|source| source != primary.server_uuid) {
        let what = format!("{node} replicates from {}, which is not the primary", channel.source);
        return Some(obstacle(what, format!("point it at the server of {}", primary.node)));
    }
    if !channel.error.is_empty() {
        return Some(obstacle(
            format!("the replication of {node} fails: {}", channel.error),
            "repair it, or leave it out",
        ));
    }
    channel.is_restricted.then(|| {
        let remedy = format!("leave it out, and add it afterwards: xenoncli cluster addidle {node}");
        obstacle(format!("{node} is delayed or has replication filters"), remedy)
    })
}

/// Returns the online changes. Replicas go first, so that each accepts whatever the primary logs.
fn before_forming(primary: &ServerFacts, replicas: &[&ServerFacts]) -> Vec<Step> {
    let change = |server: &ServerFacts, change| Step::Change(server.node.clone(), change);
    let set = |server, name: &str, value: &str| {
        change(server, ServerChange::Set { name: name.to_owned(), value: value.to_owned() })
    };
    let all = || replicas.iter().copied().chain([primary]);
    let mut steps = Vec::new();
    for replica in replicas {
        let own = replica.executed.only_uuid(&replica.server_uuid);
        if replica.gtid_mode.is_none() && !primary.executed.contains_set(&own) {
            steps.push(change(replica, ServerChange::ForgetLocalGtids));
        } else if replica.channel.as_ref().is_some_and(|channel| !channel.runs) {
            steps.push(change(replica, ServerChange::StartReplication));
        }
    }
    for server in all() {
        let others = server.online.iter().filter(|(name, _)| name != GTID_MODE);
        steps.extend(others.map(|(name, value)| set(server, name, value)));
    }
    let rank = |mode: &str| GTID_MODES.iter().position(|known| *known == mode);
    for mode in GTID_MODES {
        let is_behind = |it: &&ServerFacts| it.gtid_mode.as_deref().is_some_and(|own| rank(own) < rank(mode));
        if mode == "ON" && all().any(|server| is_behind(&server)) {
            // A server in mode ON neither sends nor accepts a transaction without a GTID.
            steps.push(Step::CatchUp);
        }
        steps.extend(all().filter(is_behind).map(|server| set(server, GTID_MODE, mode)));
    }
    let by_position =
        replicas.iter().filter(|it| it.channel.as_ref().is_some_and(|channel| !channel.uses_gtids));
    steps.extend(by_position.map(|replica| change(replica, ServerChange::UseGtids)));
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIMARY: Uuid = Uuid::from_bytes([1; 16]);

    fn pair(gtid_mode: &str) -> [ServerFacts; 2] {
        let server = ServerFacts {
            gtid_mode: Some(gtid_mode.to_owned()),
            can_restart: true,
            ..ServerFacts::default()
        };
        let channel = Channel {
            source_uuid: Some(PRIMARY),
            runs: true,
            uses_gtids: gtid_mode == "ON",
            ..Channel::default()
        };
        [
            ServerFacts { node: "a".to_owned(), server_uuid: PRIMARY, is_writable: true, ..server.clone() },
            ServerFacts { node: "b".to_owned(), channel: Some(channel), ..server },
        ]
    }

    fn steps(servers: &[ServerFacts], leader: Option<&str>) -> Vec<String> {
        let adoption = plan(servers, leader, &[]).expect("a plan");
        let short = |step: &Step| match step {
            Step::Change(..) | Step::Restart(_) => adoption.describe(step),
            other => format!("{other:?}"),
        };
        adoption.steps.iter().map(short).collect()
    }

    #[test]
    fn suitable_servers_only_form_a_cluster() {
        assert_eq!(steps(&pair("ON"), None), ["CatchUp", "Form"]);
        assert!(steps(&pair("ON"), Some("a")).is_empty());
    }

    #[test]
    fn gtids_are_enabled_in_step_from_wherever_an_attempt_has_stopped() {
        let mut servers = pair("OFF_PERMISSIVE");
        servers[1].gtid_mode = Some("ON_PERMISSIVE".to_owned());
        assert_eq!(
            steps(&servers, None),
            [
                "a: set gtid_mode = ON_PERMISSIVE",
                "CatchUp",
                "b: set gtid_mode = ON",
                "a: set gtid_mode = ON",
                "b: replicate by GTIDs instead of file positions",
                "CatchUp",
                "Form"
            ]
        );
    }

    #[test]
    fn the_primary_restarts_last_after_one_switchover() {
        let mut servers = pair("ON");
        servers.iter_mut().for_each(|server| server.at_restart = vec!["log_slave_updates".to_owned()]);
        assert_eq!(
            steps(&servers, None),
            [
                "b: restart mysqld",
                "b: start replication",
                "CatchUp",
                "Form",
                "SwitchOver",
                "a: restart mysqld"
            ]
        );
        servers[1].at_restart.clear();
        assert_eq!(steps(&servers, Some("b")), ["a: restart mysqld", "CatchUp"]);
    }

    #[test]
    fn a_write_path_prevents_only_a_switchover() {
        let mut servers = pair("ON");
        servers[0].write_paths = vec![obstacle("'app'@'%' can write", "revoke")];
        assert_eq!(steps(&servers, None), ["CatchUp", "Form"]);
        servers[0].at_restart = vec!["log_slave_updates".to_owned()];
        for leader in [None, Some("a")] {
            let obstacles = plan(&servers, leader, &[]).expect_err("a refusal");
            assert!(matches!(&obstacles[..], [only] if only.what.contains("'app'@'%'")), "{obstacles:?}");
        }
    }

    fn session(host: &str, server_uuid: Option<Uuid>) -> LogSession {
        let reader = crate::readers::Reader { user: "repl".to_owned(), host: host.to_owned() };
        LogSession { reader, server_uuid }
    }

    #[test]
    fn a_reader_that_a_step_would_break_must_be_accepted() {
        type Change = fn(&mut ServerFacts);
        let cases: [(Change, &str); 3] = [
            (|primary| primary.gtid_mode = Some("OFF".to_owned()), "gtid_mode"),
            (|primary| primary.online = vec![("binlog_format".to_owned(), "ROW".to_owned())], "rows"),
            (|primary| primary.at_restart = vec!["log_slave_updates".to_owned()], "would miss"),
        ];
        for (change, wanted) in cases {
            let mut servers = pair("ON");
            servers[0].log_sessions = vec![session("b", Some(servers[1].server_uuid)), session("far", None)];
            assert_eq!(steps(&servers, None), ["CatchUp", "Form"]);
            change(&mut servers[0]);
            let obstacles = plan(&servers, None, &[]).expect_err(wanted);
            let is_named = |it: &Obstacle| it.what.starts_with("repl@far") && it.what.contains(wanted);
            assert!(matches!(&obstacles[..], [only] if is_named(only)), "{obstacles:?}");
            assert!(plan(&servers, None, &["repl@far".to_owned()]).is_ok());
        }
    }

    #[test]
    fn readers_without_identities_are_counted() {
        let mut servers = pair("OFF");
        servers[0].log_sessions = vec![session("b", None)];
        assert!(plan(&servers, None, &[]).is_ok());
        servers[0].log_sessions.push(session("far", None));
        assert_eq!(plan(&servers, None, &[]).expect_err("a refusal").len(), 2);
    }

    #[test]
    fn an_unclear_topology_or_option_file_is_refused() {
        type Change = fn(&mut [ServerFacts; 2]);
        let cases: [(Change, &str); 5] = [
            (|[primary, _]| primary.is_writable = false, "exactly one"),
            (|[_, replica]| replica.channel = None, "does not replicate"),
            (|[primary, _]| primary.server_uuid = Uuid::default(), "not the primary"),
            (|[_, replica]| replica.missing_lines = vec!["sync_binlog = 1".to_owned()], "lacks settings"),
            (|[_, replica]| replica.channel.iter_mut().for_each(|it| it.is_restricted = true), "delayed"),
        ];
        for (change, wanted) in cases {
            let mut servers = pair("ON");
            change(&mut servers);
            let obstacles = plan(&servers, None, &[]).expect_err(wanted);
            assert!(matches!(&obstacles[..], [only] if only.what.contains(wanted)), "{obstacles:?}");
        }
    }
}
