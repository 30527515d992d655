//! The operator after the faults have ended: reads `xenoncli status`, runs the commands that it prints, and knows
//! nothing else.

use super::World;
use super::queue::{SECOND, Us};
use crate::driver::ReplyTo;
use crate::schedule::text::node_of;
use std::time::Duration;
use xenon_api::{BlockCause, Command, MajorityPlan, NodeStatus, Request};
use xenon_diagnosis::{Cluster, Health, Node, Remedy, Silence};
use xenon_election::NodeId;

/// The operator waits this long before the first look at the status, and between two looks.
const INTERVAL: Us = 20 * SECOND;

impl World {
    /// Runs the remedies of the status, if a look at it is due.
    pub(crate) fn follow_status(&mut self) {
        if self.healed.is_none_or(|healed| self.now < healed.max(self.status_read) + INTERVAL) {
            return;
        }
        self.status_read = self.now;
        let Some(health) = self.read_status() else { return };
        self.log.write(self.now, "-", "status", || format!("{health:?}"));
        for remedy in health.remedies() {
            self.run_remedy(remedy);
        }
        self.rejoin_sites();
        self.give_up_only_copies();
    }

    /// W5.10: the status asks the operator to save the data that only this node has, and then to rebuild it.
    fn give_up_only_copies(&mut self) {
        for at in 0..self.nodes.len() {
            let blocked = self.nodes[at].agent.as_ref().and_then(|agent| agent.node.status().repair_blocked);
            if blocked.is_some_and(|blocked| blocked.cause == BlockCause::OnlyCopy) {
                self.ask_rebuild(at);
            }
        }
    }

    /// Returns the status as the member with the newest member list shows it.
    pub(crate) fn read_status(&self) -> Option<Health> {
        let agents = self.nodes.iter().filter_map(|node| node.agent.as_ref());
        let statuses: Vec<NodeStatus> =
            agents.filter(|agent| !agent.hung).map(|agent| agent.node.status()).collect();
        let members =
            statuses.iter().filter(|status| status.members.iter().any(|member| member.id == status.id));
        let local = members.max_by_key(|status| (status.view_id, status.epoch_id))?;
        let nodes = local.members.iter().map(|member| Node {
            id: member.id.as_str(),
            status: statuses
                .iter()
                .find(|status| status.id == member.id)
                .ok_or(Silence::Timeout(Duration::from_secs(1))),
        });
        Some(Cluster::new(local.id.as_str(), nodes.collect()).health())
    }

    fn run_remedy(&mut self, remedy: &Remedy) {
        let Some(at) = node_of(remedy.node.as_str()) else { return };
        match &remedy.command {
            Command::StartServer => self.command(at, Request::MysqlStart),
            Command::Enable => self.command(at, Request::RaftEnable),
            Command::SkipFencing => self.command(at, Request::SkipFencing),
            Command::Resume => self.command(at, Request::Resume),
            Command::RebuildMe | Command::Rebuild { .. } => self.ask_rebuild(at),
            Command::LeadWithErrant => {
                self.note_decision();
                self.command(at, Request::LeadWithErrant);
            }
            Command::ForceMajority { .. } => {
                self.note_decision();
                let request = Request::ForceMajority { lost: Vec::new(), dry_run: true };
                self.call(at, &remedy.node, request, ReplyTo::MajorityPlan { at });
            }
            Command::RemoveMembers { nodes } => {
                self.command(at, Request::ClusterRemove { nodes: nodes.iter().map(NodeId::new).collect() });
            }
            // Agents cannot be started on a lost host, and the other commands bring no primary.
            _ => {}
        }
    }

    /// Sends the second request of `xenoncli cluster force-majority --confirm`.
    pub(crate) fn confirm_majority(&mut self, at: usize, plan: &MajorityPlan) {
        // The stories run the statement that the status prints for this. Here the operator knows it beforehand.
        if self.nodes[at].mysqld.was_reset() {
            self.nodes[at].mysqld.undo_reset();
        }
        self.accept_lost_volumes(at);
        self.command(at, Request::ForceMajority { lost: plan.lost(), dry_run: false });
    }
}
