//! Results of operations at the server: step by step, and at the end.

use super::local::{CLIENTS_FIRST_WINDOW, MarkerPatience};
use super::op::{Done, OperationOutcome, StepOutcome, StepReport};
use crate::Node;
use std::time::Duration;
use xenon_api::EventKind;
use xenon_election::Event;
use xenon_gtid::Gtid;
use xenon_plan::{DesiredRole, Step};

/// Pauses between attempts at a plan whose step failed: doubling between these.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(100);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);
/// Failed attempts at a promotion after which this node gives leadership away: a failed step is never skipped.
const PROMOTION_ATTEMPTS_MAX: u32 = 4;
/// Pause before a thread that stopped with an error is tried again.
const THREAD_RETRY_INTERVAL: Duration = Duration::from_secs(5);

impl Node {
    pub(crate) fn on_promoted(&mut self, term: u64) {
        if self.local.promoted == Some(term) {
            return;
        }
        self.local.promoted = Some(term);
        self.local.not_promoted = None;
        self.local.marker = MarkerPatience::default();
        self.local.clients_first = Some(self.now + CLIENTS_FIRST_WINDOW);
        self.local.was_primary = true;
        self.local.failures = 0;
        self.note_promoted(term);
        self.startup.observe_early(self.now);
        let trace = self.out.trace_ends();
        let took = trace.as_ref().map_or(String::new(), |trace| {
            let phases: Vec<_> = trace.phases.iter().map(|(name, ms)| format!("{name} {ms:.1}")).collect();
            format!("; milliseconds since the start: {}", phases.join(", "))
        });
        self.out.log(EventKind::Election, format!("open for writes as the primary of term {term}{took}"));
        self.report_promotion(term, trace);
        self.step(Event::Promoted { term });
    }

    pub(crate) fn on_step_report(&mut self, report: StepReport) {
        if self.local.op.as_ref().is_none_or(|running| running.id != report.op) {
            return;
        }
        let StepReport { planned, took, result, .. } = report;
        let ms = took.as_secs_f64() * 1e3;
        match result {
            Ok(outcome) => {
                if !matches!(outcome, StepOutcome::NotYet) {
                    self.local.show_done(&planned);
                }
                self.note_step(&planned.step, &planned.why, ms, outcome);
            }
            Err(why) => self.on_step_failed(&planned.step, &why),
        }
    }

    fn note_step(&mut self, step: &Step, why: &str, ms: f64, outcome: StepOutcome) {
        let is_done = matches!(outcome, StepOutcome::Done(_));
        let what = match outcome {
            StepOutcome::ForTheLoop => {
                match step {
                    Step::AddressUp => self.move_address(true, why),
                    Step::AddressDown => self.move_address(false, why),
                    Step::KillMysqld => self.kill_mysqld(why),
                    _ => {}
                }
                return;
            }
            StepOutcome::NotYet => {
                return self.out.log(EventKind::Step, format!("{step}: not yet after {ms:.0} ms"));
            }
            StepOutcome::DrainTimedOut => {
                self.local.drain_timed_out = true;
                format!("{step}: commits did not drain within {ms:.0} ms")
            }
            StepOutcome::Done(detail) => {
                let detail = detail.map(|detail| format!(" ({detail})")).unwrap_or_default();
                format!("{step}{detail}: {why} [{ms:.1} ms]")
            }
            StepOutcome::Account(ensured) => {
                if let Step::EnsureAccount { members } = step {
                    self.local.account.on_checked(self.now_ms(), members.clone(), ensured.warnings);
                }
                let repaired: Vec<String> = ensured.repaired.iter().map(ToString::to_string).collect();
                // Checked again and again, it is mostly right.
                match repaired.as_slice() {
                    [] => String::new(),
                    repaired => format!("{step} ({}): {why} [{ms:.1} ms]", repaired.join(", ")),
                }
            }
            StepOutcome::SomeFailed(failed) => {
                let text = format!("{step}: not set: {}", failed.join("; "));
                self.out.log(EventKind::Warning, text.clone());
                text
            }
        };
        if !matches!(step, Step::StartApplier) {
            // One that stops again each time is no progress.
            self.local.stuck_since = self.now;
        }
        self.out.phase(step.name());
        if !what.is_empty() {
            self.out.log(EventKind::Step, what);
        }
        match step {
            // Both known without an observation, which may take long to come: a fence is not begun again until then.
            Step::GoOffline => {
                self.local.server_mut().into_iter().for_each(|server| server.offline_mode = true)
            }
            Step::CloseWrites if is_done => {
                self.local.closing_since = None;
                if let Some(server) = self.local.server_mut() {
                    (server.read_only, server.super_read_only) = (true, true);
                }
            }
            // What stood in the applier's way is gone.
            Step::ForgetOwn { .. } if is_done => self.local.threads_retry = None,
            // Those of a primary come again.
            Step::KillSessions => self.local.sessions_killed = !self.local.role_is_primary(),
            Step::ResetSource { .. } | Step::ForgetSource => self.logs.expire(),
            Step::SetVariables { role } => self.local.variables = Some(*role),
            Step::StartReceiver | Step::StartApplier => {
                // Not taken back when the next observation shows it running: it has yet to meet the error on which it
                // stopped before, and would be started many times a second (seen with a source that had purged what is
                // wanted).
                self.local.threads_retry = Some(self.now + THREAD_RETRY_INTERVAL);
                if matches!(step, Step::StartApplier)
                    && let Some(server) = self.local.server_mut()
                    && let Some(replication) = &mut server.replication
                {
                    // Known without an observation: an error from before is not that of this try.
                    replication.applier_running = true;
                }
            }
            Step::WaitApplied { set } => {
                if let Some(server) = self.local.server_mut() {
                    // Known without an observation, which comes after the opening: else it would seem to have
                    // something left to apply.
                    server.executed.union_with(set);
                }
            }
            Step::WriteMarker { markers, term } => {
                if let Some(server) = self.local.server_mut() {
                    // Known without an observation: unmarked and open it would have to be closed (L2).
                    server.executed.insert(Gtid::untagged(*markers, *term));
                }
            }
            Step::Open => {
                if let Some(server) = self.local.server_mut() {
                    // Known without an observation.
                    (server.read_only, server.super_read_only) = (false, false);
                }
                // Its plan wrote the marker before, or saw it executed.
                if let DesiredRole::Primary { term, .. } = self.local.role {
                    self.address_first();
                    self.on_promoted(term);
                }
            }
            _ => {}
        }
    }

    fn on_step_failed(&mut self, step: &Step, why: &str) {
        self.local.failures += 1;
        let pause = RETRY_DELAY_MIN.saturating_mul(1 << self.local.failures.min(10)).min(RETRY_DELAY_MAX);
        self.local.retry_at = Some(self.now + pause);
        self.out.log(
            EventKind::Warning,
            format!("{step} failed: {why}; trying again in {} ms", pause.as_millis()),
        );
        let promoting =
            matches!(self.local.role, DesiredRole::Primary { .. }) && self.local.promoted.is_none();
        if promoting {
            self.local.not_promoted = Some((self.core.record().term, format!("{step}: {why}")));
        }
        let members = self.peers.account_members(&self.core);
        if promoting && members.refused && !self.local.account.is_checked(self.now_ms(), &members) {
            // The account is the same everywhere, so it is repaired here, and replicas get in.
            return;
        }
        if promoting && matches!(step, Step::WriteMarker { .. }) && !self.core.has_successor() {
            // Nobody else can do better. It goes on waiting, and whoever acknowledges first completes it; a leader
            // that stepped down could not even vote, since its commit can be neither ended nor drained.
            return;
        }
        if promoting && matches!(step, Step::WriteMarker { .. }) && self.local.marker.waits_on() {
            return;
        }
        if promoting
            && (self.local.failures >= PROMOTION_ATTEMPTS_MAX || matches!(step, Step::WriteMarker { .. }))
        {
            // L2: a failed step is never skipped; somebody else may do better.
            let term = self.core.record().term;
            let reason = format!("it could not be promoted: {step}: {why}");
            self.step(Event::CannotServe { term, reason });
        }
    }

    /// What keeps this node from opening, or has kept it, until somebody is open.
    pub(crate) fn not_promoted(&mut self) -> Option<String> {
        if self.core.followed().is_some_and(|(_, leader)| leader.open) {
            self.local.not_promoted = None;
            self.local.marker = MarkerPatience::default();
        }
        let (term, why) = self.local.not_promoted.as_ref()?;
        Some(format!("elected in term {term}, this node could not be promoted: {why}"))
    }

    pub(crate) fn on_done(&mut self, done: Done) {
        if self.local.op.as_ref().is_none_or(|running| running.id != done.op) {
            return;
        }
        self.local.op = None;
        self.local.changed = self.now;
        let Done { what, state, cleared, .. } = done;
        if cleared {
            self.local.rescue_left = false;
        }
        // Waiting for the applier changes nothing, and what closing for a handover changes is known.
        let known = matches!(
            what,
            OperationOutcome::CaughtUp { .. } | OperationOutcome::Quiesced { result: Ok(_), .. }
        );
        let no_state = state.is_none() && !known;
        if let Some(state) = state {
            self.take_state(*state);
        }
        match what {
            OperationOutcome::Steps => {}
            OperationOutcome::Panicked => self.out.log(
                EventKind::Warning,
                "an operation at the server ended in a panic: this is a bug, please report it with the log",
            ),
            OperationOutcome::Frozen { result, drain_timed_out } => {
                let ticket = self.local.freeze_ticket;
                self.local.drain_timed_out |= drain_timed_out;
                self.out.phase("frozen");
                self.trace_context.on_frozen(result.as_ref().ok());
                if self.local.server.is_none() {
                    // W2, V7: a vote that is refused for what a dead server has must say so, and no observation may
                    // have told the core of its death yet.
                    self.show_change();
                }
                self.on_position(ticket, result);
            }
            OperationOutcome::Quiesced { ticket, result } => {
                self.out.phase("closed");
                if let Ok(executed) = &result {
                    self.local.handing_over = Some(self.now);
                    if self.core.target_is_served() {
                        self.local.clients_first = Some(self.now + CLIENTS_FIRST_WINDOW);
                    }
                    if let Some(server) = self.local.server_mut() {
                        (server.read_only, server.super_read_only) = (true, true);
                        server.executed.clone_from(executed);
                    }
                }
                self.step(Event::Quiesced { ticket, result });
            }
            OperationOutcome::NotCleared(why) => {
                self.local.retry_at = Some(self.now + RETRY_DELAY_MAX);
                let text = format!("the replication channel of an earlier rescue cannot be removed: {why}");
                self.out.log(EventKind::Warning, text);
            }
            OperationOutcome::Rescued { ticket, result } => {
                let result = result.map(|(transactions, bytes)| {
                    self.metric_counters.rescued_transactions += transactions;
                    let what = format!("rescued {transactions} transactions, {bytes} bytes");
                    self.out.phase(&what);
                    self.out.log(EventKind::Election, format!("{what}: all of them are executed here"));
                });
                self.step(Event::Rescued { ticket, result });
            }
            OperationOutcome::CaughtUp { ticket, result } => {
                self.out.phase("caught-up");
                self.step(Event::CaughtUp { ticket, result });
            }
        }
        if no_state {
            self.local.stale = true;
            match self.local.clients_first {
                Some(until) if until > self.now => self.local.observe_again = Some(until),
                _ => self.local.observe_soon = true,
            }
        }
    }
}
