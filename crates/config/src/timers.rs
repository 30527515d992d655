//! Derives the protocol's timers from the configuration.

use crate::config::Config;

/// How long a probe may take unless `ping-timeout` asks for more, milliseconds.
const PROBE_DEADLINE_MS: u64 = 1000;
/// A longer interval would only delay failure detection, and probes are cheap.
const PROBE_INTERVAL_MAX_MS: u64 = 2000;
const PROBE_INTERVAL_MIN_MS: u64 = 50;
const PROBE_DEADLINE_MAX_MS: u64 = 10_000;

/// The agent's protocol intervals and timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Timers {
    /// Pause between two heartbeats of the leader, milliseconds.
    pub heartbeat_ms: u64,
    /// T: election timeouts are random from T to 2T, milliseconds.
    pub election_ms: u64,
    /// A leader that heard no majority for this long steps down, milliseconds: 80 % of T.
    pub lease_ms: u64,
    /// Pause between the starts of two probes of mysqld, milliseconds.
    pub probe_interval_ms: u64,
    /// The timeout of one probe.
    pub probe_deadline_ms: u64,
    /// The number of consecutive failed probes after which mysqld counts as dead; at least 1.
    pub probe_misses: u32,
}

impl Config {
    /// Returns the configured timers.
    ///
    /// `ping-timeout` sets the probe interval, clamped to 50 ms–2 s, and the probe timeout, clamped to 1–10 s because a
    /// loaded server answers slowly. `admit-defeat-ping-count` sets the number of failures. The defaults are 250 ms, 1
    /// s and two.
    pub fn timers(&self) -> Timers {
        let ping = self.mysql.ping_timeout_ms;
        Timers {
            heartbeat_ms: self.raft.heartbeat_timeout_ms,
            election_ms: self.raft.election_timeout_ms,
            lease_ms: self.raft.election_timeout_ms.saturating_mul(4) / 5,
            probe_interval_ms: ping.clamp(PROBE_INTERVAL_MIN_MS, PROBE_INTERVAL_MAX_MS),
            probe_deadline_ms: ping.clamp(PROBE_DEADLINE_MS, PROBE_DEADLINE_MAX_MS),
            probe_misses: self.mysql.admit_defeat_ping_count.max(1),
        }
    }
}
