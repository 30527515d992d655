//! C6: the permanent loss of a quorum, and `force-majority`.
//!
//! The real agent checks that too many members are unreachable; the model uses the actual state. The command may run on
//! any survivor, because the most recent one is elected anyway.

use crate::agent_rules::AgentRule;
use crate::cluster::Cluster;
use crate::state::{Node, State, index};
use xenon_election::{Event, NodeId, PossibleLoss, Request, Timer};

impl Cluster {
    /// Loses the nodes. Transactions that no survivor has are exempt from the invariants.
    pub(crate) fn lose_hosts(&self, state: &mut State) -> Option<()> {
        state.spent.losses += 1;
        for at in &self.losable {
            let node = state.node(*at)?;
            node.is_lost = true;
            // If the node returns, its server starts read-only (L5).
            node.mysqld.close();
        }
        let is_left = |node: &Node| !node.is_lost;
        let State { nodes, history, network, .. } = state;
        history
            .acknowledged
            .retain(|(_, item)| nodes.iter().any(|node| is_left(node) && node.mysqld.has(*item)));
        network.forget_to(&self.losable);
        Some(())
    }

    /// Returns whether this node's config has lost its quorum, and the bounds allow `force-majority`.
    pub(crate) fn may_force(&self, node: &Node, state: &State) -> bool {
        let Some(config) = node.core.record().config.as_ref() else { return false };
        let left = config.voters().filter(|id| !is_lost(state, id) && !is_blank(state, id)).count();
        state.spent.forces < self.bounds.forces && left < config.majority()
    }

    pub(crate) fn force_majority(&self, state: &mut State, at: usize) -> Option<()> {
        state.spent.forces += 1;
        // Expire the leader contact and the lease, because `Elections::CampaignNow` does not model those timers.
        self.step(state, at, Event::Timer(Timer::LeaderFresh));
        self.step(state, at, Event::Timer(Timer::Lease));
        let record = state.nodes.get(at)?.core.record();
        let members = record.config.as_ref()?.members.keys();
        let lost = members.filter(|id| is_lost(state, id)).cloned().collect();
        let blank: Vec<_> =
            record.config.as_ref()?.voters().filter(|id| is_blank(state, id)).cloned().collect();
        let term =
            if self.agent_rules.keep(AgentRule::ForceLaterTerm) { self.forced_term() } else { record.term };
        let repair = record.possible_loss.as_ref().is_some_and(PossibleLoss::hides_differences)
            && self.agent_rules.keep(AgentRule::RepairLostRows);
        // The operator accepts the loss of the rows that the chosen node lacks.
        let rowless = &state.nodes.get(at)?.mysqld.rowless;
        state.history.acknowledged.retain(|(_, item)| !rowless.contains(item));
        if !blank.is_empty() {
            // The operator accepts the loss of the transactions that were only on the lost volumes.
            let State { nodes, history, .. } = state;
            history.acknowledged.retain(|(_, item)| nodes.iter().any(|node| node.mysqld.has(*item)));
        }
        let site_voters = self.site_voters(state, at);
        self.step(
            state,
            at,
            Event::Request(Request::ForceMajority { lost, blank, site_voters, term, repair }),
        );
        Some(())
    }
}

/// C6.24: every member that knows of the forced election of a node without some rows awaits its rebuild.
pub(crate) fn others_await_a_rebuild(state: &State) -> bool {
    let forced_in = |node: &Node| node.core.config()?.forced_in();
    state.history.leaders.iter().all(|(term, (leader, _))| {
        let lacks_rows = state.nodes.get(*leader).is_some_and(|node| !node.mysqld.rowless.is_empty());
        let is_trusted = |at: usize, node: &Node| {
            let is_member =
                node.core.config().is_some_and(|config| config.members.contains_key(node.core.id()));
            let knows_election = forced_in(node).is_some_and(|forced| forced < *term);
            let awaits_rebuild = node.core.record().possible_loss.as_ref().is_some_and(|loss| loss.rows);
            at != *leader && is_member && knows_election && !awaits_rebuild
        };
        !lacks_rows || !state.nodes.iter().enumerate().any(|(at, node)| is_trusted(at, node))
    })
}

fn is_lost(state: &State, id: &NodeId) -> bool {
    index(id).and_then(|at| state.nodes.get(at)).is_some_and(|node| node.is_lost)
}

fn is_blank(state: &State, id: &NodeId) -> bool {
    index(id).is_some_and(|at| state.is_blank(at))
}
