//! The effect on writes if one member's server stops.

use crate::Cluster;
use crate::cluster::voters;
use std::fmt;
use xenon_api::{NodeStatus, Operation};

/// The effect of a stop on commits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StopHazard {
    /// Too few replicas would acknowledge commits.
    Stalls {
        /// The server that stops.
        node: String,
        /// The number of replicas that would acknowledge.
        others: usize,
        /// The number that a commit waits for.
        needed: usize,
    },
    /// The primary of a two-server cluster would continue alone (C5).
    Degrades {
        /// The server that stops.
        node: String,
    },
}

impl fmt::Display for StopHazard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StopHazard::Stalls { node, others, needed } => write!(
                f,
                "all commits wait while {node} is down: {others} other replica(s) acknowledge them, {needed} must"
            ),
            StopHazard::Degrades { node } => {
                write!(f, "commits wait for no replica while {node} is down (DEGRADED)")
            }
        }
    }
}

impl Cluster<'_> {
    /// Returns what writes lose when this node's server stops. A primary is replaced by one of the replicas, so its stop
    /// costs an acknowledging replica too.
    pub fn stop_hazard(&self, node: &str) -> Option<StopHazard> {
        let primary = self.primary()?;
        let (_, needed, _) = primary.mysql.semi_sync_source.filter(|(is_on, ..)| *is_on)?;
        let servers: Vec<&str> = voters(primary).filter(|it| !it.witness).map(|it| it.id.as_str()).collect();
        let stays = |id: &&str| *id == node || self.stopping().all(|other| other != *id);
        let working: Vec<&str> =
            servers.iter().copied().filter(stays).filter(|id| self.confirms_commits(id, primary)).collect();
        if !working.contains(&node) {
            return None;
        }
        let node = node.to_owned();
        if servers.len() <= 2 {
            return Some(StopHazard::Degrades { node });
        }
        let others = working.len().saturating_sub(2);
        let needed = needed as usize;
        (others < needed).then_some(StopHazard::Stalls { node, others, needed })
    }

    /// Returns the nodes whose servers an operator is stopping, or is about to stop.
    pub fn stopping(&self) -> impl Iterator<Item = &str> {
        let is_stopping = |status: &&NodeStatus| {
            status.mysqld.stopping
                || status.claim.as_ref().is_some_and(|it| it.operation == Operation::ServerStop)
        };
        self.statuses().filter(is_stopping).map(|status| status.id.as_str())
    }

    /// Returns whether a voter's server is the primary, or acknowledges its commits. It can do so without its agent.
    fn confirms_commits(&self, id: &str, primary: &NodeStatus) -> bool {
        let Some(status) = self.status(id) else {
            return self.agent_down(id).is_some_and(|down| down.replicating);
        };
        let receives = status.mysql.replication.as_ref().is_some_and(|it| it.io_running);
        let acknowledges = status.mysql.alive && receives && status.mysql.semi_sync_replica != Some(false);
        status.id == primary.id || acknowledges
    }
}
