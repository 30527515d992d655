//! Computes the commit delay from a replica's backlog.
//!
//! The backlog decides which write rate is allowed, as a share of the rate at which the replica applies. The delay then
//! grows or shrinks by the ratio of the actual rate to the allowed one. Working with ratios makes the same constants
//! fit ten and ten thousand transactions per second. Reacting to the rate, not only to the backlog, damps the loop.

use super::{Backlog, Pace};
use std::time::Duration;

/// The longest delay in seconds, however far the replica is behind.
const DELAY_MAX: f64 = 0.5;
/// The share of the target at which the backlog is held. The rest is a margin for fluctuations.
const SETPOINT: f64 = 0.6;
/// The floor: clients may always write this share of what the replica applies.
const SHARE_MIN: f64 = 0.5;
/// A deviation from the setpoint is corrected over this many measurement windows.
const HORIZON: f64 = 6.0;
/// Throttling does not begin on rates from a shorter window, which one hiccup of the applier distorts.
const EVIDENCE_MS: u64 = 800;
/// The time for which commits run freely between two holds.
const OPEN: Duration = Duration::from_millis(50);
/// Each hold has a fixed cost, so holds become rarer instead of shorter than this.
const HOLD_MIN: Duration = Duration::from_millis(10);

/// The mechanism that delays commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    /// MySQL: each commit group waits for `binlog_group_commit_sync_delay`.
    GroupDelay,
    /// MariaDB: a backup lock holds all commits at intervals; see [`hold_cycle`].
    Hold,
}

/// Returns how long [`Mechanism::Hold`] holds commits for a delay, and how long it lets them run afterwards.
pub fn hold_cycle(delay: Duration) -> (Duration, Duration) {
    let hold = delay.max(HOLD_MIN);
    (hold, OPEN.mul_f64(hold.div_duration_f64(delay.max(HOLD_MIN / 20))))
}

/// The state that the controller works towards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The backlog stays below this number of milliseconds.
    Below(u64),
    /// The backlog disappears, because a switchover waits for it.
    Drain,
}

/// The feedback loop. The default value delays nothing.
#[derive(Debug, Default)]
pub struct Controller {
    /// The delay in seconds.
    delay: f64,
    /// The time of the last adjustment.
    adjusted_ms: u64,
    /// The last time at which the replica was behind.
    behind_ms: u64,
}

impl Controller {
    /// Returns the commit delay.
    pub fn delay(&self) -> Duration {
        // MySQL before 5.7.24 can hang on a delay that is not a multiple of ten microseconds.
        Duration::from_micros((self.delay * 1e5) as u64 * 10)
    }

    /// Adjusts the delay to the latest report of the replica.
    pub fn update(&mut self, now_ms: u64, backlog: Backlog, goal: Goal, mechanism: Mechanism) {
        let elapsed = seconds(now_ms.saturating_sub(self.adjusted_ms));
        match backlog.pace {
            Pace::Measuring => return,
            Pace::Stalled => self.delay = 0.0,
            Pace::KeepingUp if goal == Goal::Drain => {}
            Pace::KeepingUp => {
                // The release starts gently, because the replica may keep up only thanks to the delay.
                let calm = seconds(now_ms.saturating_sub(self.behind_ms));
                self.delay *= (-0.1 * calm * calm * elapsed.min(1.0)).exp();
            }
            Pace::Applying { window_ms, received, applied } => {
                self.behind_ms = now_ms;
                let applied = applied.max(1) as f64;
                let window = seconds(window_ms).max(1.0);
                let share = match goal {
                    Goal::Drain => SHARE_MIN,
                    Goal::Below(target_ms) => {
                        let excess = seconds(backlog.apply_ms) - SETPOINT * seconds(target_ms);
                        (1.0 - excess / (HORIZON * window)).max(SHARE_MIN)
                    }
                };
                // A burst that stays below the setpoint costs nothing.
                if self.delay > 0.0 || share < 1.0 && window_ms >= EVIDENCE_MS {
                    let ratio = (received as f64 / applied / share).clamp(0.25, 4.0);
                    // A client needs some time per transaction even without a delay. This is a low estimate of it.
                    let cycle = (2.0 * seconds(window_ms) / applied).min(0.05)
                        + match mechanism {
                            Mechanism::GroupDelay => 0.001,
                            Mechanism::Hold => OPEN.as_secs_f64() / 2.0,
                        };
                    let factor = ratio.powf((elapsed / window).min(0.5));
                    self.delay = ((self.delay + cycle) * factor - cycle).clamp(0.0, DELAY_MAX);
                }
            }
        }
        self.adjusted_ms = now_ms;
        if self.delay().is_zero() {
            self.delay = 0.0;
        }
    }
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}
