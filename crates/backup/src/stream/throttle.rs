//! The bandwidth limit of a tool's stream.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// How much unused time counts towards later chunks. Timers are coarser than the time of one chunk.
const CREDIT_MAX: Duration = Duration::from_millis(100);

/// Spaces chunks out.
#[derive(Debug)]
pub(super) struct Throttle {
    bytes_per_s: u64,
    due: Instant,
}

impl Throttle {
    /// 0 means unlimited.
    pub(super) fn new(mib_per_s: u32) -> Self {
        Self { bytes_per_s: u64::from(mib_per_s) << 20, due: Instant::now() }
    }

    /// Waits until the next chunk may be sent, or until `lifted` completes. A lifted limit leaves no debt.
    pub(super) async fn wait(&mut self, lifted: impl Future<Output = ()>) {
        if self.due <= Instant::now() {
            return;
        }
        tokio::select! {
            () = sleep_until(self.due) => {}
            () = lifted => self.due = Instant::now(),
        }
    }

    pub(super) fn on_sent(&mut self, bytes: usize) {
        let Some(nanos) = (bytes as u64).saturating_mul(1_000_000_000).checked_div(self.bytes_per_s) else {
            return;
        };
        let now = Instant::now();
        let earliest = now.checked_sub(CREDIT_MAX).unwrap_or(now);
        self.due = self.due.max(earliest) + Duration::from_nanos(nanos);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    #[tokio::test(start_paused = true)]
    async fn limits_bandwidth_unless_lifted() {
        let mut throttle = Throttle::new(2);
        let began = Instant::now();
        for _ in 0..100 {
            throttle.on_sent(1 << 20);
            throttle.wait(ready(())).await;
        }
        assert_eq!(began.elapsed(), Duration::ZERO);
        for _ in 0..6 {
            throttle.on_sent(1 << 20);
            throttle.wait(pending()).await;
        }
        assert_eq!(began.elapsed().as_secs(), 3);
    }
}
