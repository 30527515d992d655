//! Ties the life of a temporary mysqld to its owner.
//!
//! A killed agent or command cannot stop its server, and nobody may ever look for it again. A parent-death signal would
//! not help, because the kernel clears it when mysqld changes its user.

use std::io;
use std::ops::Deref;
use std::process::Stdio;

use tokio::process::{Child, Command};
use xenon_mysqld::Mysqld;

/// Kills its process group when its input closes. As a member, it keeps the group's ID from being reused. The kernel
/// sends SIGHUP to an orphaned group that has a stopped member.
const WATCHDOG: &str = "trap '' HUP; read -r _; kill -s KILL 0";

/// A mysqld that is killed when this value is dropped, or when this program ends in any way.
#[derive(Debug)]
pub(super) struct OwnedMysqld {
    mysqld: Mysqld,
    _watchdog: Option<Child>,
}

impl OwnedMysqld {
    /// Takes a server that leads a process group of its own.
    pub(super) fn new(mysqld: Mysqld) -> Self {
        let watchdog = match start_watchdog(mysqld.pid()) {
            Ok(watchdog) => Some(watchdog),
            Err(error) => {
                // The work itself does not need the watchdog, and the caller reports a server that has already ended.
                tracing::warn!(%error, pid = mysqld.pid(), "cannot watch a temporary mysqld");
                None
            }
        };
        Self { mysqld, _watchdog: watchdog }
    }
}

impl Deref for OwnedMysqld {
    type Target = Mysqld;

    fn deref(&self) -> &Mysqld {
        &self.mysqld
    }
}

impl Drop for OwnedMysqld {
    fn drop(&mut self) {
        if self.mysqld.is_alive()
            && let Err(error) = self.mysqld.kill()
        {
            tracing::warn!(%error, pid = self.mysqld.pid(), "cannot kill a temporary mysqld");
        }
    }
}

fn start_watchdog(group: i32) -> io::Result<Child> {
    Command::new("/bin/sh")
        .args(["-c", WATCHDOG, "xenon-scratch-watchdog"])
        .env_clear()
        .current_dir("/")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(group)
        .spawn()
}
