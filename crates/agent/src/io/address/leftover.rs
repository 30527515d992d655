//! Finds and cleans up the leftovers of an earlier agent: the service address, its guard, and the guard's last message.

use super::lock_path;
use rustix::fs::{FlockOperation, flock};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::fs::File;
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::Duration;
use xenon_address::{Error, Routes, Service};

/// Timeout for resetting the connections to a leftover address.
const RESET_TIMEOUT: Duration = Duration::from_millis(20);
const LOCK_FILES_MAX: usize = 64;

/// Returns the service addresses that are configured on this host.
pub(super) fn here(services: &[Service]) -> Result<Vec<IpAddr>, Error> {
    let held = Routes::open()?.addresses()?;
    let ours = services.iter().map(|service| service.ip);
    Ok(ours.filter(|ip| held.iter().any(|held| held.service.ip == *ip)).collect())
}

pub(super) fn remove(ips: &[IpAddr]) -> Result<(), Error> {
    // Reset client connections first, if the kernel supports it.
    let _ = xenon_address::reset(ips, RESET_TIMEOUT);
    let mut routes = Routes::open()?;
    for ip in ips {
        routes.remove(*ip)?;
    }
    Ok(())
}

/// Returns pidfds of the running guards. Each guard holds a lock on its file, so a reused PID is not mistaken for one.
pub(super) fn guards(dir: &Path) -> Vec<OwnedFd> {
    let Ok(entries) = std::fs::read_dir(dir) else { return Vec::new() };
    let pids = entries.filter_map(|entry| {
        let name = entry.ok()?.file_name();
        name.to_str()?.strip_prefix("address-guard.")?.parse::<u32>().ok()
    });
    pids.take(LOCK_FILES_MAX).filter_map(|pid| running_guard(dir, pid)).collect()
}

fn running_guard(dir: &Path, pid: u32) -> Option<OwnedFd> {
    let path = lock_path(dir, pid);
    let process = Pid::from_raw(i32::try_from(pid).ok()?)?;
    // Open the pidfd before testing the lock, so that it cannot refer to a later process with the same PID.
    let handle = pidfd_open(process, PidfdFlags::empty()).ok();
    let file = File::open(&path).ok()?;
    if flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok() {
        let _ = std::fs::remove_file(&path);
        return None;
    }
    handle
}

pub(super) fn end(guard: &OwnedFd) {
    // The guard may have exited already.
    let _ = pidfd_send_signal(guard, Signal::KILL);
}

/// The file for a guard's message when its agent is gone.
pub(super) fn message_path(dir: &Path) -> PathBuf {
    dir.join("address-guard.said")
}

/// Reads and deletes the message that a guard wrote while no agent was running.
pub(super) fn take_last_message(dir: &Path) -> Option<String> {
    let path = message_path(dir);
    let text = std::fs::read_to_string(&path).ok()?;
    let _ = std::fs::remove_file(&path);
    let text: String = text.trim().chars().filter(|letter| !letter.is_control()).take(500).collect();
    (!text.is_empty()).then(|| format!("while this agent was down: {text}"))
}
