//! A stopwatch that counts only the time during which the agent was running.

/// The longest gap that counts. An agent that was suspended must not blame its server for that time.
const STEP_MAX_MS: u64 = 1_500;

/// Measures how long a condition has lasted. The caller supplies monotonic time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Stopwatch {
    waited_ms: u64,
    last_ms: Option<u64>,
}

impl Stopwatch {
    /// Records that the condition still holds.
    pub(crate) fn tick(&mut self, now_ms: u64) {
        let step = self.last_ms.map_or(0, |last| now_ms.saturating_sub(last));
        self.waited_ms = self.waited_ms.saturating_add(step.min(STEP_MAX_MS));
        self.last_ms = Some(now_ms);
    }

    pub(crate) fn waited_ms(&self) -> u64 {
        self.waited_ms
    }

    /// Ends the measurement. The next one starts with the next sample.
    pub(crate) fn reset(&mut self) {
        *self = Stopwatch::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_time_while_agent_is_suspended() {
        let mut stopwatch = Stopwatch::default();
        for now_ms in [10_000, 10_200, 11_200] {
            stopwatch.tick(now_ms);
        }
        assert_eq!(stopwatch.waited_ms(), 1_200);
        // Stopped for a minute.
        stopwatch.tick(71_200);
        assert_eq!(stopwatch.waited_ms(), 2_700);
        stopwatch.reset();
        stopwatch.tick(80_000);
        assert_eq!(stopwatch.waited_ms(), 0);
    }
}
