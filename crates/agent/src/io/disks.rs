//! Probes each of the server's disks by writing and syncing a small file.
//!
//! A stalled disk blocks the writing thread uninterruptibly. Each disk therefore has exactly one thread, and a separate
//! task reports probes that take too long.

use super::Context;
use rustix::fs::{Mode, OFlags, StatVfsMountFlags};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::AbortHandle;
use xenon_mysqld::dir_of;
use xenon_node::{ATTEMPT_INTERVAL, CONFIRM_INTERVAL, DiskProbe, DiskTarget, Input};
use xenon_plan::DataDirState;
use xenon_plan::disk::{DiskReport, WriteResult};

/// Once a probe has taken this long, the device's IO counters are polled.
const SLOW_PROBE_THRESHOLD: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Written in one attempt: one block of most file systems.
const BLOCK: [u8; 4096] = [0x78; 4096];
/// Fallback file name if O_TMPFILE is unsupported.
const PROBE_FILE: &str = "xenon-disk-probe.tmp";

/// The start time of the running probe.
type ProbeStart = Arc<Mutex<Option<Instant>>>;

/// The monitored disks, by probed directory.
#[derive(Default)]
pub(super) struct Disks(BTreeMap<PathBuf, Watched>);

struct Watched {
    /// Dropping this sender stops the thread.
    orders: Sender<DiskTarget>,
    checks: AbortHandle,
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.checks.abort();
    }
}

impl Disks {
    /// Starts probing a directory, or updates its target for the next probe.
    pub(super) fn watch(&mut self, target: DiskTarget, context: &Arc<Context>) {
        if let Some(watched) = self.0.get(&target.dir) {
            // The thread exits only when the event loop does.
            let _ = watched.orders.send(target);
            return;
        }
        let dir = target.dir.clone();
        let (orders, inbox) = channel();
        let probe_start = ProbeStart::default();
        let (context, of_thread) = (Arc::clone(context), Arc::clone(&probe_start));
        let inputs = context.inputs.clone();
        let work = move || probe_loop(target, &inbox, &inputs, &of_thread);
        if let Err(error) = std::thread::Builder::new().name("xenon-disk".to_owned()).spawn(work) {
            return tracing::warn!(%error, folder = %dir.display(), "this disk cannot be monitored");
        }
        let checks =
            tokio::spawn(watch_device(dir.clone(), counters_of(&dir), probe_start, context)).abort_handle();
        self.0.insert(dir, Watched { orders, checks });
    }

    pub(super) fn leave(&mut self, dir: &Path) {
        self.0.remove(dir);
    }
}

/// During a slow probe, reports whether the device is completing any writes.
async fn watch_device(
    dir: PathBuf,
    counters: Option<PathBuf>,
    probe_start: ProbeStart,
    context: Arc<Context>,
) {
    let mut pause = SLOW_PROBE_THRESHOLD;
    let mut before = None;
    loop {
        tokio::time::sleep(pause).await;
        let began = *probe_start.lock().unwrap_or_else(PoisonError::into_inner);
        // Sleep until a probe could first count as slow, to save wake-ups in an idle agent.
        pause = SLOW_PROBE_THRESHOLD
            .saturating_sub(began.map_or(Duration::ZERO, |began| began.elapsed()))
            .max(CHECK_INTERVAL);
        match began {
            None => before = None,
            Some(began) if began.elapsed() >= SLOW_PROBE_THRESHOLD => {
                let finished = counters.as_deref().and_then(finished_writes);
                // The first reading has nothing to compare with, so it shows no progress.
                let is_stalled = finished.is_some() && (before.is_none() || finished == before);
                before = finished;
                context.report(Input::DiskProbePending { dir: dir.clone(), is_stalled }).await;
            }
            Some(_) => {}
        }
    }
}

/// Returns the sysfs statistics file of the directory's block device, if it has one.
fn counters_of(dir: &Path) -> Option<PathBuf> {
    let device = std::fs::metadata(dir).ok()?.dev();
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    Some(PathBuf::from(format!("/sys/dev/block/{major}:{minor}/stat"))).filter(|path| path.exists())
}

/// Returns the writes completed since boot (the fifth field). Reading it does not touch the disk.
fn finished_writes(counters: &Path) -> Option<u64> {
    std::fs::read_to_string(counters).ok()?.split_ascii_whitespace().nth(4)?.parse().ok()
}

fn probe_loop(
    mut target: DiskTarget,
    orders: &Receiver<DiskTarget>,
    inputs: &tokio::sync::mpsc::Sender<crate::input::Input>,
    probe_start: &ProbeStart,
) {
    let note = |began| *probe_start.lock().unwrap_or_else(PoisonError::into_inner) = began;
    let mut was_bad = false;
    loop {
        note(Some(Instant::now()));
        let report = attempt(&target);
        note(None);
        let is_bad = !matches!(report.written, WriteResult::Done | WriteResult::NotAllowed);
        let probe_result = DiskProbe {
            place: target.worker.map_or(DataDirState::Unknown, |pid| dir_of(pid, &target.dir)),
            binlog_bytes: target.binlog.as_ref().and_then(|path| Some(std::fs::metadata(path).ok()?.len())),
            dir: target.dir.clone(),
            report,
        };
        if inputs.blocking_send(Input::Disk(Box::new(probe_result)).into()).is_err() {
            return;
        }
        let pause = if is_bad && !was_bad { CONFIRM_INTERVAL } else { ATTEMPT_INTERVAL };
        was_bad = is_bad;
        match orders.recv_timeout(pause) {
            // The process or file has changed, so probe again immediately.
            Ok(other) => target = other,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

fn attempt(target: &DiskTarget) -> DiskReport {
    let written = match write_block(&target.dir) {
        Ok(()) => WriteResult::Done,
        Err(error) => classify_error(&error),
    };
    let Ok(space) = rustix::fs::statvfs(&target.dir) else {
        return DiskReport { written, free_bytes: None, total_bytes: 0, read_only: false };
    };
    let free = if target.as_root { space.f_bfree } else { space.f_bavail };
    DiskReport {
        written,
        // Some file systems report no sizes.
        free_bytes: (space.f_blocks > 0).then(|| free.saturating_mul(space.f_frsize)),
        total_bytes: space.f_blocks.saturating_mul(space.f_frsize),
        read_only: space.f_flag.contains(StatVfsMountFlags::RDONLY),
    }
}

/// Classifies a write error. Most errors concern only the agent (permissions, descriptors, mounts), not the disk.
fn classify_error(error: &std::io::Error) -> WriteResult {
    match error.raw_os_error().map(Errno::from_raw_os_error) {
        Some(Errno::NOSPC | Errno::DQUOT) => WriteResult::NoSpace,
        Some(Errno::ROFS) => WriteResult::ReadOnly,
        Some(Errno::IO | Errno::STALE | Errno::NXIO | Errno::UCLEAN | Errno::REMOTEIO) => {
            WriteResult::Failed(error.to_string())
        }
        _ => WriteResult::NotAllowed,
    }
}

/// Prefers an unnamed file, which leaves nothing behind if the agent is killed.
fn write_block(dir: &Path) -> std::io::Result<()> {
    let mode = Mode::RUSR | Mode::WUSR;
    match rustix::fs::open(dir, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, mode) {
        Ok(file) => write_durably(File::from(file)),
        Err(Errno::OPNOTSUPP | Errno::ISDIR) => {
            let path = dir.join(PROBE_FILE);
            let outcome = File::create(&path).and_then(write_durably);
            let removed = std::fs::remove_file(&path);
            outcome.and(removed)
        }
        Err(error) => Err(error.into()),
    }
}

fn write_durably(mut file: File) -> std::io::Result<()> {
    file.write_all(&BLOCK)?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_plan::disk::{Disk, DiskWatch};

    fn target(dir: &Path) -> DiskTarget {
        DiskTarget { dir: dir.to_owned(), worker: None, as_root: true, binlog: None }
    }

    #[test]
    fn an_attempt_leaves_nothing_behind() {
        let dir = tempfile::tempdir().expect("directory");
        let report = attempt(&target(dir.path()));
        assert_eq!(report.written, WriteResult::Done);
        assert!(report.total_bytes > 0 && report.free_bytes.is_some());
        assert_eq!(std::fs::read_dir(dir.path()).expect("list").count(), 0);
    }

    #[test]
    fn permission_errors_are_not_disk_faults() {
        let dir = tempfile::tempdir().expect("directory");
        let report = attempt(&target(&dir.path().join("nowhere")));
        assert_eq!(report.written, WriteResult::NotAllowed);
        let mut watch = DiskWatch::default();
        watch.on_report(report.clone());
        watch.on_report(report);
        assert_eq!(watch.verdict(), Disk::Healthy);
        for errno in [Errno::ACCESS, Errno::MFILE, Errno::NOENT] {
            assert_eq!(classify_error(&errno.into()), WriteResult::NotAllowed);
        }
        assert_eq!(classify_error(&Errno::NOSPC.into()), WriteResult::NoSpace);
        assert_eq!(classify_error(&Errno::ROFS.into()), WriteResult::ReadOnly);
        assert!(matches!(classify_error(&Errno::IO.into()), WriteResult::Failed(_)));
    }
}
