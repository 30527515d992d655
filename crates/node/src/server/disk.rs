//! Monitors the server's disks with test writes. A stalled disk blocks the writer in the kernel, where it cannot be
//! interrupted, so a stall is detected by the time without a report.

use crate::{Action, DiskTarget, Out};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use xenon_plan::disk::{Disk, DiskReport, DiskWatch, worst};
use xenon_plan::{DataDirState, ServerPaths};

/// The interval between test writes.
pub const ATTEMPT_INTERVAL: Duration = Duration::from_secs(2);
/// The delay before the test write that confirms a bad result.
pub const CONFIRM_INTERVAL: Duration = Duration::from_millis(300);
/// The number of consecutive reports that confirm a moved or missing data directory.
const LOST_DIR_REPORTS_MIN: u32 = 2;

/// The server's disks, and the state of its data directory.
#[derive(Default)]
pub(super) struct Disks {
    watched: Vec<WatchedDisk>,
    /// Empty until the path is known.
    data_dir: PathBuf,
    binlog_dir: Option<PathBuf>,
    /// The current mysqld process has reported its file paths.
    paths_known: bool,
    dir_state: DataDirState,
    /// The number of consecutive reports of a moved or missing data directory.
    lost_dir_reports: u32,
}

impl Disks {
    pub(super) fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    pub(super) fn dir_state(&self) -> &DataDirState {
        &self.dir_state
    }

    pub(super) fn are_paths_known(&self) -> bool {
        self.paths_known
    }

    pub(super) fn is_watched(&self, dir: &Path) -> bool {
        self.watched.iter().any(|disk| disk.target.dir == dir)
    }

    /// Returns whether `dir` is on one of several file systems that hold the server's data and logs.
    pub(super) fn is_one_of_several(&self, dir: &Path) -> bool {
        self.watched.len() > 1 && self.is_watched(dir)
    }

    /// Returns whether a starting server could not create its binary log. The disk of the data does not count, because a
    /// start frees the temporary files there.
    pub(super) fn prevent_start(&self) -> bool {
        let Some(dir) = self.binlog_dir.as_ref().filter(|dir| **dir != self.data_dir) else { return false };
        self.watched.iter().any(|disk| disk.target.dir == *dir && disk.watch.is_exhausted())
    }

    /// Returns the free space on the fullest disk.
    pub(super) fn free_bytes(&self) -> Option<u64> {
        self.watched.iter().filter_map(|disk| disk.watch.free_bytes()).min()
    }

    /// Returns the directory whose disk is in the worst state, and that state.
    pub(super) fn worst(&self) -> (String, Disk) {
        let verdicts: Vec<_> = self
            .watched
            .iter()
            .map(|disk| (disk.target.dir.to_string_lossy(), disk.watch.verdict()))
            .collect();
        worst(verdicts.iter().map(|(dir, verdict)| (dir.as_ref(), verdict.clone())))
    }

    /// Monitors exactly the disks of `dirs`. `pid` is the process of mysqld, if it is known.
    pub(super) fn on_paths(
        &mut self,
        now: Instant,
        out: &mut Out,
        pid: Option<i32>,
        paths: &ServerPaths,
        dirs: Vec<PathBuf>,
        as_root: bool,
    ) {
        self.paths_known = true;
        self.data_dir.clone_from(&paths.data);
        self.binlog_dir.clone_from(&paths.binlog);
        for unused in self.watched.extract_if(.., |disk| !dirs.contains(&disk.target.dir)) {
            out.act(Action::UnwatchDisk(unused.target.dir));
        }
        for dir in dirs {
            let worker = if dir == self.data_dir { pid } else { None };
            self.watch(now, out, DiskTarget { dir, worker, as_root, binlog: None });
        }
    }

    /// Makes the probes of the binary log's disk report the size of the current file.
    pub(super) fn watch_binlog(&mut self, now: Instant, out: &mut Out, file_name: &str) {
        // A short observation has no file name.
        if file_name.is_empty() {
            return;
        }
        let Some(dir) = &self.binlog_dir else { return };
        let Some(disk) = self.watched.iter().find(|disk| disk.target.dir == *dir) else { return };
        let target = DiskTarget { binlog: Some(dir.join(file_name)), ..disk.target.clone() };
        self.watch(now, out, target);
    }

    /// Forgets what the previous process reported, because mysqld has started or exited.
    pub(super) fn on_process_change(&mut self, now: Instant, out: &mut Out, pid: Option<i32>) {
        self.paths_known = false;
        self.forget_dir_state();
        let targets: Vec<DiskTarget> = self.watched.iter().map(|disk| disk.target.clone()).collect();
        for target in targets {
            // Monitor from the start: if its directory is deleted during recovery, mysqld neither answers nor exits.
            let worker = if target.dir == self.data_dir { pid } else { None };
            self.watch(now, out, DiskTarget { worker, binlog: None, ..target });
        }
    }

    /// Starts probing a disk, or changes its probes if the target differs.
    fn watch(&mut self, now: Instant, out: &mut Out, target: DiskTarget) {
        match self.find_mut(&target.dir) {
            Some(disk) if disk.target == target => return,
            Some(disk) => disk.target = target.clone(),
            None => self.watched.push(WatchedDisk::new(target.clone(), now)),
        }
        out.act(Action::WatchDisk(target));
    }

    fn find_mut(&mut self, dir: &Path) -> Option<&mut WatchedDisk> {
        self.watched.iter_mut().find(|disk| disk.target.dir == dir)
    }

    pub(super) fn on_tick(&mut self, now: Instant, now_ms: u64) {
        for disk in &mut self.watched {
            disk.on_tick(now, now_ms);
        }
    }

    pub(super) fn on_probe_pending(&mut self, dir: &Path, is_stalled: bool) {
        if let Some(disk) = self.find_mut(dir) {
            disk.is_stalled = is_stalled;
        }
    }

    pub(super) fn on_probe(&mut self, now: Instant, dir: &Path, report: DiskReport, dir_state: DataDirState) {
        if let Some(disk) = self.find_mut(dir) {
            disk.on_report(now, report);
        }
        if dir == self.data_dir {
            self.on_dir_state(dir_state);
        }
    }

    fn on_dir_state(&mut self, mut reported: DataDirState) {
        if !self.paths_known && matches!(reported, DataDirState::Moved(_)) {
            // Until mysqld has reported its data directory, a different working directory may be legitimate.
            reported = DataDirState::Unknown;
        }
        if reported.is_lost() {
            self.lost_dir_reports += 1;
            if self.lost_dir_reports >= LOST_DIR_REPORTS_MIN {
                self.dir_state = reported;
            }
            return;
        }
        self.lost_dir_reports = 0;
        // Without a process, the state is unknown. That does not mean that the directory is back.
        let is_still_missing = self.dir_state == DataDirState::Missing && reported == DataDirState::Unknown;
        if !is_still_missing {
            self.dir_state = reported;
        }
    }

    /// Records that mysqld could not start because the data directory is missing.
    pub(super) fn on_no_data(&mut self, dir: PathBuf) {
        self.data_dir = dir;
        self.dir_state = DataDirState::Missing;
    }

    pub(super) fn forget_dir_state(&mut self) {
        self.dir_state = DataDirState::Unknown;
        self.lost_dir_reports = 0;
    }
}

/// A disk and the results of its test writes.
#[derive(Debug)]
struct WatchedDisk {
    target: DiskTarget,
    watch: DiskWatch,
    /// The start of the next test write.
    next: Instant,
    /// A test write is pending and the device shows no activity.
    is_stalled: bool,
}

impl WatchedDisk {
    fn new(target: DiskTarget, now: Instant) -> Self {
        Self { target, watch: DiskWatch::default(), next: now, is_stalled: false }
    }

    fn on_report(&mut self, now: Instant, report: DiskReport) {
        self.watch.on_report(report);
        self.next = now + if self.watch.is_suspicious() { CONFIRM_INTERVAL } else { ATTEMPT_INTERVAL };
        self.is_stalled = false;
    }

    fn on_tick(&mut self, now: Instant, now_ms: u64) {
        if now >= self.next {
            self.watch.on_waiting(now_ms, self.is_stalled);
        }
    }
}
