//! Makes the server hold commits as the controller wants, and restores its variables afterwards.

use crate::{Action, Out, ThrottleOutcome, ThrottleStep};
use std::time::{Duration, Instant};
use xenon_plan::flow::{GroupCommit, Hold, Override};

/// The pause after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The means by which a server holds commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mechanism {
    /// MySQL: one commit group waits for `binlog_group_commit_sync_delay`, and the others queue behind it.
    GroupDelay,
    /// MariaDB: commits wait for a backup lock.
    BackupLock,
}

/// A step that has not ended yet.
struct Running {
    since: Instant,
    hold: Option<Hold>,
    /// The time for which the hold outlasts the step.
    remainder: Duration,
}

#[derive(Default)]
pub(super) struct Throttle {
    /// The last change, until the operator's values are known to be back.
    change: Option<Override>,
    /// The variables after the last step.
    current: Option<GroupCommit>,
    running: Option<Running>,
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

    /// Starts the next step, if one is due.
    pub(super) fn drive(&mut self, now: Instant, out: &mut Out, mechanism: Mechanism, hold: Option<Hold>) {
        self.paused_until.take_if(|until| *until <= now || hold.is_none() && self.error.is_none());
        if self.running.is_some() || self.paused_until.is_some() {
            return;
        }
        let mut running = Running { since: now, hold: None, remainder: Duration::ZERO };
        let step = match (mechanism, self.current.take(), hold) {
            (_, _, None) if self.change.is_none() => {
                self.error = None;
                return;
            }
            (Mechanism::BackupLock, _, Some(hold)) if self.change.is_none() => {
                running.hold = Some(hold);
                ThrottleStep::Hold(hold.length)
            }
            (Mechanism::BackupLock, ..) => self.forget(),
            (Mechanism::GroupDelay, None, _) => ThrottleStep::Read,
            (Mechanism::GroupDelay, Some(current), Some(hold)) => {
                // The variable is back before the delayed group ends, so the next group does not wait too.
                let in_force = hold.length / 2;
                running.hold = Some(hold);
                running.remainder = hold.length - in_force;
                ThrottleStep::Delay(self.plan_change(current, hold.length), in_force)
            }
            (Mechanism::GroupDelay, Some(current), None) => match self.plan_change(current, Duration::ZERO) {
                change if change.own == current => self.forget(),
                change => ThrottleStep::Restore(change),
            },
        };
        self.running = Some(running);
        out.act(Action::Throttle(step));
    }

    fn plan_change(&mut self, current: GroupCommit, delay: Duration) -> Override {
        *self.change.insert(Override::plan(self.change, current, delay))
    }

    fn forget(&mut self) -> ThrottleStep {
        self.change = None;
        ThrottleStep::Forget
    }

    pub(super) fn on_outcome(&mut self, now: Instant, outcome: ThrottleOutcome) {
        let pause = match (&outcome, self.running.take()) {
            (Ok(_), Some(Running { since, hold: Some(hold), remainder })) => {
                remainder + hold.pause_after(now - since + remainder)
            }
            (Ok(_), _) => Duration::ZERO,
            (Err(_), _) => RETRY_INTERVAL,
        };
        self.paused_until = Some(now + pause);
        (self.current, self.error) = match outcome {
            Ok(current) => (current, None),
            Err(error) => (None, Some(error.into())),
        };
    }
}
