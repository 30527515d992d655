//! L6: a busy server is not hung, unless it stays silent for so long that it may be in an endless loop.

use crate::health::Probe;
use crate::warning::{Code, Warning};

/// How long a busy server may answer no probe at all.
const SILENCE_MAX_MS: u64 = 60_000;
/// Each recent failure of a primary doubles that time, because an overload follows the primary role.
const DOUBLINGS_MAX: u32 = 4;
/// The server counts as overloaded for this long after a probe found it busy. Other members need that time to
/// repeat the logins that failed meanwhile (L7).
const MEMORY_MS: u64 = 60_000;

/// The probes that found the current process busy.
#[derive(Debug, Clone, Default)]
pub struct Overload {
    silent_since_ms: Option<u64>,
    last_busy_ms: Option<u64>,
}

impl Overload {
    /// Returns the result that the probe counts as. `failures` is the number of recent primary failures in the cluster.
    pub fn weigh(&mut self, now_ms: u64, probe: Probe, failures: u32) -> Probe {
        match probe {
            Probe::Answered | Probe::Rejected => self.silent_since_ms = None,
            Probe::TimedOut | Probe::Refused => {}
            Probe::Busy => {
                self.last_busy_ms = Some(now_ms);
                let silent_ms = now_ms.saturating_sub(*self.silent_since_ms.get_or_insert(now_ms));
                if silent_ms >= SILENCE_MAX_MS << failures.min(DOUBLINGS_MAX) {
                    return Probe::TimedOut;
                }
            }
        }
        probe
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
    fn a_busy_server_gets_more_time_after_each_failover() {
        for (failures, limit_ms) in [(0, 60_000), (1, 120_000), (100, 960_000)] {
            let mut overload = Overload::default();
            let counted = [0, limit_ms - 1, limit_ms].map(|at| overload.weigh(at, Probe::Busy, failures));
            assert_eq!(counted, [Probe::Busy, Probe::Busy, Probe::TimedOut]);
            overload.weigh(limit_ms, Probe::Answered, failures);
            assert_eq!(overload.warning(), None);
            assert_eq!(overload.weigh(limit_ms + 1, Probe::Busy, failures), Probe::Busy);
        }
    }
}
