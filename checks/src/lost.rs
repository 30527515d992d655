//! C6: a majority is gone for good, and operators let those that are left go on.
//!
//! That the lost do not answer, and that they are too many, is looked at by the agent of the node that is asked; here
//! it is what is true. Which node is asked does not matter: the one with the most is elected in any case.

use crate::cluster::Cluster;
use crate::duties::Duty;
use crate::state::{Node, State, index};
use xenon_election::{Event, NodeId, Request, Timer};

impl Cluster {
    /// What nobody has who is left, nobody is asked for afterwards.
    pub(crate) fn be_lost(&self, state: &mut State) -> Option<()> {
        state.spent.losses += 1;
        for at in &self.mortal {
            let node = state.node(*at)?;
            node.is_lost = true;
            // Should it come back, its server begins read-only (L5).
            node.mysqld.close();
        }
        let is_left = |node: &Node| !node.is_lost;
        let State { nodes, history, network, .. } = state;
        history
            .acknowledged
            .retain(|(_, item)| nodes.iter().any(|node| is_left(node) && node.mysqld.has(*item)));
        network.forget_to(&self.mortal);
        Some(())
    }

    /// No majority of the voters that this node knows is left.
    pub(crate) fn may_force(&self, node: &Node, state: &State) -> bool {
        let Some(config) = node.core.record().config.as_ref() else { return false };
        let left = config.voters().filter(|id| !is_lost(state, id)).count();
        state.spent.forces < self.bounds.forces && left < config.majority()
    }

    pub(crate) fn force_majority(&self, state: &mut State, at: usize) -> Option<()> {
        state.spent.forces += 1;
        // Nobody is heard, and no majority: where any node may stand at any moment no timer says so.
        self.step(state, at, Event::Timer(Timer::LeaderFresh));
        self.step(state, at, Event::Timer(Timer::Lease));
        let record = state.nodes.get(at)?.core.record();
        let members = record.config.as_ref()?.members.keys();
        let lost = members.filter(|id| is_lost(state, id)).cloned().collect();
        let term = if self.duties.keep(Duty::GoOnInLaterTerm) { self.forced_term() } else { record.term };
        self.step(state, at, Event::Request(Request::ForceMajority { lost, term, repair: false }));
        Some(())
    }
}

fn is_lost(state: &State, id: &NodeId) -> bool {
    index(id).and_then(|at| state.nodes.get(at)).is_some_and(|node| node.is_lost)
}
