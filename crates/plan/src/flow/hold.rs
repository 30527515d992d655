//! The rhythm in which the server holds all commits.
//!
//! A held commit keeps its row locks. A delay of every commit would therefore give a shared row one commit per delay.
//! Between two holds, commits run at full speed, so every client keeps the open share of its time.

use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(500);
/// Each hold has a fixed cost, which a shorter hold would not justify.
const LENGTH_MIN: Duration = Duration::from_millis(10);
/// The largest share of time for which commits are held.
pub(super) const SHARE_MAX: f64 = 0.4;
/// The largest share while a switchover waits for its target. Closed writes would cost the clients more.
pub(super) const DRAIN_SHARE_MAX: f64 = 0.8;

/// One hold of all commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hold {
    /// The time for which commits wait.
    pub length: Duration,
}

impl Hold {
    pub(super) fn of_share(share: f64) -> Option<Hold> {
        // MySQL before 5.7.24 can hang on a delay that is not a multiple of ten microseconds.
        let length = Duration::from_millis((PERIOD.as_secs_f64() * share * 1e3).round() as u64);
        (length >= LENGTH_MIN).then_some(Hold { length })
    }

    /// Returns the share of time for which commits are held, in percent.
    pub fn percent(self) -> u8 {
        (100.0 * self.length.div_duration_f64(PERIOD)).round() as u8
    }

    /// Returns how long commits run freely after this hold. A server that `took` longer gets a longer pause, so that
    /// the clients keep their share.
    pub fn pause_after(self, took: Duration) -> Duration {
        let allowed = self.length.max(PERIOD.mul_f64(SHARE_MAX));
        (PERIOD - self.length).mul_f64(took.div_duration_f64(allowed).max(1.0))
    }
}
