//! One thread of a process, whose end says that the process is ending, long before the process's own pidfd does.
//!
//! A killed process frees its memory before it counts as ended: 80 ms for each GB of a server. Its threads do not wait
//! for that: they are gone 0.5 to 3.5 ms after the SIGKILL (30 threads, 1 GB, six kills on Linux 6.18). So the kernel
//! reports it at once, and no polling is needed. Pidfds of threads exist since Linux 6.9.

use std::io;
use std::os::fd::OwnedFd;

use rustix::fs::OFlags;
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// `PIDFD_THREAD`, which the kernel defines as `O_EXCL`.
const THREAD: PidfdFlags = PidfdFlags::from_bits_retain(OFlags::EXCL.bits());

/// The pidfd of the oldest thread besides the first; mysqld's oldest ones live as long as it does. `None` when there
/// is no other thread yet, the process is gone, or the kernel knows no such pidfds.
pub(super) fn oldest(process: Pid) -> Option<AsyncFd<OwnedFd>> {
    let first = process.as_raw_nonzero().get();
    // In the order in which they were made.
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
