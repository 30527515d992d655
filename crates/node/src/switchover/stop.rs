//! SIGTERM: a leader hands over before its agent ends, and its server is left following whoever leads then.

use crate::Node;
use crate::asker::Asker;
use crate::context::server_context;
use std::time::{Duration, Instant};
use xenon_api::{EventKind, Reply};
use xenon_election::{Event, Request as Ask, State};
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
    pub(crate) fn wake_at(&self, now: Instant) -> Option<Instant> {
        [self.next, self.wait_until, self.until].into_iter().filter(|at| *at > now).min()
    }
}

impl Node {
    pub(crate) fn on_stop(&mut self) {
        let now = self.now;
        let leads = self.core.state() == State::Leader;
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
        self.out.log(EventKind::Agent, format!("asked to stop{first}"));
    }

    /// Hands leadership over as soon as that is possible. Called in every turn.
    pub(crate) fn go_on_stopping(&mut self) {
        let now = self.now;
        let leads = self.core.state() == State::Leader && !self.core.is_handing_over();
        let Some(stopping) = self.stopping.as_mut().filter(|_| leads) else { return };
        if now >= stopping.wait_until {
            let may_be_cleared = stopping.begun && !stopping.cleared;
            if !self.would_be_replaced() {
                return self.leave_open(TOO_LATE);
            }
            return if may_be_cleared { self.clear_the_way(now) } else { self.give_up_leading() };
        }
        if now < stopping.next || self.server.has_operation() {
            return;
        }
        stopping.next = now + RETRY_INTERVAL;
        if !stopping.begun {
            return self.hand_over_to_stop();
        }
        if let Some(LockedOut::Refused(_)) = &self.server.faults().locked_out {
            // Perhaps it is restarted with the right password: then it leads on, and no client notices (T3).
            return self.leave_open("mysqld does not let this agent in");
        }
        // An attempt that fails keeps every client waiting for two seconds: there is no second one before the way is
        // free.
        self.list_blockers(Duration::ZERO);
    }

    /// What clients were doing after an attempt that had failed.
    pub(crate) fn on_work_while_stopping(&mut self, work: Result<Vec<Work>, SqlError>) {
        let leads = self.core.state() == State::Leader && !self.core.is_handing_over();
        if self.stopping.is_none() || !leads {
            return;
        }
        // Transactions that are merely open hold up nothing. What cannot be seen is found out by trying.
        let runs = |work: &Work| work.locks_tables || !work.statement.is_empty();
        let work: Vec<_> = work.unwrap_or_default().into_iter().filter(runs).collect();
        if blockers(&work).is_empty() {
            self.hand_over_to_stop();
        }
    }

    fn hand_over_to_stop(&mut self) {
        self.ask_core(Ask::HandOver { target: None }, Asker::Stop);
    }

    /// The core's answer to the handover.
    pub(crate) fn on_handover_to_stop(&mut self, reply: &Reply) {
        let Some(stopping) = &mut self.stopping else { return };
        match reply {
            Reply::Ok(_) => stopping.begun = true,
            // A follower is known to have caught up by its observations, once a second, and a leader may be opening: a
            // refusal for the moment is asked again.
            Reply::Refused(no) => {
                // T4: a pause that a majority has yet to hear of would not keep it from electing another.
                let is_paused = self.core.is_paused() && self.core.outlives_its_lease();
                let for_good = !self.core.has_successor() || is_paused;
                if self.core.is_open_leader() && for_good {
                    self.leave_open(&no.what);
                }
            }
        }
    }

    /// Others elect a leader once this agent is gone. In a pause (T4), and of two (C5), nobody does.
    fn would_be_replaced(&self) -> bool {
        self.core.has_successor() && !self.core.is_paused() && !self.core.outlives_its_lease()
    }

    /// Ends the sessions of clients. Those that run a statement for so long lose it in any case. Ended now, before
    /// anybody campaigns, none is left with a commit that nobody acknowledges, for which the server would have to be
    /// killed (D3).
    fn clear_the_way(&mut self, now: Instant) {
        let Some(stopping) = self.stopping.as_mut() else { return };
        (stopping.wait_until, stopping.next) = (now + AFTER_CLEARING_TIMEOUT, now);
        (stopping.begun, stopping.cleared) = (false, true);
        let why = "the agent is asked to stop, and their statements block the handover".to_owned();
        let steps = vec![Planned { step: Step::KillSessions, why }];
        self.server.start_steps(&server_context!(self), &mut self.out, steps);
    }

    /// A leader that just ended would leave its server open, with clients whose commits nobody acknowledges. So the
    /// server is closed as that of any deposed primary (D1 to D3), and another node is told to campaign (T2).
    fn give_up_leading(&mut self) {
        let reason = format!("the agent is asked to stop, and still leads: {TOO_LATE}");
        self.out.trace_begins(&reason);
        let term = self.core.record().term;
        self.step(Event::CannotServe { term, reason });
    }

    fn leave_open(&mut self, why: &str) {
        let text = format!("leadership cannot be handed over: {why}; mysqld stays as it is");
        self.out.log(EventKind::Warning, text);
        if let Some(stopping) = &mut self.stopping {
            stopping.until = self.now;
        }
    }

    /// Whether the agent, which was asked to stop, may end: leadership is handed over, or cannot be.
    pub fn may_stop(&self) -> bool {
        let Some(stopping) = &self.stopping else { return false };
        self.now >= stopping.until || self.core.state() != State::Leader && self.is_settled()
    }

    /// A former primary is left following the new one, and not fenced and alone, nor with clients that take it for the
    /// primary: in the first moments after a handover nothing is done on it, which looks as if all were done.
    fn is_settled(&self) -> bool {
        !self.address.is_moving() && self.server.is_settled(&server_context!(self))
    }
}
