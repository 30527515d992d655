//! Chooses the next step towards a given membership, from the nodes' statuses. Does no IO.

use crate::members::has_member;
use xenon_api::{MemberStatus, NodeState, NodeStatus};
use xenon_diagnosis::{NotReady, not_ready};
use xenon_election::{NodeId, Standing};

/// The membership that a cluster should have.
#[derive(Debug, Clone)]
pub struct Resize {
    /// The wanted members.
    pub members: Vec<NodeId>,
    /// Ignores the listed nodes that are not members.
    pub remove_only: bool,
}

/// One step of a resize.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResizeStep {
    /// Adds these nodes as learners.
    Add(Vec<NodeId>),
    /// Makes this node the primary, because the leader is to be removed.
    SwitchOver(NodeId),
    /// Removes this member.
    Remove(NodeId),
    /// The cluster has the wanted membership.
    Done,
}

/// The reason why no step is safe now. It may pass.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ResizeObstacle {
    #[error("no listed node is a member of a cluster")]
    NoCluster,
    #[error("{0} and {1} belong to different clusters")]
    TwoClusters(NodeId, NodeId),
    #[error("the cluster has no leader")]
    NoLeader,
    #[error("{0} is still leaving the cluster")]
    Leaving(NodeId),
    #[error("{0} does not know the new membership yet")]
    Outdated(NodeId),
    #[error("no listed member could become the primary")]
    NoSuccessor,
    #[error("the remaining member {member} {problem}")]
    Unhealthy { member: NodeId, problem: String },
    #[error("no remaining member has a vote yet")]
    NoVoter,
}

impl Resize {
    /// Returns the next step, and the status of the node that performs or confirms it. `statuses` come from the listed
    /// nodes and the members that answer.
    ///
    /// # Errors
    /// No step is safe now. The error describes the obstacle, which may pass.
    pub fn next_step<'a>(
        &self,
        statuses: &[&'a NodeStatus],
    ) -> Result<(&'a NodeStatus, ResizeStep), ResizeObstacle> {
        let members = || statuses.iter().copied().filter(|status| has_member(status, &status.id));
        let newest = members()
            .max_by_key(|status| (status.leads(), status.view_id, status.epoch_id))
            .ok_or(ResizeObstacle::NoCluster)?;
        if let Some(other) = members().find(|status| status.cluster != newest.cluster) {
            return Err(ResizeObstacle::TwoClusters(newest.id.clone(), other.id.clone()));
        }
        let has_surplus = self.surplus(newest).next().is_some();
        if !newest.leads() && (has_surplus || !self.remove_only) {
            return Err(ResizeObstacle::NoLeader);
        }
        let missing: Vec<NodeId> =
            self.members.iter().filter(|id| !has_member(newest, id)).cloned().collect();
        if !missing.is_empty() && !self.remove_only {
            return Ok((newest, ResizeStep::Add(missing)));
        }
        let leaving = newest.members.iter().find(|member| member.standing == Standing::Leaving);
        if let Some(leaving) = leaving.filter(|_| newest.leads()) {
            return Err(ResizeObstacle::Leaving(leaving.id.clone()));
        }
        if has_surplus {
            return Ok((newest, self.next_removal(newest, statuses)?));
        }
        match statuses.iter().find(|status| has_member(newest, &status.id) && self.is_outdated(status)) {
            Some(status) => Err(ResizeObstacle::Outdated(status.id.clone())),
            None => Ok((newest, ResizeStep::Done)),
        }
    }

    /// Returns why a rollout would cost a working cluster its quorum. A StatefulSet replaces its pods from the last one down,
    /// and does not look at the earlier ones.
    pub fn rollout_obstacle(&self, statuses: &[&NodeStatus]) -> Option<String> {
        let voters =
            shows_a_primary(statuses)?.members.iter().filter(|member| member.standing == Standing::Voter);
        let voters: Vec<&NodeId> = voters.map(|member| &member.id).collect();
        let spare = voters.len().saturating_sub(1) / 2;
        let is_down = |id: &&NodeId| {
            let status = statuses.iter().find(|status| status.id == **id);
            !status.is_some_and(|status| acknowledges(status))
        };
        let listed: Vec<&NodeId> = self.members.iter().filter(|id| voters.contains(id)).collect();
        let (last, earlier) = listed.split_last()?;
        let down: Vec<&str> = earlier.iter().copied().filter(is_down).map(NodeId::as_str).collect();
        // A cluster of one or two nodes has no spare vote in any rollout.
        (spare > 0 && down.len() >= spare).then(|| {
            format!(
                "the rollout would stop {last} while {} cannot take part, which leaves no quorum",
                down.join(" and ")
            )
        })
    }

    fn surplus<'a>(&self, status: &'a NodeStatus) -> impl Iterator<Item = &'a MemberStatus> {
        status.members.iter().filter(|member| !self.members.contains(&member.id))
    }

    /// Returns whether this member has yet to learn of the change. A disabled agent takes no messages.
    fn is_outdated(&self, status: &NodeStatus) -> bool {
        if has_member(status, &status.id) {
            status.state != NodeState::Stopped && self.surplus(status).next().is_some()
        } else {
            !self.remove_only
        }
    }

    fn next_removal(
        &self,
        leader: &NodeStatus,
        statuses: &[&NodeStatus],
    ) -> Result<ResizeStep, ResizeObstacle> {
        let status_of =
            |member: &MemberStatus| statuses.iter().copied().find(|status| status.id == member.id);
        let votes = |member: &MemberStatus| member.standing == Standing::Voter;
        // Learners go first, or they would inherit a vote. Unreachable voters follow, to preserve the quorum.
        let next = self
            .surplus(leader)
            .filter(|member| member.id != leader.id)
            .min_by_key(|member| (votes(member), status_of(member).is_some()));
        // An absent learner protects nothing, so a failed scale-up can be undone in an unhealthy cluster.
        if let Some(absent) = next.filter(|member| !votes(member) && status_of(member).is_none()) {
            return Ok(ResizeStep::Remove(absent.id.clone()));
        }
        let remaining = || leader.members.iter().filter(|member| self.members.contains(&member.id));
        if remaining().all(|member| member.witness || member.standing == Standing::Idle) {
            return Err(ResizeObstacle::NoSuccessor);
        }
        for member in remaining() {
            if let Some(problem) = health_problem(member, status_of(member), leader) {
                return Err(ResizeObstacle::Unhealthy { member: member.id.clone(), problem });
            }
        }
        if !self.members.contains(&leader.id) {
            let voters: Vec<_> = remaining().filter(|member| votes(member) && !member.witness).collect();
            let is_fit =
                |member: &MemberStatus| status_of(member).is_some_and(|status| status.unfit.is_none());
            // On MariaDB, the remaining members may get their first vote only after a removal.
            if let Some(successor) =
                voters.iter().rev().max_by_key(|member| (is_fit(member), member.priority))
            {
                return Ok(ResizeStep::SwitchOver(successor.id.clone()));
            }
        }
        let next = next.ok_or(ResizeObstacle::NoVoter)?;
        Ok(ResizeStep::Remove(next.id.clone()))
    }
}

/// Returns whether the node is the primary, or confirms its commits.
fn acknowledges(status: &NodeStatus) -> bool {
    let receives = status.mysql.replication.as_ref().is_some_and(|replication| replication.io_running);
    status.state != NodeState::Stopped && status.mysql.alive && (status.leads() || receives)
}

/// Returns the status of the writable primary, or of a node whose leader has not answered. The caller may merely have an
/// outdated address of that leader.
pub fn shows_a_primary<'a>(statuses: &[&'a NodeStatus]) -> Option<&'a NodeStatus> {
    let is_silent = |node: &NodeId| statuses.iter().all(|status| status.id != *node);
    statuses.iter().copied().find(|status| {
        status.leads() && status.takes_writes() || status.leader.as_ref().is_some_and(is_silent)
    })
}

/// Returns why a smaller cluster could not rely on this member, as a phrase that follows its name.
fn health_problem(member: &MemberStatus, status: Option<&NodeStatus>, leader: &NodeStatus) -> Option<String> {
    let Some(status) = status else { return Some("does not answer".to_owned()) };
    let is_tolerated = |reason: &NotReady| match reason {
        NotReady::Maintenance(_)
        | NotReady::Busy(_)
        | NotReady::ServingCopy
        | NotReady::NotAcknowledging
        | NotReady::Unfit(_) => true,
        NotReady::Lag(_) => member.standing == Standing::Idle,
        _ => false,
    };
    not_ready(status, leader).iter().find(|reason| !is_tolerated(reason)).map(ToString::to_string)
}
