//! A timerfd-based timer for recurring waits. Tokio's timer wakes a thread twice for waits above 64 ms, which adds to
//! the CPU use of an idle agent.

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use std::io;
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

pub(crate) struct Alarm {
    timer: AsyncFd<OwnedFd>,
    /// The armed deadline, or `None` after the timer has fired.
    set: Option<Instant>,
}

impl Alarm {
    // Deprecated for descriptors that something else may close meanwhile; this one is owned.
    #[expect(deprecated)]
    pub(crate) fn new() -> io::Result<Alarm> {
        let timer =
            timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
        Ok(Alarm { timer: AsyncFd::with_interest(timer, Interest::READABLE)?, set: None })
    }

    /// Waits until `at`. The wait can be cancelled and resumed at no cost.
    pub(crate) async fn wait_until(&mut self, at: Instant) {
        if self.wait(at).await.is_err() {
            tokio::time::sleep_until(at.into()).await;
        }
    }

    async fn wait(&mut self, at: Instant) -> io::Result<()> {
        loop {
            if self.set != Some(at) {
                // Zero would disarm the timer. A past deadline also goes through the kernel, so that other tasks can
                // run.
                let left = at.saturating_duration_since(Instant::now()).max(Duration::from_nanos(1));
                let it_value = Timespec::try_from(left).map_err(io::Error::other)?;
                let once = Itimerspec { it_interval: Timespec::default(), it_value };
                timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &once)?;
                self.set = Some(at);
            }
            // The descriptor is never read: readiness is edge-triggered, and re-arming clears the count.
            self.timer.readable().await?.clear_ready();
            self.set = None;
            // An early wake-up belongs to a cancelled wait.
            if Instant::now() >= at {
                return Ok(());
            }
        }
    }
}

/// Returns the next multiple of `period` after `first`. Timers with the same `first` share wake-ups where possible.
pub(crate) fn next_tick(first: Instant, period: Duration, now: Instant) -> Instant {
    let since_last = now.saturating_duration_since(first).as_nanos() % period.as_nanos().max(1);
    now + period - Duration::from_nanos(u64::try_from(since_last).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    const MS: Duration = Duration::from_millis(1);
    const LONG: Duration = Duration::from_secs(20);

    #[tokio::test]
    async fn fires_every_time_and_never_early() {
        let mut alarm = Alarm::new().unwrap();
        let began = Instant::now();
        for at in [began, began, began + 5 * MS, began + 5 * MS, began + 9 * MS, began] {
            timeout(LONG, alarm.wait(at)).await.unwrap().unwrap();
            assert!(Instant::now() >= at);
        }
    }

    #[tokio::test]
    async fn cancelled_wait_does_not_affect_the_next() {
        let mut alarm = Alarm::new().unwrap();
        for given_up in [MS, 10 * LONG] {
            let _ = futures_util::FutureExt::now_or_never(alarm.wait(Instant::now() + given_up));
            if given_up == MS {
                timeout(LONG, alarm.timer.readable()).await.unwrap().unwrap().retain_ready();
            }
            let at = Instant::now() + 20 * MS;
            timeout(LONG, alarm.wait(at)).await.unwrap().unwrap();
            assert!(Instant::now() >= at);
        }
    }

    #[test]
    fn skips_missed_ticks() {
        let first = Instant::now();
        for (now, next) in [(0, 250), (1, 250), (249, 250), (250, 500), (1_100, 1_250)] {
            assert_eq!(next_tick(first, 250 * MS, first + now * MS), first + next * MS, "{now}");
        }
    }
}
