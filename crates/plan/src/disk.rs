//! L6: distinguishes a full, read-only, failing or stalled disk from one that is merely busy.

use crate::stopwatch::Stopwatch;
use std::fmt;

/// A disk with less free space is full. InnoDB extends a file by up to four 1 MiB extents, and fails the statement if
/// it cannot.
pub const FULL_BELOW_BYTES: u64 = 4 << 20;
/// A full disk has recovered with this much free space, or an eighth of a small disk. A few MiB are not enough: the
/// server frees temporary files and its unfinished binlog, and needs that space again at once (seen on 9.7.4).
pub const RECOVERED_FREE_BYTES: u64 = 64 << 20;
const RECOVERED_FREE_DIVISOR: u64 = 8;
/// Free space is low when it is below both limits.
const LOW_SPACE_BYTES: u64 = 1 << 30;
const LOW_SPACE_PERCENT: u64 = 5;
/// The consecutive bad reports that confirm a fault, so that a short-lived large file does not.
const REPORTS_TO_CONFIRM: u32 = 2;
/// A write that takes longer is reported.
const SLOW_MS: u64 = 2_000;
/// A device that completes no write for this long is stalled.
pub const STALLED_MS: u64 = 8_000;
/// The stall limit for a busy or unobservable device, which may be flushing a huge transaction.
pub const BUSY_STALLED_MS: u64 = 30_000;

/// The result of a disk probe, which writes and syncs a small file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteResult {
    /// The write is on the disk.
    Done,
    /// ENOSPC or EDQUOT.
    NoSpace,
    /// EROFS.
    ReadOnly,
    /// The agent lacks write permission, so it can only read the free space.
    NotAllowed,
    /// Another I/O error, with the system's message.
    Failed(String),
}

/// The measurements of one disk probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskReport {
    /// How the attempt ended.
    pub written: WriteResult,
    /// Bytes that mysqld may still use; `None` when the system does not say.
    pub free_bytes: Option<u64>,
    /// Size of the file system, bytes.
    pub total_bytes: u64,
    /// The file system is mounted read-only.
    pub read_only: bool,
}

impl DiskReport {
    /// Returns whether this probe found the disk full. A verdict needs more than one probe.
    pub fn is_full(&self) -> bool {
        classify(self) == Disk::Full
    }

    /// S3.24: returns whether the file system has failed in a way that can lose synced writes.
    pub fn has_failed(&self) -> bool {
        matches!(classify(self), Disk::ReadOnly | Disk::Failing(_))
    }
}

/// The health of a disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Disk {
    /// The disk was not observed yet.
    #[default]
    Unknown,
    /// The disk takes writes.
    Healthy,
    /// The disk takes writes, and little is free.
    Low {
        /// Bytes that are free.
        free_bytes: u64,
    },
    /// A write is under way for longer than it should be.
    Slow {
        /// How long the write has taken so far, milliseconds.
        waited_ms: u64,
    },
    /// The disk has no free space.
    Full,
    /// The disk takes no writes.
    ReadOnly,
    /// The disk answers writes with this error.
    Failing(String),
    /// The disk has not answered a write at all.
    Stalled {
        /// How long the write has taken so far, milliseconds.
        waited_ms: u64,
    },
}

impl Disk {
    /// Returns why a server cannot serve from this disk, or `None` if it can.
    pub fn cannot_serve(&self) -> Option<String> {
        match self {
            Disk::Unknown | Disk::Healthy | Disk::Low { .. } | Disk::Slow { .. } => None,
            Disk::Full => Some("is full".to_owned()),
            Disk::ReadOnly => Some("is read-only".to_owned()),
            Disk::Failing(error) => Some(format!("fails: {error}")),
            Disk::Stalled { waited_ms } => {
                Some(format!("stalls: it has not finished a write for {} s", waited_ms / 1000))
            }
        }
    }

    /// Returns advice for the operator, or an empty string.
    pub fn hint(&self) -> &'static str {
        match self {
            Disk::Unknown | Disk::Healthy | Disk::Slow { .. } => "",
            Disk::Low { .. } | Disk::Full => {
                "free disk space: delete files that do not belong to the server, or enlarge the disk. The agent \
                 purges binary logs that no member needs, unless purging is disabled"
            }
            Disk::ReadOnly => {
                "check the kernel log (dmesg), repair the file system, and remount it read-write"
            }
            Disk::Failing(_) | Disk::Stalled { .. } => "check the kernel log (dmesg) and the storage device",
        }
    }

    /// Returns whether the disk is responsive, and so not the cause of any wait.
    pub fn is_responsive(&self) -> bool {
        matches!(self, Disk::Healthy | Disk::Low { .. })
    }

    fn severity(&self) -> u8 {
        match self {
            Disk::Unknown => 0,
            Disk::Healthy => 1,
            Disk::Low { .. } => 2,
            Disk::Slow { .. } => 3,
            Disk::Full => 4,
            Disk::ReadOnly => 5,
            Disk::Failing(_) => 6,
            Disk::Stalled { .. } => 7,
        }
    }
}

impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(why) = self.cannot_serve() {
            return f.write_str(&why);
        }
        match self {
            Disk::Low { free_bytes } => write!(f, "has only {} MiB left", free_bytes >> 20),
            Disk::Slow { waited_ms } => write!(f, "is slow: a write takes {} s already", waited_ms / 1000),
            _ => f.write_str("is well"),
        }
    }
}

/// Returns the directory whose disk is in the worst state, and that state.
pub fn worst<'a>(disks: impl IntoIterator<Item = (&'a str, Disk)>) -> (String, Disk) {
    let worst = disks.into_iter().max_by_key(|(_, disk)| disk.severity());
    worst.map_or_else(Default::default, |(dir, disk)| (dir.to_owned(), disk))
}

/// Tracks the disk probes of one directory.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DiskWatch {
    last: Option<DiskReport>,
    bad_in_a_row: u32,
    /// The disk was full and has not regained enough free space.
    full: bool,
    since_report: Stopwatch,
    /// As `since_report`, but only while the device has finished nothing.
    still: Stopwatch,
}

impl DiskWatch {
    /// Records a completed probe.
    pub fn on_report(&mut self, report: DiskReport) {
        let disk = classify(&report);
        self.bad_in_a_row = if disk.cannot_serve().is_some() { self.bad_in_a_row + 1 } else { 0 };
        if disk == Disk::Full {
            self.full |= self.bad_in_a_row >= REPORTS_TO_CONFIRM;
        } else if disk.cannot_serve().is_none() && has_free_space(&report) {
            self.full = false;
        }
        self.last = Some(report);
        self.since_report.reset();
        self.still.reset();
    }

    /// Records that a probe is still running. `still` means that the device has finished no write since the last call.
    pub fn on_waiting(&mut self, now_ms: u64, still: bool) {
        self.since_report.tick(now_ms);
        if still {
            self.still.tick(now_ms);
        } else {
            self.still.reset();
        }
    }

    /// Returns the free space at the last probe.
    pub fn free_bytes(&self) -> Option<u64> {
        self.last.as_ref()?.free_bytes
    }

    /// Returns whether the last probe found no room even for a small file.
    pub fn is_exhausted(&self) -> bool {
        self.last
            .as_ref()
            .is_some_and(|last| last.written == WriteResult::NoSpace || last.free_bytes == Some(0))
    }

    /// Milliseconds since the attempt under way began.
    pub fn waited_ms(&self) -> u64 {
        self.since_report.waited_ms()
    }

    /// Returns whether a bad report awaits confirmation, so that the next probe should run soon.
    pub fn is_suspicious(&self) -> bool {
        self.bad_in_a_row > 0 && self.bad_in_a_row < REPORTS_TO_CONFIRM
    }

    /// The state of the disk, by what was reported so far.
    pub fn verdict(&self) -> Disk {
        let waited_ms = self.since_report.waited_ms();
        if self.still.waited_ms() >= STALLED_MS || waited_ms >= BUSY_STALLED_MS {
            return Disk::Stalled { waited_ms };
        }
        let Some(last) = &self.last else {
            return if waited_ms >= SLOW_MS { Disk::Slow { waited_ms } } else { Disk::Unknown };
        };
        let disk = classify(last);
        if self.full && (disk == Disk::Full || disk.cannot_serve().is_none()) {
            return Disk::Full;
        }
        if disk.cannot_serve().is_some() {
            // A single bad report says nothing yet, in either direction.
            return if self.bad_in_a_row >= REPORTS_TO_CONFIRM { disk } else { Disk::Unknown };
        }
        if waited_ms >= SLOW_MS { Disk::Slow { waited_ms } } else { disk }
    }
}

fn has_free_space(report: &DiskReport) -> bool {
    let wanted = RECOVERED_FREE_BYTES.min(report.total_bytes / RECOVERED_FREE_DIVISOR);
    report.free_bytes.is_none_or(|free| free >= wanted)
}

fn classify(report: &DiskReport) -> Disk {
    match &report.written {
        WriteResult::NoSpace => return Disk::Full,
        WriteResult::ReadOnly => return Disk::ReadOnly,
        WriteResult::Failed(error) => return Disk::Failing(error.clone()),
        WriteResult::NotAllowed if report.read_only => return Disk::ReadOnly,
        WriteResult::Done | WriteResult::NotAllowed => {}
    }
    let Some(free_bytes) = report.free_bytes else { return Disk::Healthy };
    if free_bytes < FULL_BELOW_BYTES {
        return Disk::Full;
    }
    let little = free_bytes < LOW_SPACE_BYTES && free_bytes / LOW_SPACE_PERCENT < report.total_bytes / 100;
    if little { Disk::Low { free_bytes } } else { Disk::Healthy }
}
