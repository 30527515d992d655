//! Recognizes a member that was down while the others formed a new cluster, as they do for a restore.

use crate::cluster::voters;
use crate::{Cluster, Finding, State};
use xenon_api::{Code, Command, NodeStatus, is_replaced};
use xenon_election::NodeId;

impl<'a> Cluster<'a> {
    /// Returns the leader of the cluster that has replaced this node's. The local node must be that node, or belong to
    /// the new cluster.
    pub fn new_leader_of(&self, status: &NodeStatus) -> Option<&'a NodeId> {
        self.new_member_for(status)?.leader.as_ref()
    }

    /// Returns a member of that cluster.
    pub(crate) fn new_member_for(&self, status: &NodeStatus) -> Option<&'a NodeStatus> {
        if status.leader.is_some() || !status.lists_itself() {
            return None;
        }
        let answering = voters(status).filter_map(|voter| self.status(voter.id.as_str()));
        let moved: Vec<&NodeStatus> =
            answering.filter(|it| it.cluster != status.cluster && it.leader.is_some()).collect();
        let new = *moved.first()?;
        let count = moved.iter().filter(|it| it.cluster == new.cluster).count();
        let is_concerned = status.id.as_str() == self.local || self.own()?.cluster == new.cluster;
        (is_concerned && is_replaced(voters(status).count(), count)).then_some(new)
    }

    /// Returns the finding about such a node. Its other symptoms only follow from that.
    pub(crate) fn left_behind(&self, status: &NodeStatus) -> Option<Finding> {
        let leader = self.new_leader_of(status)?;
        let add = Command::AddMember { node: status.id.to_string() };
        let text = format!(
            "still belongs to the old cluster, which the cluster of {leader} has replaced. To rebuild it as a member \
             of the new one, with its old data kept aside: {add}"
        );
        Some(Finding::of_node(
            State::Weakened,
            &status.id,
            Code::ForeignCluster.warning(text).with_command(add),
        ))
    }
}
