//! V9: checks a marker that a server has received without its agent.
//!
//! A replica whose agent is down can hold a crashed primary's tail, and then receive the next term's marker from the same
//! source. Its position would look like the most recent one. Each leader therefore records in the config what its term began
//! with, and writes its marker only when a majority has that config. The replica cannot be elected without adopting it.

use crate::core::{Election, Out, Role};
use crate::group::GroupConfig;
use crate::ids::Term;
use crate::leader::Leader;
use crate::message::Refusal;
use crate::rules::Rule;
use serde::{Deserialize, Serialize};
use xenon_gtid::{GtidSet, Uuid};

/// The most former primaries that a config names. Each rewind adds a `server_uuid`, and the record's size is limited.
const FORMER_PRIMARIES_MAX: usize = 100;

/// The transactions of earlier primaries with which a leader began its term.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TermStart {
    /// The leader's term.
    pub term: Term,
    /// The `server_uuid` of the leader's server.
    pub server_uuid: Uuid,
    /// The other servers that have led, the most recent first.
    pub former_primaries: Vec<Uuid>,
    /// The transactions of those servers that the leader had at its election.
    pub inherited: GtidSet,
}

impl TermStart {
    /// Describes the term of a server that has `received`, and succeeds the leader of `previous`.
    fn new(term: Term, server_uuid: Uuid, received: &GtidSet, previous: Option<&TermStart>) -> TermStart {
        let earlier = previous.into_iter().flat_map(TermStart::primaries);
        let former_primaries: Vec<Uuid> =
            earlier.filter(|uuid| *uuid != server_uuid).take(FORMER_PRIMARIES_MAX).collect();
        let inherited = written_by(&former_primaries, received);
        TermStart { term, server_uuid, former_primaries, inherited }
    }

    fn primaries(&self) -> impl Iterator<Item = Uuid> {
        [self.server_uuid].into_iter().chain(self.former_primaries.iter().copied())
    }

    /// Returns the part of `set` that a former primary wrote, and that the leader lacked at its election.
    fn discarded(&self, set: &GtidSet) -> GtidSet {
        written_by(&self.former_primaries, set).subtract(&self.inherited)
    }
}

fn written_by(servers: &[Uuid], set: &GtidSet) -> GtidSet {
    servers.iter().fold(GtidSet::new(), |all, server| all.union(&set.only_uuid(server)))
}

impl GroupConfig {
    /// Returns whether a majority can exclude two voters, and so lack what a primary has sent to one replica. That takes
    /// five voters.
    pub(crate) fn can_elect_without_two(&self) -> bool {
        self.voters().count() >= self.majority() + 2
    }

    /// Returns whether V9 applies. It still does after voters have left, because an absent one may have missed that.
    pub(crate) fn records_term_starts(&self) -> bool {
        self.term_start.is_some() || self.can_elect_without_two()
    }
}

impl Election {
    /// Adds the start of this leader's term to a config that needs it and lacks it.
    pub(crate) fn record_term_start(&mut self, config: &mut GroupConfig) {
        let Role::Leader(leader) = &self.role else { return };
        let term = self.record.term;
        let previous = config.term_start.as_deref();
        if !config.records_term_starts() || previous.is_some_and(|start| start.term == term) {
            return;
        }
        let observed = self.local.server.as_ref().map(|server| server.server_uuid);
        let start = |server_uuid| Box::new(TermStart::new(term, server_uuid, &leader.elected_at, previous));
        config.term_start = observed.or(self.record.server_uuid).map(start);
        self.record.checked_marker = term;
    }

    /// Returns whether this leader must not begin its promotion yet, because too few voters know how its term began.
    pub(crate) fn awaits_settled_term_start(&self, leader: &Leader, config: &GroupConfig) -> bool {
        config.term_start.is_some()
            && !leader.open
            && !self.has_quorum(leader)
            && self.rules.keep(Rule::TermStartBeforeMarker)
    }

    /// Saves that the leader has been compared with everything before the server's marker (F2). `extra` is what that leader
    /// lacks. The start of its term cannot judge what it has logged since, such as a former primary's FLUSH (F2.11).
    pub(crate) fn note_checked_marker(&mut self, extra: &GtidSet) {
        let (Some(config), Some(server)) = (self.config(), &self.local.server) else { return };
        let Some(start) = config.term_start.as_ref().filter(|start| start.term == self.record.term) else {
            return;
        };
        let marker = server.received.last_number(&config.cluster).unwrap_or(0);
        let is_decided = self.record.errant.contains_set(&start.discarded(extra));
        if is_decided && self.record.checked_marker < marker && marker <= start.term {
            self.record.checked_marker = marker;
            self.dirty = true;
        }
    }

    /// Marks the transactions as errant that precede an unchecked marker in `received`, and returns whether any were new.
    pub(crate) fn check_marker(&mut self, received: &GtidSet, out: &mut Out) -> bool {
        let Some(config) = self.config() else { return false };
        let Some(start) = &config.term_start else { return false };
        let marker = received.last_number(&config.cluster).unwrap_or(0);
        // Behind a later marker, or one that is missing (S3.10), a former primary may have written again.
        let has_holes = self.record.possible_loss.as_ref().is_some_and(|loss| loss.holes);
        let is_known = marker <= start.term && !has_holes;
        if marker <= self.record.checked_marker || !is_known || !self.rules.keep(Rule::CheckMarker) {
            return false;
        }
        let discarded = start.discarded(received).subtract(&self.local.harmless);
        if self.record.errant.contains_set(&discarded) {
            return false;
        }
        self.set_errant(self.record.errant.union(&discarded), out);
        true
    }

    /// Returns whether the server has the marker of a term whose config this node lacks, so that it cannot be elected yet.
    pub(crate) fn has_missed_term_start(&self, marker: Term) -> bool {
        let start = self.config().and_then(|config| config.term_start.as_ref());
        start.is_some_and(|start| start.term < marker) && self.rules.keep(Rule::OfferCheckedLogsOnly)
    }

    /// Returns whether a voter that has refused this candidate may need its config, to check a marker.
    pub(crate) fn may_await_term_start(&self, refusal: &Refusal) -> bool {
        matches!(refusal, Refusal::Behind { can_campaign: false, dead: false, offers_logs: false, .. })
            && self.config().is_some_and(|config| config.term_start.is_some())
    }
}
