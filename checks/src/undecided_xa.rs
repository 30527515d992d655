//! S3 on MariaDB: a crash leaves XA branches undecided, and an operator ends them without logging.

use crate::cluster::{AutoActions, Cluster, Prelude};
use crate::model::Action;
use crate::state::{Node, State};
use stateright::Property;

/// The state of a server's XA branches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Branches {
    /// The branches have ended as the binary log says.
    Logged,
    /// The server can neither lead nor follow.
    Undecided,
    /// The server's rows may differ from those of every other server.
    EndedByHand,
}

/// n2 has undecided branches. After their end it may follow or campaign, and any agent may restart.
pub(crate) fn undecided_replica() -> Cluster {
    let cluster = Cluster::of_voters(3).once().restarts(1).beats(1).only_candidates(&[1]);
    cluster.then(vec![Action::LeaveXa(1)]).only_links(&[(0, 1), (1, 0)])
}

/// n2 leads with branches that were ended by hand, and has yet to say so. n3 may replace it at any time.
pub(crate) fn rival_of_a_decision() -> Cluster {
    let actions = vec![Action::LeaveXa(1), Action::EndXa(1), Action::CampaignNow(1)];
    let prelude =
        Prelude { actions, after_each: AutoActions::Nothing, then_settles: true, ..Prelude::default() };
    Cluster { prelude, ..Cluster::of_voters(3).once().terms(3).beats(1).only_candidates(&[2]) }
}

impl Cluster {
    pub(crate) fn set_branches(&self, state: &mut State, at: usize, branches: Branches) -> Option<()> {
        let mysqld = &mut state.node(at)?.mysqld;
        mysqld.close();
        mysqld.branches = branches;
        self.observe(state, at);
        Some(())
    }

    pub(crate) fn xa_properties(&self) -> Vec<Property<Cluster>> {
        let mut prelude = self.prelude.actions.iter().chain(&self.prelude.then);
        if !prelude.any(|action| matches!(action, Action::LeaveXa(_))) {
            return Vec::new();
        }
        vec![
            Property::always("S3 same rows", |_, state: &State| no_difference_is_forgotten(state)),
            Property::sometimes("a rebuild after XA", |_, state: &State| {
                state.nodes.iter().any(|node| awaits_rebuild(node))
            }),
        ]
    }
}

/// A node that has the config of an open leader has its rows too, unless one of their records says otherwise.
fn no_difference_is_forgotten(state: &State) -> bool {
    let mut leaders = state.nodes.iter().filter(|node| node.core.is_open_leader());
    leaders.all(|leader| {
        let others = state.nodes.iter().filter(|node| node.core.id() != leader.core.id());
        let mut followers = others.filter(|node| node.config_id() == leader.config_id());
        followers
            .all(|follower| awaits_rebuild(follower) || !has_forgotten(leader) && !has_forgotten(follower))
    })
}

fn has_forgotten(node: &Node) -> bool {
    node.mysqld.branches == Branches::EndedByHand && !node.record.undecided_xa
}

fn awaits_rebuild(node: &Node) -> bool {
    node.record.possible_loss.as_ref().is_some_and(|loss| loss.rows)
}
