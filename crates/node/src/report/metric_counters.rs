//! The counters for `/metrics`.

use super::Reports;
use crate::Context;
use crate::rebuild::status::JobOutcome;
use std::collections::BTreeMap;
use xenon_api::JobKind;
use xenon_election::{Message, Note, State};

/// Counts by reason or outcome. The labels are fixed in the code, so their cardinality is low.
pub type CountsByLabel = BTreeMap<&'static str, u64>;

/// Counts, all from 0 at the agent's start.
#[derive(Debug, Clone, Default)]
pub struct MetricCounters {
    /// Pre-votes that this node has asked for.
    pub pre_votes_asked: u64,
    /// Campaigns of this node.
    pub elections_begun: u64,
    /// Campaigns that this node has won.
    pub elections_won: u64,
    /// Campaigns that this node did not win.
    pub elections_lost: u64,
    /// Leadership taken up again after a restart (T3).
    pub leaderships_resumed: u64,
    /// Votes that this node has granted.
    pub votes_granted: u64,
    /// Votes and pre-votes that this node refused, by reason.
    pub votes_refused: CountsByLabel,
    /// Votes that this node has received.
    pub votes_received: u64,
    /// Votes and pre-votes that were refused to this node, by reason.
    pub refusals_received: CountsByLabel,
    /// The server here became the open primary.
    pub promotions: u64,
    /// How often the server here ceased to be the primary.
    pub demotions: u64,
    /// Planned handovers of this leader that have begun.
    pub handovers_begun: u64,
    /// Planned handovers of this leader after which another node leads.
    pub handovers_done: u64,
    /// Transactions fetched from dead servers' binary logs (W2).
    pub rescued_transactions: u64,
    /// Rewinds of the server here (W1), by outcome.
    pub rewinds: CountsByLabel,
    /// Jobs that have ended, by kind and outcome.
    pub jobs: BTreeMap<(&'static str, &'static str), u64>,
    before: Before,
}

/// The state at the last turn.
#[derive(Debug, Clone, Default)]
struct Before {
    promoted: Option<u64>,
    /// The resumed term, which does not count as a promotion.
    resumed: Option<u64>,
    handing_over: bool,
    campaigned: bool,
    /// The start time and completion flag of the last rebuild and the last backup.
    jobs: [Option<(u64, bool)>; 2],
}

impl MetricCounters {
    /// Counts a note of the core.
    pub(super) fn on_note(&mut self, note: &Note) {
        match note {
            Note::AskingPreVotes { .. } => self.pre_votes_asked += 1,
            Note::Standing { .. } => {
                // A new campaign means that the previous one was lost.
                self.elections_lost += u64::from(self.before.campaigned);
                self.elections_begun += 1;
                self.before.campaigned = true;
            }
            Note::Leading { resumed: false, .. } => {
                self.elections_won += u64::from(std::mem::take(&mut self.before.campaigned));
            }
            Note::Leading { term, resumed: true } => {
                self.leaderships_resumed += 1;
                self.before.resumed = Some(*term);
            }
            Note::VoteGranted { .. } => self.votes_granted += 1,
            Note::VoteReceived { .. } => self.votes_received += 1,
            _ => {}
        }
    }

    pub(crate) fn on_sent(&mut self, message: &Message) {
        count_refusal(&mut self.votes_refused, message);
    }

    fn on_received(&mut self, message: &Message) {
        count_refusal(&mut self.refusals_received, message);
    }

    fn on_promoted(&mut self, promoted: Option<u64>) {
        let before = std::mem::replace(&mut self.before.promoted, promoted);
        if promoted == before {
            return;
        }
        match promoted {
            Some(term) if self.before.resumed == Some(term) => {}
            Some(_) => self.promotions += 1,
            None => self.demotions += 1,
        }
    }

    fn on_state(&mut self, state: State, handing_over: bool) {
        if !matches!(state, State::Candidate | State::Leader) && std::mem::take(&mut self.before.campaigned) {
            self.elections_lost += 1;
        }
        match (std::mem::replace(&mut self.before.handing_over, handing_over), handing_over) {
            (false, true) => self.handovers_begun += 1,
            (true, false) if state != State::Leader => self.handovers_done += 1,
            _ => {}
        }
    }

    /// `which`: 0 is the rebuild or restore, 1 the backup. A job that had ended when the agent started is not counted.
    fn on_job(&mut self, which: usize, began: u64, kind: JobKind, ended: Option<&'static str>) {
        let Some(before) = self.before.jobs.get_mut(which) else { return };
        let was = before.replace((began, ended.is_some()));
        let went_on = match was {
            Some((same, over)) if same == began => !over,
            // A new job has started since the last turn.
            Some(_) => true,
            None => false,
        };
        if let Some(outcome) = ended.filter(|_| went_on) {
            *self.jobs.entry((kind.word(), outcome)).or_default() += 1;
        }
    }

    fn on_no_job(&mut self, which: usize) {
        if let Some(before) = self.before.jobs.get_mut(which) {
            before.get_or_insert((0, true));
        }
    }
}

fn count_refusal(by: &mut CountsByLabel, message: &Message) {
    if let Message::PreVoteReply { refusal: Some(refusal), .. }
    | Message::VoteReply { refusal: Some(refusal), .. } = message
    {
        *by.entry(refusal.word()).or_default() += 1;
    }
}

impl Reports {
    /// Counts what has changed since the last turn. Called at the end of every turn.
    pub(crate) fn count_turn(&mut self, cx: &Context, jobs: [Option<JobOutcome>; 2]) {
        let (state, handing_over) = (cx.core.state(), cx.core.is_handing_over());
        self.metric_counters.on_state(state, handing_over);
        self.metric_counters.on_promoted(cx.server.promoted());
        for (which, job) in jobs.into_iter().enumerate() {
            match job {
                Some(JobOutcome { began_unix_ms, kind, ended }) => {
                    self.metric_counters.on_job(which, began_unix_ms, kind, ended)
                }
                None => self.metric_counters.on_no_job(which),
            }
        }
        if state != self.state.0 {
            self.count_state(state);
            self.state = (state, cx.now);
        }
    }

    fn count_state(&mut self, state: State) {
        match state {
            State::Leader => self.counters.leader_promotes += 1,
            State::Candidate => self.counters.candidate_promotes += 1,
            State::Idle => self.counters.idle_count += 1,
            _ => {}
        }
        match (self.state.0, state) {
            (State::Leader, _) => self.counters.leader_degrades += 1,
            (State::Candidate, to) if to != State::Leader => self.counters.candidate_degrades += 1,
            _ => {}
        }
    }

    pub(crate) fn count_received(&mut self, cx: &Context, message: &Message, of_member: bool) {
        if cx.core.state() == State::Leader {
            match message {
                Message::Heartbeat { .. } => self.counters.leader_gets_heartbeats += 1,
                Message::Vote { only_freeze: false, .. } => self.counters.leader_gets_votes += 1,
                _ => {}
            }
        }
        if of_member {
            self.metric_counters.on_received(message);
        }
    }

    pub(crate) fn count_rewind(&mut self, outcome: &'static str) {
        *self.metric_counters.rewinds.entry(outcome).or_default() += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_election::{NodeId, Refusal};

    fn standing() -> Note {
        Note::Standing { term: 3, why: "a test".to_owned() }
    }

    #[test]
    fn elections_are_won_or_lost() {
        let mut counters = MetricCounters::default();
        counters.on_note(&Note::AskingPreVotes { term: 3, why: String::new() });
        counters.on_note(&standing());
        counters.on_state(State::Candidate, false);
        counters.on_note(&standing());
        counters.on_note(&Note::Leading { term: 4, resumed: false });
        counters.on_state(State::Leader, false);
        counters.on_state(State::Follower, false);
        let counts = (
            counters.pre_votes_asked,
            counters.elections_begun,
            counters.elections_won,
            counters.elections_lost,
        );
        assert_eq!(counts, (1, 2, 1, 1));
        counters.on_note(&standing());
        counters.on_state(State::Follower, false);
        counters.on_state(State::Follower, false);
        assert_eq!(counters.elections_lost, 2, "once");
    }

    #[test]
    fn resumed_leadership_is_not_a_promotion() {
        let mut counters = MetricCounters::default();
        counters.on_note(&Note::Leading { term: 7, resumed: true });
        counters.on_promoted(Some(7));
        assert_eq!((counters.leaderships_resumed, counters.promotions), (1, 0));
        counters.on_promoted(None);
        counters.on_promoted(Some(9));
        counters.on_promoted(Some(9));
        assert_eq!((counters.demotions, counters.promotions), (1, 1));
    }

    #[test]
    fn aborted_handover_is_not_counted_as_done() {
        let mut counters = MetricCounters::default();
        for (state, handing_over) in [
            (State::Leader, true),
            (State::Leader, false),
            (State::Leader, true),
            (State::Follower, false),
            (State::Follower, false),
        ] {
            counters.on_state(state, handing_over);
        }
        assert_eq!((counters.handovers_begun, counters.handovers_done), (2, 1));
    }

    #[test]
    fn refusals_by_reason_in_both_directions() {
        let mut counters = MetricCounters::default();
        let refusal = Some(Refusal::LeaderAlive { leader: NodeId::new("a:1") });
        counters.on_sent(&Message::PreVoteReply { term: 1, asked: 2, refusal });
        counters.on_received(&Message::VoteReply { term: 1, refusal: Some(Refusal::NotVoter) });
        counters.on_received(&Message::VoteReply { term: 1, refusal: None });
        assert_eq!(counters.votes_refused, CountsByLabel::from([("leader-alive", 1)]));
        assert_eq!(counters.refusals_received, CountsByLabel::from([("not-voter", 1)]));
    }

    #[test]
    fn jobs_are_counted_when_they_end_and_old_ones_are_not() {
        let mut counters = MetricCounters::default();
        // Ended before the agent started.
        counters.on_job(0, 100, JobKind::Rebuild, Some("done"));
        counters.on_no_job(1);
        assert!(counters.jobs.is_empty());
        counters.on_job(0, 200, JobKind::Rebuild, None);
        counters.on_job(0, 200, JobKind::Rebuild, Some("failed"));
        counters.on_job(0, 200, JobKind::Rebuild, Some("failed"));
        // Refused within one turn.
        counters.on_job(1, 300, JobKind::Backup, Some("failed"));
        assert_eq!(counters.jobs, BTreeMap::from([(("rebuild", "failed"), 1), (("backup", "failed"), 1)]));
    }
}
