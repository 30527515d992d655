//! Computes how long a session at a client port waits after a commit.
//!
//! Every written row costs the same wait at all ports, and a tenth of a session's own time pays for it. So the sessions
//! that write most wait most, and a light writer never waits.

use std::time::Duration;

/// The longest wait per row, in seconds.
pub(super) const ROW_WAIT_MAX: f64 = 0.001;
/// The share of a session's own time that is credited against its waits.
const CREDIT_SHARE: f64 = 0.1;
/// The largest credit, in seconds. A new session starts with it.
const CREDIT_MAX: f64 = 0.1;
/// Sessions that write fewer rows per second never wait.
const LIGHT_RATE: f64 = CREDIT_SHARE / ROW_WAIT_MAX;
/// Shorter waits add up first, because timers have no finer resolution.
const WAIT_MIN: f64 = 0.001;
/// The longest wait, in seconds. It stays below the usual read timeouts of clients.
const WAIT_MAX: f64 = 3.0;
/// A session's rate is averaged over this many seconds, and over no less than the minimum.
const RATE_WINDOW: f64 = 2.0;
const RATE_WINDOW_MIN: f64 = 0.25;

/// The account of one session.
#[derive(Debug, Clone, Copy)]
pub struct Pacer {
    /// The wait that the session owes, in seconds. A credit is negative.
    debt: f64,
    /// The rows and the seconds of the recent commits, including their waits. Older ones count less.
    rows: f64,
    seconds: f64,
    /// The seconds of the last commit, including its wait.
    cycle: f64,
}

impl Default for Pacer {
    fn default() -> Pacer {
        Pacer { debt: -CREDIT_MAX, rows: 0.0, seconds: 0.0, cycle: 0.0 }
    }
}

impl Pacer {
    /// Takes a commit of `rows`, which comes `elapsed` after the end of the previous wait. Returns the wait that is due.
    pub fn on_commit(&mut self, rows: u64, elapsed: Duration, row_wait: Duration) -> Duration {
        let (rows, elapsed) = (rows as f64, elapsed.as_secs_f64());
        let owed = if row_wait.is_zero() { self.debt.min(0.0) } else { self.debt };
        let credited = (owed - CREDIT_SHARE * elapsed).max(-CREDIT_MAX);
        self.debt = (credited + rows * row_wait.as_secs_f64()).min(WAIT_MAX);
        let wait = if self.debt < WAIT_MIN { 0.0 } else { self.debt };
        self.cycle = elapsed + wait;
        let weight = (-self.cycle / RATE_WINDOW).exp();
        self.rows = self.rows * weight + rows;
        self.seconds = self.seconds * weight + self.cycle;
        Duration::from_secs_f64(wait)
    }

    /// Takes the time that the session has waited. The rest is due after its next commit.
    pub fn on_waited(&mut self, waited: Duration) {
        self.debt -= waited.as_secs_f64();
    }

    /// Returns whether the session writes enough rows to be paced.
    pub fn is_heavy(&self) -> bool {
        self.rate() > LIGHT_RATE
    }

    fn rate(&self) -> f64 {
        self.rows / self.seconds.max(RATE_WINDOW_MIN)
    }
}

/// The rate of a port's heaviest writer, which tells the controller how strongly a wait per row acts.
#[derive(Debug, Clone, Copy, Default)]
pub struct PeakRate {
    highest: Rate,
    /// This rate stands in when the highest one expires.
    latest: Rate,
}

#[derive(Debug, Clone, Copy, Default)]
struct Rate {
    rows_per_s: u64,
    until_ms: u64,
}

impl Rate {
    fn at(self, now_ms: u64) -> u64 {
        if now_ms < self.until_ms { self.rows_per_s } else { 0 }
    }
}

impl PeakRate {
    /// Takes a session that has just committed.
    pub fn record(&mut self, now_ms: u64, session: &Pacer) {
        if !session.is_heavy() {
            return;
        }
        // The rate must last until the session's next commit.
        let valid_s = (2.0 * session.cycle).clamp(1.0, 3.0 * WAIT_MAX);
        self.latest = Rate { rows_per_s: session.rate() as u64, until_ms: now_ms + (valid_s * 1e3) as u64 };
        if self.latest.rows_per_s >= self.highest.at(now_ms) {
            self.highest = self.latest;
        }
    }

    /// Returns the rate, or 0 if there is no heavy writer.
    pub fn rows_per_s(&self, now_ms: u64) -> u64 {
        self.highest.at(now_ms).max(self.latest.at(now_ms))
    }
}
