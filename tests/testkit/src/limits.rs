//! Lowers a resource limit of a running server. Only the soft limit changes, so restoring it needs no privilege.

use crate::Process;
use anyhow::{Context, Result, ensure};
use std::os::unix::process::CommandExt;
use std::process::Command;

/// A resource that a server needs for each new connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// File descriptors. Open files and connections keep working.
    Descriptors,
    /// Threads. Linux exempts root from this limit, so it requires `Options::user`. The server's `thread_cache_size`
    /// must be 0.
    Threads,
}

impl Resource {
    fn option(self) -> &'static str {
        match self {
            Self::Descriptors => "--nofile",
            Self::Threads => "--nproc",
        }
    }

    /// Returns a limit that every server has already reached.
    fn exhausted(self) -> &'static str {
        match self {
            // `poll` fails if it is given more descriptors than the limit, and the server polls its listeners.
            Self::Descriptors => "5",
            Self::Threads => "1",
        }
    }
}

/// A lowered limit, with its earlier value.
#[derive(Debug)]
pub(crate) struct LoweredLimit {
    process: Process,
    user: Option<u32>,
    resource: Resource,
    before: String,
}

impl LoweredLimit {
    /// Exhausts a resource of a process that runs as `user`, or as this process's user.
    pub(crate) fn exhaust(process: Process, user: Option<u32>, resource: Resource) -> Result<Self> {
        let before = prlimit(process, user, &[resource.option(), "--noheadings", "--output=SOFT"])?;
        let limit = Self { process, user, resource, before };
        limit.set(resource.exhausted())?;
        Ok(limit)
    }

    /// Restores the limit, unless the process has exited.
    pub(crate) fn restore(&self) -> Result<()> {
        match self.set(&self.before) {
            Err(_) if !self.process.is_alive() => Ok(()),
            result => result,
        }
    }

    fn set(&self, soft: &str) -> Result<()> {
        prlimit(self.process, self.user, &[&format!("{}={soft}:", self.resource.option())]).map(drop)
    }
}

fn prlimit(process: Process, user: Option<u32>, arguments: &[&str]) -> Result<String> {
    ensure!(process.is_alive(), "process {} has exited", process.pid);
    let mut command = Command::new("prlimit");
    command.arg(format!("--pid={}", process.pid)).args(arguments);
    // Root in a container may lack CAP_SYS_RESOURCE, which another user's process would require.
    if let Some(user) = user {
        command.uid(user).gid(user);
    }
    let output = command.output().context("prlimit does not run (scripts/setup installs it)")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}
