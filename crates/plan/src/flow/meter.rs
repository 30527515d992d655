//! Measures a replica's backlog as the time that it needs to apply it.
//!
//! The meter uses only the replica's monotonic clock, its GTID counts and its receiver's offset. The server's own lag
//! depends on the clocks of two hosts, has whole seconds on some versions, and says how old the backlog is rather than how
//! long it will take.

use super::work::{Scale, Work};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The time between observations while there is a backlog.
const SAMPLE_MS: u64 = 200;
/// A smaller backlog does not justify extra observations.
const NEGLIGIBLE_MS: u64 = 50;
/// An applier that finishes no transaction for this long is stalled.
const STALL_MS: u64 = 3_000;
/// Rates are averaged over at least this time and this number of transactions, where the history allows.
const WINDOW_MS: u64 = 1_000;
const WINDOW_TRANSACTIONS: u64 = 12;
/// The applier's rate is averaged further over this time, because every checkpoint of the server halts it for a moment.
const RATE_MS: u64 = 3_000;
/// An average of this age says nothing about the present load.
const RATE_MAX_AGE_MS: u64 = 10_000;
/// MariaDB's sequence numbers jump by more than this at each term, without any transactions in between.
const NUMBER_JUMP: u64 = 1 << 32;

/// The transactions that a replica has received and not applied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backlog {
    /// The estimated time to apply them. For a stalled applier this is a lower bound.
    pub apply_ms: u64,
    /// The progress of the applier.
    pub pace: Pace,
}

/// The progress of an applier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pace {
    /// The applier has finished everything that had arrived by the previous observation.
    #[default]
    KeepingUp,
    /// The applier is behind, and the last observation gave no new rate.
    Measuring,
    /// The applier is behind and has worked without a break during a window of time.
    Applying {
        /// The length of the window.
        window_ms: u64,
        /// The work that arrived in it. A small transaction counts as one, and a large one as many.
        received: u64,
        /// The work that the applier does in that time, at its average rate.
        applied: u64,
    },
    /// The applier is stopped, blocked, delayed or busy with one long statement. Fewer writes would not help.
    Stalled,
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    at_ms: u64,
    received: u64,
    applied: u64,
    work: Work,
}

/// The average of the applier's rate while it was behind.
#[derive(Debug, Clone, Copy)]
struct Rate {
    work_per_ms: f64,
    /// The time that the average covers.
    covered_ms: u64,
    at_ms: u64,
}

/// Turns a replica's observations into its [`Backlog`].
#[derive(Debug, Default)]
pub struct Meter {
    scale: Scale,
    last: Option<Sample>,
    /// The recent samples that showed progress while the applier was behind.
    window: VecDeque<Sample>,
    rate: Option<Rate>,
    /// The last time at which the applier had made progress or had nothing to do.
    progress_ms: u64,
    backlog: Backlog,
}

impl Meter {
    /// Returns the latest measurement.
    pub fn backlog(&self) -> Backlog {
        self.backlog
    }

    /// Returns the time until the next observation, if the regular one would be too late. While the leader throttles,
    /// it needs to know at once when the backlog returns.
    pub fn next_sample_in_ms(&self, is_throttled: bool) -> Option<u64> {
        let is_useful = is_throttled || self.backlog.apply_ms >= NEGLIGIBLE_MS;
        (is_useful && self.backlog.pace != Pace::Stalled).then_some(SAMPLE_MS)
    }

    /// Notes that the next offset is in the log of another server.
    pub fn on_new_source(&mut self) {
        self.scale.forget_offset();
    }

    /// Takes the total numbers of received and applied transactions, and the receiver's offset in its source's log file.
    pub fn observe(&mut self, at_ms: u64, received: u64, applied: u64, offset: u64) {
        let unapplied = received.saturating_sub(applied);
        let continues = |last: &Sample| {
            let grew = |from: u64, to: u64| to.checked_sub(from).is_some_and(|by| by < NUMBER_JUMP);
            grew(last.received, received) && grew(last.applied, applied) && unapplied < NUMBER_JUMP
        };
        let Some(last) = self.last.filter(continues) else {
            *self = Meter { progress_ms: at_ms, ..Meter::default() };
            let work = self.scale.weigh(received, applied, offset);
            self.last = Some(Sample { at_ms, received, applied, work });
            return;
        };
        let elapsed_ms = at_ms.saturating_sub(last.at_ms);
        if elapsed_ms < SAMPLE_MS / 2 && unapplied > 0 {
            return;
        }
        let work = self.scale.weigh(received, applied, offset);
        let sample = Sample { at_ms, received, applied, work };
        self.last = Some(sample);
        let idle_ms = at_ms.saturating_sub(self.progress_ms);
        if applied >= last.received {
            self.window.clear();
            self.progress_ms = at_ms;
            // The applier may have been idle, so its rate says little. The next sample shows whether the backlog lasts.
            let apply_ms =
                (unapplied.saturating_mul(elapsed_ms) / (applied - last.applied).max(1)).min(SAMPLE_MS);
            self.backlog = Backlog { apply_ms, pace: Pace::KeepingUp };
        } else if applied == last.applied {
            let pace = if idle_ms >= STALL_MS { Pace::Stalled } else { Pace::Measuring };
            self.backlog = Backlog { apply_ms: self.backlog.apply_ms.max(idle_ms), pace };
        } else {
            if idle_ms >= STALL_MS {
                self.window.clear();
                self.rate = None;
            }
            self.progress_ms = at_ms;
            let unmeasured =
                Backlog { apply_ms: self.backlog.apply_ms.max(SAMPLE_MS), pace: Pace::Measuring };
            self.backlog = self.measure(sample).unwrap_or(unmeasured);
            self.window.push_back(sample);
        }
    }

    fn measure(&mut self, now: Sample) -> Option<Backlog> {
        let is_enough = |from: &Sample| {
            now.at_ms - from.at_ms >= WINDOW_MS && now.applied - from.applied >= WINDOW_TRANSACTIONS
        };
        while self.window.get(1).is_some_and(is_enough) {
            self.window.pop_front();
        }
        let from = *self.window.front()?;
        let work_per_ms = self.average_rate(*self.window.back()?, now);
        let window_ms = now.at_ms - from.at_ms;
        let received = (now.work.received - from.work.received).round() as u64;
        let applied = (work_per_ms * window_ms as f64).round() as u64;
        Some(Backlog {
            apply_ms: ((now.work.received - now.work.applied) / work_per_ms) as u64,
            pace: Pace::Applying { window_ms, received, applied },
        })
    }

    /// Adds the interval between two samples to the average, and returns that.
    fn average_rate(&mut self, from: Sample, now: Sample) -> f64 {
        let elapsed_ms = (now.at_ms - from.at_ms).max(1);
        let earlier = self.rate.filter(|rate| from.at_ms < rate.at_ms + RATE_MAX_AGE_MS);
        let earlier_ms = earlier.map_or(0, |rate| rate.covered_ms.min(RATE_MS));
        let earlier_work = earlier.map_or(0.0, |rate| rate.work_per_ms * earlier_ms as f64);
        let covered_ms = earlier_ms + elapsed_ms;
        let work_per_ms = (earlier_work + now.work.applied - from.work.applied) / covered_ms as f64;
        self.rate = Some(Rate { work_per_ms, covered_ms, at_ms: now.at_ms });
        work_per_ms
    }
}
