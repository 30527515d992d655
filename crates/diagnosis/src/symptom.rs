//! Symptoms in the status of one node, before they are weighed against the rest of the cluster.

use crate::text;
use xenon_api::{Code, NodeState, NodeStatus, Warning};
use xenon_gtid::GtidSet;

/// A problem or an ongoing operation on one node.
#[derive(Debug)]
pub enum Symptom<'a> {
    /// The node is in a maintenance window.
    Maintenance(String),
    /// The agent repairs the server's data, or is about to.
    Repair(&'a str),
    /// The node was removed from the cluster.
    Removed,
    /// The node has transactions that the leader lacks.
    Errant(&'a GtidSet),
    /// The node may not lead, for the given reason.
    Unfit(&'a str),
    /// The node has significant replication lag.
    Lag(String),
    /// The node keeps a scheduled switchover.
    Planned(String),
    /// The node serves a copy of its data.
    Donor(String),
    /// The agent's own warning.
    Warning(Warning),
    /// mysqld does not run; the error with which it has ended, if any.
    Down(&'a str),
    /// mysqld runs, and does not answer; the error.
    NoAnswer(&'a str),
    /// The error of receiver or applier.
    Replication(&'a str),
}

/// Returns the symptoms in a node's status.
pub fn symptoms(status: &NodeStatus) -> Vec<Symptom<'_>> {
    let mysql = &status.mysql;
    let warnings = || status.findings.iter().cloned().map(Symptom::Warning);
    if let Some(maintenance) = status.own_maintenance().filter(|_| !status.leads()) {
        let text = text::maintenance(maintenance, status.suppressed.len());
        return std::iter::once(Symptom::Maintenance(text)).chain(warnings()).collect();
    }
    if let Some(repair) = &status.repair {
        // Hide other symptoms during an automatic repair, because a manual repair would interfere.
        return std::iter::once(Symptom::Repair(repair)).chain(warnings()).collect();
    }
    let mut found = Vec::new();
    if status.cluster.is_some() && !status.members.iter().any(|member| member.id == status.id) {
        found.extend((!status.warns_of(&[Code::EndpointChanged])).then_some(Symptom::Removed));
    } else if !status.errant.is_empty() && status.unfit_code != Some(Code::Disabled) {
        found.push(Symptom::Errant(&status.errant));
    } else if let Some(why) = status.unfit.as_deref().filter(|_| status.state != NodeState::Idle) {
        // A pause is also among the warnings.
        if status.unfit_code != Some(Code::Paused) {
            found.push(Symptom::Unfit(why));
        }
    }
    found.extend(text::lag(status).map(Symptom::Lag));
    found.extend(text::planned(status).map(Symptom::Planned));
    found.extend(text::gives(status).map(Symptom::Donor));
    found.extend(warnings());
    if !status.mysqld.running {
        found.push(Symptom::Down(&status.mysqld.last_error));
    } else if !mysql.alive {
        found.push(Symptom::NoAnswer(&mysql.last_error));
    }
    let is_reported =
        status.warns_of(&[Code::ApplierStopped, Code::ReceiverStopped, Code::SourceUnreachable]);
    if let Some(replication) = mysql
        .replication
        .as_ref()
        .filter(|it| mysql.alive && !mysql.writable && !it.last_error.is_empty() && !is_reported)
    {
        found.push(Symptom::Replication(&replication.last_error));
    }
    found
}
