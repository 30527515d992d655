//! The server's disks, as the attempts to write there show them.
//!
//! A disk that stalls keeps whoever writes in the kernel, where nothing ends it; so the time without a report is
//! counted.

use std::path::PathBuf;
use std::time::{Duration, Instant};
use xenon_plan::Folder;
use xenon_plan::disk::{DiskReport, DiskWatch};

/// Pause between two attempts.
pub const ATTEMPT_INTERVAL: Duration = Duration::from_secs(2);
/// Pause before an attempt that is to confirm a bad one.
pub const CONFIRM_INTERVAL: Duration = Duration::from_millis(300);

/// What test writes are made for. Changes meanwhile: the process restarts, the binlog moves on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The folder that is written to.
    pub folder: PathBuf,
    /// The process, when it runs and works in this folder.
    pub worker: Option<i32>,
    /// mysqld may use what the file system keeps back for root.
    pub as_root: bool,
    /// The binlog that is being written.
    pub binlog: Option<PathBuf>,
}

/// The result of a test write.
#[derive(Debug, Clone)]
pub struct DiskAttempt {
    /// Which folder it was.
    pub folder: PathBuf,
    /// What the write has shown.
    pub report: DiskReport,
    /// Where the process works.
    pub place: Folder,
    /// The size of the binlog.
    pub binlog_bytes: Option<u64>,
}

/// A disk, and what test writes have shown of it.
#[derive(Debug)]
pub(crate) struct WatchedDisk {
    pub(super) target: Target,
    pub(super) watch: DiskWatch,
    /// The next attempt begins then.
    next: Instant,
    /// An attempt is under way, and the device does nothing at all.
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

    /// Time goes by.
    pub(super) fn on_tick(&mut self, now: Instant, now_ms: u64) {
        if now >= self.next {
            self.watch.on_waiting(now_ms, self.stands_still);
        }
    }
}
