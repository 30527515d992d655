//! Runs operations on the simulated server, as `crates/agent/src/io/operation.rs` does: one at a time, each a list of
//! statements.
//!
//! A statement takes effect when it ends. An aborted statement may or may not have taken effect. If it is waiting in
//! the server, it continues until the next operation's control connection kills it.

use super::ReplyTo;
use crate::mutants::Mutant;
use crate::mysqld::{Closing, Process, Tx, Waiter};
use crate::schedule::text::node_of;
use crate::world::World;
use crate::world::queue::{Event, MS, SECOND, Us};
use std::collections::VecDeque;
use std::time::Duration;
use xenon_election::Ticket;
use xenon_gtid::{Gtid, GtidSet};
use xenon_node::{
    Freeze, FreezeError, FreezeStep, Input, Op, OperationDone, OperationOutcome, Rescue, StepOutcome,
    StepReport,
};
use xenon_plan::observation::ServerState;
use xenon_plan::{HostError, Planned, Step};

const STATEMENT_TIMEOUT: Us = 5 * SECOND;
const APPLY_WAIT: Us = 2 * SECOND;
const QUIESCE_TIMEOUT: Us = 2_000 * MS;
const CATCH_UP_TIMEOUT: Us = 5 * SECOND;
const APPLIER_CHECK_DELAY: Us = SECOND;
const MARKER_TIMEOUT: Us = 5 * SECOND;
const RESCUE_TIMEOUT: Us = 60 * SECOND;
const NO_ANSWER: &str = "no answer in time";
/// The time that the MySQL client adds to a statement's timeout before it aborts the statement.
const GRACE: Us = SECOND;

/// An operation under way.
pub(crate) struct Operation {
    id: u64,
    agent: u64,
    purpose: Purpose,
    /// D1: the remaining time for closing writes.
    drain: Us,
    /// L3: the replicas that must connect before the marker is written.
    replicas_before_marker: u32,
    steps: VecDeque<Planned>,
    stage: Stage,
    /// The mysqld process to which the control connection leads.
    control: Option<u64>,
    /// The server was changed. An observation follows, unless the server has just opened for clients.
    changed: bool,
    opened: bool,
    clear: bool,
    /// The start time of the current step.
    began_us: Us,
    /// The time at which the current statement takes effect.
    ready_us: Us,
    /// The deadline of the current statement.
    until_us: Us,
    /// The result, for operations other than plans.
    outcome: Option<OperationOutcome>,
    /// W2: the fetched transactions, or the error.
    tail: Option<Result<Vec<Tx>, String>>,
    /// MariaDB: the marker that this operation has written.
    pub(crate) marker: Option<Gtid>,
}

enum Purpose {
    Plan,
    Freeze(Freeze),
    ReadDead,
    Quiesce(Ticket),
    CatchUp(Ticket),
    Rescue(Ticket, Box<Rescue>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The next step can start.
    Next,
    /// The control connection is being opened.
    Control,
    /// A statement is under way.
    Statement,
    /// W2: another node's transactions are being fetched or executed.
    Rescue,
    /// The final observation is running.
    Observe,
}

/// The result of polling a statement.
pub(crate) enum StatementState {
    Ended(StepOutcome),
    Waits,
    Failed(String),
}

fn planned(step: Step) -> Planned {
    Planned { step, why: String::new() }
}

fn us(duration: Duration) -> Us {
    Us::try_from(duration.as_micros()).unwrap_or(Us::MAX)
}

impl World {
    pub(super) fn operate(&mut self, at: usize, id: u64, op: Op, clear: bool) {
        let mut drain_left = 0;
        let mut replicas_before_marker = 0;
        let (purpose, steps) = match op {
            Op::Steps(mut steps, context) => {
                if let Some(mutant) = &self.setup.mutant {
                    mutant.change(&mut steps);
                }
                drain_left = us(context.drain);
                if !self.setup.mutant.is_some_and(Mutant::writes_marker_at_once) {
                    replicas_before_marker = context.replicas_before_marker;
                }
                (Purpose::Plan, steps)
            }
            Op::Freeze(_, freeze) => {
                drain_left = us(freeze.drain);
                let steps = freeze.steps().iter().map(|step| match step {
                    FreezeStep::GoOffline => Step::GoOffline,
                    FreezeStep::CloseWrites => Step::CloseWrites,
                    FreezeStep::StopReceiver => Step::StopReceiver,
                });
                (Purpose::Freeze(freeze), steps.map(planned).collect())
            }
            Op::Quiesce(ticket) => (Purpose::Quiesce(ticket), vec![planned(Step::CloseWrites)]),
            Op::FreezeDead(..) => (Purpose::ReadDead, Vec::new()),
            Op::CatchUp(ticket, set) => (Purpose::CatchUp(ticket), vec![planned(Step::WaitApplied { set })]),
            Op::RefetchRelayLogs => {
                self.discard_relay_logs(at);
                (Purpose::Plan, Vec::new())
            }
            Op::Rescue(ticket, order) => (Purpose::Rescue(ticket, order), Vec::new()),
        };
        let agent = self.nodes[at].agent.as_ref().map_or(0, |agent| agent.number);
        let now = self.now;
        let stage = if matches!(purpose, Purpose::Rescue(..)) { Stage::Rescue } else { Stage::Next };
        self.nodes[at].operation = Some(Operation {
            id,
            agent,
            purpose,
            drain: drain_left,
            replicas_before_marker,
            steps: steps.into(),
            stage,
            control: None,
            changed: false,
            opened: false,
            clear,
            began_us: now,
            ready_us: now,
            until_us: if stage == Stage::Rescue { now + RESCUE_TIMEOUT } else { now },
            outcome: None,
            tail: None,
            marker: None,
        });
        self.kill_abandoned_marker(at);
        if stage == Stage::Rescue {
            self.ask_for_tail(at, id);
            self.enqueue(RESCUE_TIMEOUT, Event::Operation { at, op: id });
        }
        self.enqueue(0, Event::Operation { at, op: id });
    }

    /// Polls the current statement again, after a change that it may be waiting for.
    pub(crate) fn wake_operation(&mut self, at: usize) {
        if let Some(operation) = &self.nodes[at].operation {
            let op = operation.id;
            self.enqueue(0, Event::Operation { at, op });
        }
    }

    /// Aborts the current operation, on request or because its agent has exited.
    pub(super) fn abandon(&mut self, at: usize) {
        let Some(operation) = self.nodes[at].operation.take() else { return };
        let server = &mut self.nodes[at].mysqld;
        let is_sent = operation.stage == Stage::Statement && operation.control == Some(server.number);
        let Some(planned) = operation.steps.front().filter(|_| is_sent) else { return };
        if server.closing == Closing::Wanted {
            server.closing = Closing::Orphaned;
            return;
        }
        let awaits_replicas =
            matches!(planned.step, Step::WriteMarker { .. }) && operation.replicas_before_marker > 0;
        if operation.marker.is_none() && !awaits_replicas && self.rng.percent(50) {
            let step = planned.step.clone();
            if self.nodes[at].mysqld.hung {
                self.nodes[at].orphans.push(step);
            } else if self.nodes[at].mysqld.answers() {
                self.statement(at, &step, false);
            }
        }
    }

    /// Executes the statements that were aborted, but not killed, while the server hung.
    pub(crate) fn run_orphans(&mut self, at: usize) {
        for step in std::mem::take(&mut self.nodes[at].orphans) {
            self.log_event(at, "orphan", || format!("takes effect late: {step}"));
            self.statement(at, &step, false);
        }
    }

    pub(crate) fn on_operation(&mut self, at: usize, op: u64) {
        let hung = self.nodes[at].agent.as_ref().is_some_and(|agent| agent.hung);
        while !hung && self.advance_operation(at, op) {}
    }

    /// Advances the operation by one stage. Returns whether it can advance again at once.
    fn advance_operation(&mut self, at: usize, op: u64) -> bool {
        let now = self.now;
        let Some(operation) = self.nodes[at].operation.as_ref().filter(|operation| operation.id == op) else {
            return false;
        };
        if now < operation.ready_us {
            return false;
        }
        match operation.stage {
            Stage::Next => self.next_step(at),
            Stage::Control => self.take_control(at),
            Stage::Statement => self.check_statement(at),
            Stage::Rescue => self.advance_rescue(at),
            Stage::Observe => self.observe(at),
        }
    }

    fn next_step(&mut self, at: usize) -> bool {
        let now = self.now;
        let server = &self.nodes[at].mysqld;
        let source = server.channel.as_ref().and_then(|channel| node_of(&channel.source.host));
        let source = source.map(|source| self.nodes[source].mysqld.uuid);
        let Some(operation) = self.nodes[at].operation.as_mut() else { return false };
        let Some(planned) = operation.steps.front() else {
            let observes = match operation.purpose {
                Purpose::ReadDead => return self.read_dead(at),
                // No observation follows an opening or a successful quiesce, because it would delay clients.
                Purpose::Plan => operation.changed && !operation.opened,
                Purpose::Quiesce(_) => operation.outcome.is_some(),
                _ => true,
            };
            return if observes {
                self.begin_statement(at, Stage::Observe, STATEMENT_TIMEOUT)
            } else {
                self.done(at, None)
            };
        };
        operation.began_us = now;
        let spared = matches!(operation.purpose, Purpose::Freeze(freeze) if source.is_some() && freeze.spare == source);
        if planned.step == Step::StopReceiver && spared {
            operation.steps.pop_front();
            return true;
        }
        let for_the_loop = matches!(
            planned.step,
            Step::StartMysqld | Step::KillMysqld | Step::AddressUp | Step::AddressDown
        );
        if for_the_loop {
            self.report(at, Ok(StepOutcome::HandledByNode));
            return true;
        }
        if operation.control.is_none() {
            return self.begin_statement(at, Stage::Control, STATEMENT_TIMEOUT);
        }
        let until = match (&planned.step, &operation.purpose) {
            (Step::CloseWrites, Purpose::Quiesce(_)) => QUIESCE_TIMEOUT,
            (Step::CloseWrites, _) => operation.drain,
            (Step::WaitApplied { .. }, Purpose::CatchUp(_)) => {
                self.queue.enqueue(now + APPLIER_CHECK_DELAY, Event::Operation { at, op: operation.id });
                CATCH_UP_TIMEOUT
            }
            (Step::WaitApplied { .. }, _) => APPLY_WAIT,
            (Step::WriteMarker { .. }, _) => MARKER_TIMEOUT,
            _ => STATEMENT_TIMEOUT,
        };
        self.begin_statement(at, Stage::Statement, until)
    }

    /// Sends a statement, which reaches the server after a delay.
    fn begin_statement(&mut self, at: usize, stage: Stage, bound: Us) -> bool {
        let slow = self.nodes[at].mysqld.slow;
        let Some(operation) = self.nodes[at].operation.as_mut() else { return false };
        let longest = match operation.steps.front().map(|planned| &planned.step) {
            _ if stage != Stage::Statement => MS,
            Some(Step::SemiSyncSourceOff) => 800 * MS,
            Some(
                Step::StopReceiver | Step::StartReceiver | Step::StopReplication | Step::ResetSource { .. },
            ) => 8 * MS,
            _ => 2 * MS,
        };
        let longest = if slow { longest.max(10 * MS) * 30 } else { longest };
        let delay = self.rng.skewed(MS / 5, longest);
        operation.stage = stage;
        operation.ready_us = self.now + delay;
        operation.until_us = self.now + bound;
        let op = operation.id;
        self.queue.enqueue(operation.ready_us, Event::Operation { at, op });
        self.queue.enqueue(operation.until_us, Event::Operation { at, op });
        self.queue.enqueue(operation.until_us + GRACE, Event::Operation { at, op });
        false
    }

    /// Returns whether the server accepts a statement now, or an error if it is down or has timed out.
    fn server_answers(&self, at: usize) -> Result<bool, String> {
        let server = &self.nodes[at].mysqld;
        let Some(operation) = &self.nodes[at].operation else { return Ok(false) };
        let is_lost = operation.control.is_some_and(|process| process != server.number);
        match server.process {
            _ if is_lost && operation.stage == Stage::Statement => Err("the connection was lost".to_owned()),
            Process::Running if server.answers() && server.denies_agent => Err("access denied".to_owned()),
            Process::Running if !server.hung && server.is_full && operation.stage == Stage::Control => {
                Err("mysqld has no free connection".to_owned())
            }
            Process::Running if !server.hung => Ok(true),
            Process::Running | Process::Ending if server.hung => {
                if self.now >= operation.until_us + GRACE {
                    Err(NO_ANSWER.to_owned())
                } else {
                    Ok(false)
                }
            }
            _ => Err("mysqld is not there".to_owned()),
        }
    }

    fn take_control(&mut self, at: usize) -> bool {
        match self.server_answers(at) {
            Ok(false) => false,
            Err(why) => self.failed(at, why),
            Ok(true) => {
                // A new control connection first kills all aborted statements.
                let node = &mut self.nodes[at];
                node.orphans.clear();
                if node.mysqld.closing == Closing::Orphaned {
                    node.mysqld.closing = Closing::No;
                }
                if let Some(operation) = node.operation.as_mut() {
                    operation.control = Some(node.mysqld.number);
                    operation.stage = Stage::Next;
                }
                true
            }
        }
    }

    fn check_statement(&mut self, at: usize) -> bool {
        match self.server_answers(at) {
            Ok(false) => return false,
            Err(why) => return self.failed(at, why),
            Ok(true) => {}
        }
        let Some(operation) = &self.nodes[at].operation else { return false };
        // The target of a handover looks at its applier once, as the agent does.
        let checks_applier = matches!(operation.purpose, Purpose::CatchUp(_))
            && self.now == operation.began_us + APPLIER_CHECK_DELAY;
        let late = self.now >= operation.until_us || (checks_applier && !self.nodes[at].mysqld.applier);
        let Some(step) = operation.steps.front().map(|planned| planned.step.clone()) else { return false };
        if matches!(step, Step::WriteMarker { .. }) && !self.may_write_marker(at) {
            return late && self.failed(at, "too few replicas have connected in time".to_owned());
        }
        match self.statement(at, &step, late) {
            StatementState::Waits => false,
            StatementState::Failed(why) => self.failed(at, why),
            StatementState::Ended(outcome) => self.ended(at, outcome),
        }
    }

    /// L3: returns whether enough replicas have been connected during this operation.
    fn may_write_marker(&mut self, at: usize) -> bool {
        let connected = self.semi_sync_clients(at);
        let Some(operation) = self.nodes[at].operation.as_mut() else { return false };
        if connected >= operation.replicas_before_marker {
            operation.replicas_before_marker = 0;
        }
        operation.replicas_before_marker == 0
    }

    fn failed(&mut self, at: usize, why: String) -> bool {
        if self.nodes[at].mysqld.closing == Closing::Wanted {
            self.nodes[at].mysqld.closing = Closing::Orphaned;
        }
        let Some(operation) = self.nodes[at].operation.as_mut() else { return false };
        if operation.stage == Stage::Observe {
            return self.done(at, None);
        }
        let outcome = match &operation.purpose {
            Purpose::Plan => {
                operation.changed = true;
                self.report(at, Err(why));
                return self.skip_remaining_steps(at);
            }
            Purpose::Freeze(freeze) if why == NO_ANSWER => freeze.failed(FreezeError::Timeout(why)),
            Purpose::Freeze(freeze) => freeze.failed(FreezeError::Failed(why)),
            Purpose::ReadDead => OperationOutcome::Frozen { result: Err(why.into()), drain_timed_out: false },
            Purpose::Quiesce(ticket) => {
                OperationOutcome::Quiesced { ticket: *ticket, result: Err(why.into()) }
            }
            Purpose::CatchUp(ticket) => {
                OperationOutcome::CaughtUp { ticket: *ticket, result: Err(why.into()) }
            }
            Purpose::Rescue(ticket, _) => {
                OperationOutcome::Rescued { ticket: *ticket, result: Err(why.into()) }
            }
        };
        operation.outcome = Some(outcome);
        self.done(at, None)
    }

    fn ended(&mut self, at: usize, outcome: StepOutcome) -> bool {
        let executed = self.visible_set(at, &self.nodes[at].mysqld.executed);
        let Some(operation) = self.nodes[at].operation.as_mut() else { return false };
        operation.changed = true;
        let timed_out = matches!(outcome, StepOutcome::DrainTimedOut);
        let stops = timed_out || matches!(outcome, StepOutcome::NotYet);
        match &operation.purpose {
            Purpose::Plan => {
                operation.opened |= operation.steps.front().is_some_and(|planned| planned.step == Step::Open);
                self.report(at, Ok(outcome));
                if stops { self.skip_remaining_steps(at) } else { self.begin_next(at) }
            }
            Purpose::Freeze(freeze) if timed_out => {
                operation.outcome = Some(freeze.failed(FreezeError::NotDrained));
                self.done(at, None)
            }
            Purpose::Quiesce(ticket) if timed_out => {
                let result = Err("running statements did not end".to_owned());
                operation.outcome = Some(OperationOutcome::Quiesced {
                    ticket: *ticket,
                    result: result.map_err(HostError::from),
                });
                self.open_server(at);
                self.skip_remaining_steps(at)
            }
            Purpose::Quiesce(ticket) => {
                operation.outcome =
                    Some(OperationOutcome::Quiesced { ticket: *ticket, result: Ok(executed) });
                if self.setup.mutant == Some(Mutant::HandOverWithoutClosing) {
                    self.open_server(at);
                }
                self.done(at, None)
            }
            Purpose::CatchUp(ticket) => {
                let result = if stops { Err("it has not applied everything".to_owned()) } else { Ok(()) };
                operation.outcome = Some(OperationOutcome::CaughtUp {
                    ticket: *ticket,
                    result: result.map_err(HostError::from),
                });
                self.done(at, None)
            }
            Purpose::Freeze(_) | Purpose::ReadDead | Purpose::Rescue(..) => {
                operation.steps.pop_front();
                self.begin_next(at)
            }
        }
    }

    fn begin_next(&mut self, at: usize) -> bool {
        let Some(operation) = self.nodes[at].operation.as_mut() else { return false };
        operation.stage = Stage::Next;
        true
    }

    /// Skips the rest of the plan. An observation follows.
    fn skip_remaining_steps(&mut self, at: usize) -> bool {
        let Some(operation) = self.nodes[at].operation.as_mut() else { return false };
        operation.steps.clear();
        operation.stage = Stage::Next;
        true
    }

    fn observe(&mut self, at: usize) -> bool {
        let unread = Err("the position cannot be read".to_owned());
        let state = match self.server_answers(at) {
            Ok(false) => return false,
            Err(_) => None,
            Ok(true) => Some(self.server_state(at)),
        };
        let position = state.as_ref().map(|state| self.position(at, state));
        let Some(operation) = self.nodes[at].operation.as_mut() else { return false };
        if let Purpose::Freeze(_) = operation.purpose
            && operation.outcome.is_none()
        {
            let result = position.map_or(unread, Ok);
            operation.outcome = Some(OperationOutcome::Frozen {
                result: result.map_err(HostError::from),
                drain_timed_out: false,
            });
        }
        self.done(at, state)
    }

    /// V4: reads a dead server's position from its binlog and relay logs, including the unacknowledged tail.
    fn read_dead(&mut self, at: usize) -> bool {
        let server = &self.nodes[at].mysqld;
        let result = match server.process {
            Process::Down => Ok(self.visible_set(at, &server.on_disk())),
            _ => Err("mysqld runs".to_owned()),
        };
        if let Some(operation) = self.nodes[at].operation.as_mut() {
            operation.outcome = Some(OperationOutcome::Frozen {
                result: result.map_err(HostError::from),
                drain_timed_out: false,
            });
        }
        self.done(at, None)
    }

    /// W2: requests the missing transactions from the donor.
    fn ask_for_tail(&mut self, at: usize, op: u64) {
        let Some(Operation { purpose: Purpose::Rescue(_, order), .. }) = &self.nodes[at].operation else {
            return;
        };
        let (request, from) = (Box::new(order.request.clone()), node_of(order.from.as_str()));
        let caller = self.next_caller(ReplyTo::Tail { at, op });
        match from.filter(|from| self.reaches(at, *from)) {
            Some(from) => {
                self.send_input(from, MS, Input::Stream(request, caller));
                self.enqueue(10 * SECOND, Event::CallEnds { caller });
            }
            None => self.enqueue(MS, Event::CallEnds { caller }),
        }
    }

    pub(crate) fn on_tail(&mut self, at: usize, op: u64, tail: Result<Vec<Tx>, String>) {
        let operation = self.nodes[at].operation.as_mut().filter(|operation| operation.id == op);
        let Some(operation) = operation.filter(|operation| operation.stage == Stage::Rescue) else { return };
        operation.tail = Some(tail);
        self.wake_operation(at);
    }

    /// Applies the relay log, and then the fetched transactions.
    fn advance_rescue(&mut self, at: usize) -> bool {
        if let Err(why) = self.server_answers(at) {
            return self.failed(at, why);
        }
        let late = self.nodes[at].operation.as_ref().is_some_and(|operation| self.now >= operation.until_us);
        if late {
            return self.failed(at, "it was not applied in time".to_owned());
        }
        let Some(operation) = self.nodes[at].operation.as_mut() else { return false };
        let Purpose::Rescue(ticket, order) = &operation.purpose else { return false };
        let tail = match &operation.tail {
            None => return false,
            Some(Err(why)) => {
                let why = why.clone();
                return self.failed(at, why);
            }
            Some(Ok(tail)) => tail.clone(),
        };
        let gtids: GtidSet = tail.iter().map(|tx| tx.gtid).collect();
        let (ticket, received, lacks) = (*ticket, order.received.clone(), order.lacks.clone());
        if !self.visible_set(at, &gtids).contains_set(&lacks) {
            return self.failed(at, "its binary log does not hold all that it has".to_owned());
        }
        let server = &self.nodes[at].mysqld;
        if !self.visible_set(at, &server.executed).contains_set(&received) {
            self.start_applier(at);
            return false;
        }
        self.nodes[at].mysqld.applier = false;
        let server = &self.nodes[at].mysqld;
        let fetched = gtids;
        let leaves_out = usize::from(self.setup.mutant == Some(Mutant::RescueWithAHole));
        let tail = &tail[leaves_out.min(tail.len())..];
        let gtids: GtidSet = tail.iter().map(|tx| tx.gtid).collect();
        if let Some(tx) = tail.iter().find(|tx| !server.in_binlog.contains(&tx.gtid)) {
            if server.refuses(&tx.gtid) {
                return self.failed(at, "its sequence number is out of order".to_owned());
            }
            self.nodes[at].mysqld.slave_pos = Some(tx.gtid);
            self.append(at, *tx, Waiter::Marker);
            return true;
        }
        if !server.executed.contains_set(&gtids) {
            return false;
        }
        self.check_rescued(at, &fetched);
        if let Some(operation) = self.nodes[at].operation.as_mut() {
            operation.outcome =
                Some(OperationOutcome::Rescued { ticket, result: Ok((tail.len() as u64, 100)) });
        }
        self.begin_statement(at, Stage::Observe, STATEMENT_TIMEOUT)
    }

    fn report(&mut self, at: usize, result: Result<StepOutcome, String>) {
        let now = self.now;
        let Some(operation) = self.nodes[at].operation.as_mut() else { return };
        let Some(planned) = operation.steps.pop_front() else { return };
        let (op, agent) = (operation.id, operation.agent);
        let took = Duration::from_micros(now - operation.began_us);
        let input = Box::new(Input::Step(Box::new(StepReport {
            op,
            planned,
            took,
            result: result.map_err(HostError::from),
        })));
        self.enqueue(MS / 20, Event::Input { at, agent, input });
    }

    fn done(&mut self, at: usize, state: Option<ServerState>) -> bool {
        let Some(operation) = self.nodes[at].operation.take() else { return false };
        let what = operation.outcome.unwrap_or(OperationOutcome::Steps);
        let done =
            OperationDone { op: operation.id, what, state: state.map(Box::new), cleared: operation.clear };
        let input = Box::new(Input::Done(Box::new(done)));
        self.enqueue(MS / 10, Event::Input { at, agent: operation.agent, input });
        false
    }
}
