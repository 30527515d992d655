//! Keeps temporary servers and backup tools from using the memory of the live server.
//!
//! Under cgroup v2, an OOM kill can end every process of a container. A temporary server is therefore refused if it does not fit,
//! and killed before the kernel has to choose.

use std::time::Duration;

use xenon_mysqld::Mysqld;

use crate::CopyError;

const MIB: u64 = 1 << 20;
/// The memory of a temporary server or a tool besides its buffer pool.
const OVERHEAD_MIB: u64 = 256;
const TOOL_POOL_MIN: u64 = 16 * MIB;
/// The kernel also charges its own structures and dirty pages to a container.
const RESERVE: u64 = 64 * MIB;
const WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// Fails unless a process with this buffer pool fits beside those that run.
pub(crate) fn require(what: &str, buffer_pool_mib: u32) -> Result<(), CopyError> {
    let needed_mib = OVERHEAD_MIB + u64::from(buffer_pool_mib);
    match xenon_host::memory() {
        Some(memory) if memory.available / MIB < needed_mib => Err(CopyError::NoMemory {
            what: what.to_owned(),
            needed_mib,
            available_mib: memory.available / MIB,
        }),
        _ => Ok(()),
    }
}

/// Reduces a tool's buffer pool to half of what is available. The tool then only takes longer.
pub(crate) fn fitted(buffer_pool_bytes: u64) -> u64 {
    let room =
        xenon_host::memory().map_or(u64::MAX, |memory| memory.available.saturating_sub(OVERHEAD_MIB * MIB));
    buffer_pool_bytes.min((room / 2).max(TOOL_POOL_MIN))
}

/// Makes a helper process the kernel's first choice.
pub(crate) fn make_expendable(pid: i32) {
    if let Err(error) = xenon_host::prefer_for_oom_kill(pid) {
        tracing::debug!(%error, pid, "cannot raise the OOM score");
    }
}

/// Kills a temporary server when its container is about to run out of memory. The live server may grow meanwhile.
pub(crate) fn guard(scratch: &Mysqld) {
    make_expendable(scratch.pid());
    if !xenon_host::memory().is_some_and(|memory| memory.is_limited) {
        return;
    }
    let Ok(scratch) = scratch.another_handle() else { return };
    tokio::spawn(async move {
        while scratch.is_alive() {
            if xenon_host::memory().is_some_and(|memory| memory.available < RESERVE) {
                let outcome = scratch.kill();
                return tracing::warn!(
                    ?outcome,
                    "killing a temporary mysqld, because the memory limit is almost reached"
                );
            }
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    });
}
