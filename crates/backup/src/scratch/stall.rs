//! Ends the wait for a temporary server when it stops working, and never because of the total time.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use xenon_mysqld::Mysqld;

/// The deadline of a statement whose caller ends it when it stalls.
pub const UNTIL_STALLED: Duration = Duration::from_secs(365 * 86_400);
/// A server counts as working if it has used this share of a core. An idle one uses less.
const BUSY_PERCENT: u64 = 2;
/// A server also counts as working if it has read or written this much per second.
const BUSY_BYTES_PER_S: u64 = 64 << 10;

/// The work that a process has done so far.
#[derive(Debug, Clone, Copy, Default)]
struct Work {
    /// Processor time, in hundredths of a second.
    ticks: u64,
    /// Zero if the agent may not read the process's counters.
    bytes: u64,
}

impl Work {
    fn of(pid: i32) -> Self {
        let read = |name| std::fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default();
        let number = |word: &str| word.parse::<u64>().ok();
        let stat = read("stat");
        // The user and system times are the 12th and 13th fields after the program's name.
        let times = stat.rsplit_once(')').unwrap_or_default().1.split_ascii_whitespace().skip(11).take(2);
        let counters = read("io");
        let transfers = counters.lines().filter_map(|line| line.split_once("char: "));
        Self {
            ticks: times.filter_map(number).sum(),
            bytes: transfers.filter_map(|(_, bytes)| number(bytes)).sum(),
        }
    }

    fn exceeds_idle(self, earlier: Self, window: Duration) -> bool {
        self.ticks.saturating_sub(earlier.ticks) > BUSY_PERCENT * window.as_secs()
            || self.bytes.saturating_sub(earlier.bytes) > BUSY_BYTES_PER_S * window.as_secs()
    }
}

/// A deadline that moves on while a server is working.
#[derive(Debug)]
pub struct StallWatch {
    pid: i32,
    window: Duration,
    until: Instant,
    work: Work,
}

impl StallWatch {
    /// Starts the first window.
    pub fn new(mysqld: &Mysqld, window: Duration) -> Self {
        let pid = mysqld.pid();
        Self { pid, window, until: Instant::now() + window, work: Work::of(pid) }
    }

    /// Returns whether the server has been idle for a whole window.
    pub fn is_stalled(&mut self) -> bool {
        if Instant::now() < self.until {
            return false;
        }
        let work = Work::of(self.pid);
        if !work.exceeds_idle(self.work, self.window) {
            return true;
        }
        self.work = work;
        self.until = Instant::now() + self.window;
        false
    }

    /// Returns once the server has stalled.
    pub async fn stalled(mut self) {
        while !self.is_stalled() {
            sleep_until(self.until).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn computing_or_transferring_counts_as_work() {
        let window = Duration::from_secs(100);
        let works = |ticks, bytes| Work { ticks, bytes }.exceeds_idle(Work::default(), window);
        assert_eq!([works(100, 1 << 20), works(300, 0), works(0, 10 << 20)], [false, true, true]);

        let pid = std::process::id().cast_signed();
        let before = Work::of(pid);
        std::fs::read("/proc/self/status").unwrap();
        assert!(Work::of(pid).bytes > before.bytes);
    }
}
