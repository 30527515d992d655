//! The input of a diagnosis: each node's status, or the reason why there is none.

use xenon_api::{AgentDown, Maintenance, MemberStatus, NodeStatus};
use xenon_election::{NodeId, Standing};

/// The reason why an agent gave no status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Silence {
    /// The host did not respond to the connection attempt.
    HostUnreachable(String),
    /// The host refused or closed the connection.
    Unreachable(String),
    /// No answer came within this time.
    Timeout(std::time::Duration),
    /// An agent runs there, and the handshake fails for its cluster secret or for a certificate.
    WrongSecret,
    /// Any other failure, as a message with its hint.
    Other(String),
}

/// One node that was asked for its status.
#[derive(Debug, Clone)]
pub struct Node<'a> {
    /// The node's endpoint.
    pub id: &'a str,
    /// The node's answer.
    pub status: Result<&'a NodeStatus, Silence>,
}

/// The cluster as one node sees it.
#[derive(Debug, Clone)]
pub struct Cluster<'a> {
    pub(crate) local: &'a str,
    pub(crate) nodes: Vec<Node<'a>>,
    pub(crate) in_containers: bool,
}

impl<'a> Cluster<'a> {
    /// Takes the answers of the node `local` and of all members that it knows.
    pub fn new(local: &'a str, nodes: Vec<Node<'a>>) -> Self {
        Self { local, nodes, in_containers: false }
    }

    /// Sets whether the agents run in containers, where advice must not rely on systemd.
    #[must_use]
    pub fn in_containers(self, in_containers: bool) -> Self {
        Self { in_containers, ..self }
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = &'a NodeStatus> {
        self.nodes.iter().filter_map(|node| node.status.as_ref().ok().copied())
    }

    pub(crate) fn status(&self, id: &str) -> Option<&'a NodeStatus> {
        self.nodes.iter().find(|node| node.id == id)?.status.as_ref().ok().copied()
    }

    /// Returns the local status, or another member's while the local agent is down.
    pub(crate) fn own(&self) -> Option<&'a NodeStatus> {
        self.status(self.local).or_else(|| self.statuses().find(|status| status.cluster.is_some()))
    }

    /// Returns the leader with the highest term.
    pub fn leader(&self) -> Option<&'a NodeStatus> {
        leader(self.statuses())
    }

    /// Returns the leader if its server takes writes.
    pub fn primary(&self) -> Option<&'a NodeStatus> {
        self.leader().filter(|leader| leader.takes_writes())
    }

    /// Returns a node's entry in the newest member list.
    pub fn member(&self, id: &str) -> Option<&'a MemberStatus> {
        let members = self.statuses().filter(|status| !self.is_foreign(status));
        let newest = members.max_by_key(|status| (status.view_id, status.epoch_id))?;
        newest.members.iter().find(|member| member.id.as_str() == id)
    }

    /// Returns the leader's report on the server of a node whose agent does not answer.
    pub fn agent_down(&self, id: &str) -> Option<&'a AgentDown> {
        AgentDown::find(&NodeId::new(id), self.statuses()).filter(|_| self.status(id).is_none())
    }

    /// Returns a node's maintenance, which the others also know while its agent is down.
    pub fn maintenance(&self, id: &str) -> Option<&'a Maintenance> {
        if let Some(status) = self.status(id) {
            return status.own_maintenance();
        }
        let all = self.statuses().flat_map(|status| &status.maintenance);
        all.filter(|it| it.node.as_str() == id).max_by_key(|it| it.until_unix_ms)
    }

    /// Returns whether a node belongs to another cluster than the local one, or than the one that has replaced it.
    pub fn is_foreign(&self, status: &NodeStatus) -> bool {
        let cluster = self.own().and_then(|own| self.new_member_for(own).unwrap_or(own).cluster);
        cluster.is_some() && status.cluster.is_some() && status.cluster != cluster
    }
}

/// Returns the leader with the highest term. A deposed leader claims the role until it hears of its successor.
pub fn leader<'a>(statuses: impl IntoIterator<Item = &'a NodeStatus>) -> Option<&'a NodeStatus> {
    statuses.into_iter().filter(|status| status.leads()).max_by_key(|status| status.view_id)
}

/// Returns the [`leader`] of a node's own cluster, unless that node knows a later term. The old leader of a lost site may
/// still run.
pub fn leader_for<'a>(
    own: &NodeStatus,
    statuses: impl IntoIterator<Item = &'a NodeStatus>,
) -> Option<&'a NodeStatus> {
    leader(statuses.into_iter().filter(|it| it.cluster == own.cluster && it.view_id >= own.view_id))
}

/// Returns the voters in a node's member list.
pub(crate) fn voters(status: &NodeStatus) -> impl Iterator<Item = &MemberStatus> {
    status.members.iter().filter(|member| member.standing == Standing::Voter)
}

/// Returns the transactions that a server has executed or holds in its relay log.
pub fn received(status: &NodeStatus) -> xenon_gtid::GtidSet {
    match &status.mysql.replication {
        Some(replication) => status.mysql.executed.union(&replication.retrieved),
        None => status.mysql.executed.clone(),
    }
}
