//! W1: delays a crashed primary's restart until a newer leader's GTID set is known. The binlog is
//! then truncated to that set, or mysqld starts unchanged and the reason is logged.
//!
//! [`xenon_plan::rewind`] makes the decisions, and `xenon-mysqld` changes the files.

use super::gtid_reuse::GtidReuseCheck;
use super::truncate::is_given_up;
use super::voters::Voters;
use super::{Recovery, RecoveryEffect};
use crate::clock::millis;
use crate::rng::Rng;
use crate::server::history::SHUT_DOWN;
use crate::{Action, CallResult, Context, Out, Query, Rewind, RewindOutcome, TailFound};
use std::time::{Duration, Instant};
use xenon_api::{Code, Command, EventKind, Warning};
use xenon_election::{GroupConfig, NodeId, Reserves, State};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::LogPaths;
use xenon_plan::observation::ReceiverState;
use xenon_plan::repeat::Evidence;
use xenon_plan::rewind::{Compared, Decision, Facts, HINT, NewLeader, Next, Outlook, Waiting, decide, next};

/// After this long, losing a leader no longer extends the wait.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(60);
/// The time in which a reachable majority has answered, so that a node without its answers is reported as cut off.
const CUT_OFF_AFTER: Duration = Duration::from_secs(1);

/// The progress of recovery for a dead mysqld.
#[derive(Default)]
pub(crate) struct CrashRecovery {
    /// The time when this agent first saw mysqld dead.
    since: Option<Instant>,
    /// The last time at which a leader was lost, or no election was possible.
    alone_since: Option<Instant>,
    /// The other voters, once they are asked.
    voters: Option<Voters>,
    is_cut_off: bool,
    /// The wait has a time limit whatever the other voters say.
    is_limited: bool,
    /// The rewind was refused, or another node may lead whose GTID set is unknown.
    keeps_tail: bool,
    heard: Option<TrackedLeader>,
    compared: Option<(Compared, Box<Comparison>)>,
    pub(super) job: Option<Job>,
    /// mysqld may be started now.
    cleared: bool,
    /// The rewind that is noted on disk, and is to be carried out or verified.
    pub(super) rewind: Option<Box<Rewind>>,
    /// The election core has been told about the rewind.
    pub(super) expected: bool,
    pub(super) tries: u32,
    pub(super) try_at: Option<Instant>,
    /// Why the node was not rewound: shown while it is INVALID.
    pub(super) refused: Option<String>,
    /// I4: whether the server may reuse GTIDs.
    pub(super) gtid_reuse: GtidReuseCheck,
}

/// A leader of a newer term, since it was first heard.
struct TrackedLeader {
    id: NodeId,
    term: u64,
    since: Instant,
    /// The number of the leader's observation when it was first heard to be open.
    open_observation: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Job {
    Comparing { leader_uuid: Uuid, term: u64, is_final: bool },
    Quarantining,
    Truncating,
}

/// The result of comparing the binlog with a leader's GTID set.
#[derive(Debug)]
struct Comparison {
    found: TailFound,
    leader_uuid: Uuid,
    term: u64,
}

impl Recovery {
    /// Resumes the rewind that an agent restart interrupted.
    pub(crate) fn new(rewind: Option<Rewind>, differing_tables: Option<Vec<u8>>) -> Recovery {
        let crash = CrashRecovery { rewind: rewind.map(Box::new), ..CrashRecovery::default() };
        Recovery { crash, comparisons: super::Comparisons::new(differing_tables), ..Recovery::default() }
    }

    /// mysqld may be started.
    pub(crate) fn is_cleared(&self) -> bool {
        self.crash.cleared
    }

    pub(crate) fn keeps_tail(&self) -> bool {
        self.crash.keeps_tail
    }

    pub(crate) fn on_voter_answered(&mut self, cx: &Context, node: &NodeId, reply: CallResult) {
        if let Some(voters) = &mut self.crash.voters {
            voters.on_answer(cx, node, reply);
        }
    }

    /// A shutdown has committed the whole binlog, so that waiting saves no rebuild.
    pub(crate) fn on_last_shutdown(&mut self, has_shut_down: bool) {
        self.crash.is_limited |= has_shut_down && self.crash.since.is_some();
    }

    /// C6: an operator who compares the survivors needs this server's position.
    pub(crate) fn on_survivors_compared(&mut self) {
        self.crash.is_limited |= self.crash.since.is_some();
    }

    /// Explains why mysqld stays down without a time limit.
    pub(crate) fn cut_off_warning(&self, cx: &Context) -> Option<Warning> {
        let has_waited = cx.now - self.crash.since? >= CUT_OFF_AFTER;
        if !self.crash.is_cut_off || self.crash.cleared || !has_waited {
            return None;
        }
        let command = Command::StartServer;
        let text = format!(
            "mysqld crashed as the primary, and stays down until this node reaches the cluster again, because an \
             earlier start can cost a rebuild. If the other nodes are lost for good, run there: {command}"
        );
        Some(Code::ServerDown.warning(text).with_command(command))
    }

    /// The server's files are being changed and must not be read.
    pub(crate) fn is_truncating(&self) -> bool {
        self.crash.job == Some(Job::Truncating)
            || self.crash.rewind.as_ref().is_some_and(|rewind| !rewind.cut)
    }

    pub(crate) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let waiting = self.crash.since.is_some() && !self.crash.cleared && self.crash.job.is_none();
        let soon = waiting.then(|| now + Duration::from_millis(100));
        self.crash.try_at.or(soon)
    }

    /// Resets the per-crash state when mysqld exits or starts.
    pub(crate) fn reset(&mut self) {
        let rewind = self.crash.rewind.take();
        let refused = self.crash.refused.take();
        self.crash = CrashRecovery { rewind, refused, ..CrashRecovery::default() };
    }

    /// Decides how a dead mysqld is started again. Called in every turn, before the plan.
    /// `held`: a rebuild keeps it down.
    #[must_use]
    pub(crate) fn recover_dead_server(
        &mut self,
        cx: &Context,
        out: &mut Out,
        rng: &mut Rng,
        held: bool,
    ) -> Option<RecoveryEffect> {
        let server = cx.server;
        if server.is_running()
            || server.is_in_transit()
            || !server.is_monitored()
            || held
            || self.crash.cleared
        {
            return None;
        }
        let now = cx.now;
        let since = *self.crash.since.get_or_insert(now);
        // W2: another node reads the end of its binlog, and must not find it cut.
        if self.crash.job.is_some() || cx.server.start_is_held(now, cx.core) {
            return None;
        }
        if self.is_truncating() {
            return self.resume_truncation(cx);
        }
        self.track_leader(cx, now);
        let (Some(paths), Some(config)) = (cx.server.log_paths().cloned(), cx.core.config()) else {
            self.clear(out, None);
            return None;
        };
        if !self.prevent_gtid_reuse(cx, out, &paths) {
            return None;
        }
        let needed = is_needed(cx, config);
        let outlook = if needed { Outlook::Election } else { self.outlook(cx, out, config, &paths) };
        self.crash.is_cut_off = outlook == Outlook::CutOff;
        if outlook != Outlook::Election {
            self.crash.alone_since = Some(now);
        }
        let waiting = Waiting {
            waited_ms: millis(now - self.crash.alone_since.unwrap_or(since)),
            election_ms: millis(cx.clock.election()),
            primary_in: cx.server.history.primary_in(),
            leads: cx.core.state() == State::Leader,
            needed,
            outlook,
            leader: self
                .crash
                .heard
                .as_ref()
                .map(|heard| heard.new_leader(now, cx.core.followed().map(|(_, info)| info.observation))),
            compared: self.crash.compared.as_ref().map(|(compared, _)| *compared),
        };
        match next(&waiting) {
            Next::Start { why } => {
                self.crash.keeps_tail = waiting.may_have_rejected_tail();
                let why = waiting.primary_in.is_some().then_some(why);
                self.clear(out, why);
                // Waiting longer would not have allowed a rewind.
                if self.crash.keeps_tail
                    && let Some(cause) = cx.server.history.known().and_then(|run| run.degraded.as_ref())
                {
                    self.crash.refused = Some(format!("the crashed primary is not rewound: {cause}. {HINT}"));
                }
                None
            }
            Next::Wait { what } => Some(RecoveryEffect::ShowActivity(what)),
            Next::Compare { is_final } => self.compare(cx, out, paths, is_final),
            Next::Decide => self.decide_rewind(cx, out, rng, paths),
        }
    }

    /// Finds out whether an election is possible, if the wait for one may save a rebuild.
    fn outlook(&mut self, cx: &Context, out: &mut Out, config: &GroupConfig, paths: &LogPaths) -> Outlook {
        let may_rewind =
            cx.server.history.known().is_some_and(|run| run.primary_in.is_some() && run.degraded.is_none());
        if !may_rewind
            || self.crash.is_limited
            || cx.core.leader().is_some()
            || !config.is_voter(cx.core.id())
        {
            return Outlook::Election;
        }
        if self.crash.voters.is_none() {
            out.act(Action::Query(Query::EndedCleanly(Box::new(paths.clone()))));
        }
        self.crash.voters.get_or_insert_default().outlook(cx, out, config)
    }

    fn track_leader(&mut self, cx: &Context, now: Instant) {
        let term = cx.core.record().term;
        let newer = cx.server.history.primary_in().is_some_and(|own| term > own);
        let Some((id, info)) = cx.core.followed().filter(|_| newer) else {
            if self.crash.heard.take().is_some()
                && self.crash.since.is_some_and(|at| now - at < LEADER_WAIT_MAX)
            {
                // Restart the wait, because that leader may be re-elected.
                self.crash.alone_since = Some(now);
            }
            self.crash.compared = None;
            return;
        };
        let known = self.crash.heard.take().filter(|heard| heard.id == *id && heard.term == term);
        if known.is_none() {
            self.crash.compared = None;
        }
        let mut heard =
            known.unwrap_or(TrackedLeader { id: id.clone(), term, since: now, open_observation: None });
        if info.open {
            heard.open_observation.get_or_insert(info.observation);
        }
        self.crash.heard = Some(heard);
    }

    /// Allows the next plan to start mysqld.
    pub(super) fn clear(&mut self, out: &mut Out, why: Option<String>) {
        self.crash.cleared = true;
        if let Some(why) = why {
            out.log(EventKind::Mysqld, format!("starting mysqld without a rewind: {why}"));
            // Keep the reason in case the node becomes INVALID.
            let was_clean = self.crash.compared.as_ref().is_some_and(|(compared, _)| !compared.outside);
            let cause = if was_clean {
                "its binlog had no tail, but crash recovery has logged an interrupted statement, such as a DROP TABLE".to_owned()
            } else {
                format!("mysqld had to start first: {why}")
            };
            self.crash.refused = Some(format!("the crashed primary is not rewound: {cause}. {HINT}"));
        }
    }

    fn compare(
        &mut self,
        cx: &Context,
        out: &mut Out,
        paths: LogPaths,
        is_final: bool,
    ) -> Option<RecoveryEffect> {
        let (_, info) = cx.core.followed()?;
        let leader_uuid = info.server_uuid?;
        let (set, term) = (info.received.clone(), cx.core.record().term);
        self.crash.job = Some(Job::Comparing { leader_uuid, term, is_final });
        out.act(Action::FindTail { paths: Box::new(paths), set });
        Some(RecoveryEffect::ShowActivity(
            "compare the dead mysqld's binlog with the new leader's GTID set".to_owned(),
        ))
    }

    pub(crate) fn on_tail_found(&mut self, found: TailFound) {
        let Some(Job::Comparing { leader_uuid, term, is_final }) = self.crash.job.take() else {
            return;
        };
        if self.crash.heard.as_ref().is_some_and(|heard| heard.term == term) {
            let compared = Compared { is_final, outside: !matches!(found.tail, Ok(None)) };
            let comparison = Comparison { found, leader_uuid, term };
            self.crash.compared = Some((compared, Box::new(comparison)));
        }
    }

    #[must_use]
    pub(crate) fn on_rewind_outcome(
        &mut self,
        cx: &Context,
        out: &mut Out,
        outcome: RewindOutcome,
    ) -> Option<RecoveryEffect> {
        self.crash.job = None;
        match outcome {
            RewindOutcome::Quarantined(Ok(rewind)) => return self.on_quarantined(cx, out, rewind),
            RewindOutcome::Quarantined(Err(why)) => self.refuse(out, &why.to_string(), HINT),
            RewindOutcome::Truncated(Ok(())) => return self.on_truncated(out),
            RewindOutcome::Truncated(Err(error)) => self.on_truncate_failed(cx, out, &error),
        }
        None
    }

    fn decide_rewind(
        &mut self,
        cx: &Context,
        out: &mut Out,
        rng: &mut Rng,
        paths: LogPaths,
    ) -> Option<RecoveryEffect> {
        let Some((_, comparison)) = &self.crash.compared else { return None };
        let (Some(server_uuid), Some(config)) = (paths.server_uuid, cx.core.config()) else {
            self.refuse(out, "the server_uuid of the data directory is unknown", HINT);
            return None;
        };
        let mut history = cx.server.history.known().cloned();
        if let Some(history) = history.as_mut().filter(|_| comparison.found.shut_down) {
            history.degraded.get_or_insert_with(|| SHUT_DOWN.to_owned());
        }
        let found = &comparison.found.tail;
        let facts = Facts {
            tail: found.clone().map(Option::unwrap_or_default),
            server_uuid,
            markers: config.cluster,
            leader_uuid: comparison.leader_uuid,
            leader_term: comparison.term,
            history,
            was_open: cx
                .server
                .history
                .primary_in()
                .is_some_and(|term| cx.server.history.was_promoted_in(term)),
            boot: cx.agent.boot.clone(),
        };
        let unacknowledged =
            if cx.server.history.has_released_commits() { GtidSet::new() } else { facts.unacknowledged() };
        match decide(&facts) {
            Decision::Rewind { why } if matches!(found, Ok(Some(_))) => {
                out.log(EventKind::Mysqld, format!("rewinding: {why}"));
                let evidence = Evidence { is_given_up: is_given_up(cx), unacknowledged };
                return self.quarantine_tail(out, rng, paths, server_uuid, why, evidence);
            }
            Decision::Refuse { condition, hint } => {
                self.refuse(out, &condition, &hint);
                return Some(RecoveryEffect::Unacknowledged(unacknowledged));
            }
            Decision::Start { why } | Decision::Rewind { why } => self.clear(out, Some(why)),
        }
        None
    }

    /// Lets mysqld start without a rewind, which makes the node INVALID.
    pub(super) fn refuse(&mut self, out: &mut Out, condition: &str, hint: &str) {
        let text = format!("the crashed primary is not rewound: {condition}. {hint}");
        out.log_warning(text.clone());
        self.crash.refused = Some(text);
        self.crash.keeps_tail = true;
        self.clear(out, None);
    }

    /// Returns why an INVALID node was not rewound. The reason is cleared once the node replicates, because later
    /// errant transactions have another cause.
    pub(crate) fn not_rewound(&mut self, cx: &Context) -> Option<String> {
        let replication = cx.server.replication();
        let follows = replication.is_some_and(|it| it.receiver == ReceiverState::Running);
        match cx.core.state() {
            // Until the server answers, the errant transactions are those that it reported before its crash.
            State::Invalid if self.crash.keeps_tail || cx.server.observed().is_some() => {
                self.crash.refused.clone()
            }
            State::Follower if follows => {
                self.crash.refused = None;
                None
            }
            _ => None,
        }
    }
}

/// Returns whether the cluster needs this server to elect a leader or acknowledge commits.
fn is_needed(cx: &Context, config: &GroupConfig) -> bool {
    if let Some((_, info)) = cx.core.followed() {
        // T5: a leader with a backlog yields as soon as this server is back.
        return info.reserves == Reserves::All || info.applying.is_some();
    }
    cx.core.is_paused() || config.voters().filter(|id| *id != cx.core.id()).count() < config.majority()
}

impl TrackedLeader {
    fn new_leader(&self, now: Instant, observation: Option<u64>) -> NewLeader {
        NewLeader {
            open: self.open_observation.is_some(),
            observed: matches!((self.open_observation, observation), (Some(first), Some(last)) if last != first),
            heard_ms: millis(now - self.since),
        }
    }
}
