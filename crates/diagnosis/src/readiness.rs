//! The reasons why an operation cannot rely on a member. Each operation chooses the reasons that it tolerates.

use crate::cluster::voters;
use crate::text;
use std::fmt;
use xenon_api::{JobKind, Maintenance, NodeState, NodeStatus};
use xenon_dialect::Dialect;
use xenon_election::Standing;

/// The maximum number of voters in a MariaDB cluster.
const MARIADB_VOTERS_MAX: usize = 3;

/// One reason why a member is not ready. It is displayed as a phrase that follows the member's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotReady<'a> {
    /// The member list lacks the node.
    Removed,
    /// The node is in a maintenance window.
    Maintenance(&'a Maintenance),
    /// The agent repairs the server's data, or is about to.
    Repairing(&'a str),
    /// The agent runs a job.
    Busy(JobKind),
    /// The node is the donor of a copy.
    ServingCopy,
    /// The server has transactions that the primary lacks.
    Errant,
    /// An operator has disabled the agent.
    Disabled,
    /// mysqld does not run; the error with which it has ended, if any.
    ServerDown(&'a str),
    /// mysqld runs, and does not answer; the error, if any.
    ServerSilent(&'a str),
    /// The node leads, and its server is closed.
    Closed,
    /// The replica has no source.
    NoSource,
    /// The receiver or the applier has stopped; the error, if any.
    NotReplicating(&'a str),
    /// The server may lack transactions that it has acknowledged.
    PossibleLoss,
    /// The applier is far behind, as described.
    Lag(String),
    /// A vote is free, and the node does not have it yet.
    Joining,
    /// The node is being removed.
    Leaving,
    /// The node votes, and its server sends no semi-sync acknowledgements.
    NotAcknowledging,
    /// The node may not lead, for the given reason.
    Unfit(&'a str),
}

impl fmt::Display for NotReady<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut with_error = |what: &str, error: &str| match error {
            "" => f.write_str(what),
            error => write!(f, "{what}: {error}"),
        };
        match self {
            NotReady::Removed => f.write_str("is no longer a member"),
            NotReady::Maintenance(window) => {
                write!(f, "is {window}; to end it: xenoncli maintenance {} --end", window.node)
            }
            NotReady::Repairing(repair) => write!(f, "repairs its data: {repair}"),
            NotReady::Busy(kind) => write!(f, "is busy with a {}", kind.word()),
            NotReady::ServingCopy => f.write_str("serves a copy of its data"),
            NotReady::Errant => f.write_str("is INVALID: it has transactions that the primary lacks"),
            NotReady::Disabled => {
                f.write_str("takes no part in the cluster; run there: xenoncli raft enable")
            }
            NotReady::ServerDown(error) => with_error("has no running mysqld", error),
            NotReady::ServerSilent(error) => with_error("has a mysqld that does not answer", error),
            NotReady::Closed => f.write_str("leads, and its server does not take writes"),
            NotReady::NoSource => f.write_str("does not replicate: it has no replication source"),
            NotReady::NotReplicating(error) => with_error("does not replicate", error),
            NotReady::PossibleLoss => f.write_str("may have lost transactions"),
            NotReady::Lag(text) => f.write_str(text),
            NotReady::Joining => f.write_str("has not caught up yet, and does not vote"),
            NotReady::Leaving => f.write_str("is leaving the cluster"),
            NotReady::NotAcknowledging => f.write_str("does not acknowledge commits"),
            NotReady::Unfit(why) => write!(f, "may not lead: {why}"),
        }
    }
}

/// Returns why a node is not ready, causes before their effects. `view` is the status whose member list counts, usually
/// the leader's.
pub fn not_ready<'a>(status: &'a NodeStatus, view: &NodeStatus) -> Vec<NotReady<'a>> {
    let mut reasons = Vec::new();
    let member = view.members.iter().find(|member| member.id == status.id);
    if member.is_none() {
        reasons.push(NotReady::Removed);
    }
    reasons.extend(status.own_maintenance().map(NotReady::Maintenance));
    if status.state == NodeState::Stopped {
        reasons.push(NotReady::Disabled);
    }
    if member.is_some_and(|member| member.witness) {
        return reasons;
    }
    reasons.extend(data_reasons(status));
    reasons.extend(server_reason(status));
    if status.leads() {
        return reasons;
    }
    if status.possible_loss.is_some() {
        reasons.push(NotReady::PossibleLoss);
    }
    reasons.extend(text::lag(status).map(NotReady::Lag));
    match member.map(|member| member.standing) {
        Some(Standing::Joining) if has_free_vote(view) => reasons.push(NotReady::Joining),
        Some(Standing::Leaving) => reasons.push(NotReady::Leaving),
        Some(Standing::Voter) if status.mysql.semi_sync_replica == Some(false) => {
            reasons.push(NotReady::NotAcknowledging);
        }
        _ => {}
    }
    reasons.extend(status.unfit.as_deref().map(NotReady::Unfit));
    reasons
}

fn data_reasons(status: &NodeStatus) -> Vec<NotReady<'_>> {
    let mut reasons = Vec::from_iter(status.repair.as_deref().map(NotReady::Repairing));
    let job = status.job.as_ref().filter(|job| job.is_active());
    reasons.extend(job.map(|job| NotReady::Busy(job.kind)));
    if status.gives.is_some() {
        reasons.push(NotReady::ServingCopy);
    }
    if !status.errant.is_empty() || status.state == NodeState::Invalid {
        reasons.push(NotReady::Errant);
    }
    reasons
}

/// Returns why the server neither takes writes as the leader, nor replicates.
pub fn server_reason(status: &NodeStatus) -> Option<NotReady<'_>> {
    let mysql = &status.mysql;
    if !status.mysqld.running {
        return Some(NotReady::ServerDown(&status.mysqld.last_error));
    }
    if !mysql.alive {
        return Some(NotReady::ServerSilent(&mysql.last_error));
    }
    if status.leads() {
        return (!mysql.writable).then_some(NotReady::Closed);
    }
    match &mysql.replication {
        None => Some(NotReady::NoSource),
        Some(replication) if replication.io_running && replication.sql_running => None,
        Some(replication) => Some(NotReady::NotReplicating(&replication.last_error)),
    }
}

/// Returns how many members may vote. MariaDB waits for one acknowledgement only, which limits their number (L4).
pub fn voters_max(status: &NodeStatus) -> usize {
    match Dialect::parse(&status.mysql.version) {
        Some(dialect) if !dialect.has_semi_sync_wait_count() => MARIADB_VOTERS_MAX,
        _ => usize::MAX,
    }
}

fn has_free_vote(view: &NodeStatus) -> bool {
    voters(view).count() < voters_max(view)
}
