//! Measures a recovery: from the moment at which the servers of a majority run and reach each other, until the next
//! acknowledged write. If a fault leaves a majority, the recovery begins with the fault.

use crate::uptime::Period;
use std::ops::Range;
use std::time::{Duration, Instant};

/// A round is listed with its phases if one of its waits is longer.
const SLOW: Duration = Duration::from_secs(5);

/// The record of one round.
pub(crate) struct Timeline {
    pub(crate) round: Range<Instant>,
    pub(crate) voters: Vec<usize>,
    /// A node does not count for the majority while it has a fault.
    pub(crate) faults: Vec<Period>,
    /// The periods in which the servers ran.
    pub(crate) runs: Vec<Period>,
    /// The times at which writes were acknowledged.
    pub(crate) writes: Vec<Instant>,
}

impl Timeline {
    /// Only a write or a new fault ends a recovery. An agent that restarts its server does not stop the clock.
    pub(crate) fn longest_recovery(&self) -> Range<Instant> {
        let mut bounds = self.writes.clone();
        bounds.extend(self.faults.iter().map(|fault| fault.from));
        bounds.retain(|time| self.round.contains(time));
        bounds.extend([self.round.start, self.round.end]);
        bounds.sort_unstable();
        let recoveries =
            bounds.windows(2).filter_map(|gap| Some(self.first_majority(gap[0]..gap[1])?..gap[1]));
        recoveries.max_by_key(length).unwrap_or(self.round.end..self.round.end)
    }

    fn first_majority(&self, gap: Range<Instant>) -> Option<Instant> {
        let heals = self.faults.iter().filter_map(|fault| fault.until);
        let starts = self.runs.iter().map(|run| run.from);
        heals
            .chain(starts)
            .chain([gap.start])
            .filter(|time| gap.contains(time) && self.has_majority(*time))
            .min()
    }

    fn has_majority(&self, time: Instant) -> bool {
        let is_in = |periods: &[Period], node| periods.iter().any(|period| period.covers(node, time));
        let working =
            self.voters.iter().filter(|node| is_in(&self.runs, **node) && !is_in(&self.faults, **node));
        working.count() > self.voters.len() / 2
    }
}

/// The measurements of one round.
pub(crate) struct Recovery {
    pub(crate) round: usize,
    /// The round's faults.
    pub(crate) cause: String,
    pub(crate) period: Range<Instant>,
    /// From the end of the last fault to the first write through a port. It includes the start of the servers, which an
    /// agent can delay.
    pub(crate) port_wait: Range<Instant>,
    pub(crate) phases: Vec<String>,
}

impl Recovery {
    /// Returns the wait that needs an explanation, if there is one.
    pub(crate) fn slow_period(&self) -> Option<Range<Instant>> {
        [&self.period, &self.port_wait].into_iter().find(|period| length(period) > SLOW).cloned()
    }

    pub(crate) fn times(&self) -> String {
        let [recovery, port_wait] =
            [&self.period, &self.port_wait].map(|period| length(period).as_secs_f64());
        format!("{recovery:.2} s; a port committed {port_wait:.2} s after the heal")
    }
}

/// Lists the slow rounds, and ends with the longest recovery.
pub(crate) fn summary(recoveries: &[Recovery]) -> Vec<String> {
    let mut lines = Vec::new();
    for slow in recoveries.iter().filter(|recovery| recovery.slow_period().is_some()) {
        lines.push(format!("slow round {} ({}): recovery {}", slow.round, slow.cause, slow.times()));
        lines.extend(slow.phases.iter().cloned());
    }
    let mut sorted: Vec<_> = recoveries.iter().map(|it| (length(&it.period), it.round, &it.cause)).collect();
    sorted.sort_unstable();
    if let Some((longest, round, cause)) = sorted.last() {
        lines.push(format!(
            "{} recoveries, {} over {SLOW:?}; median {:.2} s, longest {:.2} s in round {round} ({cause})",
            sorted.len(),
            sorted.iter().filter(|(took, ..)| *took > SLOW).count(),
            sorted[sorted.len() / 2].0.as_secs_f64(),
            longest.as_secs_f64(),
        ));
    }
    lines
}

fn length(period: &Range<Instant>) -> Duration {
    period.end - period.start
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The node, start and end of each period.
    type Periods = &'static [(usize, u64, u64)];

    const ALL_RUN: Periods = &[(0, 0, 99), (1, 0, 99), (2, 0, 99), (3, 0, 99)];

    /// Returns the recovery in a round whose writes pause from second 1 to 20. Node 3 does not vote.
    fn recovery(faults: Periods, runs: Periods) -> Range<u64> {
        let zero = Instant::now();
        let at = |second| zero + Duration::from_secs(second);
        let period = |&(node, from, until)| Period { node, from: at(from), until: Some(at(until)) };
        let timeline = Timeline {
            round: at(0)..at(30),
            voters: vec![0, 1, 2],
            faults: faults.iter().map(period).collect(),
            runs: runs.iter().map(period).collect(),
            writes: (20..30).chain([1]).map(at).collect(),
        };
        let found = timeline.longest_recovery();
        (found.start - zero).as_secs()..(found.end - zero).as_secs()
    }

    #[test]
    fn a_recovery_begins_when_a_majority_of_the_voters_works() {
        assert_eq!(recovery(&[(0, 2, 25)], ALL_RUN), 2..20);
        assert_eq!(recovery(&[(0, 2, 14), (1, 3, 12)], ALL_RUN), 12..20);
        assert_eq!(recovery(&[(0, 2, 5), (1, 2, 5)], &[(0, 0, 2), (0, 9, 99), (2, 0, 99)]), 9..20);
    }

    #[test]
    fn a_restart_by_an_agent_does_not_shorten_a_recovery() {
        assert_eq!(recovery(&[(0, 2, 25)], &[(1, 0, 10), (1, 18, 99), (2, 0, 99)]), 2..20);
    }
}
