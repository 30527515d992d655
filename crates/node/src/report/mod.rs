//! What the node reports: failovers, warnings, samples and counters.

mod core_log;
pub(crate) mod follow_up;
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

/// What is gathered for operators. Nothing is decided by any of it.
pub(crate) struct Reports {
    /// What reports need besides the trace under way.
    trace_context: TraceContext,
    last_promotion: Option<TimingStatus>,
    /// The last hours of the server.
    samples: Samples,
    counters: Counters,
    metric_counters: MetricCounters,
    /// The state of the core, and since when it has that.
    state: (State, Instant),
    /// What was logged since a leader was known last, and would be again with each try at an election.
    told_without_leader: BTreeSet<String>,
}

impl Reports {
    pub(crate) fn new(now: Instant, last_promotion: Option<TimingStatus>) -> Reports {
        Reports {
            trace_context: TraceContext::default(),
            last_promotion,
            samples: Samples::new(now),
            counters: Counters::default(),
            metric_counters: MetricCounters::default(),
            state: (State::Follower, now),
            told_without_leader: BTreeSet::new(),
        }
    }

    pub(crate) fn last_promotion(&self) -> Option<&TimingStatus> {
        self.last_promotion.as_ref()
    }

    pub(crate) fn counters(&self) -> Counters {
        self.counters
    }

    pub(crate) fn metric_counters(&self) -> &MetricCounters {
        &self.metric_counters
    }

    /// Since when the core has its state.
    pub(crate) fn state_since(&self) -> Instant {
        self.state.1
    }
}
