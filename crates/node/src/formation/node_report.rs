//! A prospective member's status and data.

use xenon_api::{Answered, CheckUp, FormationFacts, Level, NodeStatus, Refusal, ServerData, compare_nodes};
use xenon_election::NodeId;
use xenon_plan::formation::Server;

/// The findings of [`compare_nodes`] that prevent replication, and therefore membership.
const BLOCKING_CHECKS: [&str; 4] = ["server-ids", "server-uuids", "server-families", "table-names"];

const FAILED_STARTS: u64 = 2;

pub(super) struct NodeReport {
    pub(super) status: NodeStatus,
    /// `None` if the agent has refused or has not answered in time.
    pub(super) facts: Option<FormationFacts>,
}

impl NodeReport {
    /// Returns whether the node is in its own member list. A removed node still has that list.
    pub(super) fn is_member(&self) -> bool {
        self.status.members.iter().any(|member| member.id == self.status.id)
    }

    /// Returns whether the node's cluster never had a leader, and so may be dissolved.
    pub(super) fn can_disband(&self) -> bool {
        self.facts.as_ref().is_some_and(|facts| facts.never_led)
    }

    /// Returns whether the node has reported its data, or is a witness.
    pub(super) fn is_known(&self) -> bool {
        self.data().is_some() || self.facts.as_ref().is_some_and(|facts| facts.wish.witness)
    }

    /// Returns whether the server is known to hold an application's databases.
    pub(super) fn has_databases(&self) -> bool {
        self.data().and_then(|data| data.holds).is_some_and(|holds| !holds.databases.is_empty())
    }

    /// Describes the wait for a node whose data is being replaced, or is not known yet.
    pub(super) fn unready(&self) -> Option<String> {
        let NodeStatus { id, job, mysqld, mysql, .. } = &self.status;
        if let Some(job) = job.as_ref().filter(|job| job.is_active()) {
            return Some(format!("waiting for {id}, which is {}", job.sentence()));
        }
        if let Some(import) = &self.status.import {
            return Some(format!(
                "waiting for the cutover of the import from {}: xenoncli import status",
                import.source
            ));
        }
        if let Some(why) = self.facts.as_ref().and_then(|facts| facts.incomplete.as_ref()) {
            return Some(format!("waiting for {id}, because {why}"));
        }
        if self.is_known() && self.data().is_none_or(|data| data.holds.is_some()) {
            return None;
        }
        let error = [&mysqld.last_error, &mysql.last_error].into_iter().find(|error| !error.is_empty());
        let detail = error.map(|error| format!(" ({error})")).unwrap_or_default();
        Some(format!("waiting for the server of {id} to answer{detail}"))
    }

    /// Returns whether the server has no data, and keeps failing to start. Its options may need a cluster's data.
    pub(super) fn cannot_start_empty(&self) -> bool {
        let is_empty = self.facts.as_ref().is_some_and(|facts| facts.is_empty_on_disk);
        is_empty && self.status.mysqld.starts > FAILED_STARTS
    }

    /// M1: refuses a node that follows the source of an import.
    pub(super) fn check_not_importing(&self) -> Result<(), Refusal> {
        if self.status.import.is_some() && self.status.cluster.is_none() {
            return Err(super::importing_refusal(&self.status.id));
        }
        Ok(())
    }

    /// Checks that the server's settings allow it to replicate and, unless it is idle, to lead.
    pub(super) fn check_settings(&self, idle: bool) -> Result<(), Refusal> {
        let Some(facts) = &self.facts else { return Ok(()) };
        let never = match facts.never_leads.as_ref().filter(|_| !idle && !facts.wish.idle) {
            Some(why) => Some(("lead", why)),
            None => facts.never_follows.as_ref().map(|why| ("follow", why)),
        };
        never.map_or(Ok(()), |(what, why)| {
            Err(Refusal::new(
                format!("the server of {} could never {what}: {why}. Nothing was changed", self.status.id),
                "run xenoncli doctor on that node, change the settings that it names, and repeat the command",
            ))
        })
    }

    /// Returns the node's data summary. Without facts it is derived from the status, so that a primary in use is not overlooked.
    pub(super) fn data(&self) -> Option<ServerData> {
        if let Some(facts) = &self.facts {
            return facts.server.clone();
        }
        let mysql = &self.status.mysql;
        let retrieved = mysql.replication.as_ref().map(|replication| &replication.retrieved);
        mysql.alive.then(|| ServerData {
            uuid: mysql.server_uuid.unwrap_or_default(),
            received: retrieved.map_or_else(|| mysql.executed.clone(), |set| mysql.executed.union(set)),
            writable: mysql.writable,
            is_replica: mysql.replication.is_some(),
            ..ServerData::default()
        })
    }

    /// Returns the planner's input, or `None` if the server does not answer.
    pub(super) fn server(&self, idle: bool) -> Option<Server> {
        let data = self.data()?;
        let (databases, tables) = data.holds.map(|holds| (holds.databases, holds.tables)).unzip();
        Some(Server {
            id: self.status.id.to_string(),
            received: data.received,
            databases: databases.map(|names| names.into_iter().collect()),
            tables: tables.flatten().map(|names| names.into_iter().collect()),
            writable: data.writable,
            uuid: data.uuid,
            is_replica: data.is_replica,
            source: data.source,
            may_lead: !idle && self.facts.as_ref().is_none_or(|facts| !facts.wish.idle),
        })
    }
}

/// Returns a refusal if the servers cannot replicate from each other.
pub(super) fn incompatibility(seen: &[NodeReport]) -> Option<Refusal> {
    conflict_between(seen.iter().filter_map(|node| Some((&node.status.id, node.facts.as_ref()?))))
}

/// Returns a refusal if the servers of these nodes cannot replicate from each other.
pub fn conflict_between<'a>(
    nodes: impl Iterator<Item = (&'a NodeId, &'a FormationFacts)>,
) -> Option<Refusal> {
    let answers: Vec<Answered> = nodes
        .map(|(id, FormationFacts { facts, .. })| {
            let check_up = CheckUp { node: id.clone(), facts: facts.clone(), findings: Vec::new() };
            Answered { check_up, here_unix_ms: facts.unix_ms }
        })
        .collect();
    let found = compare_nodes(&answers)
        .into_iter()
        .find(|finding| finding.level == Level::Error && BLOCKING_CHECKS.contains(&finding.check.as_str()))?;
    Some(Refusal::new(format!("{}. Nothing was changed", found.text), found.hint))
}
