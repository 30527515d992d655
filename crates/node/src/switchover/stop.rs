//! SIGTERM: a leader hands over before its agent ends, and its server is left following whoever leads then.

use super::Switchover;
use crate::{Context, CoreRequest, Out, ReplyTo};
use std::time::{Duration, Instant};
use xenon_api::{CauseCode, EventKind, Reply};
use xenon_election::{Event, Request as Ask, State};
use xenon_plan::primary_tasks::PrimaryTasks;
use xenon_plan::{LockedOut, Planned, SessionActivity, SqlError, Step, blockers};

/// How long a clean stop may take.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to wait for blockers. Containers often get ten seconds for the whole shutdown.
const HANDOVER_WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The handover timeout after sessions were killed. The remaining time is for fencing the server, which may need a
/// restart, and for repointing it.
const AFTER_KILL_TIMEOUT: Duration = Duration::from_secs(4);
/// The interval between handover attempts, and between checks for blockers.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

const HAND_OVER: CoreRequest = (Ask::HandOver { target: None }, ReplyTo::Stop);
const TOO_LATE: &str = "that has taken too long";

/// A stop under way.
pub(crate) struct Stopping {
    /// The deadline for the agent's exit.
    until: Instant,
    /// The time to escalate if this node still leads.
    wait_until: Instant,
    /// The next attempt at a handover, while this node leads.
    next: Instant,
    /// A handover was begun. If this node leads after it, writes could not be closed.
    begun: bool,
    /// Client sessions were killed to unblock the handover.
    cleared: bool,
}

impl Stopping {
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        [self.next, self.wait_until, self.until].into_iter().filter(|at| *at > now).min()
    }
}

/// The next action for a stopping leader.
pub(crate) enum StopAction {
    HandOver(CoreRequest),
    /// These steps are to be run at the server.
    KillSessions(Vec<Planned>),
    /// Report to the election core that this leader cannot serve.
    StepDown(Box<Event>),
}

impl Switchover {
    pub(crate) fn on_stop(&mut self, cx: &Context, out: &mut Out) {
        let now = cx.now;
        let leads = cx.core.state() == State::Leader;
        if let Some(stopping) = &mut self.stopping {
            // A repeated signal ends the current wait.
            let waits = leads && now < stopping.wait_until;
            *(if waits { &mut stopping.wait_until } else { &mut stopping.until }) = now;
            return;
        }
        self.stopping = Some(Stopping {
            until: now + STOP_TIMEOUT,
            wait_until: now + HANDOVER_WAIT_TIMEOUT,
            next: now,
            begun: false,
            cleared: false,
        });
        let first = if leads { ": handing leadership over first" } else { "" };
        out.log(EventKind::Agent, format!("asked to stop{first}"));
    }

    /// Hands leadership over as soon as that is possible. Called in every turn.
    #[must_use]
    pub(crate) fn advance_stop(
        &mut self,
        cx: &Context,
        out: &mut Out,
        tasks: Option<&PrimaryTasks>,
    ) -> Option<StopAction> {
        let now = cx.now;
        let leads = cx.core.state() == State::Leader && !cx.core.is_handing_over();
        let stopping = self.stopping.as_mut().filter(|_| leads)?;
        // T4: a paused leader cannot step down. The shutdown of its server closes writes instead.
        let must_close = cx.config.mysql.stop_with_agent && !cx.core.is_paused();
        if must_close && !cx.core.has_successor() && (cx.core.is_open_leader() || now >= stopping.wait_until)
        {
            // T6: the replicas still acknowledge, so the last commits drain.
            return Some(step_down(cx, out, "its server must shut down"));
        }
        if now >= stopping.wait_until {
            let may_be_cleared = stopping.begun && !stopping.cleared;
            if !would_be_replaced(cx) && !must_close {
                self.leave_open(cx, out, TOO_LATE);
                return None;
            }
            return if may_be_cleared {
                self.kill_blocking_sessions(now)
            } else {
                Some(step_down(cx, out, TOO_LATE))
            };
        }
        if now < stopping.next || cx.server.has_operation() {
            return None;
        }
        stopping.next = now + RETRY_INTERVAL;
        if !stopping.begun {
            return Some(StopAction::HandOver(HAND_OVER));
        }
        if let Some(LockedOut::Refused(_) | LockedOut::Unsupported(_)) = &cx.server.faults().locked_out {
            // T3: if the agent is restarted with the right password, it resumes leading without affecting clients.
            self.leave_open(cx, out, "mysqld does not let this agent in");
            return None;
        }
        // A failed attempt blocks all clients for two seconds, so retry only when no blockers remain.
        self.list_blockers(cx, out, tasks, Duration::ZERO);
        None
    }

    /// Retries a failed handover if no client blocks it any more.
    #[must_use]
    pub(super) fn on_preflight_while_stopping(
        &self,
        cx: &Context,
        work: Result<Vec<SessionActivity>, SqlError>,
    ) -> Option<CoreRequest> {
        let leads = cx.core.state() == State::Leader && !cx.core.is_handing_over();
        if self.stopping.is_none() || !leads {
            return None;
        }
        // Idle transactions do not block a handover. If the sessions cannot be listed, just try.
        let runs = |work: &SessionActivity| work.locks_tables || !work.statement.is_empty();
        let work: Vec<_> = work.unwrap_or_default().into_iter().filter(runs).collect();
        blockers(&work).is_empty().then_some(HAND_OVER)
    }

    /// The core's answer to the handover.
    pub(crate) fn on_handover_to_stop(&mut self, cx: &Context, out: &mut Out, reply: &Reply) {
        let Some(stopping) = &mut self.stopping else { return };
        match reply {
            Reply::Ok(_) => stopping.begun = true,
            // Retry transient refusals: followers report their progress only once a second, and this leader's promotion
            // may be incomplete.
            Reply::Refused(no) => {
                // T4: a pause prevents elections only after a quorum has it.
                let is_paused = cx.core.is_paused() && cx.core.outlives_its_lease();
                let for_good = !cx.core.has_successor() || is_paused;
                if cx.core.is_open_leader() && for_good {
                    self.leave_open(cx, out, &no.what);
                }
            }
        }
    }

    /// Kills client sessions, whose long statements would be lost anyway. Doing so before an election avoids
    /// unacknowledged commits, which would require killing mysqld (D3).
    fn kill_blocking_sessions(&mut self, now: Instant) -> Option<StopAction> {
        let stopping = self.stopping.as_mut()?;
        (stopping.wait_until, stopping.next) = (now + AFTER_KILL_TIMEOUT, now);
        (stopping.begun, stopping.cleared) = (false, true);
        let why = "the agent is asked to stop, and their statements block the handover".to_owned();
        Some(StopAction::KillSessions(vec![Planned { step: Step::KillSessions, why }]))
    }

    fn leave_open(&mut self, cx: &Context, out: &mut Out, why: &str) {
        let outcome =
            if cx.config.mysql.stop_with_agent { "is stopped regardless" } else { "stays as it is" };
        out.log_warning(format!("leadership cannot be handed over: {why}; mysqld {outcome}"));
        if let Some(stopping) = &mut self.stopping {
            stopping.until = cx.now;
        }
    }

    /// Returns whether the deadline for stopping has passed.
    pub(crate) fn must_stop(&self, now: Instant) -> bool {
        self.stopping.as_ref().is_some_and(|stopping| now >= stopping.until)
    }
}

/// Returns whether the others would elect a new leader. They do not during a pause (T4) or with two voters (C5).
fn would_be_replaced(cx: &Context) -> bool {
    // L7: a server that keeps running serves clients better than a successor that can get no replica.
    cx.core.has_usable_successor() && !cx.core.is_paused() && !cx.core.outlives_its_lease()
}

/// Steps down, so that the server is fenced (D1 to D3) and another node campaigns (T2). Simply exiting would leave it
/// writable, with commits that no replica acknowledges.
fn step_down(cx: &Context, out: &mut Out, why: &str) -> StopAction {
    let reason = format!("the agent is asked to stop, and still leads: {why}");
    out.begin_trace(CauseCode::Other, None, &reason);
    let term = cx.core.record().term;
    StopAction::StepDown(Box::new(Event::CannotServe { term, reason }))
}
