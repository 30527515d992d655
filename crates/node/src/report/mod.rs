//! The node's failover reports, warnings, samples and counters.

mod core_log;
pub(crate) mod follow_up;
mod last_primary;
pub(crate) mod metric_counters;
mod outage;
mod recorder;
mod samples;
pub(crate) mod trace;
pub(crate) mod warnings;

use metric_counters::MetricCounters;
use recorder::TraceContext;
use samples::Samples;
use std::collections::BTreeSet;
use std::time::Instant;
use xenon_api::{Counters, TimingStatus};
use xenon_election::State;

/// Diagnostic data for operators. No decision depends on it.
pub(crate) struct Reports {
    /// The context that reports need in addition to the current trace.
    context: TraceContext,
    pub(crate) last_promotion: Option<TimingStatus>,
    /// The server's recent load history.
    pub(crate) samples: Samples,
    pub(crate) counters: Counters,
    pub(crate) metric_counters: MetricCounters,
    /// The election state and the time it was entered.
    state: (State, Instant),
    /// The messages logged since a leader was last known, which election retries must not repeat.
    logged_without_leader: BTreeSet<String>,
}

impl Reports {
    pub(crate) fn new(now: Instant, last_promotion: Option<TimingStatus>) -> Reports {
        Reports {
            context: TraceContext::default(),
            last_promotion,
            samples: Samples::new(now),
            counters: Counters::default(),
            metric_counters: MetricCounters::default(),
            state: (State::Follower, now),
            logged_without_leader: BTreeSet::new(),
        }
    }

    pub(crate) fn state_since(&self) -> Instant {
        self.state.1
    }
}
