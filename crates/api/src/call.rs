//! Requests of the command line to an agent, and of agents to each other.

use crate::account::{NewAccount, Password};
use crate::client_port::{DrainId, DrainPass, SessionQuestion};
use crate::event::EventQuery;
use crate::job::{BackupOptions, GivenCopy, JobKind, RebuildOptions, RestoreOptions};
use crate::maintenance::Maintenance;
use crate::set_statement::Assignment;
use crate::stacks::StackTool;
use serde::{Deserialize, Serialize};
use xenon_election::{NodeId, Rejoin};
use xenon_gtid::{GtidSet, Uuid};

/// A request with the version of the protocol.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// [`crate::PROTOCOL_VERSION`] of the caller.
    pub version: u32,
    /// The caller's name for the event log (`user@host`).
    pub who: String,
    /// The request.
    pub request: Request,
}

/// The requests that an agent accepts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "snake_case")]
pub enum Request {
    /// Return this node's status.
    Status,
    /// Check that the agent answers.
    Ping,
    /// Between agents: list the primary's scheduled events and external replication channels.
    Duties,
    /// Between agents: repeat on the primary what a client has run on a replica (leader only).
    DecideXa {
        /// The GTID that the replica has assigned.
        gtid: String,
        /// The `XA COMMIT` or `XA ROLLBACK`, as the replica has logged it.
        statement: String,
    },
    /// Add nodes (leader only), or form a cluster if this node has none.
    ClusterAdd {
        /// Endpoints.
        nodes: Vec<NodeId>,
        /// Add them as non-voting replicas.
        idle: bool,
    },
    /// Form a cluster from one node's data, and rebuild the other nodes from it.
    FormAround {
        /// Endpoints.
        nodes: Vec<NodeId>,
        /// The node whose data is kept.
        keep: NodeId,
    },
    /// Between agents: describe this node's data and settings before it joins a cluster.
    FormationFacts,
    /// Between agents: forget a cluster that has never had a leader, so that its nodes can form another one.
    Disband {
        /// The cluster's UUID.
        cluster: Uuid,
    },
    /// Forget a cluster that a new one has replaced, so that the new one can add and rebuild this node.
    LeaveReplaced {
        /// The UUID of the replaced cluster.
        cluster: Uuid,
        /// The leader of the new cluster.
        leader: NodeId,
    },
    /// Remove nodes (leader only).
    ClusterRemove {
        /// Endpoints.
        nodes: Vec<NodeId>,
    },
    /// C6: continue without permanently lost members, with this node as the primary.
    ForceMajority {
        /// The members to remove, which must be exactly those that do not answer.
        lost: Vec<NodeId>,
        /// Only return the plan.
        dry_run: bool,
    },
    /// G4: plan a forced election that makes a site active. [`Request::ForceMajority`] carries it out.
    PlanPromotion {
        /// The site's name.
        site: String,
    },
    /// G5: let the restarted voters elect a leader, because no other site was promoted.
    ConfirmSite,
    /// C6: end this replica's delay and keep its relay logs, while no node leads. Refused as transient until that is done.
    EndDelay,
    /// T6: for the next hour, stop when asked to, even if that costs the quorum.
    SkipStopHold,
    /// G2: move the votes and the leadership to a site, after a check for blockers (leader only).
    SwitchSite {
        /// The site's name.
        site: String,
        /// Only return the plan and the blockers.
        dry_run: bool,
        /// Accept a site with a single server.
        without_replica: bool,
    },
    /// Between agents: return this node's position and its last contact with each member.
    SurvivorFacts,
    /// A step of an import from a server that has no agent.
    Import(crate::ImportRequest),
    /// A step in taking over servers that replicate already.
    Adopt(crate::AdoptRequest),
    /// Hand leadership over to `target`, or to the best candidate (leader only).
    HandOver {
        /// The wanted successor.
        target: Option<NodeId>,
    },
    /// T1: hand over after a check for blockers (leader only).
    Switchover {
        /// The wanted successor.
        target: Option<NodeId>,
        /// Only return the plan and the blockers.
        dry_run: bool,
        /// How long to wait for blockers to end, milliseconds, at most an hour.
        wait_ms: u64,
    },
    /// T1: schedule a switchover (leader only).
    PlanSwitchover {
        /// The wanted successor.
        target: Option<NodeId>,
        /// The start time, in Unix milliseconds.
        at_unix_ms: u64,
        /// How long to wait then for blockers to end, milliseconds, at most an hour.
        wait_ms: u64,
    },
    /// Cancel the scheduled switchover (leader only).
    CancelSwitchover,
    /// Between agents: hold new transactions at the client port, and answer when the open ones have finished.
    DrainClients {
        /// The handover attempt.
        drain: DrainId,
        /// How long the leader waits for the answer, milliseconds.
        timeout_ms: u64,
        /// The statements to let through meanwhile.
        pass: DrainPass,
    },
    /// Between agents: the handover was aborted, and clients continue on the same primary.
    ReleaseClients {
        /// The handover attempt.
        drain: DrainId,
    },
    /// Between agents: list the sessions at the client port that cannot move.
    PinnedSessions,
    /// A comparison of all tables has found every replica equal to the primary.
    ReplicasEqual {
        /// How long ago the comparison began, milliseconds. Agents of 0.4.0 require it.
        began_ms_ago: u64,
    },
    /// A message about the sessions of client ports.
    Session {
        /// The question.
        question: SessionQuestion,
    },
    /// T4: no node campaigns, and no leader steps down for a lost lease (leader only).
    Pause,
    /// T4: pause until a given time.
    PauseUntil {
        /// The end time, in Unix milliseconds.
        until_unix_ms: u64,
    },
    /// T4: end a pause. Any node accepts this while there is no leader.
    Resume,
    /// Let the leader accept writes without fencing the old primary.
    SkipFencing,
    /// Start this node's maintenance, or end it with `None`.
    Maintenance {
        /// The end time, in Unix milliseconds.
        until_unix_ms: Option<u64>,
    },
    /// Between agents: a member is in maintenance, or was until this time. Repeated while it lasts.
    InMaintenance(Maintenance),
    /// V8: override a member's configured priority, or remove the override with `None` (leader only).
    SetPriority {
        /// The member.
        node: NodeId,
        /// 0 leads only as a last resort.
        priority: Option<u32>,
    },
    /// `raft disable`: take no part in elections.
    RaftDisable,
    /// `raft enable`.
    RaftEnable,
    /// `raft trytoleader --with-errant`: an INVALID node becomes the leader, when every node that could lead is lost.
    LeadWithErrant,
    /// `raft enablepurgebinlog` and `raft disablepurgebinlog`: whether this node's agent purges binary logs.
    PurgeBinlog {
        /// Enables purging.
        on: bool,
    },
    /// Start mysqld.
    MysqlStart,
    /// Stop mysqld cleanly; the monitor is switched off so that it stays down.
    MysqlShutdown,
    /// Stop mysqld cleanly, and start it again. Refused by a leader.
    MysqlRestart,
    /// Kill mysqld (SIGKILL).
    MysqlKill,
    /// Switch the monitor (automatic restart of mysqld) on or off.
    Monitor {
        /// Enables the monitor.
        on: bool,
    },
    /// Set the policy for nodes that cannot rejoin with their data (leader only).
    SetRejoin {
        /// The policy.
        rejoin: Rejoin,
    },
    /// W4: rebuild this node from another member's data.
    Rebuild(RebuildOptions),
    /// Cancel the rebuild, as long as this node's own data is untouched.
    CancelRebuild,
    /// Back up this node's data into a directory, and verify the backup.
    Backup(BackupOptions),
    /// Back up this node's data into the store of `backup.to`.
    BackupToStore,
    /// Between agents: start a restore drill on this node.
    Drill,
    /// Cancel the backup, or the restore as long as this node's own data is untouched.
    CancelBackup,
    /// Cancel a job of this kind only: another job that runs here continues.
    CancelJob {
        /// The kind of job to cancel.
        kind: JobKind,
    },
    /// W4: replace this node's data with a backup.
    Restore(RestoreOptions),
    /// Between agents: return this node's data size, server address and copy methods.
    DonorFacts {
        /// Always `true`, or a donor of 0.4.0 would offer only CLONE.
        streams: bool,
        /// S5: the last acceptance of tables that the recipient knows. A donor that has missed it refuses.
        #[serde(default)]
        tables_accepted: u64,
    },
    /// Between agents: acquire or renew the leader's rebuild lock, which admits one node at a time.
    MayRebuild {
        /// The node to rebuild.
        node: NodeId,
        /// The rebuild has ended, so the lock is released.
        over: bool,
    },
    /// Between agents, to the donor: the progress of the copy of its data. Repeated while it runs.
    Copies {
        /// The copy.
        copy: GivenCopy,
        /// The copy has ended.
        over: bool,
    },
    /// Events after this sequence number, oldest first, at most 500; waits up to `wait_ms` for one.
    Events {
        /// The last sequence number seen, or 0 for all events.
        after: u64,
        /// The longest wait for a new event, in milliseconds; at most 10,000.
        wait_ms: u64,
    },
    /// Events by time and kind, also from disk; returns at once.
    FindEvents(EventQuery),
    /// Between agents: archive the committed transactions that the leader's binary logs lack.
    ExtendArchive {
        /// The ID of the leader's history.
        history: String,
        /// The position at the end of that history.
        archived: GtidSet,
        /// The leader's committed position.
        committed: Box<xenon_plan::archive::Committed>,
    },
    /// Between agents: add information about the former primary to the leader's failover report.
    #[serde(rename = "aftermath")]
    FollowUp {
        /// The former primary.
        node: NodeId,
        /// The message.
        what: String,
        /// W3: the transactions that were quarantined there.
        #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
        quarantined: GtidSet,
        /// An operator must review the message or the quarantine.
        #[serde(default)]
        decide: bool,
    },
    /// The failovers and handovers that this node has reported, newest first.
    Reports,
    /// Return one complete report.
    Report {
        /// [`crate::ReportHead::id`].
        id: String,
    },
    /// Return the load and lag samples of the last hours.
    History,
    /// Why each node leads, may lead, or may not.
    Explain,
    /// The accounts of this node's server.
    Accounts,
    /// List the base tables of this node's server, without the server's own.
    Tables {
        /// The only database to list.
        database: Option<String>,
    },
    /// Compare tables with the primary's. The caller repeats the request until the comparison has ended.
    CompareTables {
        /// Identifies the comparison in repeated requests.
        id: u64,
        /// The database and name of each table.
        tables: Vec<(String, String)>,
        /// The tables have no snapshots, so each is read under a lock.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        locked: bool,
    },
    /// To a member that was declared lost: count the commits that the cluster lacks.
    LostCommits {
        /// The cluster's UUID.
        cluster: xenon_gtid::Uuid,
        /// The cluster's transactions.
        known: GtidSet,
    },
    /// Create an account, which replicates to every node (leader only).
    CreateAccount(NewAccount),
    /// Drop an account (leader only).
    DropAccount {
        /// The user name.
        user: String,
        /// The host pattern.
        host: String,
    },
    /// Change an account's password (leader only).
    ChangePassword {
        /// The user name.
        user: String,
        /// The host pattern.
        host: String,
        /// The new password.
        password: Password,
    },
    /// `mysql sysvar`: set global variables of this node's server.
    SetGlobals {
        /// The variables and their values.
        assignments: Vec<Assignment>,
    },
    /// Validate assignments on this node's server without applying them.
    CheckGlobals {
        /// The variables and their values.
        assignments: Vec<Assignment>,
    },
    /// Compare the running server with the installed version.
    UpgradeFacts,
    /// Dump the stacks of mysqld's threads.
    Stacks {
        /// The tool that reads them.
        tool: StackTool,
        /// Allows the tool to pause a server that clients depend on.
        may_stop: bool,
    },
    /// Return this node's progress towards some values of its credentials.
    Rotation {
        /// The configuration key and the digest of each value.
        digests: Vec<(String, String)>,
        /// Read the credentials from the configuration again. The answer does not wait for that.
        reload: bool,
        /// If the node uses only these values, also give them to the accounts on its server.
        #[serde(default)]
        enforce: bool,
    },
    /// Claims this node for a running command, or renews that claim. The answer names the holder.
    Claim {
        /// Identifies the run of the command.
        id: u32,
        /// The command's operation.
        operation: crate::Operation,
        /// The step that the command is at.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        progress: Option<String>,
    },
    /// Asks the command that holds the claim to stop.
    StopClaim {
        /// Identifies the run of the command.
        id: u32,
    },
    /// Ends the claim, if this run holds it.
    ReleaseClaim {
        /// Identifies the run of the command.
        id: u32,
    },
    /// Checks of this node, and of its connections to the others.
    Doctor {
        /// Nodes to connect to in addition to the members.
        peers: Vec<NodeId>,
    },
}

impl Request {
    /// Returns the request's name for the event log.
    pub fn name(&self) -> &'static str {
        match self {
            Request::Status => "status",
            Request::Ping => "ping",
            Request::Duties => "duties",
            Request::DecideXa { .. } => "forward XA decision",
            Request::ClusterAdd { idle: false, .. } => "cluster add",
            Request::ClusterAdd { idle: true, .. } => "cluster addidle",
            Request::FormAround { .. } => "cluster add",
            Request::FormationFacts => "formation facts",
            Request::Disband { .. } => "disband",
            Request::LeaveReplaced { .. } => "leave the replaced cluster",
            Request::ClusterRemove { .. } => "cluster remove",
            Request::ForceMajority { dry_run: true, .. } => "repair --dry-run",
            Request::ForceMajority { dry_run: false, .. } => "repair",
            Request::PlanPromotion { .. } => "site promote --dry-run",
            Request::ConfirmSite => "site promote",
            Request::EndDelay => "end the replication delay",
            Request::SkipStopHold => "forced rollout",
            Request::SwitchSite { dry_run: true, .. } => "switchover --dry-run",
            Request::SwitchSite { dry_run: false, .. } => "switchover",
            Request::SurvivorFacts => "survivor facts",
            Request::Import(step) => step.name(),
            Request::Adopt(_) => "adopt",
            Request::HandOver { .. } => "handover",
            Request::DrainClients { .. } => "drain clients",
            Request::ReleaseClients { .. } => "release clients",
            Request::PinnedSessions => "pinned sessions",
            Request::Session { .. } => "session",
            Request::ReplicasEqual { .. } => "replicas equal",
            Request::Switchover { dry_run: true, .. } => "switchover --dry-run",
            Request::Switchover { dry_run: false, .. } => "switchover",
            Request::PlanSwitchover { .. } => "switchover",
            Request::CancelSwitchover => "switchover --cancel",
            Request::Pause | Request::PauseUntil { .. } => "cluster pause",
            Request::Resume => "cluster resume",
            Request::SkipFencing => "cluster skip-fencing",
            Request::Maintenance { until_unix_ms: Some(_) } => "maintenance",
            Request::Maintenance { until_unix_ms: None } => "maintenance --end",
            Request::InMaintenance(_) => "in maintenance",
            Request::SetPriority { .. } => "cluster set",
            Request::RaftDisable => "raft disable",
            Request::RaftEnable => "raft enable",
            Request::LeadWithErrant => "repair, keeping errant transactions",
            Request::PurgeBinlog { on: true } => "raft enablepurgebinlog",
            Request::PurgeBinlog { on: false } => "raft disablepurgebinlog",
            Request::MysqlStart => "mysql start",
            Request::MysqlShutdown => "mysql shutdown",
            Request::MysqlRestart => "mysql restart",
            Request::MysqlKill => "mysql kill",
            Request::Monitor { on: true } => "mysql startmonitor",
            Request::Monitor { on: false } => "mysql stopmonitor",
            Request::SetRejoin { .. } => "cluster set --rejoin",
            Request::Rebuild(_) => "rebuild",
            Request::CancelRebuild | Request::CancelJob { kind: JobKind::Rebuild } => "rebuild --cancel",
            Request::Backup(_) => "backup",
            Request::BackupToStore => "backup now",
            Request::Drill => "backup drill",
            Request::CancelJob { kind: JobKind::Restore } => "restore --cancel",
            Request::CancelBackup | Request::CancelJob { .. } => "backup --cancel",
            Request::Restore(_) => "restore",
            Request::DonorFacts { .. } => "donor facts",
            Request::MayRebuild { .. } => "may rebuild",
            Request::Copies { .. } => "copies",
            Request::Events { .. } | Request::FindEvents(_) => "events",
            Request::FollowUp { .. } => "aftermath",
            Request::ExtendArchive { .. } => "extend archive",
            Request::Reports => "failover list",
            Request::Report { .. } => "failover show",
            Request::History => "history",
            Request::Explain => "explain",
            Request::Tables { .. } => "list tables",
            Request::CompareTables { .. } => "cluster compare",
            Request::LostCommits { .. } => "count lost commits",
            Request::Accounts => "mysql getuser",
            Request::CreateAccount(_) => "mysql createuser",
            Request::DropAccount { .. } => "mysql dropuser",
            Request::ChangePassword { .. } => "mysql changepassword",
            Request::SetGlobals { .. } => "mysql sysvar",
            Request::CheckGlobals { .. } => "check variables",
            Request::UpgradeFacts => "upgrade facts",
            Request::Stacks { .. } => "perf quickstack",
            Request::Rotation { .. } => "rotate",
            Request::Claim { .. } => "claim",
            Request::StopClaim { .. } => "stop the rolling operation",
            Request::ReleaseClaim { .. } => "release claim",
            Request::Doctor { .. } => "doctor",
        }
    }

    /// Formats the request as a command line for the event log. Omits passwords and the values of variables.
    pub fn told(&self) -> String {
        let list = |nodes: &[NodeId]| nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(",");
        let to =
            |target: &Option<NodeId>| target.as_ref().map_or(String::new(), |target| format!(" to {target}"));
        let option = |name: &str, value: Option<String>| {
            value.map_or(String::new(), |value| format!(" --{name}={value}"))
        };
        let throttle = |limit: Option<u32>| option("throttle", limit.map(|limit| limit.to_string()));
        let wait = |ms: u64| option("wait", (ms > 0).then(|| (ms as f64 / 1000.0).to_string()));
        let flag = |name: &str, on: bool| if on { format!(" --{name}") } else { String::new() };
        let about = match self {
            Request::ClusterAdd { nodes, .. } | Request::ClusterRemove { nodes } => {
                format!(" {}", list(nodes))
            }
            Request::FormAround { nodes, keep } => {
                format!(" {}", list(nodes)) + &option("keep", Some(keep.to_string()))
            }
            Request::ForceMajority { lost, dry_run: false } if !lost.is_empty() => {
                format!(" without {}", list(lost))
            }
            Request::SwitchSite { site, without_replica, .. } => {
                option("site", Some(site.clone())) + &flag("without-replica", *without_replica)
            }
            Request::Adopt(crate::AdoptRequest::Change(change)) => format!(": {change}"),
            Request::HandOver { target } => to(target),
            Request::Switchover { target, wait_ms, .. } => to(target) + &wait(*wait_ms),
            // The node's own event has the time.
            Request::PlanSwitchover { target, wait_ms, .. } => to(target) + &wait(*wait_ms) + " --at …",
            Request::PauseUntil { .. } | Request::Maintenance { until_unix_ms: Some(_) } => {
                " --until …".to_owned()
            }
            Request::SetPriority { node, priority: Some(priority) } => {
                format!(" {node} --priority {priority}")
            }
            Request::SetPriority { node, priority: None } => format!(" {node} --priority default"),
            Request::SetRejoin { rejoin } => format!(" {}", rejoin.word()),
            Request::Rebuild(options) => [
                option("from", options.from.as_ref().map(ToString::to_string)),
                option("method", options.method.map(|method| method.word().to_owned())),
                throttle(options.throttle_mib_s),
                flag("force", options.force),
                flag("dry-run", options.dry_run),
            ]
            .concat(),
            Request::Backup(options) => {
                option("to", Some(options.to.clone())) + &throttle(options.throttle_mib_s)
            }
            Request::Restore(options) => {
                option("from", Some(options.from.clone())) + &flag("force", options.force)
            }
            Request::Stacks { tool, may_stop } => {
                option("tool", Some(tool.word().to_owned())) + &flag("stop", *may_stop)
            }
            Request::CreateAccount(NewAccount { user, host, .. })
            | Request::DropAccount { user, host }
            | Request::ChangePassword { user, host, .. } => format!(" '{user}'@'{host}'"),
            Request::SetGlobals { assignments } => {
                let names: Vec<&str> = assignments.iter().map(|one| one.name.as_str()).collect();
                format!(" {}", names.join(","))
            }
            _ => String::new(),
        };
        format!("{}{about}", self.name())
    }

    /// The request is a query or routine traffic between agents, so it is left out of the audit log.
    pub fn is_read_only(&self) -> bool {
        matches!(
            self,
            Request::Status
                | Request::Duties
                | Request::Ping
                | Request::Events { .. }
                | Request::FindEvents(_)
                | Request::FollowUp { .. }
                | Request::ExtendArchive { .. }
                | Request::Reports
                | Request::Report { .. }
                | Request::History
                | Request::Explain
                | Request::Accounts
                | Request::Tables { .. }
                | Request::CompareTables { .. }
                | Request::LostCommits { .. }
                | Request::Doctor { .. }
                | Request::DonorFacts { .. }
                | Request::FormationFacts
                | Request::SurvivorFacts
                | Request::Adopt(crate::AdoptRequest::Facts)
                | Request::ForceMajority { dry_run: true, .. }
                | Request::PlanPromotion { .. }
                | Request::SwitchSite { dry_run: true, .. }
                | Request::MayRebuild { .. }
                | Request::Copies { .. }
                | Request::InMaintenance(_)
                | Request::DrainClients { .. }
                | Request::ReleaseClients { .. }
                | Request::Claim { .. }
                | Request::ReleaseClaim { .. }
                | Request::PinnedSessions
                | Request::Session { .. }
                | Request::ReplicasEqual { .. }
                | Request::CheckGlobals { .. }
                | Request::UpgradeFacts
                | Request::Rotation { reload: false, enforce: false, .. }
                | Request::Switchover { dry_run: true, .. }
                | Request::Rebuild(RebuildOptions { dry_run: true, .. })
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_include_arguments_but_no_secrets() {
        let told = |json: &str| serde_json::from_str::<Request>(json).expect(json).told();
        for (json, words) in [
            (
                r#"{"do":"rebuild","from":"b:1","method":"clone","force":true,"throttle_mib_s":5,"dry_run":false}"#,
                "rebuild --from=b:1 --method=clone --throttle=5 --force",
            ),
            (
                r#"{"do":"rebuild","from":null,"force":false,"throttle_mib_s":null,"dry_run":true}"#,
                "rebuild --dry-run",
            ),
            (r#"{"do":"restore","from":"/b/1","force":true}"#, "restore --from=/b/1 --force"),
            (
                r#"{"do":"switchover","target":"b:1","dry_run":false,"wait_ms":60000}"#,
                "switchover to b:1 --wait=60",
            ),
            (r#"{"do":"switchover","target":null,"dry_run":false,"wait_ms":0}"#, "switchover"),
            (r#"{"do":"form_around","nodes":["b:1","c:1"],"keep":"b:1"}"#, "cluster add b:1,c:1 --keep=b:1"),
            (r#"{"do":"cancel_switchover"}"#, "switchover --cancel"),
            (r#"{"do":"force_majority","lost":["b:1","c:1"],"dry_run":false}"#, "repair without b:1,c:1"),
            (
                r#"{"do":"change_password","user":"app","host":"%","password":"hush"}"#,
                "mysql changepassword 'app'@'%'",
            ),
            (
                r#"{"do":"set_globals","assignments":[{"name":"a.b","value":{"is":"text","value":"hush"}}]}"#,
                "mysql sysvar a.b",
            ),
        ] {
            assert_eq!(told(json), words);
        }
    }
}
