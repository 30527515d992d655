//! Runs many seeds on all cores. Each run is single-threaded, so thread scheduling does not affect its outcome.

use crate::run::{LogOptions, Outcome, Subject, run, schedule_of};
use crate::schedule::Constraints;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A range of seeds to run.
#[derive(Debug, Clone, Copy)]
pub struct Batch {
    /// The first seed.
    pub from: u64,
    /// The number of seeds; 0 runs until interrupted.
    pub count: u64,
    /// The constraints on the generated clusters.
    pub wanted: Constraints,
    /// The code under test.
    pub subject: Subject,
    /// Ends at the first failure.
    pub stops_at_failure: bool,
    /// Threads; 0 = one for each core.
    pub threads: usize,
}

/// The totals of a batch.
#[derive(Debug, Default)]
pub struct Summary {
    /// The number of runs.
    pub runs: u64,
    /// The failing seeds in order, each with its violation.
    pub failures: Vec<(u64, String)>,
    /// The number of elections won.
    pub elections: u64,
    /// Transactions acknowledged to clients.
    pub acknowledged: u64,
    /// L9: the commits without a reply that were called committed, and those that were called lost.
    pub answers: [u64; 2],
    /// Primaries that an operator had to choose.
    pub decisions: u64,
    /// Virtual seconds.
    pub virtual_s: u64,
    /// The longest recovery after the faults ended, in milliseconds.
    pub longest_healing_ms: u64,
}

const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

impl Batch {
    /// Runs the batch. `progress` receives a line a few times a minute, and one for each failure.
    pub fn run(&self, progress: &(dyn Fn(&str) + Sync)) -> Summary {
        let threads = match self.threads {
            0 => std::thread::available_parallelism().map_or(1, usize::from),
            threads => threads,
        };
        let (next, stop) = (AtomicU64::new(0), AtomicBool::new(false));
        let summary = Mutex::new(Summary::default());
        let began = Instant::now();
        let printed = Mutex::new(began);
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| {
                    while !stop.load(Ordering::Relaxed) {
                        let index = next.fetch_add(1, Ordering::Relaxed);
                        if self.count > 0 && index >= self.count {
                            return;
                        }
                        let seed = self.from + index;
                        let outcome = self.one(seed);
                        let mut summary = summary.lock().unwrap_or_else(PoisonError::into_inner);
                        summary.add(seed, outcome, progress);
                        if self.stops_at_failure && !summary.failures.is_empty() {
                            stop.store(true, Ordering::Relaxed);
                        }
                        let mut printed = printed.lock().unwrap_or_else(PoisonError::into_inner);
                        if printed.elapsed() > PROGRESS_INTERVAL {
                            *printed = Instant::now();
                            progress(&summary.line(began.elapsed()));
                        }
                    }
                });
            }
        });
        let mut summary = summary.into_inner().unwrap_or_else(PoisonError::into_inner);
        summary.failures.sort();
        progress(&summary.line(began.elapsed()));
        summary
    }

    fn one(&self, seed: u64) -> Result<Outcome, String> {
        let schedule = schedule_of(seed, self.wanted);
        catch_panic(|| run(&schedule, self.subject, LogOptions::default()))
    }
}

/// Converts a panic into an error.
pub(crate) fn catch_panic<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        format!("panic: {}", text.unwrap_or_default())
    })
}

impl Summary {
    fn add(&mut self, seed: u64, outcome: Result<Outcome, String>, progress: &(dyn Fn(&str) + Sync)) {
        self.runs += 1;
        let failure = match outcome {
            Err(panic) => Some(panic),
            Ok(outcome) => {
                self.elections += outcome.elections;
                self.acknowledged += outcome.acknowledged;
                self.answers = [0, 1].map(|at| self.answers[at] + outcome.answers[at]);
                self.decisions += outcome.decisions;
                self.virtual_s += outcome.took_us / 1_000_000;
                self.longest_healing_ms =
                    self.longest_healing_ms.max(outcome.healing_us.unwrap_or(0) / 1_000);
                outcome.violation.map(|broken| format!("{}: {}", broken.invariant, broken.message))
            }
        };
        if let Some(failure) = failure {
            progress(&format!("seed {seed}: {failure}"));
            self.failures.push((seed, failure));
        }
    }

    fn line(&self, took: Duration) -> String {
        let a_minute = self.runs as f64 * 60.0 / took.as_secs_f64().max(0.001);
        format!(
            "{} seeds, {} failed; {a_minute:.0} seeds/min; {} elections, {} writes acknowledged, \
             {} and {} commits in doubt called committed and lost, {} operator decisions, {} virtual hours, longest healing {:.1} s",
            self.runs,
            self.failures.len(),
            self.elections,
            self.acknowledged,
            self.answers[0],
            self.answers[1],
            self.decisions,
            self.virtual_s / 3600,
            self.longest_healing_ms as f64 / 1e3
        )
    }
}
