//! The operator after the faults have ended: runs the commands that `xenoncli status` prints, or the step of
//! `xenoncli repair` while there is no primary, and knows nothing else.

use super::World;
use super::queue::{SECOND, Us};
use crate::schedule::text::node_of;
use std::time::Duration;
use xenon_api::{BlockCause, Command, NodeStatus, Request};
use xenon_diagnosis::{Cluster, Health, Node, Remedy, Silence, State};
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
        // A host that has missed a rotation shows another status, and its operator does not know that.
        let hosts = [true, false].map(|has_old_secret| {
            self.newest_member(|at| self.network.old_secret.contains(&at) == has_old_secret)
        });
        for at in hosts.into_iter().flatten() {
            self.follow_status_at(at);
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

    fn follow_status_at(&mut self, at: usize) {
        let (health, repair) = self.diagnose(at, |cluster| (cluster.health(), cluster.repair()));
        self.log_event(at, "status", || format!("{health:?}"));
        let commits_hang = health.remedies().any(|it| matches!(it.command, Command::EndSiteMove { .. }));
        if (health.state == State::NoPrimary || commits_hang)
            && let Some(repair) = repair
            && self.follow_repair(at, repair)
        {
            return;
        }
        for remedy in health.remedies() {
            self.run_remedy(remedy);
        }
        // The finding about a member with another secret asks for a rotation too.
        if self.nodes.iter().any(|node| self.refuses_secret(at, &node.id)) && health.state != State::NoPrimary
        {
            self.rotate_missed_hosts();
        }
    }

    /// Returns the status as the member with the newest member list shows it.
    pub(crate) fn read_status(&self) -> Option<Health> {
        let at = self.newest_member(|_| true)?;
        Some(self.diagnose(at, |cluster| cluster.health()))
    }

    /// Returns the member with the newest member list among these hosts.
    fn newest_member(&self, is_among: impl Fn(usize) -> bool) -> Option<usize> {
        let members = self.nodes.iter().filter(|node| is_among(node.at)).filter_map(|node| {
            let record = node.agent.as_ref().filter(|agent| !agent.hung)?.core().record();
            let config = record.config.as_ref().filter(|config| config.members.contains_key(&node.id))?;
            Some(((record.term, config.id.version), node.at))
        });
        members.max().map(|(_, at)| at)
    }

    /// Runs the diagnosis on the statuses that xenoncli gets on this host.
    pub(super) fn diagnose<T>(&self, at: usize, judge: impl FnOnce(&Cluster) -> T) -> T {
        let config = self.nodes[at].agent.as_ref().and_then(|agent| agent.core().config());
        let answers: Vec<(&NodeId, Result<NodeStatus, Silence>)> = config
            .iter()
            .flat_map(|config| config.members.keys())
            .map(|id| (id, self.answer_of(at, id)))
            .collect();
        let nodes = answers
            .iter()
            .map(|(id, status)| Node { id: id.as_str(), status: status.as_ref().map_err(Clone::clone) });
        judge(&Cluster::new(self.nodes[at].id.as_str(), nodes.collect()))
    }

    /// No partition hides a member from the operator.
    fn answer_of(&self, at: usize, id: &NodeId) -> Result<NodeStatus, Silence> {
        if self.refuses_secret(at, id) {
            return Err(Silence::WrongSecret);
        }
        let other = node_of(id.as_str()).filter(|other| !self.network.secrets_differ(at, *other));
        let agent = other.and_then(|other| self.nodes[other].agent.as_ref()).filter(|agent| !agent.hung);
        agent.map(|agent| agent.node.status()).ok_or(Silence::Timeout(Duration::from_secs(1)))
    }

    pub(super) fn run_remedy(&mut self, remedy: &Remedy) {
        let Some(at) = node_of(remedy.node.as_str()) else { return };
        match &remedy.command {
            Command::StartServer => self.command(at, Request::MysqlStart),
            Command::Enable => self.command(at, Request::RaftEnable),
            Command::Resume => self.command(at, Request::Resume),
            Command::EndMaintenance { .. } => self.command(at, Request::Maintenance { until_unix_ms: None }),
            Command::RebuildMe | Command::Rebuild { .. } => self.ask_rebuild(at),
            Command::RemoveMembers { nodes } => {
                self.command(at, Request::ClusterRemove { nodes: nodes.iter().map(NodeId::new).collect() });
            }
            // Agents cannot be started on a lost host, and `repair` takes the steps that bring a primary.
            _ => {}
        }
    }
}
