//! A coverage-guided soak test. Each run adds the fault kind and node state that have been combined least often.
//!
//! Runs are deterministic, so a fault added to an earlier schedule hits exactly the state that was recorded for that
//! time. Its consequences provide new states for later runs.

use crate::batch::catch_panic;
use crate::rng::Rng;
use crate::run::{Outcome, Subject, run_covered};
use crate::schedule::{Constraints, Entry, Schedule, generate};
use crate::world::coverage::Coverage;
use crate::world::queue::MS;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The random stream of the soak test.
const STREAM: u64 = 9;
/// The most injection points kept per node state.
const MOMENTS_MAX: usize = 64;
/// The most entries in a schedule. The last ones are dropped to admit a new one.
const ENTRIES_MAX: usize = 24;
/// The share of runs that use a newly generated schedule.
const FRESH_PERCENT: u64 = 15;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

/// The parameters of a soak test.
#[derive(Debug, Clone, Copy)]
pub struct Soak {
    /// The run time.
    pub lasts: Duration,
    /// The first seed.
    pub from: u64,
    /// The constraints on the generated clusters.
    pub wanted: Constraints,
    /// The code under test.
    pub subject: Subject,
    /// Threads; 0 = one for each core.
    pub threads: usize,
}

/// A schedule that fails, and how.
#[derive(Debug, Clone)]
pub struct Failure {
    /// The schedule.
    pub schedule: Schedule,
    /// The violation.
    pub broken: String,
}

/// A point in an earlier run at which a fault can be injected.
struct Moment {
    schedule: Schedule,
    node: usize,
    at_ms: u64,
}

#[derive(Default)]
struct State {
    runs: u64,
    virtual_us: u64,
    /// The number of attempts for each fault kind and node state.
    met: BTreeMap<(String, &'static str), u64>,
    moments: BTreeMap<&'static str, VecDeque<Moment>>,
    failure: Option<Failure>,
    printed: Option<Instant>,
}

impl Soak {
    /// Runs until the time is over or an invariant is violated.
    pub fn run(&self, progress: &(dyn Fn(&str) + Sync)) -> Option<Failure> {
        let threads = match self.threads {
            0 => std::thread::available_parallelism().map_or(1, usize::from),
            threads => threads,
        };
        let began = Instant::now();
        let state = Mutex::new(State::default());
        let locked = || state.lock().unwrap_or_else(PoisonError::into_inner);
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| {
                    while began.elapsed() < self.lasts {
                        let schedule = {
                            let mut state = locked();
                            if state.failure.is_some() {
                                return;
                            }
                            state.runs += 1;
                            let seed = self.from + state.runs;
                            state.next(seed, self.wanted)
                        };
                        let outcome = catch_panic(|| run_covered(&schedule, self.subject));
                        let mut state = locked();
                        state.add(schedule, outcome);
                        if state.printed.is_none_or(|at| at.elapsed() > PROGRESS_INTERVAL) {
                            state.printed = Some(Instant::now());
                            progress(&state.line());
                        }
                    }
                });
            }
        });
        let state = state.into_inner().unwrap_or_else(PoisonError::into_inner);
        progress(&state.line());
        state.failure
    }
}

impl State {
    /// The next schedule: a new one, or an earlier one with one more fault.
    fn next(&mut self, seed: u64, wanted: Constraints) -> Schedule {
        let mut rng = Rng::of(seed, STREAM);
        let fresh = generate::schedule(seed, wanted);
        if self.moments.is_empty() || rng.percent(FRESH_PERCENT) {
            return fresh;
        }
        let kinds = generate::kinds();
        let pairs =
            kinds.iter().flat_map(|kind| self.moments.keys().map(move |situation| (kind, *situation)));
        let least = pairs.min_by_key(|(kind, situation)| {
            let met = self.met.get(&((*kind).clone(), *situation)).copied().unwrap_or(0);
            // Break ties randomly.
            (met, Rng::of(seed, (kind.len() + situation.len() * 64) as u64).next())
        });
        let Some((kind, situation)) = least.map(|(kind, situation)| (kind.clone(), situation)) else {
            return fresh;
        };
        // Count the attempt now, so that an impossible combination is not retried forever.
        *self.met.entry((kind.clone(), situation)).or_default() += 1;
        let Some(moments) = self.moments.get(situation) else { return fresh };
        let Some(moment) = moments.get(rng.index(moments.len())) else { return fresh };
        let mut schedule = moment.schedule.clone();
        let nodes = schedule.nodes + schedule.spares;
        let Some(fault) = generate::aimed(&kind, moment.node, nodes, &mut rng) else { return fresh };
        let entry = Entry { at_ms: moment.at_ms, fault };
        let place = schedule.entries.partition_point(|other| other.at_ms <= entry.at_ms);
        schedule.entries.insert(place, entry);
        schedule.entries.truncate(ENTRIES_MAX.max(place + 1));
        schedule
    }

    fn add(&mut self, schedule: Schedule, outcome: Result<(Outcome, Coverage), String>) {
        let (outcome, coverage) = match outcome {
            Ok(outcome) => outcome,
            Err(broken) => {
                self.failure.get_or_insert(Failure { schedule, broken });
                return;
            }
        };
        self.virtual_us += outcome.took_us;
        for pair in coverage.met {
            *self.met.entry(pair).or_default() += 1;
        }
        for (situation, moments) in coverage.moments {
            let known = self.moments.entry(situation).or_default();
            for (node, at_us) in moments {
                if known.len() >= MOMENTS_MAX {
                    known.pop_front();
                }
                known.push_back(Moment { schedule: schedule.clone(), node, at_ms: at_us.div_ceil(MS) });
            }
        }
        if let Some(broken) = outcome.violation {
            let broken = format!("{}: {}", broken.invariant, broken.message);
            self.failure.get_or_insert(Failure { schedule, broken });
        }
    }

    fn line(&self) -> String {
        let all = generate::kinds().len() * self.moments.len();
        let never = all.saturating_sub(self.met.len());
        let least = self.met.values().min().copied().unwrap_or(0);
        format!(
            "{} runs, {:.1} virtual hours; {} of {all} pairs of fault and situation tried, each at least {} times",
            self.runs,
            self.virtual_us as f64 / 3.6e9,
            all - never,
            if never > 0 { 0 } else { least }
        )
    }
}
