//! W2: a candidate fetches missing transactions from the log files of a voter that cannot lead.
//!
//! A candidate may need one more vote from a node whose dead mysqld is ahead of it. It then fetches and applies the
//! difference, and campaigns again. Two voters always depend on this, because a commit may exist only on the primary
//! (C5); three or four do when another voter is down too. If a majority exists without the dead server, no acknowledged
//! commit is on its disk alone and no rescue is needed.
//!
//! The same applies to a running replica whose applier has failed or is delayed. Its relay log may hold the only
//! remaining copy of an acknowledged transaction.

use crate::candidate::{Candidate, Stage};
use crate::core::{Election, Out, Role};
use crate::effect::{Delay, Effect, Note};
use crate::event::Timer;
use crate::ids::{NodeId, Ticket};
use crate::message::Refusal;
use crate::position::Position;
use crate::rules::Rule;
use std::collections::BTreeSet;

/// The number of consecutive failures at which the backoff stops growing.
const BACKOFF_EXPONENT_MAX: u32 = 4;

/// The rescue state of one campaign.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct Rescue {
    /// The voters that refused their vote.
    refused: BTreeSet<NodeId>,
    donor: Option<Donor>,
    /// The other voters had time to answer.
    waited: bool,
    /// The ticket of the rescue under way.
    ticket: Option<Ticket>,
}

/// A voter that is ahead of the candidate and can send its logs.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Donor {
    id: NodeId,
    position: Position,
    /// The voter's mysqld is dead, so the voter may lead again after a restart.
    is_dead: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct RescueBackoff {
    failed: u32,
    /// Campaigns to skip before the next rescue, because a damaged or oversized tail would fail again.
    campaigns_to_skip: u32,
}

impl Rescue {
    pub(crate) fn has_refused(&self, id: &NodeId) -> bool {
        self.refused.contains(id)
    }

    pub(crate) fn refused(&mut self, from: &NodeId, refusal: &Refusal, position: &Position) {
        self.refused.insert(from.clone());
        if let Refusal::Behind { mine: theirs, dead, offers_logs, .. } = refusal
            && (*dead || *offers_logs)
            && !position.at_least_as_recent_as(theirs)
        {
            self.donor = Some(Donor { id: from.clone(), position: theirs.clone(), is_dead: *dead });
        }
    }
}

impl Election {
    /// Returns whether candidates may fetch transactions from the running server of this node. Logs with gaps are not
    /// offered, because a later marker would hide the gap on the candidate (S3).
    pub fn offers_logs(&self) -> bool {
        self.local.server.as_ref().is_some_and(|server| server.cannot_apply || self.backlog().is_some())
            && self.record.possible_loss.as_ref().is_none_or(|loss| !loss.holes && !loss.rows)
    }

    pub(crate) fn is_rescuing(&self) -> bool {
        matches!(&self.role, Role::Candidate(Candidate { stage: Stage::Voting { rescue, .. }, .. })
            if rescue.ticket.is_some())
    }

    /// Starts a rescue if one is needed. Runs after each vote reply.
    pub(crate) fn consider_rescue(&mut self, out: &mut Out) {
        let Some(config) = self.record.config.as_ref() else { return };
        let Role::Candidate(Candidate {
            stage: Stage::Voting { position, granted, doubtful, rescue, unfrozen },
            nominated,
        }) = &mut self.role
        else {
            return;
        };
        let Some(Donor { id: from, position: theirs, is_dead }) = &rescue.donor else { return };
        // MariaDB resumes by position, so the other node would never receive what precedes the rescued transactions here.
        let is_mariadb = self.local.server.as_ref().is_some_and(|server| server.waits_for_one);
        // A harmless transaction counts, too: it has taken the number of the first rescued one.
        if is_mariadb && !theirs.data.contains_set(&position.data.subtract(&position.errant)) {
            return;
        }
        // T1: a candidate with a running receiver first freezes and requests votes again.
        if unfrozen.is_some() || rescue.ticket.is_some() {
            return;
        }
        // A later leader may lack what only the dead server and this node would have, so the cluster waits for that server.
        if *is_dead && config.can_elect_without_two() {
            return;
        }
        if granted.len() + doubtful.len() + 1 < config.majority() {
            return;
        }
        let is_pending = |id: &&NodeId| {
            !granted.contains(*id) && !doubtful.contains_key(*id) && !rescue.refused.contains(*id)
        };
        if !rescue.waited && config.voters().any(|id| is_pending(&id)) {
            // The outstanding votes will probably elect this node without a rescue.
            return out.arm(Timer::Rescue, Delay::Heartbeat);
        }
        if let Some(left) = self.rescue_backoff.campaigns_to_skip.checked_sub(1) {
            self.rescue_backoff.campaigns_to_skip = left;
            // Skip the rescue for this whole campaign.
            rescue.donor = None;
            return;
        }
        let (from, lacks) = (from.clone(), position.lacks(theirs));
        if !self.rules.keep(Rule::ApplyRescued) {
            // Mutant: what is about to be fetched counts already.
            let believed = Position {
                marker: theirs.marker,
                data: position.data.union(&theirs.data),
                ..position.clone()
            };
            let nominated = *nominated;
            self.adopt_term(self.record.term + 1, "mutant", out);
            self.record.vote = Some(self.id.clone());
            let ticket = self.ticket();
            self.role = Role::Candidate(Candidate { stage: Stage::Freezing { ticket }, nominated });
            return self.campaign_at(Ok(believed), None, out);
        }
        self.last_ticket += 1;
        let ticket = Ticket(self.last_ticket);
        rescue.ticket = Some(ticket);
        out.note(Note::Rescuing { from: from.clone(), transactions: lacks.counted() });
        out.0.push(Effect::Rescue { ticket, from, lacks });
    }

    pub(crate) fn on_rescue_timer(&mut self, out: &mut Out) {
        if let Role::Candidate(Candidate { stage: Stage::Voting { rescue, .. }, .. }) = &mut self.role {
            rescue.waited = true;
            self.consider_rescue(out);
        }
    }

    /// Campaigns again or backs off. The next freeze reads the new position; it is never computed.
    pub(crate) fn on_rescued(&mut self, ticket: Ticket, result: Result<(), String>, out: &mut Out) {
        let Role::Candidate(Candidate { stage: Stage::Voting { rescue, .. }, nominated }) = &self.role else {
            return self.on_fetched(ticket, result, out);
        };
        let Some(Donor { id: from, .. }) = rescue.donor.clone().filter(|_| rescue.ticket == Some(ticket))
        else {
            return;
        };
        let nominated = *nominated;
        self.role = Role::Follower;
        out.note(Note::Rescued { from: from.clone(), result: result.clone() });
        match result {
            Ok(()) => {
                self.rescue_backoff = RescueBackoff::default();
                self.campaign(format!("the transactions rescued from {from} are applied"), nominated, out);
            }
            Err(_) => {
                let failed = self.rescue_backoff.failed.saturating_add(1);
                let campaigns_to_skip = (1 << failed.min(BACKOFF_EXPONENT_MAX)) - 1;
                self.rescue_backoff = RescueBackoff { failed, campaigns_to_skip };
                out.arm(Timer::Election, Delay::Election { rank: 1 });
            }
        }
    }
}
