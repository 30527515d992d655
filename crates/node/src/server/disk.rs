//! Monitors the server's disks with test writes. A stalled disk blocks the writer in the kernel, where it cannot be
//! interrupted, so a stall is detected by the time without a report.

use crate::DiskTarget;
use std::time::{Duration, Instant};
use xenon_plan::disk::{DiskReport, DiskWatch};

/// The interval between test writes.
pub const ATTEMPT_INTERVAL: Duration = Duration::from_secs(2);
/// The delay before the test write that confirms a bad result.
pub const CONFIRM_INTERVAL: Duration = Duration::from_millis(300);

/// A disk and the results of its test writes.
#[derive(Debug)]
pub(crate) struct WatchedDisk {
    pub(super) target: DiskTarget,
    pub(super) watch: DiskWatch,
    /// The start of the next test write.
    next: Instant,
    /// A test write is pending and the device shows no activity.
    pub(super) is_stalled: bool,
}

impl WatchedDisk {
    pub(super) fn new(target: DiskTarget, now: Instant) -> Self {
        Self { target, watch: DiskWatch::default(), next: now, is_stalled: false }
    }

    pub(super) fn on_report(&mut self, now: Instant, report: DiskReport) {
        self.watch.on_report(report);
        self.next = now + if self.watch.is_suspicious() { CONFIRM_INTERVAL } else { ATTEMPT_INTERVAL };
        self.is_stalled = false;
    }

    pub(super) fn on_tick(&mut self, now: Instant, now_ms: u64) {
        if now >= self.next {
            self.watch.on_waiting(now_ms, self.is_stalled);
        }
    }
}
