//! SIGTERM: a leader hands over before its agent ends, and its server is left following whoever leads then.

use super::Switchover;
use crate::{Asker, Context, CoreRequest, Out};
use std::time::{Duration, Instant};
use xenon_api::{EventKind, Reply};
use xenon_election::{Event, Request as Ask, State};
use xenon_plan::duties::Duties;
use xenon_plan::{LockedOut, Planned, SqlError, Step, Work, blockers};

/// How long a clean stop may take.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long what blocks the handover is waited for. Containers are often given ten seconds for all of it.
const HANDOVER_WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// With clients out of the way a handover takes no longer. What is left then is for closing the server, which may take
/// a restart of it, and for its following another.
const AFTER_CLEARING_TIMEOUT: Duration = Duration::from_secs(4);
/// Between two attempts, and between two checks of what blocks them.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

const HAND_OVER: CoreRequest = (Ask::HandOver { target: None }, Asker::Stop);
const TOO_LATE: &str = "that has taken too long";

/// A stop under way.
pub(crate) struct Stopping {
    /// The agent ends by then.
    until: Instant,
    /// What comes next, if this node still leads, begins then.
    wait_until: Instant,
    /// The next attempt at a handover, while this node leads.
    next: Instant,
    /// A handover was begun. If this node leads after it, writes could not be closed.
    begun: bool,
    /// The sessions of clients were ended, so that they could be.
    cleared: bool,
}

impl Stopping {
    /// When the next turn is due though nothing has come in.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        [self.next, self.wait_until, self.until].into_iter().filter(|at| *at > now).min()
    }
}

/// What a leader that is asked to stop needs done.
pub(crate) enum ToStop {
    HandOver(CoreRequest),
    /// These steps are to be run at the server.
    ClearTheWay(Vec<Planned>),
    /// The core is to hear that this leader cannot serve.
    GiveUp(Event),
}

impl Switchover {
    pub(crate) fn on_stop(&mut self, cx: &Context, out: &mut Out) {
        let now = cx.now;
        let leads = cx.core.state() == State::Leader;
        if let Some(stopping) = &mut self.stopping {
            // Asked again: what is waited for is waited for no longer.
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
    pub(crate) fn go_on_stopping(
        &mut self,
        cx: &Context,
        out: &mut Out,
        duties: Option<&Duties>,
    ) -> Option<ToStop> {
        let now = cx.now;
        let leads = cx.core.state() == State::Leader && !cx.core.is_handing_over();
        let stopping = self.stopping.as_mut().filter(|_| leads)?;
        if now >= stopping.wait_until {
            let may_be_cleared = stopping.begun && !stopping.cleared;
            if !would_be_replaced(cx) {
                self.leave_open(cx, out, TOO_LATE);
                return None;
            }
            return if may_be_cleared { self.clear_the_way(now) } else { Some(give_up_leading(cx, out)) };
        }
        if now < stopping.next || cx.server.has_operation() {
            return None;
        }
        stopping.next = now + RETRY_INTERVAL;
        if !stopping.begun {
            return Some(ToStop::HandOver(HAND_OVER));
        }
        if let Some(LockedOut::Refused(_) | LockedOut::Unsupported(_)) = &cx.server.faults().locked_out {
            // Perhaps it is restarted with the right password: then it leads on, and no client notices (T3).
            self.leave_open(cx, out, "mysqld does not let this agent in");
            return None;
        }
        // An attempt that fails keeps every client waiting for two seconds: there is no second one before the way is
        // free.
        self.list_blockers(cx, out, duties, Duration::ZERO);
        None
    }

    /// What clients were doing after an attempt that had failed.
    #[must_use]
    pub(super) fn on_work_while_stopping(
        &self,
        cx: &Context,
        work: Result<Vec<Work>, SqlError>,
    ) -> Option<CoreRequest> {
        let leads = cx.core.state() == State::Leader && !cx.core.is_handing_over();
        if self.stopping.is_none() || !leads {
            return None;
        }
        // Transactions that are merely open hold up nothing. What cannot be seen is found out by trying.
        let runs = |work: &Work| work.locks_tables || !work.statement.is_empty();
        let work: Vec<_> = work.unwrap_or_default().into_iter().filter(runs).collect();
        blockers(&work).is_empty().then_some(HAND_OVER)
    }

    /// The core's answer to the handover.
    pub(crate) fn on_handover_to_stop(&mut self, cx: &Context, out: &mut Out, reply: &Reply) {
        let Some(stopping) = &mut self.stopping else { return };
        match reply {
            Reply::Ok(_) => stopping.begun = true,
            // A follower is known to have caught up by its observations, once a second, and a leader may be opening: a
            // refusal for the moment is asked again.
            Reply::Refused(no) => {
                // T4: a pause that a majority has yet to hear of would not keep it from electing another.
                let is_paused = cx.core.is_paused() && cx.core.outlives_its_lease();
                let for_good = !cx.core.has_successor() || is_paused;
                if cx.core.is_open_leader() && for_good {
                    self.leave_open(cx, out, &no.what);
                }
            }
        }
    }

    /// Ends the sessions of clients. Those that run a statement for so long lose it in any case. Ended now, before
    /// anybody campaigns, none is left with a commit that nobody acknowledges, for which the server would have to be
    /// killed (D3).
    fn clear_the_way(&mut self, now: Instant) -> Option<ToStop> {
        let stopping = self.stopping.as_mut()?;
        (stopping.wait_until, stopping.next) = (now + AFTER_CLEARING_TIMEOUT, now);
        (stopping.begun, stopping.cleared) = (false, true);
        let why = "the agent is asked to stop, and their statements block the handover".to_owned();
        Some(ToStop::ClearTheWay(vec![Planned { step: Step::KillSessions, why }]))
    }

    fn leave_open(&mut self, cx: &Context, out: &mut Out, why: &str) {
        let text = format!("leadership cannot be handed over: {why}; mysqld stays as it is");
        out.log(EventKind::Warning, text);
        if let Some(stopping) = &mut self.stopping {
            stopping.until = cx.now;
        }
    }

    /// The agent was asked to stop, and nothing is waited for any longer.
    pub(crate) fn must_stop(&self, now: Instant) -> bool {
        self.stopping.as_ref().is_some_and(|stopping| now >= stopping.until)
    }
}

/// Others elect a leader once this agent is gone. In a pause (T4), and of two (C5), nobody does.
fn would_be_replaced(cx: &Context) -> bool {
    cx.core.has_successor() && !cx.core.is_paused() && !cx.core.outlives_its_lease()
}

/// A leader that just ended would leave its server open, with clients whose commits nobody acknowledges. So the
/// server is closed as that of any deposed primary (D1 to D3), and another node is told to campaign (T2).
fn give_up_leading(cx: &Context, out: &mut Out) -> ToStop {
    let reason = format!("the agent is asked to stop, and still leads: {TOO_LATE}");
    out.trace_begins(&reason);
    let term = cx.core.record().term;
    ToStop::GiveUp(Event::CannotServe { term, reason })
}
