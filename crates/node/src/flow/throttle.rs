//! Makes the server delay commits as the controller wants, and removes the delay afterwards.

use crate::{Action, Out, ThrottleOutcome, ThrottleStep};
use std::time::{Duration, Instant};
use xenon_plan::flow::{GroupCommit, Mechanism, Override, hold_cycle};

/// The shortest time between two changes of the group commit delay.
const CHANGE_INTERVAL: Duration = Duration::from_millis(150);
/// The pause after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Throttle {
    /// The last change, until the operator's values are known to be back.
    change: Option<Override>,
    /// The variables after the last step.
    current: Option<GroupCommit>,
    /// While a step runs: the pause that follows it.
    running: Option<Duration>,
    paused_until: Option<Instant>,
    error: Option<String>,
}

impl Throttle {
    /// Takes the change that an earlier agent has saved.
    pub(super) fn new(saved: Option<Vec<u8>>) -> Throttle {
        Throttle { change: saved.and_then(|text| serde_json::from_slice(&text).ok()), ..Throttle::default() }
    }

    pub(super) fn wake_at(&self) -> Option<Instant> {
        self.paused_until
    }

    pub(super) fn error(&self) -> Option<&String> {
        self.error.as_ref()
    }

    /// Returns whether the operator's values are in force, or cannot be restored at present.
    pub(super) fn is_settled(&self) -> bool {
        self.change.is_none() || self.error.is_some()
    }

    /// Starts the next step towards `delay`, if one is due.
    pub(super) fn drive(&mut self, now: Instant, out: &mut Out, mechanism: Mechanism, delay: Duration) {
        self.paused_until.take_if(|until| *until <= now || delay.is_zero() && self.error.is_none());
        if self.running.is_some() || self.paused_until.is_some() {
            return;
        }
        let (step, pause) = match (mechanism, self.current.take()) {
            _ if delay.is_zero() && self.change.is_none() => {
                self.error = None;
                return;
            }
            (Mechanism::Hold, _) if self.change.take().is_some() => (ThrottleStep::Forget, Duration::ZERO),
            (Mechanism::Hold, _) => {
                let (hold, open) = hold_cycle(delay);
                (ThrottleStep::Hold(hold), open)
            }
            (Mechanism::GroupDelay, None) => (ThrottleStep::Read, Duration::ZERO),
            (Mechanism::GroupDelay, Some(current)) => (self.plan_change(current, delay), CHANGE_INTERVAL),
        };
        self.running = Some(pause);
        out.act(Action::Throttle(step));
    }

    fn plan_change(&mut self, current: GroupCommit, delay: Duration) -> ThrottleStep {
        let change = *self.change.insert(Override::plan(self.change, current, delay));
        if !delay.is_zero() {
            ThrottleStep::Change(change)
        } else if current != change.own {
            ThrottleStep::Restore(change)
        } else {
            self.change = None;
            ThrottleStep::Forget
        }
    }

    pub(super) fn on_outcome(&mut self, now: Instant, outcome: ThrottleOutcome) {
        let pause = self.running.take().filter(|_| outcome.is_ok()).unwrap_or(RETRY_INTERVAL);
        self.paused_until = Some(now + pause);
        (self.current, self.error) = match outcome {
            Ok(current) => (current, None),
            Err(error) => (None, Some(error)),
        };
    }
}
