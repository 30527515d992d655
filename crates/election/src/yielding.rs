//! T5: a leader that is still applying its relay logs yields to a voter that can open at once.
//!
//! The successor wins an ordinary election, so no safety rule depends on the choice. The conditions here ensure that the
//! yield shortens the outage: the successor has nothing to apply, gets enough votes, and has its marker acknowledged.

use crate::core::{Election, Out, Role};
use crate::effect::{Effect, Note};
use crate::ids::{NodeId, Term, Ticket};
use crate::leader::Leader;
use crate::message::{Applying, Message, Report};
use crate::position::Position;
use crate::rules::Rule;
use std::collections::BTreeMap;
use xenon_gtid::GtidSet;

/// Heartbeat rounds (two seconds) before a leader yields again to a node that did not open. A campaign can fail merely
/// because the restarted server is busy starting its applier threads. The wait doubles with each failure.
const RETRY_ROUNDS_MIN: u64 = 10;
/// The longest such wait (a minute).
const RETRY_ROUNDS_MAX: u64 = 300;

/// The relay logs that delay a promotion.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Backlog {
    /// Host and port of the server that they came from; `None` if the receiver cannot resume there.
    pub source: Option<(String, u16)>,
    /// MariaDB: the server cannot replicate from any other source until it has applied them.
    pub pins_source: bool,
}

impl Backlog {
    fn came_from(&self, report: &Report) -> bool {
        self.source
            .as_ref()
            .is_some_and(|(host, port)| **host == *report.source_host && *port == report.source_port)
    }
}

/// The attempts that this node has made since it last saw an open primary.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct YieldAttempts {
    /// The nodes that it has yielded to, each with the data that this node had then and the rounds before a retry.
    targets: BTreeMap<NodeId, (GtidSet, u64)>,
    /// This node's last fetch from a leader's relay logs.
    fetch: Option<(Term, Ticket)>,
}

impl YieldAttempts {
    /// Returns the rounds that must pass before the next attempt, if the last one at `target` has failed.
    fn retry_rounds(&self, leader: &Leader, target: &NodeId) -> Option<u64> {
        // New data shows that a primary has served since, even if it crashed before its next heartbeat.
        self.targets.get(target).filter(|(data, _)| *data == leader.elected_at).map(|(_, rounds)| *rounds)
    }
}

impl Leader {
    /// Returns what the heartbeat to a member says about the backlog.
    pub(crate) fn applying_for(&self, id: &NodeId) -> Option<Applying> {
        let backlog = self.backlog.as_ref()?;
        Some(Applying {
            from_recipient: self.peers.get(id).is_some_and(|peer| backlog.came_from(&peer.report)),
        })
    }
}

/// The leader's side.
impl Election {
    /// Returns the backlog that delays the promotion of this node.
    pub fn backlog(&self) -> Option<&Backlog> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.backlog.as_ref()
    }

    pub(crate) fn on_applying(&mut self, backlog: Option<Backlog>, out: &mut Out) {
        let Role::Leader(leader) = &mut self.role else { return };
        if !leader.open && leader.backlog != backlog {
            leader.backlog = backlog;
            self.send_heartbeats(out);
        }
    }

    /// Yields if a voter is ready. Called after each answer to a heartbeat.
    pub(crate) fn yield_if_possible(&mut self, out: &mut Out) {
        let (Role::Leader(leader), Some(config), Some(_)) = (&self.role, self.config(), self.backlog())
        else {
            return;
        };
        let ready = leader.peers.iter().filter(|(id, _)| {
            self.yield_attempts.retry_rounds(leader, id).is_none_or(|rounds| leader.round > rounds)
                && self.check_ready(leader, id).is_ok()
        });
        if let Some((target, _)) = ready.min_by_key(|(id, peer)| self.place(leader, config, id, &peer.report))
        {
            self.yield_to(target.clone(), out);
        }
    }

    /// Yields to the node that an operator names, even if an earlier attempt has failed.
    pub(crate) fn yield_on_request(&mut self, target: NodeId, out: &mut Out) {
        let Role::Leader(leader) = &self.role else { return };
        match self.check_ready(leader, &target) {
            Ok(()) => {
                out.answer(format!("handing over to {target}"));
                self.yield_to(target, out);
            }
            Err(reason) => out.refuse(
                format!(
                    "this leader is still applying its relay logs, and {target} cannot open sooner: {reason}"
                ),
                "start the old primary, or wait; xenoncli status shows the progress",
            ),
        }
    }

    /// Steps down at once. If this node led on, a delayed request could depose it after it has opened.
    fn yield_to(&mut self, target: NodeId, out: &mut Out) {
        let Role::Leader(leader) = &self.role else { return };
        let last = self.yield_attempts.retry_rounds(leader, &target);
        let rounds = last.map_or(RETRY_ROUNDS_MIN, |rounds| (2 * rounds).min(RETRY_ROUNDS_MAX));
        self.yield_attempts.targets.insert(target.clone(), (leader.elected_at.clone(), rounds));
        let what =
            format!("yielding to {target}, which has executed everything that this node is still applying");
        out.send(&target, Message::TimeoutNow { term: self.record.term, after: None });
        out.note(Note::HandOver { what, aborted: false });
        self.step_down(&format!("{target} can open sooner"), out);
    }

    /// Checks that the target could be elected and open now, and returns the obstacle otherwise.
    fn check_ready(&self, leader: &Leader, target: &NodeId) -> Result<(), String> {
        if self.is_paused() {
            return Err("the cluster is paused".to_owned());
        }
        let voter = self.voter_reports(leader).find(|(id, _)| *id == target);
        let (_, report) = voter.ok_or("it is no voter, or does not answer")?;
        if let Some(unfit) = report.unfit.as_ref().filter(|_| !report.offers_tail) {
            return Err(unfit.clone());
        }
        let theirs = report.position.as_ref().ok_or("its mysqld does not answer")?;
        let mine = self.position_hint().ok_or("the leader's mysqld does not answer")?;
        if report.unapplied > 0 && self.rules.keep(Rule::YieldToApplied) {
            return Err("it is still applying, too".to_owned());
        }
        if self.rules.keep(Rule::YieldToComplete) {
            if theirs.marker < mine.marker || !theirs.lacks(&mine).is_empty() {
                return Err("it lacks transactions that the leader has received".to_owned());
            }
            if !self.would_be_elected(leader, theirs) {
                return Err("too few voters could vote for it".to_owned());
            }
        }
        if !self.is_proved(target) {
            return Err("no login to its server has succeeded".to_owned());
        }
        if !self.would_be_acknowledged(leader, target, report) {
            return Err("too few replicas could acknowledge its commits".to_owned());
        }
        Ok(())
    }

    fn voter_reports<'a>(&'a self, leader: &'a Leader) -> impl Iterator<Item = (&'a NodeId, &'a Report)> {
        let votes = |id: &NodeId| self.config().is_some_and(|config| config.is_voter(id));
        let heard =
            leader.peers.iter().filter(move |(id, peer)| votes(id) && leader.hears(id) && !peer.report.stuck);
        heard.map(|(id, peer)| (id, &peer.report))
    }

    /// V6, S3: without enough votes, a yield would leave the cluster without any leader.
    fn would_be_elected(&self, leader: &Leader, candidate: &Position) -> bool {
        let Some(config) = self.config() else { return false };
        let (mut votes, mut trusted) = (1, usize::from(self.record.possible_loss.is_none()));
        for (id, report) in self.voter_reports(leader) {
            if config.is_witness(id)
                || report.position.as_ref().is_some_and(|it| candidate.at_least_as_recent_as(it))
            {
                votes += 1;
                trusted += usize::from(report.trusted);
            }
        }
        trusted >= config.majority() || votes == config.voters().count()
    }

    /// L4: counts the servers that can replicate from the target without applying a backlog first.
    fn would_be_acknowledged(&self, leader: &Leader, target: &NodeId, source: &Report) -> bool {
        let (Some(config), Some(backlog)) = (self.config(), &leader.backlog) else { return false };
        let can_follow = |replica: &Report| {
            let is_too_old =
                replica.series.zip(source.series).is_some_and(|(own, other)| own.is_too_old_for(other));
            replica.position.is_some() && !is_too_old
        };
        let others = self.voter_reports(leader).filter(|(id, replica)| {
            *id != target && can_follow(replica) && (!backlog.pins_source || replica.unapplied == 0)
        });
        let own = can_follow(&self.report()) && (!backlog.pins_source || backlog.came_from(source));
        others.count() + usize::from(own) >= config.acknowledgements() as usize
    }
}

/// The old primary's side.
impl Election {
    pub(crate) fn leader_applying(&self) -> Option<Applying> {
        self.followed()?.1.applying
    }

    /// Returns whether the leader is still applying relay logs that came from this node's server.
    pub fn is_source_of_backlog(&self) -> bool {
        self.leader_applying().is_some_and(|applying| applying.from_recipient)
    }

    /// Returns whether only a tail that was not rewound keeps this old primary from leading. The leader has written
    /// nothing yet, so that tail still continues the leader's history.
    pub(crate) fn offers_tail(&self) -> bool {
        let (Some(config), Some(server)) = (self.config(), &self.local.server) else { return false };
        self.is_source_of_backlog()
            && !self.record.errant.is_empty()
            && self.record.errant.without_uuid(&server.server_uuid).is_empty()
            && self.record.possible_loss.as_ref().is_none_or(|loss| !loss.rows && !loss.holes)
            && self.is_voter()
            && !self.is_paused()
            && config.priority(&self.id) > 0
            && self.unfit_server().is_none()
    }

    /// MariaDB: a rewind also rolls back commits that the leader has received. The leader's server cannot send them before
    /// it has applied them, and rejects this replica. So the agent fetches them from the relay logs, once per term (W2).
    pub(crate) fn fetch_from_backlog(&mut self, out: &mut Out) {
        let term = self.record.term;
        if !self.is_source_of_backlog() || self.yield_attempts.fetch.is_some_and(|(last, _)| last == term) {
            return;
        }
        let (Some(config), Some(leader), Some(server)) = (self.config(), &self.leader, &self.local.server)
        else {
            return;
        };
        let is_rejected = server.waits_for_one && server.receiver_errno != 0 && server.unapplied == 0;
        let theirs = Position::of(&leader.info.received, &config.cluster, &GtidSet::new());
        let lacks = theirs.data.subtract(&server.received);
        if !is_rejected || lacks.is_empty() || self.unfit().is_some() || self.freezing.is_some() {
            return;
        }
        let from = leader.id.clone();
        let ticket = self.ticket();
        self.yield_attempts.fetch = Some((term, ticket));
        out.note(Note::Rescuing { from: from.clone(), transactions: lacks.counted() });
        out.0.push(Effect::Rescue { ticket, from, lacks });
    }

    /// Logs the result of that fetch. The next observation shows the fetched transactions.
    pub(crate) fn on_fetched(&self, ticket: Ticket, result: Result<(), String>, out: &mut Out) {
        if let Some(leader) = &self.leader
            && self.yield_attempts.fetch == Some((self.record.term, ticket))
        {
            out.note(Note::Rescued { from: leader.id.clone(), result });
        }
    }
}
