//! Decides that throttling does not help: it is at its limit, and the backlog keeps growing.

/// The time at the limit after which the measurements show its effect.
const EVIDENCE_MS: u64 = 4_000;
/// Throttling ends when the backlog has grown by this many seconds at the limit.
const GROWTH_MAX: f64 = 2.0;
/// The time until the next attempt doubles from the first to the second value.
const PAUSE_MIN_MS: u64 = 30_000;
const PAUSE_MAX_MS: u64 = 240_000;

/// The evidence since the backlog was last within its target.
#[derive(Debug, Default)]
pub(super) struct Futility {
    at_limit_since_ms: Option<u64>,
    /// The growth of the backlog at the limit, in seconds.
    growth: f64,
    pause_ms: u64,
    paused_until_ms: u64,
    misses_target: bool,
}

impl Futility {
    pub(super) fn is_paused(&self, now_ms: u64) -> bool {
        now_ms < self.paused_until_ms
    }

    pub(super) fn misses_target(&self) -> bool {
        self.misses_target
    }

    pub(super) fn on_below_limit(&mut self) {
        self.at_limit_since_ms = None;
        self.growth = 0.0;
    }

    /// Takes the seconds by which the backlog has grown since the last call.
    pub(super) fn on_at_limit(&mut self, now_ms: u64, growth: f64) {
        self.growth = (self.growth + growth).max(0.0);
        if now_ms < *self.at_limit_since_ms.get_or_insert(now_ms) + EVIDENCE_MS {
            return;
        }
        self.misses_target = true;
        if growth > 0.0 && self.growth >= GROWTH_MAX {
            self.pause_ms = (2 * self.pause_ms).clamp(PAUSE_MIN_MS, PAUSE_MAX_MS);
            self.paused_until_ms = now_ms + self.pause_ms;
            self.on_below_limit();
        }
    }
}
