//! Detects a process exit early by watching one thread's pidfd (Linux 6.9 and later).
//!
//! A killed process counts as exited only after freeing its memory, about 80 ms per GB. Its other threads exit within
//! 0.5 to 3.5 ms (30 threads, 1 GB, six kills on Linux 6.18).

use std::io;
use std::os::fd::OwnedFd;

use rustix::fs::OFlags;
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// `PIDFD_THREAD`, which the kernel defines as `O_EXCL`.
const THREAD: PidfdFlags = PidfdFlags::from_bits_retain(OFlags::EXCL.bits());

/// Opens a pidfd for the oldest thread after the main one, which lives as long as mysqld. Returns `None` without such a
/// thread or without kernel support.
pub(super) fn oldest(process: Pid) -> Option<AsyncFd<OwnedFd>> {
    let first = process.as_raw_nonzero().get();
    // Threads are listed in creation order.
    let thread = std::fs::read_dir(format!("/proc/{first}/task"))
        .ok()?
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .find(|thread| *thread != first)?;
    watched(pidfd_open(Pid::from_raw(thread)?, THREAD).ok()?).ok()
}

// Deprecated since tokio 1.54 for descriptors that something else may close meanwhile, in favour of an unsafe
// function. These are owned, and unsafe code is denied here.
#[expect(deprecated)]
pub(super) fn watched(pidfd: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    AsyncFd::with_interest(pidfd, Interest::READABLE)
}
