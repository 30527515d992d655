//! C10: a planned change of voters never leaves the cluster weaker than both its start and its end.
//!
//! A voter therefore goes only after its replacement has come. Usually the replacement simply votes, and W rises. That is
//! impossible if the server waits for only one acknowledgement (L4), or if the replacement is a witness. The two voters are
//! then *exchanged* in a config of four, whose *extra voter* does not acknowledge. Commits are on two of the other three,
//! which is safe in that config and in the config of those three alone.

use crate::core::{Election, Out, Role};
use crate::group::{GroupConfig, Standing};
use crate::ids::NodeId;
use crate::leader::Leader;
use crate::reconfigure::Change;
use crate::rules::Rule;

/// Heartbeat rounds (ten seconds) in which a new leader waits for learners that are still changing their source.
const ROUNDS_TO_RECONNECT: u64 = 50;

/// The warning for a witness that has to go before its replacement comes.
pub const SECOND_WITNESS_WARNING: &str = "for a few seconds only two members vote, and the loss of a host can then stop \
    writes. Two witnesses cannot vote at the same time";

/// Returns how many more hosts may be lost, if `working` of `voters` voters work.
pub(crate) fn losses_survived(voters: usize, working: usize) -> usize {
    working.saturating_sub(voters / 2 + 1)
}

impl GroupConfig {
    /// Returns whether a member is the extra voter of an exchange.
    pub fn is_extra_voter(&self, id: &NodeId) -> bool {
        self.extra_voter.as_ref() == Some(id)
    }

    /// Returns the voters on which commits rely: all but the extra voter.
    pub fn regular_voters(&self) -> impl Iterator<Item = &NodeId> {
        self.voters().filter(|id| !self.is_extra_voter(id))
    }

    /// C1: returns how many regular voters must have the earlier transactions before the voters change.
    pub fn regular_majority(&self) -> usize {
        self.regular_voters().count() / 2 + 1
    }

    /// With two voting witnesses, the loss of either server would leave the other one without an acknowledgement.
    fn would_be_second_witness(&self, id: &NodeId) -> bool {
        self.is_witness(id) && self.has_witness()
    }

    fn with_standing(&self, id: &NodeId, standing: Standing) -> GroupConfig {
        let mut next = self.clone();
        next.members.entry(id.clone()).and_modify(|member| member.standing = standing);
        next
    }
}

impl Election {
    /// Returns the change itself if it keeps the fault tolerance. Otherwise returns the arrival of a replacement, or
    /// `None` while that catches up.
    pub(crate) fn keep_tolerance(
        &self,
        leader: &Leader,
        config: &GroupConfig,
        change: Change,
    ) -> Option<Change> {
        let Some(going) = config.voters().find(|id| !change.next.is_voter(id)) else { return Some(change) };
        let left = self.tolerance(leader, change.next.voters());
        if left >= self.tolerance(leader, config.voters()) || !self.rules.keep(Rule::ReplacementFirst) {
            return Some(change);
        }
        let staying: Vec<&NodeId> =
            change.next.voters().filter(|id| !self.must_go(leader, config, id)).collect();
        let coming = self.coming_voters(leader, config, &staying);
        if let Some(ready) = coming.iter().find(|id| self.is_ready_replacement(leader, config, id)) {
            return Some(self.arrival(config, ready, going).unwrap_or(change));
        }
        let at_the_end = self.tolerance(leader, staying.into_iter().chain(coming));
        (left >= at_the_end).then_some(change)
    }

    /// Returns whether the removal of these voters leaves two of them until a new witness votes.
    pub(crate) fn removal_opens_window(&self, going: &[NodeId]) -> bool {
        let (Some(config), Role::Leader(leader)) = (self.config(), &self.role) else { return false };
        let staying: Vec<&NodeId> = config.voters().filter(|id| !going.contains(id)).collect();
        let coming = self.coming_voters(leader, config, &staying);
        let at_the_end = self.tolerance(leader, staying.iter().chain(&coming).copied());
        if at_the_end == 0 || self.tolerance(leader, config.voters()) == 0 {
            return false;
        }
        let exchanged = coming.into_iter().find(|id| self.needs_exchange(config, id));
        exchanged.is_some_and(|id| config.would_be_second_witness(id))
    }

    /// Returns how many more hosts these voters can lose.
    pub(crate) fn tolerance<'a>(&self, leader: &Leader, voters: impl Iterator<Item = &'a NodeId>) -> usize {
        let voters: Vec<&NodeId> = voters.collect();
        let working = voters.iter().filter(|id| !self.is_out_of_service(leader, id)).count();
        losses_survived(voters.len(), working)
    }

    /// Returns whether a voter is to lose its vote, now or after its handover.
    fn must_go(&self, leader: &Leader, config: &GroupConfig, id: &NodeId) -> bool {
        leader.to_leave.contains(id)
            || config.is_remote(id)
            || self.wishes_to_be_idle(leader, id)
            || self.witness_wish(leader, id) != config.is_witness(id)
    }

    /// Returns the learners that will soon vote beside the `staying` voters.
    fn coming_voters<'a>(
        &self,
        leader: &Leader,
        config: &'a GroupConfig,
        staying: &[&NodeId],
    ) -> Vec<&'a NodeId> {
        let will_vote = |id: &&NodeId| {
            config.standing(id) == Some(Standing::Joining)
                && self.may_vote_in_its_site(leader, config, id)
                && !self.wishes_to_be_idle(leader, id)
                && !self.is_out_of_service(leader, id)
        };
        let learners = config.members.keys().filter(will_vote);
        let (witnesses, mut coming): (Vec<_>, Vec<_>) = learners.partition(|id| config.is_witness(id));
        coming.retain(|id| self.is_catching_up(leader, config, id));
        // C5: a witness votes only beside two servers.
        if staying.len() + coming.len() == 2 && staying.iter().all(|id| !config.is_witness(id)) {
            coming.extend(witnesses.first());
        }
        coming
    }

    /// Returns whether a learner is worth waiting for. An operator's removal waits only moments, so that a learner which
    /// never catches up cannot block it. A move can be reversed instead.
    fn is_catching_up(&self, leader: &Leader, config: &GroupConfig, id: &NodeId) -> bool {
        // A new leader has yet to hear this learner.
        let Some(peer) = leader.peers.get(id) else { return true };
        let is_patient = config.is_moving() || leader.round <= ROUNDS_TO_RECONNECT;
        is_patient && peer.report.sound
            || self.is_ready_to_vote(leader, config, id)
            || self.has_applied_history(leader, id)
    }

    fn is_ready_replacement(&self, leader: &Leader, config: &GroupConfig, id: &NodeId) -> bool {
        if !config.is_witness(id) {
            return self.has_applied_history(leader, id);
        }
        // A witness is the last to come, because it would have to go again when another server arrives.
        let servers_that_stay = config.data_voters().filter(|id| !self.must_go(leader, config, id)).count();
        leader.hears(id) && servers_that_stay == 2
    }

    /// Returns the config in which the replacement votes. Returns `None` if `going` must make room first.
    fn arrival(&self, config: &GroupConfig, id: &NodeId, going: &NodeId) -> Option<Change> {
        let mut next = config.with_standing(id, Standing::Voter);
        if !self.needs_exchange(config, id) {
            return Some(Change::new(next, format!("{id} has caught up and votes now")));
        }
        if config.voters().count() != 3 || config.would_be_second_witness(id) {
            return None;
        }
        next.extra_voter = Some(id.clone());
        Some(Change::new(next, format!("{id} votes now, and will take the place of {going}")))
    }

    fn needs_exchange(&self, config: &GroupConfig, id: &NodeId) -> bool {
        config.is_witness(id) || !self.may_become_voter(config, id)
    }

    /// Returns the voter with whose departure an exchange ends. One that is out of service goes first. If no voter has
    /// to go, as after a failover that has dropped a removal, the exchange is undone.
    fn voter_to_exchange<'a>(&self, leader: &Leader, config: &'a GroupConfig) -> Option<&'a NodeId> {
        config.voters().filter(|id| **id != self.id).min_by_key(|id| {
            (
                !self.is_out_of_service(leader, id),
                !self.must_go(leader, config, id),
                !config.is_extra_voter(id),
                self.reports_acknowledging(leader, id),
            )
        })
    }

    /// Makes the voter that goes the extra one, and returns whether the config has changed. The config must be settled.
    /// Any three of the four voters then include one of any two servers, so this needs no carry-over and no open leader.
    pub(crate) fn choose_extra_voter(&mut self, out: &mut Out) -> bool {
        let (Some(config), Role::Leader(leader)) = (self.config(), &self.role) else { return false };
        if config.extra_voter.is_none() {
            return false;
        }
        let Some(going) = self.voter_to_exchange(leader, config) else { return false };
        // The marker or the last commits may be waiting for an acknowledgement in place of that voter's.
        let is_urgent = self.is_out_of_service(leader, going);
        if config.is_extra_voter(going) || !is_urgent && (!leader.open || leader.handover.is_some()) {
            return false;
        }
        let (extra, what) = if !is_urgent && self.commits_depend_on(leader, config, going) {
            // The leader acknowledges nothing anyway, so all others do.
            (&self.id, format!("{going} acknowledges commits until another voter does"))
        } else {
            (going, format!("{going} stops acknowledging commits, and is about to lose its vote"))
        };
        if config.is_extra_voter(extra) {
            return false;
        }
        let next = GroupConfig { extra_voter: Some(extra.clone()), ..config.clone() };
        self.change_config(next, &what, out);
        true
    }

    /// Returns the change that ends an exchange. C1 and L4 have made sure that no commit relies on the extra voter.
    pub(crate) fn end_exchange(&self, leader: &Leader, config: &GroupConfig) -> Option<Change> {
        let going = self.voter_to_exchange(leader, config).filter(|id| config.is_extra_voter(id))?;
        // The next change makes a learner idle or a standby member, if it has to be one.
        let standing = if leader.to_leave.contains(going) { Standing::Leaving } else { Standing::Joining };
        let next = GroupConfig { extra_voter: None, ..config.with_standing(going, standing) };
        Some(Change::new(next, format!("{going} no longer votes")))
    }

    /// Returns whether this leader is the extra voter, and must not begin its promotion yet. Until its config is settled,
    /// the other three could elect a leader among themselves that lacks a commit which one of them has acknowledged.
    pub(crate) fn awaits_settled_exchange(&self, leader: &Leader, config: &GroupConfig) -> bool {
        config.is_extra_voter(&self.id)
            && !leader.open
            && !self.has_quorum(leader)
            && self.rules.keep(Rule::ExtraVoterLeadsLate)
    }
}
