//! Rate-limits the log messages that a non-member can cause, and counts the suppressed ones.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

const INTERVAL: Duration = Duration::from_secs(10);

/// Decides whether one kind of message may be logged now.
#[derive(Debug, Default)]
pub(crate) struct LogThrottle {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last: Option<Instant>,
    suppressed: u64,
    total: u64,
}

impl LogThrottle {
    /// Returns the number of messages suppressed since the last one, or `None` to suppress this one too.
    pub(crate) fn allow(&self) -> Option<u64> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        state.total += 1;
        if state.last.is_some_and(|last| now.duration_since(last) < INTERVAL) {
            state.suppressed += 1;
            return None;
        }
        state.last = Some(now);
        Some(std::mem::take(&mut state.suppressed))
    }

    /// Returns the number of messages, including suppressed ones.
    pub(crate) fn total(&self) -> u64 {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn throttles_and_counts_suppressed_messages() {
        let quiet = LogThrottle::default();
        assert_eq!(quiet.allow(), Some(0));
        assert_eq!(quiet.allow(), None);
        assert_eq!(quiet.allow(), None);
        tokio::time::advance(INTERVAL).await;
        assert_eq!(quiet.allow(), Some(2));
        assert_eq!(quiet.total(), 4);
    }
}
