//! The voter's side of an election: pre-votes (V1) and votes (V3, V5). Before a vote the server is *frozen*: it stops
//! receiving from older leaders and stops acknowledging commits.

use crate::candidate::Stage;
use crate::core::{Election, Out, Role};
use crate::effect::{Delay, Effect, Note};
use crate::event::Timer;
use crate::group::ConfigId;
use crate::ids::{NodeId, Term, Ticket};
use crate::message::{Message, Refusal};
use crate::position::Position;
use crate::rules::Rule;
use xenon_gtid::{GtidSet, Uuid};

/// A freeze in progress, and the vote requests that wait for it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Freezing {
    pub(crate) ticket: Ticket,
    /// The candidate's `server_uuid`. A receiver connected to that server keeps running.
    pub(crate) spare: Option<Uuid>,
    /// The waiting requests in order of arrival, all of the current term.
    pub(crate) requests: Vec<VoteRequest>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct VoteRequest {
    pub(crate) id: NodeId,
    pub(crate) config: ConfigId,
    pub(crate) position: Position,
    pub(crate) server_uuid: Option<Uuid>,
}

impl Election {
    /// V1: answers a pre-vote. The only state that changes is the list of deferred pre-votes.
    pub(crate) fn on_pre_vote(&mut self, from: NodeId, asked: Term, config: ConfigId, out: &mut Out) {
        if self.config().is_some_and(|mine| mine.id > config) {
            self.send_config(&from, out);
        }
        let refusal = self.pre_vote_refusal(&from, asked, config).or_else(|| self.doubtful());
        if let Some(Refusal::LeaderAlive { .. }) = refusal {
            // The sender timed out just before this node. Granting later saves it a whole timeout.
            self.deferred_pre_votes.insert(from.clone(), asked);
        }
        out.send(&from, Message::PreVoteReply { term: self.record.term, asked, refusal });
    }

    fn pre_vote_refusal(&self, from: &NodeId, asked: Term, config: ConfigId) -> Option<Refusal> {
        let Some(mine) = self.config() else { return Some(Refusal::NotVoter) };
        if asked <= self.record.term {
            return Some(Refusal::OldTerm);
        }
        if mine.id > config {
            return Some(Refusal::OldConfig { mine: mine.id });
        }
        if !self.is_voter() || !mine.is_voter(from) && mine.id == config {
            return Some(Refusal::NotVoter);
        }
        if self.awaits_site_confirmation() {
            return Some(Refusal::SiteUnconfirmed);
        }
        if let Role::Leader(leader) = &self.role
            && leader.suspended.is_none()
        {
            // Before its lease is over a leader is alive by definition; after it, it is a follower.
            return Some(Refusal::LeaderAlive { leader: self.id.clone() });
        }
        if self.just_started && self.record.vote.as_ref() != Some(from) {
            // A leader's lease may rest on an answer that was given before the restart.
            let leader = self.record.vote.clone().unwrap_or_else(|| self.id.clone());
            return Some(Refusal::LeaderAlive { leader });
        }
        match &self.leader {
            // The current leader may ask to resume its own leadership.
            Some(leader) if self.leader_fresh && leader.id != *from => {
                Some(Refusal::LeaderAlive { leader: leader.id.clone() })
            }
            _ => None,
        }
    }

    /// T has passed since the last heartbeat.
    pub(crate) fn on_leader_stale(&mut self, out: &mut Out) {
        let started = std::mem::take(&mut self.just_started);
        if !self.leader_fresh && !started {
            return;
        }
        let was_fresh = std::mem::take(&mut self.leader_fresh);
        if was_fresh && let Some(leader) = &self.leader {
            out.note(Note::LeaderLost { leader: leader.id.clone(), term: self.record.term });
        }
        let config = self.config().map(|config| config.id).unwrap_or_default();
        for (from, asked) in std::mem::take(&mut self.deferred_pre_votes) {
            if self.pre_vote_refusal(&from, asked, config).is_none() {
                let refusal = self.doubtful();
                out.send(&from, Message::PreVoteReply { term: self.record.term, asked, refusal });
            }
        }
    }

    /// V2: freezes early, while the candidate stops its own receiver. The vote request follows.
    pub(crate) fn on_freeze_request(
        &mut self,
        from: &NodeId,
        term: Term,
        config: ConfigId,
        spare: Option<Uuid>,
        out: &mut Out,
    ) {
        let is_quiesced = self.quiesced.as_ref().is_some_and(|(target, _)| target == from);
        if self.freezing.is_some()
            || is_quiesced
            || self.has_won(from, term)
            || self.vote_refusal(from, term, config).is_some()
        {
            return;
        }
        let ticket = self.ticket();
        self.freezing = Some(Freezing { ticket, spare, requests: Vec::new() });
        out.0.push(Effect::Freeze { ticket, spare });
    }

    /// V3: checks a request and starts the freeze. The term is already adopted, and is saved before any reply.
    pub(crate) fn on_vote(&mut self, request: VoteRequest, term: Term, out: &mut Out) {
        let from = request.id.clone();
        if self.has_won(&from, term) {
            return;
        }
        if let Some(refusal) = self.vote_refusal(&from, term, request.config) {
            return self.deny(&from, refusal, out);
        }
        if let Some(mine) = self.quiesced_for(&from) {
            return self.decide_vote(&from, &request.position, &mine, out);
        }
        if !self.rules.keep(Rule::FreezeBeforeVote) {
            // Mutant: votes from the last observation, with the receiver still running.
            let seen = self.position_hint().unwrap_or_default();
            return self.decide_vote(&from, &request.position, &seen, out);
        }
        // V3: confirm that the receiver has stopped, *then* read the position. Otherwise an event could arrive in
        // between, be acknowledged to the old primary, and be missing on the winner. A receiver connected to the
        // candidate may keep running: it takes nothing from older leaders and acknowledges only to the candidate.
        let spare = request.server_uuid;
        let mut requests = Vec::new();
        if let Some(mut freezing) = self.freezing.take() {
            freezing.requests.retain(|other| other.id != from);
            if freezing.spare.is_none() || freezing.spare == spare {
                freezing.requests.push(request);
                self.freezing = Some(freezing);
                return;
            }
            // The running freeze spares a receiver for a different candidate, so freeze again.
            requests = freezing.requests;
        }
        let spare = spare.filter(|_| requests.is_empty());
        requests.push(request);
        let ticket = self.ticket();
        self.freezing = Some(Freezing { ticket, spare, requests });
        out.0.push(Effect::Freeze { ticket, spare });
    }

    /// Detects a late or repeated request from the current leader. A freeze would disconnect this node from it.
    fn has_won(&self, from: &NodeId, term: Term) -> bool {
        term == self.record.term && self.leader.as_ref().is_some_and(|leader| leader.id == *from)
    }

    /// T1, V5: returns the final position if writes are closed and drained for a handover to this candidate.
    fn quiesced_for(&mut self, candidate: &NodeId) -> Option<Position> {
        let cluster = self.config()?.cluster;
        let (_, set) = self.quiesced.take_if(|(target, _)| target == candidate)?;
        if let Some(server) = &mut self.local.server {
            server.received = set.clone();
        }
        self.observe_first = false;
        self.frozen_in = self.record.term;
        Some(self.position_at(&set, &cluster))
    }

    fn vote_refusal(&self, from: &NodeId, term: Term, config: ConfigId) -> Option<Refusal> {
        let mine = self.config()?;
        if term < self.record.term {
            return Some(Refusal::OldTerm);
        }
        if self.rules.keep(Rule::RefuseOldConfig) && mine.id > config {
            return Some(Refusal::OldConfig { mine: mine.id });
        }
        let voters = self.is_voter() && (mine.is_voter(from) || mine.id != config);
        if !voters && self.rules.keep(Rule::OnlyVotersVote) {
            return Some(Refusal::NotVoter);
        }
        if self.awaits_site_confirmation() {
            return Some(Refusal::SiteUnconfirmed);
        }
        let had_data = self.record.server_uuid.is_some();
        if self.local.wish.as_ref().is_some_and(|wish| wish.witness) && !self.is_witness() && had_data {
            // The node may have had data and acknowledged commits before it was configured as a witness.
            let reason = "it is to be a witness, and its cluster does not know that yet".to_owned();
            return Some(Refusal::Unreadable { reason });
        }
        match &self.record.vote {
            Some(to) if to != from && self.rules.keep(Rule::OneVoteATerm) => {
                Some(Refusal::AlreadyVoted { to: to.clone() })
            }
            // A leader of this very term exists: the vote is settled, whatever the record says.
            _ if self.leader.as_ref().is_some_and(|leader| leader.id != *from) => {
                Some(Refusal::AlreadyVoted { to: self.leader.as_ref()?.id.clone() })
            }
            _ => None,
        }
    }

    /// Continues the campaign or decides the waiting votes, now that the server's position is fixed.
    pub(crate) fn on_frozen(&mut self, ticket: Ticket, result: Result<GtidSet, String>, out: &mut Out) {
        let Some(cluster) = self.config().map(|config| config.cluster) else { return };
        let is_current = self.freezing.as_ref().is_some_and(|freezing| freezing.ticket == ticket)
            || matches!(&self.role, Role::Candidate(candidate) if candidate.stage == Stage::Freezing { ticket });
        if is_current
            && self.local.server.is_none()
            && let Ok(received) = &result
        {
            self.compare_files(received, out);
        }
        if is_current && let (Ok(received), Some(server)) = (&result, &mut self.local.server) {
            // This set is exact: it cannot grow until the node follows a leader.
            server.received = received.clone();
            self.observe_first = false;
            self.frozen_in = self.record.term;
            // F2: a leader may be known by now, and commits may have drained into the binlog before the freeze.
            self.compare_with_leader(out);
        }
        let found_errant = match &result {
            Ok(received) if is_current => {
                self.check_marker(received, out) || self.declare_own_writes_errant(out)
            }
            _ => false,
        };
        if let Role::Candidate(candidate) = &self.role
            && candidate.stage == (Stage::Freezing { ticket })
        {
            if found_errant && let Some(why) = self.unfit_ignoring_priority() {
                self.role = Role::Follower;
                return out.note(Note::MayNotCampaign { why });
            }
            let position = result.map(|received| self.position_at(&received, &cluster));
            return self.campaign_at(position, None, out);
        }
        let Some(freezing) = self.freezing.take_if(|freezing| freezing.ticket == ticket) else { return };
        let position = result.map(|received| self.position_at(&self.may_be_acknowledged(received), &cluster));
        for VoteRequest { id: from, config, position: theirs, .. } in freezing.requests {
            match &position {
                // Check again, because the vote, leader or config may have changed during the freeze. The first
                // candidate that is recent enough gets the vote.
                Ok(mine) => match self.vote_refusal(&from, self.record.term, config) {
                    Some(refusal) => self.deny(&from, refusal, out),
                    None => {
                        if !self.is_recent_enough(&theirs, mine) {
                            self.resume_in_place_of(&from, config, out);
                        }
                        self.decide_vote(&from, &theirs, mine, out);
                    }
                },
                Err(reason) => self.deny(&from, Refusal::Unreadable { reason: reason.clone() }, out),
            }
        }
    }

    /// Abandons the freeze and refuses the waiting vote requests.
    pub(crate) fn abort_freeze(&mut self, why: &str, out: &mut Out) {
        let Some(freezing) = self.freezing.take() else { return };
        for request in freezing.requests {
            self.deny(&request.id, Refusal::Unreadable { reason: why.to_owned() }, out);
        }
    }

    fn decide_vote(&mut self, from: &NodeId, theirs: &Position, mine: &Position, out: &mut Out) {
        if !self.is_recent_enough(theirs, mine) {
            // V9: this node may be ahead only by errant transactions, which the candidate must neither wait for nor fetch.
            let is_checked = !self.has_missed_term_start(mine.marker);
            let can_campaign = is_checked && self.unfit_ignoring_priority().is_none();
            // V4: a position of a server that does not answer was read from its files. A rescue reads the files again.
            let dead = is_checked && self.local.server.is_none() && !self.local.stuck;
            let offers_logs = is_checked && self.offers_logs();
            let refusal = Refusal::Behind { mine: mine.clone(), can_campaign, dead, offers_logs };
            return self.deny(from, refusal, out);
        }
        if self.record.vote.as_ref() != Some(from) {
            self.record.vote = Some(from.clone());
            self.dirty = true;
        }
        if self.rules.keep(Rule::OthersWriteOn) {
            // T1: whoever wins the term after this node's may write before its own marker.
            self.led.take_if(|led| led.term + 1 == self.record.term && led.term == mine.marker);
        }
        let refusal = self.doubtful();
        out.send(from, Message::VoteReply { term: self.record.term, refusal });
        out.note(Note::VoteGranted { to: from.clone(), term: self.record.term });
        out.arm(Timer::Election, Delay::Election { rank: 1 });
    }

    /// L3: markers first, then data.
    fn is_recent_enough(&self, theirs: &Position, mine: &Position) -> bool {
        theirs.at_least_as_recent_as(mine)
            || !self.rules.keep(Rule::ComparePositions)
            || !self.rules.keep(Rule::CompareData) && theirs.marker == mine.marker
            || !self.rules.keep(Rule::CompareMarkers) && theirs.data.contains_set(&mine.data)
    }

    /// S3: returns the qualifier for a vote that counts only if all voters vote.
    fn doubtful(&self) -> Option<Refusal> {
        let possible_loss =
            self.record.possible_loss.as_ref().filter(|_| self.rules.keep(Rule::WeighPossibleLoss))?;
        Some(Refusal::Doubtful {
            reason: possible_loss.reason.clone(),
            lost_data: possible_loss.lost_data || self.files_lack_transactions,
        })
    }

    fn deny(&self, from: &NodeId, refusal: Refusal, out: &mut Out) {
        out.note(Note::VoteDenied { to: from.clone(), term: self.record.term, why: refusal.to_string() });
        if let Refusal::OldConfig { .. } = refusal {
            self.send_config(from, out);
        }
        out.send(from, Message::VoteReply { term: self.record.term, refusal: Some(refusal) });
    }

    /// C2: sends the config to a node that missed a change or its own removal, and would otherwise ask indefinitely. A
    /// new voter may also have missed its config. Without a leader only a candidate can send it, and may need that
    /// vote.
    pub(crate) fn send_config(&self, to: &NodeId, out: &mut Out) {
        if let Some(config) = self.config() {
            out.send(to, Message::Offer { config: config.clone() });
        }
    }
}
