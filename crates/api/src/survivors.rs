//! Predicts an election among the members that answer.

use crate::SurvivorFacts;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use xenon_election::{NodeId, Position, PossibleLoss};

/// The members of a cluster without a leader.
#[derive(Debug)]
pub struct Survivors<'a> {
    /// All voters, including those that do not answer, with their priorities.
    pub voters: BTreeMap<&'a NodeId, u32>,
    /// The members that answer.
    pub facts: BTreeMap<&'a NodeId, &'a SurvivorFacts>,
}

impl<'a> Survivors<'a> {
    /// Returns whether a leader can be elected without an operator. A server that is down is expected to return.
    pub fn can_elect(&self) -> bool {
        let may_campaign = |facts: &SurvivorFacts| {
            let is_fit = |position: &Position| position.errant.is_empty() && facts.unfit.is_none();
            !facts.is_witness && facts.incomplete.is_none() && facts.position.as_ref().is_none_or(is_fit)
        };
        let candidates = || self.answering_voters().filter(|(_, facts)| may_campaign(facts));
        // V8: a node of priority 0 campaigns only when another candidate asks it to.
        candidates().any(|(id, _)| self.voters.get(id) != Some(&0))
            && candidates().any(|(id, _)| self.would_win(id))
    }

    /// Returns the delayed replica that would be elected if its delay ended.
    pub fn elected_without_delay(&self) -> Option<&'a NodeId> {
        let delayed =
            self.answering_voters().filter(|(_, facts)| facts.delay_s.is_some() && facts.is_sound());
        let winners = delayed.filter(|(id, _)| self.voters.get(id) != Some(&0) && self.would_win(id));
        winners.map(|(id, _)| id).min_by_key(|id| Reverse(self.voters.get(id)))
    }

    /// Returns whether this node would get enough votes if it campaigned (V3, V6, S3).
    pub fn would_win(&self, candidate: &NodeId) -> bool {
        let position = self.facts.get(candidate).and_then(|facts| facts.position.as_ref());
        let grants = |voter: &&SurvivorFacts| {
            position.zip(voter.position.as_ref()).is_none_or(|(own, other)| own.at_least_as_recent_as(other))
        };
        let votes = || self.answering_voters().map(|(_, facts)| facts).filter(grants);
        let certain = votes().filter(|facts| !facts.is_in_doubt).count();
        let last_term = self.facts.values().map(|facts| facts.config.term).max();
        let led_last =
            self.facts.get(candidate).is_some_and(|own| own.led_last && Some(own.config.term) == last_term);
        self.voters.contains_key(candidate)
            && (led_last || !self.too_many_lost_data())
            && (certain > self.voters.len() / 2 || votes().count() == self.voters.len())
    }

    /// S3: returns whether acknowledged transactions may be on no voter any more.
    pub fn too_many_lost_data(&self) -> bool {
        self.answering_voters().filter(|(_, facts)| facts.has_lost_data).count()
            >= PossibleLoss::fewest_holders(self.voters.len())
    }

    /// Returns the soundest of the most recent nodes, and `preferred` among equals.
    pub fn best(&self, preferred: Option<&NodeId>) -> Option<&'a NodeId> {
        let most_recent =
            || self.positions().filter(|(_, facts, position)| self.is_most_recent(facts, position));
        let has_diverged = most_recent().any(|(.., position)| self.diverged_from(position).next().is_some());
        let best = most_recent().max_by_key(|(id, facts, position)| {
            // A replica whose own writes have stopped its applier does not recover, so it is better to remove it.
            let is_stuck = has_diverged && !facts.is_fit_without_delay();
            let cost = (is_stuck, self.diverged_from(position).count());
            let soundness = (
                facts.incomplete.is_none(),
                facts.unfit.is_none(),
                facts.is_fit_without_delay(),
                facts.repair.is_some(),
                position.errant.is_empty(),
            );
            (Reverse(cost), soundness, self.voters.get(id), Some(*id) == preferred, Reverse(*id))
        });
        best.map(|(id, ..)| id)
    }

    /// Returns whether no member has a transaction of a primary that this position lacks.
    pub fn is_most_recent(&self, candidate: &SurvivorFacts, position: &Position) -> bool {
        self.positions().all(|(_, facts, other)| self.covers((candidate, position), (facts, other)))
    }

    /// Returns whether the first member has every transaction that the second one has received from a primary.
    pub(crate) fn covers(
        &self,
        (candidate, position): (&SurvivorFacts, &Position),
        (facts, other): (&SurvivorFacts, &Position),
    ) -> bool {
        if other.marker == position.marker && self.was_only_writer(candidate, facts, other) {
            return true;
        }
        // Writes on a replica are errant, even if no leader was left to notice them.
        let mut replicated = other.clone();
        if let Some(own) = facts.replica_uuid {
            replicated.data = other.data.without_uuid(&own);
        }
        // S3: the marker of a node with holes proves nothing, so only the transactions are compared.
        if candidate.has_holes && position.marker > other.marker
            || facts.has_holes && position.marker < other.marker
        {
            return position.lacks(&replicated).is_empty();
        }
        position.at_least_as_recent_as(&replicated)
    }

    /// Returns whether `replica` has seen the candidate lead with the marker at `position`, on MariaDB. Only the leader writes
    /// behind a marker there, so whatever the candidate lacks was written on a replica.
    fn was_only_writer(
        &self,
        candidate: &SurvivorFacts,
        replica: &SurvivorFacts,
        position: &Position,
    ) -> bool {
        let Some(primary) = &replica.primary else { return false };
        let is_candidate = self.facts.get(&primary.node).is_some_and(|facts| std::ptr::eq(*facts, candidate));
        let term = primary.received.as_ref().and_then(xenon_gtid::mariadb::last_term);
        is_candidate && !candidate.is_in_doubt && term == Some(position.marker)
    }

    /// Returns the members that would refuse to vote for this position.
    pub fn diverged_from(&self, position: &Position) -> impl Iterator<Item = &'a NodeId> {
        self.positions().filter(|(.., other)| !position.at_least_as_recent_as(other)).map(|(id, ..)| id)
    }

    /// S4: returns the voters that answer but cannot vote, because they have no record.
    pub fn blank_voters(&self) -> Vec<NodeId> {
        self.voters.keys().copied().filter(|id| self.is_blank(id)).cloned().collect()
    }

    fn is_blank(&self, id: &NodeId) -> bool {
        self.facts.get(id).is_some_and(|facts| facts.cluster.is_none() && facts.term == 0)
            && self.facts.values().any(|facts| facts.config.term > 0)
    }

    fn answering_voters(&self) -> impl Iterator<Item = (&'a NodeId, &'a SurvivorFacts)> {
        let with_record = self.voters.keys().filter(|id| !self.is_blank(id));
        with_record.filter_map(|id| Some((*id, *self.facts.get(id)?)))
    }

    pub(crate) fn positions(&self) -> impl Iterator<Item = (&'a NodeId, &'a SurvivorFacts, &'a Position)> {
        // While a majority answers, a member that neither votes nor can lead, such as an idle node, must not block the choice.
        let answering = self.voters.keys().filter(|id| self.facts.contains_key(*id));
        let has_majority = answering.count() > self.voters.len() / 2;
        let with_data = self.facts.iter().filter(move |(id, facts)| {
            let is_bystander = has_majority && facts.fault().is_some() && !self.voters.contains_key(*id);
            !facts.is_witness && !is_bystander
        });
        with_data.filter_map(|(id, facts)| Some((*id, *facts, facts.position.as_ref()?)))
    }
}
