//! Monitors the server's disks with test writes. A stalled disk blocks the writer in the kernel, where it cannot be
//! interrupted, so a stall is detected by the time without a report.

use std::path::PathBuf;
use std::time::{Duration, Instant};
use xenon_plan::Folder;
use xenon_plan::disk::{DiskReport, DiskWatch};

/// The interval between test writes.
pub const ATTEMPT_INTERVAL: Duration = Duration::from_secs(2);
/// The delay before the test write that confirms a bad result.
pub const CONFIRM_INTERVAL: Duration = Duration::from_millis(300);

/// The target of test writes. It changes when mysqld restarts or the binlog rotates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The directory to write to.
    pub folder: PathBuf,
    /// The process ID of mysqld, if this is its working directory.
    pub worker: Option<i32>,
    /// mysqld may use the blocks that the file system reserves for root.
    pub as_root: bool,
    /// The binlog that is being written.
    pub binlog: Option<PathBuf>,
}

/// The result of a test write.
#[derive(Debug, Clone)]
pub struct DiskAttempt {
    /// The tested directory.
    pub folder: PathBuf,
    /// The state of the disk.
    pub report: DiskReport,
    /// The state of mysqld's working directory.
    pub place: Folder,
    /// The size of the binlog.
    pub binlog_bytes: Option<u64>,
}

/// A disk, and what test writes have shown of it.
#[derive(Debug)]
pub(crate) struct WatchedDisk {
    pub(super) target: Target,
    pub(super) watch: DiskWatch,
    /// The start of the next test write.
    next: Instant,
    /// A test write is pending and the device shows no activity.
    pub(super) stands_still: bool,
}

impl WatchedDisk {
    pub(super) fn new(target: Target, now: Instant) -> Self {
        Self { target, watch: DiskWatch::default(), next: now, stands_still: false }
    }

    pub(super) fn on_news(&mut self, now: Instant, report: DiskReport) {
        self.watch.on_report(report);
        self.next = now + if self.watch.is_suspicious() { CONFIRM_INTERVAL } else { ATTEMPT_INTERVAL };
        self.stands_still = false;
    }

    pub(super) fn on_tick(&mut self, now: Instant, now_ms: u64) {
        if now >= self.next {
            self.watch.on_waiting(now_ms, self.stands_still);
        }
    }
}
