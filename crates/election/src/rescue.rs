//! W2: a candidate fetches missing transactions from the log files of a voter that cannot lead.
//!
//! A candidate that lacks nothing but the vote of a node whose mysqld is dead, and is refused it because that server
//! has more, fetches what it lacks, applies it, and campaigns again with the position that it reads then. Two voters
//! are always in this case (C5: what is acknowledged to a client may be on the primary only), three and four when
//! another one is gone, too. With a majority without the dead one nothing that was acknowledged to a client is on its
//! disk alone, and nobody waits for it.
//!
//! The same applies to a running replica whose applier has failed or is delayed. Its relay log may hold the only
//! remaining copy of an acknowledged transaction.

use crate::candidate::{Candidate, Stage};
use crate::core::{Election, Out, Role};
use crate::effect::{Delay, Effect, Note};
use crate::event::Timer;
use crate::group::GroupConfig;
use crate::ids::{NodeId, Ticket};
use crate::message::Refusal;
use crate::position::Position;
use crate::rules::Rule;
use std::collections::BTreeSet;

/// After so many failures in a row the pauses grow no further.
const LONGEST_PAUSE: u32 = 4;

/// What a candidate knows of those that did not give their vote.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct Rescue {
    /// The voters that have answered, and not with a vote.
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

/// How rescues have gone lately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct Rescues {
    failed: u32,
    /// A tail that is damaged or too large stays so: it is not asked for with every candidacy.
    let_pass: u32,
}

impl Rescue {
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

    /// After each answer to a request for votes.
    pub(crate) fn consider_rescue(&mut self, out: &mut Out) {
        let Some(config) = self.record.config.as_ref() else { return };
        let Role::Candidate(Candidate {
            stage: Stage::Voting { position, granted, doubtful, rescue, unfrozen },
            told,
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
        // T1: with a receiver that still runs it freezes first, and asks again.
        if unfrozen.is_some() || rescue.ticket.is_some() || *is_dead && !worth_a_rescue(config) {
            return;
        }
        if granted.len() + doubtful.len() + 1 < config.majority() {
            return;
        }
        let answered =
            |id: &&NodeId| !granted.contains(*id) && !doubtful.contains(*id) && !rescue.refused.contains(*id);
        if !rescue.waited && config.voters().any(|id| answered(&id)) {
            // Without it nobody would wait: most likely the others elect this node in a moment.
            return out.arm(Timer::Rescue, Delay::Heartbeat);
        }
        if let Some(left) = self.rescues.let_pass.checked_sub(1) {
            self.rescues.let_pass = left;
            // Not again within this candidacy.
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
            let told = *told;
            self.adopt_term(self.record.term + 1, "mutant", out);
            self.record.vote = Some(self.id.clone());
            let ticket = self.ticket();
            self.role = Role::Candidate(Candidate { stage: Stage::Freezing { ticket }, told });
            return self.campaign_at(Ok(believed), None, out);
        }
        self.last_ticket += 1;
        let ticket = Ticket(self.last_ticket);
        rescue.ticket = Some(ticket);
        out.note(Note::Rescuing { from: from.clone(), transactions: lacks.count() });
        out.0.push(Effect::Rescue { ticket, from, lacks });
    }

    pub(crate) fn on_rescue_timer(&mut self, out: &mut Out) {
        if let Role::Candidate(Candidate { stage: Stage::Voting { rescue, .. }, .. }) = &mut self.role {
            rescue.waited = true;
            self.consider_rescue(out);
        }
    }

    /// Whatever was fetched counts from the next freeze on: the position is read, never reckoned.
    pub(crate) fn on_rescued(&mut self, ticket: Ticket, result: Result<(), String>, out: &mut Out) {
        let Role::Candidate(Candidate { stage: Stage::Voting { rescue, .. }, told }) = &self.role else {
            return self.on_fetched(ticket, result, out);
        };
        let Some(Donor { id: from, .. }) = rescue.donor.clone().filter(|_| rescue.ticket == Some(ticket))
        else {
            return;
        };
        let told = *told;
        self.role = Role::Follower;
        out.note(Note::Rescued { from: from.clone(), result: result.clone() });
        match result {
            Ok(()) => {
                self.rescues = Rescues::default();
                self.campaign(format!("the transactions rescued from {from} are applied"), told, out);
            }
            Err(_) => {
                let failed = self.rescues.failed.saturating_add(1);
                let let_pass = (1 << failed.min(LONGEST_PAUSE)) - 1;
                self.rescues = Rescues { failed, let_pass };
                out.arm(Timer::Election, Delay::Election { rank: 1 });
            }
        }
    }
}

/// Every majority holds the asker or the dead one, who both have it afterwards: what is fetched can never turn out to
/// be what a later leader lacks. From five voters on it could, and there the dead server is waited for.
fn worth_a_rescue(config: &GroupConfig) -> bool {
    config.voters().count() < config.majority() + 2
}
