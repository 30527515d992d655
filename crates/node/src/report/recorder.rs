//! Builds failover reports from local events and from metadata on election messages. No decision depends on this data.

use super::Reports;
use super::last_primary::LastPrimary;
use super::trace::{Ending, FailoverTrace, HandedOver, Nomination, timing_of};
use crate::clock::millis;
use crate::members::majority::Decision;
use crate::{Action, Context, FollowUp, Out};
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use xenon_api::{CauseCode, Envelope, EventKind, ReportOutcome, ReportVote, TaskCode, TraceMetadata};
use xenon_election::{Message, NodeId, Note, Refusal, State};
use xenon_gtid::GtidSet;

/// The size limit, in bytes of text, of a GTID set attached to a vote.
const GTID_SET_BYTES_MAX: usize = 16 << 10;
/// How long a handover is attributed to an operator's request.
const REQUEST_WINDOW: Duration = Duration::from_secs(30);
/// How long a failover is attributed to an operator's kill request.
const KILL_WINDOW: Duration = Duration::from_secs(10);
/// How long an election is attributed to the reason for stepping down.
const RECENT_WINDOW: Duration = Duration::from_secs(5);
/// How long a follow-up is kept for a report that does not exist yet.
const EARLY_FOLLOW_UP_WINDOW: Duration = Duration::from_secs(300);

/// The report state that outlives a single trace.
#[derive(Default)]
pub(crate) struct TraceContext {
    pub(super) primary: LastPrimary,
    /// The time of that primary's last heartbeat while writable.
    pub(super) heard_open: Option<Instant>,
    /// For how long that primary's commits had hung at that heartbeat.
    pub(super) hung_for: Duration,
    /// T1: when this leader last began to hold its clients for a handover.
    pub(super) closing_since: Option<Instant>,
    /// D4: the report of this resumed leader, while its commits still wait for a replica.
    pub(super) resumption: Option<xenon_api::Report>,
    /// L1: the monotonic time, Unix time and reason of this leader's suspension for lack of a quorum.
    suspended: Option<(Instant, u64, String)>,
    /// L6: why this leader could not serve.
    cannot_serve: Option<(String, Instant)>,
    /// The metadata from a leader that cannot serve, and its arrival time. It is forwarded to a more advanced node
    /// (V7).
    nomination: Option<(Instant, TraceMetadata)>,
    /// The follow-ups that arrived before their report.
    pub(super) early: VecDeque<(Instant, NodeId, FollowUp)>,
    /// The old primary of the last promotion here that has a report.
    pub(super) reported: Option<NodeId>,
    /// The old primary that a report says is away.
    pub(super) away: Option<NodeId>,
}

/// Why this node was told to campaign, as a sentence.
fn cause_of(from: &NodeId, planned: bool, details: &TraceMetadata) -> String {
    let from = details.about.as_ref().unwrap_or(from);
    match (&details.why, &details.by) {
        (Some(why), Some(by)) if planned => format!("{from} hands over: {why}, asked by {by}"),
        (Some(why), _) if planned => format!("{from} hands over: {why}"),
        (None, _) if planned => format!("{from} hands over by itself"),
        (Some(why), _) => format!("{from} cannot serve any more: {why}"),
        (None, _) => format!("{from} found this node ahead of itself"),
    }
}

impl Reports {
    /// The metadata that is sent with a message.
    pub(crate) fn metadata_for(
        &self,
        cx: &Context,
        out: &Out,
        message: &Message,
        is_stopping: bool,
    ) -> Option<Box<TraceMetadata>> {
        let metadata = match message {
            Message::VoteReply { .. } => {
                let received = cx.core.received().or(cx.server.frozen());
                let short = |set: &&GtidSet| set.to_string().len() <= GTID_SET_BYTES_MAX;
                TraceMetadata {
                    received: received.filter(short).cloned(),
                    primary: self.context.primary.presumed().cloned(),
                    ..TraceMetadata::default()
                }
            }
            // If this node is lost too, its successor must know that the outage began before the last heartbeat.
            Message::Heartbeat { info, .. } if info.open && cx.server.commits_hung_since_ms().is_some() => {
                let served_ms_ago = cx.server.served_at().map(|at| millis(cx.now - at));
                TraceMetadata { served_ms_ago, ..TraceMetadata::default() }
            }
            // T1: planned.
            Message::TimeoutNow { after: Some(_), .. } => {
                let asked = out.recent_request(REQUEST_WINDOW);
                let stops = is_stopping.then(|| "its agent was asked to stop".to_owned());
                // V8: an automatic handover takes its reason from the trace.
                let own = || out.active_trace().map(|trace| trace.cause.clone());
                TraceMetadata {
                    why: asked.map(|asked| asked.what.clone()).or(stops).or_else(own),
                    by: asked.map(|asked| asked.by.clone()),
                    served_ms_ago: self.context.closing_since.map(|at| millis(cx.now - at)),
                    primary: self.context.primary.presumed().cloned(),
                    ..TraceMetadata::default()
                }
            }
            Message::TimeoutNow { after: None, .. } => {
                let why = self.recent_step_down(cx);
                if let Some((at, nomination)) =
                    self.context.nomination.as_ref().filter(|(at, _)| cx.now - *at < RECENT_WINDOW)
                    && why.is_none()
                {
                    let served_ms_ago =
                        nomination.served_ms_ago.map(|ago| ago.saturating_add(millis(cx.now - *at)));
                    return Some(Box::new(TraceMetadata { served_ms_ago, ..nomination.clone() }));
                }
                let asked = out.recent_request(KILL_WINDOW).filter(|_| why.is_some());
                let is_mysqld = out.active_trace().is_some_and(|it| it.trigger.code == CauseCode::Mysqld);
                TraceMetadata {
                    cause: Some(if is_mysqld { CauseCode::Mysqld } else { CauseCode::Requested }),
                    why: why.map(|why| match asked {
                        Some(asked) => format!("{why} ({})", asked.what),
                        None => why.clone(),
                    }),
                    by: asked.map(|asked| asked.by.clone()),
                    served_ms_ago: cx
                        .server
                        .served_at()
                        .filter(|_| why.is_some())
                        .map(|at| millis(cx.now - at)),
                    primary: self.context.primary.presumed().cloned().filter(|_| why.is_some()),
                    ..TraceMetadata::default()
                }
            }
            _ => return None,
        };
        Some(Box::new(metadata))
    }

    fn recent_step_down(&self, cx: &Context) -> Option<&String> {
        let (why, at) = self.context.cannot_serve.as_ref()?;
        (cx.now - *at < RECENT_WINDOW).then_some(why)
    }

    /// Extracts report data from a message before the election core handles it.
    pub(crate) fn on_message(&mut self, cx: &Context, out: &mut Out, envelope: &Envelope) {
        let from = &envelope.from;
        let record = cx.core.record();
        let Some(config) = record.config.as_ref().filter(|config| config.is_voter(from)) else { return };
        if config.cluster != envelope.cluster {
            return;
        }
        let metadata = envelope.metadata.as_deref();
        match &envelope.message {
            Message::Heartbeat { term, info, .. } if *term >= record.term && info.open && !info.suspended => {
                self.context.primary.set(from);
                let hung_ms = metadata.and_then(|metadata| metadata.served_ms_ago);
                self.context.hung_for = Duration::from_millis(hung_ms.unwrap_or(0));
                self.context.heard_open = Some(cx.now);
            }
            Message::TimeoutNow { term, after }
                if *term == record.term && cx.core.state() != State::Leader =>
            {
                // A primary that served for less than a heartbeat interval is known only from this metadata.
                if let Some(primary) = metadata.and_then(|metadata| metadata.primary.as_ref()) {
                    self.context.primary.set(primary);
                }
                self.context.nomination =
                    metadata.filter(|metadata| after.is_none() && metadata.why.is_some()).map(|metadata| {
                        let about = metadata.about.clone().or_else(|| Some(from.clone()));
                        (cx.now, TraceMetadata { about, ..metadata.clone() })
                    });
                on_timeout_now(cx, out, from, after.is_some(), metadata);
            }
            Message::PreVoteReply { refusal, .. } => {
                let details = match refusal {
                    None => format!("{from} hears no leader either"),
                    Some(refusal) => format!("pre-vote refused by {from}: {refusal}"),
                };
                out.trace(|trace| trace.evidence(details));
            }
            // After the election is won, voters refuse because they already follow, so their refusals are not recorded.
            Message::VoteReply { refusal: Some(_), .. } if cx.core.state() == State::Leader => {}
            Message::VoteReply { term, refusal } => {
                let granted = matches!(refusal, None | Some(Refusal::Doubtful { .. }));
                let why = refusal.as_ref().map(ToString::to_string).unwrap_or_default();
                let received = metadata.and_then(|metadata| metadata.received.clone());
                let vote = ReportVote { node: from.clone(), term: *term, granted, why, received };
                let primary = metadata.and_then(|metadata| metadata.primary.clone());
                if let Some(named) = &primary {
                    self.context.primary.on_named(cx.core.id(), from, named);
                }
                out.trace(|trace| {
                    trace.vote(vote);
                    if trace.primary_by_others.is_none() {
                        trace.primary_by_others = primary;
                    }
                });
            }
            _ => {}
        }
    }

    /// Takes a note of the core for the report, after it was logged.
    pub(super) fn trace_note(&mut self, cx: &Context, out: &mut Out, note: &Note) {
        match note {
            Note::LeaderLost { .. } | Note::AskingPreVotes { .. } => self.gather_evidence(cx, out),
            Note::Standing { term, .. } => out.trace(|trace| trace.campaigned = Some(*term)),
            Note::Leading { term, resumed: false } => {
                // Requests from an earlier term cannot cause events in this one.
                out.forget_request();
                let received = cx.core.received().cloned();
                let node = cx.core.id().clone();
                let why = String::new();
                let vote = ReportVote { node, term: *term, granted: true, why, received };
                out.trace(|trace| {
                    trace.vote(vote);
                    // List the candidate's own vote first.
                    trace.votes.rotate_right(1);
                });
            }
            Note::Leading { resumed: true, .. } => self.context.primary.set(cx.core.id()),
            Note::VoteGranted { to, .. } if cx.server.has_closed_for_handover() => {
                self.context.primary.on_handed_over(cx.core.id(), to);
            }
            Note::SteppedDown { .. } => self.context.suspended = None,
            Note::Rescued { result, .. } => out.trace(|trace| match result {
                Ok(()) => {
                    trace.rescued = std::mem::take(&mut trace.rescuing);
                    // This rescue makes up for earlier failed attempts.
                    trace.rescue_failed.clear();
                }
                Err(why) => trace.rescue_failed.clone_from(why),
            }),
            Note::HandOver { what, aborted } => {
                if self.recent_step_down(cx).is_some() {
                    // Reported by the node that takes over.
                    return;
                }
                let by = out.recent_request(REQUEST_WINDOW).map(|asked| asked.by.clone());
                out.trace(|trace| {
                    trace.evidence(what.clone());
                    trace.handover = Some(HandedOver { by, aborted: *aborted });
                });
                if *aborted {
                    out.forget_answered();
                    let trace = out.end_trace();
                    self.report_aborted(cx, out, trace, what.clone());
                }
            }
            _ => {}
        }
    }

    /// L1: records a suspension. The report is made when service resumes, which may need no election.
    pub(super) fn record_suspension(&mut self, cx: &Context, out: &mut Out, why: &str) {
        // Keep the first time if the lease is lost again before service resumes.
        if self.context.suspended.is_none() {
            self.context.suspended = Some((cx.now, cx.unix_ms, why.to_owned()));
            out.act(Action::BeginTrace { began_unix_ms: cx.unix_ms });
        }
    }

    fn gather_evidence(&self, cx: &Context, out: &mut Out) {
        let primary = self.primary().filter(|primary| *primary != cx.core.id());
        let heard = self.context.heard_open.map(|at| millis(cx.now - at)).zip(primary);
        let receiver = cx
            .server
            .replication()
            .map(|replication| replication.receiver_error.clone())
            .filter(|error| !error.is_empty());
        let is_paused = cx.core.config().is_some_and(|config| config.paused);
        out.trace(|trace| {
            if !trace.evidence.is_empty() {
                return;
            }
            if is_paused {
                trace.evidence("the cluster was paused, so nobody was elected until it was resumed");
            }
            if let Some((ago, primary)) = heard {
                trace.evidence(format!(
                    "the last heartbeat of the serving primary {primary} came {ago} ms before"
                ));
            }
            if let Some(error) = receiver {
                trace.evidence(format!("replication from it had stopped: {error}"));
            }
        });
    }

    /// Turns the trace into a report after a promotion. Resuming from a suspension also gets one, because clients had
    /// an outage.
    pub(crate) fn report_promotion(&mut self, cx: &Context, out: &mut Out, term: u64) {
        let trace = out.end_trace();
        let took = trace.as_ref().map_or(String::new(), |trace| {
            let phases: Vec<_> = trace.phases.iter().map(|(name, ms)| format!("{name} {ms:.1}")).collect();
            format!("; milliseconds since the start: {}", phases.join(", "))
        });
        out.log(EventKind::Election, format!("open for writes as the primary of term {term}{took}"));
        let suspended = self.context.suspended.take();
        let is_resumption = trace.is_none() && suspended.is_some();
        let trace =
            trace.or_else(|| suspended.map(|(at, unix_ms, why)| FailoverTrace::begin(at, unix_ms, &why)));
        let me = cx.core.id().clone();
        let before = self.context.primary.presumed().cloned();
        self.context.primary.set(&me);
        self.context.away = None;
        let Some(mut trace) = trace else { return };
        let old = before.or_else(|| trace.primary_by_others.clone());
        let last_good_unix_ms = self.last_good_unix_ms(cx, old.as_ref());
        if let Some(config) = cx.core.config().filter(|_| !trace.votes.is_empty()) {
            let silent: Vec<_> = config
                .voters()
                .filter(|id| !trace.votes.iter().any(|vote| vote.term == term && vote.node == **id))
                .cloned()
                .collect();
            for node in silent {
                let why = "had not answered when the election was won".to_owned();
                trace.vote(ReportVote { node, term, granted: false, why, received: None });
            }
        }
        let planned = trace.nomination.as_ref().is_some_and(|nomination| nomination.planned);
        let votes = |vote: &ReportVote| vote.term == term && vote.granted && Some(&vote.node) == old.as_ref();
        if trace.votes.iter().any(votes) {
            // V4: the old primary's vote proves that it has nothing that the new one lacks.
            trace.rescue_failed.clear();
        }
        // C6: a forcibly removed node is not expected back.
        let away = old.clone().filter(|old| *old != me && !planned && cx.core.has_member(old));
        let todo = std::mem::take(&mut trace.todo);
        let ending =
            Ending { outcome: ReportOutcome::Promoted, term, old_primary: old, last_good_unix_ms, todo };
        let mut report = ending.report(trace, cx.core.id(), cx.now, cx.unix_ms);
        if let Some(old) = &away {
            report.add_task(
                TaskCode::OldPrimaryAway,
                format!(
                    "{old} is away or its server is down: its agent, if it runs, \
                 brings it back as a replica. If it stays away, see xenoncli status"
                ),
            );
        }
        if !report.rescue_failed.is_empty() {
            report.add_task(TaskCode::Other, format!(
                "the old primary may have transactions that nobody else has ({}): check its binary log before \
                 removing its data",
                report.rescue_failed
            ));
        }
        if let Some(why) = cx.core.degraded() {
            report.add_task(
                TaskCode::Other,
                format!("DEGRADED: {why}. Bring a replica back: this node's disk holds the only copy"),
            );
        }
        if is_resumption {
            self.context.resumption = Some(report);
            return self.finish_resumption(cx, out);
        }
        self.store_report(out, report);
        self.context.away.clone_from(&away);
        let Some(away) = away else { return };
        self.context.early.retain(|(at, ..)| cx.now - *at < EARLY_FOLLOW_UP_WINDOW);
        let early: Vec<_> = self.context.early.drain(..).collect();
        for (_, node, follow_up) in early.into_iter().filter(|(_, node, _)| *node == away) {
            out.act(follow_up.amend(&node, self.away()));
        }
    }

    /// T4: reports the outage of a primary whose server has failed and opened again in the same term.
    pub(crate) fn report_restart(&mut self, cx: &Context, out: &mut Out, term: u64) {
        if out.active_trace().is_some_and(|trace| trace.trigger.code == CauseCode::Mysqld) {
            self.report_promotion(cx, out, term);
        }
    }

    /// Reports a trace that ended without a promotion, if this node campaigned or aborted a handover.
    pub(super) fn report_aborted(
        &mut self,
        cx: &Context,
        out: &mut Out,
        trace: Option<FailoverTrace>,
        how: String,
    ) {
        let worth = |trace: &FailoverTrace| {
            trace.campaigned.is_some() || trace.handover.as_ref().is_some_and(|handover| handover.aborted)
        };
        let Some(trace) = trace.filter(worth) else { return };
        let old_primary =
            self.context.primary.presumed().cloned().or_else(|| trace.primary_by_others.clone());
        let mut todo = Vec::new();
        if cx.core.leader().is_none() {
            todo.push("nobody leads: xenoncli status and xenoncli explain show the cause".to_owned());
        }
        let last_good_unix_ms = self.last_good_unix_ms(cx, old_primary.as_ref());
        let term = cx.core.record().term;
        let ending = Ending { outcome: ReportOutcome::GivenUp, term, old_primary, last_good_unix_ms, todo };
        let mut report = ending.report(trace, cx.core.id(), cx.now, cx.unix_ms);
        report.follow_up.push(format!("given up: {how}"));
        self.store_report(out, report);
    }

    pub(super) fn store_report(&mut self, out: &mut Out, report: xenon_api::Report) {
        let word = match report.head.outcome {
            ReportOutcome::Promoted => "show",
            ReportOutcome::GivenUp => "list",
        };
        if report.head.outcome == ReportOutcome::Promoted {
            let timing = timing_of(&report);
            if !timing.phases.is_empty() {
                self.last_promotion = Some(timing);
            } else if let Some(promotion) = &mut self.last_promotion {
                // A leader that was only suspended is not promoted again, but it has ended a newer outage.
                promotion.outage_ms = timing.outage_ms;
            }
            self.context.reported.clone_from(&report.head.old_primary);
        }
        out.act(Action::StoreReport(Box::new(report)));
        out.log(EventKind::Election, format!("full report: xenoncli failover {word}"));
    }

    /// Starts the next election's trace with the operator's decision and its evidence.
    pub(crate) fn report_decision(&mut self, cx: &Context, out: &mut Out, decision: &Decision) {
        let Decision { plan, lost, by } = decision;
        let before = out.end_trace();
        self.report_aborted(cx, out, before, "an operator forced a quorum without the lost nodes".to_owned());
        out.begin_trace(
            CauseCode::Other,
            None,
            &match lost.is_empty() {
                true => format!("no node could be elected: {by} has chosen {}", plan.keep),
                false => format!("a majority is gone for good: {by} has given up {lost}"),
            },
        );
        let nodes = plan.nodes.iter().map(|node| format!("{}: {}", node.node, node.text));
        let losses = plan.losses.iter().map(|loss| format!("may be lost: {loss}"));
        let sentences: Vec<String> = nodes.chain(losses).collect();
        for sentence in &sentences {
            out.log(EventKind::Operator, sentence.clone());
        }
        let site_of = |id: &NodeId| cx.core.config()?.site_of(id);
        let todo = crate::losses::tasks_after_loss(&plan.lost(), site_of);
        out.trace(|trace| {
            trace.by = Some(by.to_owned());
            sentences.into_iter().for_each(|sentence| trace.evidence(sentence));
            trace.todo = todo;
        });
    }

    /// Returns the last known primary, which may be this node.
    pub(crate) fn primary(&self) -> Option<&NodeId> {
        self.context.primary.known()
    }

    /// L6: this leader gives leadership away.
    pub(crate) fn on_cannot_serve(&mut self, reason: &str, now: Instant) {
        self.context.cannot_serve = Some((reason.to_owned(), now));
    }
}

fn on_timeout_now(
    cx: &Context,
    out: &mut Out,
    from: &NodeId,
    planned: bool,
    metadata: Option<&TraceMetadata>,
) {
    let details = metadata.cloned().unwrap_or_default();
    let cause = cause_of(from, planned, &details);
    let steps_down = planned || details.why.is_some();
    if steps_down {
        let code = planned.then_some(CauseCode::Handover).or(details.cause);
        let leader = details.about.as_ref().unwrap_or(from);
        out.begin_trace(code.unwrap_or_default(), Some(leader), &cause);
    }
    let now = cx.unix_ms;
    let served_unix_ms = details.served_ms_ago.map(|ago| now.saturating_sub(ago));
    out.trace(|trace| {
        if trace.nomination.is_some() || trace.campaigned.is_some() && !steps_down {
            return;
        }
        match details.served_ms_ago {
            Some(ago) if !planned => trace.evidence(format!(
                "{} reported that its server does not serve; it had answered last {ago} ms before",
                details.about.as_ref().unwrap_or(from)
            )),
            _ => trace.evidence(format!("{from} told this node to campaign")),
        }
        trace.nomination = Some(Nomination { planned, by: details.by, served_unix_ms });
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_causes() {
        let from = NodeId::new("a:1");
        let details = |why: Option<&str>, by: Option<&str>| TraceMetadata {
            why: why.map(str::to_owned),
            by: by.map(str::to_owned),
            ..TraceMetadata::default()
        };
        let cause = |planned, why, by| cause_of(&from, planned, &details(why, by));
        assert_eq!(cause(true, Some("switchover"), Some("x@y")), "a:1 hands over: switchover, asked by x@y");
        assert_eq!(cause(true, None, None), "a:1 hands over by itself");
        assert_eq!(cause(false, Some("mysqld hangs"), None), "a:1 cannot serve any more: mysqld hangs");
        assert_eq!(cause(false, None, None), "a:1 found this node ahead of itself");
        let passed_on =
            TraceMetadata { about: Some(NodeId::new("b:1")), ..details(Some("mysqld has died"), None) };
        assert_eq!(cause_of(&from, false, &passed_on), "b:1 cannot serve any more: mysqld has died");
    }
}
