//! L7: what the agents' logins to each other's servers mean for handovers.

use crate::core::{Election, Role};
use crate::event::Unproved;
use crate::ids::NodeId;
use crate::leader::Leader;
use crate::message::Report;

impl Election {
    /// Returns whether logins to a member's server keep failing, so that it could get no replica.
    pub(crate) fn fails_logins(&self, id: &NodeId) -> bool {
        self.local.unproved.get(id).is_some_and(|unproved| *unproved != Unproved::Unknown)
    }

    pub(crate) fn finds_primary_closed(&self) -> bool {
        self.followed().is_some_and(|(id, _)| self.local.unproved.get(id) == Some(&Unproved::Closed))
    }

    /// The condition for every handover that no operator has asked for. The member itself remembers its failures, so
    /// they outlive this term.
    pub(crate) fn is_proved_usable(&self, leader: &Leader, id: &NodeId) -> bool {
        let has_failed = leader.peers.get(id).is_none_or(|peer| peer.report.failures > 0);
        !has_failed && !self.local.unproved.contains_key(id)
    }

    /// Returns whether a member could lead, and is not known to fail logins.
    pub fn has_usable_successor(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        self.fit_peers(leader).any(|(id, _)| !self.fails_logins(id))
    }

    /// Returns the reports of the other voters that this leader hears, and whose servers answer.
    pub fn serving_voters(&self) -> Vec<(&NodeId, &Report)> {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else { return Vec::new() };
        let heard = config.data_voters().filter(|id| leader.hears(id));
        let reports = heard.filter_map(|id| Some((id, &leader.peers.get(id)?.report)));
        reports.filter(|(_, report)| report.position.is_some()).collect()
    }

    /// Returns the member that should take over because no voter can connect to this leader's server.
    pub fn replacement_of_closed_primary(&self) -> Option<NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        if !self.serving_voters().iter().all(|(_, report)| report.primary_closed) {
            return None;
        }
        self.succession(leader).into_iter().find(|id| self.is_proved_usable(leader, id))
    }
}
