//! Separate file systems below a node's directory. Only tests mount them, but the guard process must be able to clean up
//! any cluster.

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// Time for a killed process to close its files.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A part of a node's files that can be placed on a separate file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Volume {
    /// The data directory. It includes the binary log unless that is a separate volume.
    Data,
    /// The server's binlog.
    Binlog,
    /// The agent's election record.
    Record,
}

impl Volume {
    /// All volumes.
    pub const ALL: [Self; 3] = [Self::Data, Self::Binlog, Self::Record];

    /// The name of the volume's directory.
    pub fn name(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Binlog => "binlog",
            Self::Record => "meta",
        }
    }

    /// Returns the volume's mount point in a node's directory.
    pub fn mount_point(self, dir: &Path) -> PathBuf {
        dir.join(format!("{}-disk", self.name()))
    }

    /// Returns the volume's path when it has a separate disk.
    pub(crate) fn on_disk(self, dir: &Path) -> PathBuf {
        self.mount_point(dir).join(self.name())
    }
}

/// Mount points below a directory, the innermost first.
pub fn mounts_below(dir: &Path) -> Vec<PathBuf> {
    let mut points: Vec<PathBuf> =
        mount_points().into_iter().filter(|point| point != dir && point.starts_with(dir)).collect();
    points.reverse();
    points
}

/// All mount points, in the order in which they were mounted.
pub fn mount_points() -> Vec<PathBuf> {
    let text = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    text.lines().filter_map(|line| line.split(' ').nth(4)).map(PathBuf::from).collect()
}

/// Unfreezes all file systems below a directory. A process that waits for a frozen one cannot be killed.
pub fn thaw_below(dir: &Path) {
    for point in mounts_below(dir) {
        // The command fails harmlessly on a disk that is not frozen.
        let _ = Command::new("fsfreeze").arg("--unfreeze").arg(&point).output();
    }
}

/// Unmounts all disks below a directory.
pub fn unmount_below(dir: &Path) -> Result<()> {
    mounts_below(dir).iter().try_for_each(|point| unmount(point))
}

/// Unmounts with retries: a killed process looks dead before its last thread has closed its files.
///
/// # Errors
/// `umount` still fails after 20 seconds.
pub fn unmount(point: &Path) -> Result<()> {
    let until = Instant::now() + UNMOUNT_TIMEOUT;
    loop {
        let output = Command::new("umount").arg(point).output().context("cannot run umount")?;
        if output.status.success() {
            return Ok(());
        }
        ensure!(Instant::now() < until, "{}", String::from_utf8_lossy(&output.stderr).trim());
        std::thread::sleep(RETRY_INTERVAL);
    }
}
