//! L6: a server that answers no probe is not hung while clients commit on it. Its threads' state decides how long it may
//! stay silent otherwise.

use crate::health::Probe;
use crate::warning::{Code, Warning};

/// How long a busy server may answer no probe at all.
const SILENCE_MAX_MS: u64 = 60_000;
/// How long a waiting server may answer no probe after a recent failure of a primary. Without one, it gets no time.
const WAIT_MAX_MS: u64 = 5_000;
/// Replicas report what they have received about once a second.
const COMMITS_MEMORY_MS: u64 = 1_500;
/// Each recent failure of a primary doubles these times, because an overload follows the primary role.
const DOUBLINGS_MAX: u32 = 4;
/// The server counts as overloaded for this long after a probe found it busy. Other members need that time to
/// repeat the logins that failed meanwhile (L7).
const MEMORY_MS: u64 = 60_000;

/// The probes that found the current process busy.
#[derive(Debug, Clone, Default)]
pub struct Overload {
    silent_since_ms: Option<u64>,
    last_busy_ms: Option<u64>,
    replicated: u64,
    last_commit_ms: Option<u64>,
}

/// The figures that the other members report to a leader.
#[derive(Debug, Clone, Copy, Default)]
pub struct Witnessed {
    /// The number of recent primary failures in the cluster.
    pub failures: u32,
    /// The largest number of transactions that a replica has received.
    pub replicated: u64,
}

impl Overload {
    /// Returns the result that the probe counts as.
    pub fn weigh(&mut self, now_ms: u64, probe: Probe, witnessed: Witnessed) -> Probe {
        if witnessed.replicated > self.replicated {
            self.last_commit_ms = Some(now_ms);
        }
        self.replicated = witnessed.replicated;
        let limit_ms = match probe {
            Probe::Answered | Probe::Rejected => {
                self.silent_since_ms = None;
                return probe;
            }
            Probe::TimedOut | Probe::Refused => return probe,
            Probe::Busy => SILENCE_MAX_MS,
            Probe::Waiting if witnessed.failures == 0 => 0,
            Probe::Waiting => WAIT_MAX_MS,
        };
        let silent_since_ms = *self.silent_since_ms.get_or_insert(now_ms);
        let last_sign_ms = self.last_commit_ms.map_or(0, |at| at + COMMITS_MEMORY_MS).max(silent_since_ms);
        if now_ms >= last_sign_ms + (limit_ms << witnessed.failures.min(DOUBLINGS_MAX)) {
            return Probe::TimedOut;
        }
        self.last_busy_ms = Some(now_ms);
        Probe::Busy
    }

    /// Returns whether a probe has found the server busy in the last minute.
    pub fn is_recent(&self, now_ms: u64) -> bool {
        self.last_busy_ms.is_some_and(|at| now_ms.saturating_sub(at) < MEMORY_MS)
    }

    /// Returns the warning for a server that is too busy to answer.
    pub fn warning(&self) -> Option<Warning> {
        self.silent_since_ms?;
        Some(Code::ServerOverloaded.warning(
            "mysqld is too busy to answer in time, and keeps its role; look for expensive queries (SHOW PROCESSLIST), \
             or raise thread_pool_size",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_server_gets_more_time_after_each_failover() {
        for (probe, failures, limit_ms) in [
            (Probe::Busy, 0, 60_000),
            (Probe::Busy, 1, 120_000),
            (Probe::Busy, 100, 960_000),
            (Probe::Waiting, 1, 10_000),
            (Probe::Waiting, 100, 80_000),
        ] {
            let mut overload = Overload::default();
            let witnessed = Witnessed { failures, replicated: 0 };
            let counted = [0, limit_ms - 1, limit_ms].map(|at| overload.weigh(at, probe, witnessed));
            assert_eq!(counted, [Probe::Busy, Probe::Busy, Probe::TimedOut]);
            overload.weigh(limit_ms, Probe::Answered, witnessed);
            assert_eq!(overload.warning(), None);
            assert_eq!(overload.weigh(limit_ms + 1, probe, witnessed), Probe::Busy);
        }
    }

    #[test]
    fn a_silent_server_is_not_hung_while_it_commits() {
        for (probe, hung_after_s) in [(Probe::Busy, 62), (Probe::Waiting, 2)] {
            let mut overload = Overload::default();
            let is_hung = |second: &u64| {
                let witnessed = Witnessed { failures: 0, replicated: 1 + second.min(&600) };
                overload.weigh(second * 1000, probe, witnessed) == Probe::TimedOut
            };
            assert_eq!((0..1000).find(is_hung), Some(600 + hung_after_s));
        }
    }

    #[test]
    fn a_stopped_server_gets_no_time() {
        let witnessed = Witnessed { failures: 3, replicated: 1 };
        assert_eq!(Overload::default().weigh(0, Probe::TimedOut, witnessed), Probe::TimedOut);
    }
}
