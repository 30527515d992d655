//! Starts, aborts and ends operations on the server. At most one operation runs at a time.

use super::Server;
use super::local::{CLIENTS_FIRST_WINDOW, OpKind, RunningOp};
use super::steps::RETRY_DELAY_MAX;
use crate::{Action, Op, OperationDone, OperationOutcome, Out, ServerContext};
use xenon_api::EventKind;
use xenon_election::Event;
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::{Planned, Step};

impl Server {
    /// Starts an operation. A running one is aborted, and the agent ends its statement first.
    pub(crate) fn start_op(&mut self, cx: &ServerContext, out: &mut Out, op: Op) {
        self.until.on_operation(&op);
        self.expect_effects(&op);
        let kind = kind_of(&op);
        let ends_delay =
            matches!(&op, Op::Steps(steps, _) if steps.iter().any(|it| it.step == Step::EndDelay));
        let spare = if let Op::Freeze(_, freeze) = &op { freeze.spare } else { None };
        if kind == OpKind::Freeze && self.is_freezing(spare) {
            // The running freeze also serves the newer term. If every term restarted it, it would never time out (D3).
            return;
        }
        self.abort_op(cx, out);
        // A quiesce or catch-up may end without an observation, so an outdated one must still be replaced afterwards.
        let still_needs_observation = self.local.stale && matches!(kind, OpKind::Quiesce | OpKind::CatchUp);
        if !still_needs_observation {
            self.local.observe_soon = false;
        }
        self.local.last_op += 1;
        let id = self.local.last_op;
        self.local.rescue_channel_left |= kind == OpKind::Rescue;
        let clear = self.local.rescue_channel_left && op.conflicts_with_rescue();
        out.act(Action::Operate { id, op: Box::new(op), clear });
        self.local.op = Some(RunningOp { id, kind, spare, ends_delay });
    }

    /// Starts an operation that runs these steps in order.
    pub(crate) fn start_steps(&mut self, cx: &ServerContext, out: &mut Out, steps: Vec<Planned>) {
        let context = self.step_context(cx);
        self.start_op(cx, out, Op::Steps(steps, context));
    }

    /// Records what an operation is about to do. This precedes its start, because an aborted step may still take effect.
    fn expect_effects(&mut self, op: &Op) {
        match op {
            Op::Steps(steps, _) => {
                self.local.offline_is_ours |= steps.iter().any(|planned| planned.step == Step::GoOffline);
                for planned in steps {
                    if let Step::ForgetOwn { gtids } = &planned.step {
                        self.harmless.expect_removal(gtids);
                        self.position.expect_reset();
                    }
                }
            }
            Op::Freeze(ticket, freeze) => {
                self.local.offline_is_ours |= freeze.is_primary;
                self.local.freeze_ticket = *ticket;
            }
            Op::FreezeDead(ticket, _) => self.local.freeze_ticket = *ticket,
            // Closing may take a MariaDB server offline. The next observation that finds it online clears this.
            Op::Quiesce(_) => self.local.offline_is_ours = true,
            Op::CatchUp(..) | Op::RefetchRelayLogs | Op::Rescue(..) => {}
        }
    }

    /// V3: returns whether a freeze is running that stops every receiver, except perhaps those connected to `spare`.
    fn is_freezing(&self, spare: Option<Uuid>) -> bool {
        let Some(running) = &self.local.op else { return false };
        running.kind == OpKind::Freeze && (running.spare.is_none() || running.spare == spare)
    }

    pub(super) fn abort_op(&mut self, cx: &ServerContext, out: &mut Out) {
        if self.local.op.take().is_some() {
            out.act(Action::AbortOperation);
            // Earlier observations do not show the partial effects of the operation.
            self.on_change(cx);
        }
    }

    /// Clears the running operation. Returns false if `done` belongs to another one.
    #[must_use]
    pub(crate) fn end_op(&mut self, cx: &ServerContext, done: &OperationDone) -> bool {
        if self.local.op.take_if(|running| running.id == done.op).is_none() {
            return false;
        }
        self.local.changed_at = cx.now;
        if done.cleared {
            self.local.rescue_channel_left = false;
        }
        true
    }

    /// Handles an operation's outcome and returns the event for the election core.
    #[must_use]
    pub(crate) fn on_outcome(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        outcome: OperationOutcome,
    ) -> Option<Event> {
        match outcome {
            OperationOutcome::Steps => {}
            OperationOutcome::Panicked => out.log_warning(
                "an operation at the server ended in a panic: this is a bug, please report it with the log",
            ),
            OperationOutcome::Frozen { result, drain_timed_out } => {
                let ticket = self.local.freeze_ticket;
                self.local.drain_timed_out |= drain_timed_out;
                out.phase("frozen");
                self.local.frozen = result.as_ref().ok().cloned();
                return Some(Event::Frozen { ticket, result: result.map_err(String::from) });
            }
            OperationOutcome::Quiesced { ticket, result } => {
                out.phase("closed");
                if let Ok(executed) = &result {
                    self.on_quiesced(cx, executed);
                }
                return Some(Event::Quiesced { ticket, result: result.map_err(String::from) });
            }
            OperationOutcome::NotCleared(why) => {
                self.local.retry_at = Some(cx.now + RETRY_DELAY_MAX);
                let text = format!("the replication channel of an earlier rescue cannot be removed: {why}");
                out.log_warning(text);
            }
            OperationOutcome::Rescued { ticket, result } => {
                let result = result.map(|(transactions, bytes)| {
                    let what = format!("rescued {transactions} transactions, {bytes} bytes");
                    out.phase(&what);
                    out.log(EventKind::Election, format!("{what}: all of them are executed here"));
                });
                return Some(Event::Rescued { ticket, result: result.map_err(String::from) });
            }
            OperationOutcome::CaughtUp { ticket, result } => {
                out.phase("caught-up");
                return Some(Event::CaughtUp { ticket, result: result.map_err(String::from) });
            }
        }
        None
    }

    /// T1: records that writes have stopped for a handover, at the position `executed`.
    fn on_quiesced(&mut self, cx: &ServerContext, executed: &GtidSet) {
        self.local.handing_over_since = Some(cx.now);
        if cx.core.target_may_open_early() {
            self.local.clients_first_until = Some(cx.now + CLIENTS_FIRST_WINDOW);
        }
        self.local.record_read_only(true);
        if let Some(server) = self.local.server_mut() {
            server.executed.clone_from(executed);
        }
    }

    /// Requests an observation after an operation that changed the server and returned none.
    pub(crate) fn await_observation(&mut self, cx: &ServerContext) {
        self.local.stale = true;
        match self.local.clients_first_until {
            Some(until) if until > cx.now => self.local.observe_at = Some(until),
            _ => self.local.observe_soon = true,
        }
    }
}

fn kind_of(op: &Op) -> OpKind {
    match op {
        Op::Steps(..) | Op::RefetchRelayLogs => OpKind::Plan,
        Op::Freeze(..) | Op::FreezeDead(..) => OpKind::Freeze,
        Op::Quiesce(_) => OpKind::Quiesce,
        Op::CatchUp(..) => OpKind::CatchUp,
        Op::Rescue(..) => OpKind::Rescue,
    }
}
