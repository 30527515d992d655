//! Keeps three hours of commit rate, connection count and replication lag, sampled from the regular observations.

use std::collections::VecDeque;
use std::time::{Duration, Instant};
use xenon_api::History;
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::observation::ServerState;

const INTERVAL: Duration = Duration::from_secs(30);
/// Three hours of samples, which take less than 10 KiB.
const SAMPLES_MAX: usize = 360;
/// A younger sample is hidden because its rate is unreliable.
const SHOWN_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, Default)]
struct Sample {
    commits_per_s: Option<f32>,
    connections: Option<u32>,
    lag_ms: Option<u32>,
}

/// The transactions that a server had executed, and when.
#[derive(Debug, Clone)]
struct Count {
    server: Uuid,
    executed: GtidSet,
    at: Instant,
}

/// The samples, and the one that is being made.
#[derive(Debug)]
pub(crate) struct Samples {
    done: VecDeque<Sample>,
    current: Sample,
    began: Instant,
    /// The count at the end of the previous sample.
    before: Option<Count>,
    last: Option<Count>,
    lag: LagBound,
}

/// Bounds the lag after an interruption of replication. A server that reconnects can report the age of an event that it
/// has applied long ago, and one such value would set the scale of the graph for hours.
#[derive(Debug, Default)]
struct LagBound {
    /// The server had every transaction that was committed before this time.
    complete_at: Option<Instant>,
    /// The value of `complete_at` at the last interruption.
    interrupted_at: Option<Instant>,
}

impl LagBound {
    fn lag(&mut self, now: Instant, server: &ServerState) -> Option<Duration> {
        if server.is_writable() {
            self.complete_at = Some(now);
        }
        let Some(reported_us) = server.replication.as_ref().and_then(|replication| replication.lag_us) else {
            self.interrupted_at = self.complete_at;
            return None;
        };
        let most = self.interrupted_at.map_or(Duration::MAX, |at| now.saturating_duration_since(at));
        let lag = Duration::from_micros(reported_us).min(most);
        self.complete_at = now.checked_sub(lag);
        Some(lag)
    }
}

impl Samples {
    pub(super) fn new(now: Instant) -> Samples {
        Samples {
            done: VecDeque::new(),
            current: Sample::default(),
            began: now,
            before: None,
            last: None,
            lag: LagBound::default(),
        }
    }

    /// Adds an observation to the current sample.
    pub(crate) fn take(&mut self, now: Instant, server: &ServerState) {
        self.advance(now);
        self.count_commits(now, server);
        self.current.connections = self.current.connections.max(server.connections);
        let lag_ms = self.lag.lag(now, server).map(|lag| u32::try_from(lag.as_millis()).unwrap_or(u32::MAX));
        self.current.lag_ms = self.current.lag_ms.max(lag_ms);
    }

    /// A rebuild or a rewind changes the executed set without commits, and the count then begins again. Afterwards the
    /// server is read-only and does not apply, even if its set has only grown.
    fn count_commits(&mut self, now: Instant, server: &ServerState) {
        let count = Count { server: server.server_uuid, executed: server.executed.clone(), at: now };
        let applies = server.replication.as_ref().is_some_and(|replication| replication.applier_running);
        let goes_on =
            |before: &Count| before.server == count.server && count.executed.contains_set(&before.executed);
        if !(server.is_writable() || applies) || !self.before.as_ref().is_some_and(goes_on) {
            self.before = Some(count.clone());
        }
        self.last = Some(count);
    }

    /// Closes the elapsed intervals. An interval without observations gives an empty sample.
    fn advance(&mut self, now: Instant) {
        if now.saturating_duration_since(self.began) > INTERVAL.saturating_mul(SAMPLES_MAX as u32) {
            *self = Samples::new(now);
        }
        while now.saturating_duration_since(self.began) >= INTERVAL {
            let sample = Sample { commits_per_s: self.speed(), ..std::mem::take(&mut self.current) };
            if self.done.len() == SAMPLES_MAX {
                self.done.pop_front();
            }
            self.done.push_back(sample);
            self.before = self.last.take();
            self.began += INTERVAL;
        }
    }

    /// Transactions a second since the sample before.
    fn speed(&self) -> Option<f32> {
        let (before, last) = (self.before.as_ref()?, self.last.as_ref()?);
        let seconds = last.at.saturating_duration_since(before.at).as_secs_f32();
        let speed = last.executed.count_beyond(&before.executed).at_least() as f32 / seconds;
        (seconds > 0.0).then_some((speed * 10.0).round() / 10.0)
    }

    /// Returns all samples. `unix_ms` is the wall-clock time of `now`.
    pub(crate) fn history(&mut self, now: Instant, unix_ms: u64) -> History {
        self.advance(now);
        let age = now.saturating_duration_since(self.began);
        let current = Sample { commits_per_s: self.speed(), ..self.current };
        let current = (age >= SHOWN_AFTER).then_some(current);
        let age_ms = if current.is_some() { 0 } else { u64::try_from(age.as_millis()).unwrap_or(0) };
        let samples = || self.done.iter().chain(&current);
        History {
            every_s: INTERVAL.as_secs(),
            until_unix_ms: unix_ms.saturating_sub(age_ms),
            commits_per_s: samples().map(|sample| sample.commits_per_s).collect(),
            connections: samples().map(|sample| sample.connections).collect(),
            lag_ms: samples().map(|sample| sample.lag_ms).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_plan::observation::Replication;

    const SERVER: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";

    fn server(executed: u64, connections: u32, lag_ms: Option<u64>) -> ServerState {
        ServerState {
            server_uuid: SERVER.parse().expect("a uuid"),
            executed: format!("{SERVER}:1-{executed}").parse().expect("a set"),
            connections: Some(connections),
            replication: lag_ms.map(|ms| Replication { lag_us: Some(ms * 1000), ..Replication::default() }),
            ..ServerState::default()
        }
    }

    #[test]
    fn sample_has_rate_and_maxima() {
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        let mut samples = Samples::new(begin);
        samples.take(at(0), &server(100, 5, None));
        samples.take(at(10), &server(200, 40, None));
        samples.take(at(20), &server(300, 7, None));
        // The next sample continues from the last count, so no transaction is missed.
        samples.take(at(35), &server(450, 6, Some(250)));
        assert_eq!(samples.history(at(34), 0).commits_per_s, [Some(10.0)], "too young to be shown");
        let history = samples.history(at(40), 1_000);
        assert_eq!((history.every_s, history.until_unix_ms), (30, 1_000));
        assert_eq!(history.commits_per_s, [Some(10.0), Some(10.0)]);
        assert_eq!(history.connections, [Some(40), Some(6)]);
        assert_eq!(history.lag_ms, [None, Some(250)]);
    }

    #[test]
    fn handles_gaps_and_replaced_servers() {
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        let mut samples = Samples::new(begin);
        samples.take(at(1), &server(1_000, 3, None));
        samples.take(at(100), &server(1_500, 3, None));
        samples.take(at(110), &server(1_520, 3, None));
        samples.take(at(121), &server(7, 3, None));
        samples.take(at(125), &server(8, 3, None));
        let history = samples.history(at(130), 0);
        assert_eq!(history.connections, [Some(3), None, None, Some(3), Some(3)]);
        assert_eq!(history.commits_per_s, [None, None, None, Some(2.0), Some(0.3)]);
    }

    fn replica(executed: u64, lag_ms: Option<u64>) -> ServerState {
        let lag_us = lag_ms.map(|ms| ms * 1000);
        let replication = Replication { lag_us, applier_running: lag_us.is_some(), ..Replication::default() };
        ServerState { read_only: true, replication: Some(replication), ..server(executed, 1, None) }
    }

    #[test]
    fn a_former_primary_lags_by_no_more_than_its_absence() {
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        let mut samples = Samples::new(begin);
        samples.take(at(1), &server(100, 1, None));
        samples.take(at(10), &replica(100, None));
        samples.take(at(11), &replica(100, Some(0)));
        samples.take(at(12), &replica(100, Some(328_000)));
        samples.take(at(31), &replica(100, Some(0)));
        // A lag that the interruption does not rule out is recorded as it is.
        samples.take(at(50), &replica(100, Some(40_000)));
        assert_eq!(samples.history(at(55), 0).lag_ms, [Some(11_000), Some(40_000)]);
    }

    #[test]
    fn the_transactions_of_a_copy_are_no_commits() {
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        let mut samples = Samples::new(begin);
        samples.take(at(1), &replica(100, Some(0)));
        samples.take(at(15), &replica(550, None));
        samples.take(at(25), &replica(560, Some(0)));
        assert_eq!(samples.history(at(26), 0).commits_per_s, [Some(1.0)]);
    }

    #[test]
    fn history_is_bounded() {
        let begin = Instant::now();
        let mut samples = Samples::new(begin);
        for minute in 0..1_000 {
            samples.take(begin + Duration::from_secs(60 * minute), &server(minute + 1, 1, None));
        }
        // A gap of a year is skipped without iterating over it.
        assert_eq!(samples.done.len(), SAMPLES_MAX);
        let later = begin + Duration::from_secs(365 * 86_400);
        let history = samples.history(later, 0);
        assert_eq!(history.connections, []);
        assert!(std::mem::size_of::<Sample>() * SAMPLES_MAX < 10 << 10);
    }
}
