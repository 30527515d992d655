//! L8: connects the read leases to the election core, the peer messages and the clock.

use crate::Context;
use crate::clock::millis;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use xenon_api::Envelope;
use xenon_config::Config;
use xenon_election::{
    Directive, Election, Leading, LeaseNote, LeaseSettings, Message, NodeId, ReadLease, ReadLeases, Rules,
    Term,
};
use xenon_gtid::Uuid;

/// The number of heartbeat rounds whose sending time is kept. Fewer fit into a lease.
const ROUNDS_MAX: usize = 64;

pub(crate) struct Leases {
    state: ReadLeases,
    settings: LeaseSettings,
    first_epoch: u32,
    cluster: Option<Uuid>,
    /// The last term that is known to be on disk.
    saved_term: Term,
    /// The time since the agent's start, including suspensions of the host.
    now_ms: u64,
    /// The term, the round and the sending time of recent heartbeats. A probe (D4) has no time, because it gets no promise.
    rounds: VecDeque<(Term, u64, Option<u64>)>,
}

impl Leases {
    pub(crate) fn new(config: &Config, core: &Election, rules: Rules, seed: u64) -> Leases {
        let timers = config.timers();
        let settings = LeaseSettings {
            lease_ms: timers.lease_ms,
            urgent_ms: 2 * timers.heartbeat_ms,
            has_port: config.client.listen.is_some(),
            rules,
        };
        let saved_term = core.record().term;
        let first_epoch = (seed ^ (seed >> 32)) as u32;
        Leases {
            state: ReadLeases::new(settings, saved_term, first_epoch),
            settings,
            first_epoch,
            cluster: core.cluster(),
            saved_term,
            now_ms: 0,
            rounds: VecDeque::new(),
        }
    }

    /// Advances the clock to at least this time since the agent's start.
    pub(crate) fn advance_to(&mut self, elapsed: Duration) {
        self.now_ms = self.now_ms.max(millis(elapsed));
    }

    pub(crate) fn held(&self) -> ReadLease {
        self.state.held()
    }

    /// Returns how long this leader must still wait for the leases of earlier terms.
    pub(crate) fn opening_delay(&self, core: &Election) -> Option<Duration> {
        let left_ms = self.state.may_open_ms().saturating_sub(self.now_ms);
        (core.is_opening() && left_ms > 0).then(|| Duration::from_millis(left_ms))
    }

    pub(crate) fn wake_at(&self, now: Instant, core: &Election) -> Option<Instant> {
        Some(now + self.opening_delay(core)?)
    }

    /// Follows the election core. No save of the record may be under way.
    pub(crate) fn update(&mut self, core: &Election) {
        let previous_cluster = std::mem::replace(&mut self.cluster, core.cluster());
        if previous_cluster.is_some() && previous_cluster != self.cluster {
            // The terms of different clusters are unrelated.
            self.state = ReadLeases::new(self.settings, 0, self.first_epoch);
            self.rounds.clear();
        }
        if core.is_saved() {
            self.saved_term = core.record().term;
        }
        let leading = core.is_confirmed_leader().then(|| Leading {
            confirmed_ms: self.confirmed_ms(core),
            has_opened: core.is_open_leader(),
            is_leaving: core.is_handing_over()
                && matches!(core.directive(), Directive::Lead { closed: true, .. }),
        });
        self.state.update(self.now_ms, self.saved_term, leading);
    }

    fn confirmed_ms(&self, core: &Election) -> Option<u64> {
        if core.outlives_its_lease() {
            return Some(self.now_ms);
        }
        let confirmed = (core.record().term, core.majority_round()?);
        let (.., sent_ms) = self.rounds.iter().find(|(term, round, _)| (*term, *round) == confirmed)?;
        *sent_ms
    }

    /// Returns a member that needs a [`Message::Lease`].
    pub(crate) fn next_urgent(&mut self) -> Option<NodeId> {
        self.state.next_urgent()
    }

    /// Returns the note for an outgoing message.
    pub(crate) fn note_for(&mut self, core: &Election, to: &NodeId, message: &Message) -> LeaseNote {
        self.update(core);
        if let Message::Heartbeat { term, round, info, .. } = message {
            self.on_round_sent(*term, *round, info.suspended);
        }
        self.state.note_for(self.now_ms, to)
    }

    fn on_round_sent(&mut self, term: Term, round: u64, is_probe: bool) {
        if is_probe {
            // The core counts the reply to a probe for all earlier rounds too.
            self.rounds.clear();
        }
        if self.rounds.back().is_some_and(|(last_term, last, _)| *last_term == term && *last >= round) {
            return;
        }
        if self.rounds.len() == ROUNDS_MAX {
            self.rounds.pop_front();
        }
        self.rounds.push_back((term, round, (!is_probe).then_some(self.now_ms)));
    }

    /// Handles a message before the election core does.
    pub(crate) fn on_message(&mut self, cx: &Context, envelope: &Envelope, note: &LeaseNote) {
        if cx.core.cluster().is_some_and(|own| own != envelope.cluster) {
            return;
        }
        if let Message::Heartbeat { term, info, .. } = &envelope.message
            && !info.suspended
            && *term >= self.saved_term
        {
            self.state.on_heartbeat(self.now_ms, *term);
        }
        if matches!(envelope.message, Message::VoteReply { .. }) {
            self.state.on_vote(self.now_ms, note);
        }
        let successor = cx.core.leader().or(cx.core.record().vote.as_ref());
        let successor = successor.filter(|id| *id != cx.core.id() && cx.core.has_member(id));
        self.state.on_note(self.now_ms, &envelope.from, note, successor);
    }
}
