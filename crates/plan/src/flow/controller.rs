//! Computes the throttle from a replica's backlog.
//!
//! The backlog decides which write rate is allowed, as a share of the rate at which the replica applies. The throttle
//! then grows or shrinks by the ratio of the actual rate to the allowed one. Working with ratios makes the same constants
//! fit ten and ten thousand transactions per second. Reacting to the rate, not only to the backlog, damps the loop.
//!
//! The wait of heavy writers rises first and falls last. Commits are held only while that wait is at its maximum.

use super::futility::Futility;
use super::hold::{DRAIN_SHARE_MAX, SHARE_MAX};
use super::pacing::ROW_WAIT_MAX;
use super::{Backlog, Hold, Pace};
use std::time::Duration;

/// The share of the target at which the backlog is held. The rest is a margin for fluctuations.
const SETPOINT: f64 = 0.5;
/// The floor: clients may always write this share of what the replica applies.
const RATE_MIN: f64 = 0.5;
/// The floor for holds, which slow every client and therefore need not remove a backlog quickly.
const HELD_RATE_MIN: f64 = 0.8;
/// A hold also frees processor time and disks for replicas on shared hardware, so its steps are smaller.
const HOLD_GAIN: f64 = 0.6;
/// A deviation from the setpoint is corrected over this many measurement windows.
const HORIZON: f64 = 5.0;
/// Rates from a shorter window are ignored, because one hiccup of the applier distorts them.
const EVIDENCE_MS: u64 = 800;
/// While the replica keeps up, the write rate may grow by this share per second. The share grows by the second value for
/// each second in which the replica is not busy.
const RELEASE_RATE: f64 = 0.12;
const RELEASE_GROWTH: f64 = 0.15;
/// A replica with this backlog is busy, even if it keeps up.
const BUSY_MS: u64 = 100;

/// The state that the controller works towards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The backlog stays below this number of milliseconds.
    Below(u64),
    /// The backlog disappears, because a switchover waits for it.
    Drain,
}

impl Goal {
    fn held_max(self) -> f64 {
        match self {
            Goal::Below(_) => SHARE_MAX,
            Goal::Drain => DRAIN_SHARE_MAX,
        }
    }

    fn held_rate_min(self) -> f64 {
        match self {
            Goal::Below(_) => HELD_RATE_MIN,
            Goal::Drain => RATE_MIN,
        }
    }

    /// Returns the allowed write rate as a share of the replica's.
    fn allowed_rate(self, apply_ms: u64, window: f64) -> f64 {
        match self {
            Goal::Drain => RATE_MIN,
            Goal::Below(target_ms) => {
                let excess = seconds(apply_ms) - SETPOINT * seconds(target_ms);
                (1.0 - excess / (HORIZON * window)).max(RATE_MIN)
            }
        }
    }
}

/// The feedback loop. The default value throttles nothing.
#[derive(Debug, Default)]
pub struct Controller {
    /// The wait per row at the client ports, in seconds.
    row_wait: f64,
    /// The share of time for which the server holds commits.
    held: f64,
    /// The time of the last adjustment.
    adjusted_ms: u64,
    /// The last time at which the replica was busy.
    busy_ms: u64,
    futility: Futility,
}

impl Controller {
    /// Returns the wait per written row at the client ports.
    pub fn row_wait(&self) -> Duration {
        Duration::from_secs_f64(self.row_wait)
    }

    /// Returns the hold that the server repeats.
    pub fn hold(&self) -> Option<Hold> {
        Hold::of_share(self.held)
    }

    /// Returns whether any client may be slowed.
    pub fn is_throttling(&self) -> bool {
        self.row_wait > 0.0
    }

    /// Returns whether the backlog is above its target although the throttle has been at its limit.
    pub fn misses_target(&self) -> bool {
        self.futility.misses_target()
    }

    /// Adjusts the throttle to the latest report of the replica. `peak_rate` is the number of rows per second of the
    /// heaviest writer at any client port.
    pub fn update(&mut self, now_ms: u64, backlog: Backlog, goal: Goal, peak_rate: u64) {
        let elapsed = seconds(now_ms.saturating_sub(self.adjusted_ms)).min(1.0);
        self.held = self.held.min(goal.held_max());
        if matches!(goal, Goal::Below(target_ms) if backlog.apply_ms <= target_ms) {
            self.futility = Futility::default();
        }
        if backlog.apply_ms >= BUSY_MS {
            self.busy_ms = now_ms;
        }
        match backlog.pace {
            Pace::Measuring => return,
            Pace::Stalled => self.release(),
            Pace::KeepingUp if goal == Goal::Drain => {}
            Pace::KeepingUp => {
                // The release starts gently, because the replica may keep up only thanks to the throttle.
                let calm = seconds(now_ms.saturating_sub(self.busy_ms));
                let factor = (-(RELEASE_RATE + RELEASE_GROWTH * calm) * elapsed).exp();
                if self.held > 0.0 {
                    self.adjust_hold(factor, goal);
                } else {
                    self.adjust_wait(factor, peak_rate);
                }
            }
            Pace::Applying { window_ms, .. } if window_ms < EVIDENCE_MS => {}
            Pace::Applying { window_ms, received, applied } => {
                let window = seconds(window_ms).max(1.0);
                let load = received as f64 / applied.max(1) as f64;
                let allowed = goal.allowed_rate(backlog.apply_ms, window);
                // The error is linear, so that windows with more and with fewer large transactions cancel out.
                let weight = (elapsed / window).min(0.5);
                let factor_for =
                    |allowed: f64, gain: f64| 1.0 + gain * weight * ((load / allowed).min(4.0) - 1.0);
                let hold_factor = factor_for(allowed.max(goal.held_rate_min()), HOLD_GAIN);
                let is_at_limit = self.row_wait >= ROW_WAIT_MAX;
                if self.held > 0.0 || is_at_limit && hold_factor > 1.0 {
                    self.adjust_hold(hold_factor, goal);
                } else if self.is_throttling() || allowed < 1.0 {
                    // A burst that stays below the setpoint costs nothing.
                    self.adjust_wait(factor_for(allowed, 1.0), peak_rate);
                }
                if goal != Goal::Drain && self.held >= SHARE_MAX {
                    self.futility.on_at_limit(now_ms, (load - 1.0) * elapsed);
                } else {
                    self.futility.on_below_limit();
                }
            }
        }
        if goal != Goal::Drain && self.futility.is_paused(now_ms) {
            self.release();
        }
        self.adjusted_ms = now_ms;
    }

    /// Divides the time in which commits run by `factor`.
    fn adjust_hold(&mut self, factor: f64, goal: Goal) {
        self.held = (1.0 - (1.0 - self.held) / factor).clamp(0.0, goal.held_max());
    }

    /// Multiplies the heaviest writer's time per row by `factor`. Without such a writer, the wait jumps to its limits.
    fn adjust_wait(&mut self, factor: f64, peak_rate: u64) {
        let time_per_row = 1.0 / peak_rate.max(1) as f64;
        self.row_wait = (self.row_wait + (factor - 1.0) * time_per_row).clamp(0.0, ROW_WAIT_MAX);
    }

    fn release(&mut self) {
        self.row_wait = 0.0;
        self.held = 0.0;
    }
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}
