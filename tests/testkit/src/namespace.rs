//! Anonymous Linux namespaces, for a network or a host name.
//!
//! A namespace exists only while a process runs in it or holds it open, so it needs no cleanup after this process and
//! its children exit.

use anyhow::{Context, Result, anyhow, bail};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// A namespace, held open.
#[derive(Debug)]
pub(crate) struct Namespace {
    file: File,
    kind: LinkNameSpaceType,
}

impl Namespace {
    /// Creates a namespace that has only a loopback device, which is down.
    pub(crate) fn create() -> Result<Self> {
        Self::unshare("net", LinkNameSpaceType::Network)
    }

    /// Creates a namespace in which the host has this name.
    pub(crate) fn with_host_name(name: &str) -> Result<Self> {
        let namespace = Self::unshare("uts", LinkNameSpaceType::HostNameAndNISDomainName)?;
        // The file belongs to the namespace of the thread that writes it.
        namespace.within(|| Ok(std::fs::write("/proc/sys/kernel/hostname", name)?))?;
        Ok(namespace)
    }

    /// `name` is the namespace's file in `/proc`, and also the option of `unshare`.
    fn unshare(name: &str, kind: LinkNameSpaceType) -> Result<Self> {
        // A child calls `unshare`, which would need `unsafe` here. The child reports success and waits for EOF on
        // standard input, so it cannot outlive this process.
        let mut child = Command::new("unshare")
            .args([&format!("--{name}"), "sh", "-c", "echo made; read -r end"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("unshare does not run (scripts/setup installs it)")?;
        let mut output_text = [0_u8; 5];
        let made = child.stdout.take().is_some_and(|mut out| out.read_exact(&mut output_text).is_ok());
        let file = File::open(format!("/proc/{}/ns/{name}", child.id()));
        drop(child.stdin.take());
        let output = child.wait_with_output()?;
        if !made {
            bail!("no {name} namespace can be made: {}", String::from_utf8_lossy(&output.stderr).trim());
        }
        Ok(Self { file: file.context("the new namespace cannot be opened")?, kind })
    }

    /// Moves the calling thread into the namespace. Threads and processes that it starts inherit the namespace.
    pub(crate) fn enter(&self) -> Result<()> {
        move_into_link_name_space(self.file.as_fd(), Some(self.kind))
            .context("a thread cannot change its namespace")
    }

    /// Runs `work` on a new thread in the namespace. Processes that it starts stay there.
    pub(crate) fn within<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        std::thread::scope(|scope| {
            let inside = scope.spawn(|| {
                self.enter()?;
                work()
            });
            inside.join().map_err(|_| anyhow!("a thread in another namespace has panicked"))?
        })
    }

    /// Runs a program in the namespace, with `input` on standard input.
    pub(crate) fn run(&self, program: &str, arguments: &[&str], input: &str) -> Result<()> {
        let output = self.within(|| {
            let mut child = Command::new(program)
                .args(arguments)
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .with_context(|| format!("{program} does not run (scripts/setup installs it)"))?;
            if let Some(mut line) = child.stdin.take() {
                // If the program exits early, its own error is reported below.
                let _ = line.write_all(input.as_bytes());
            }
            Ok(child.wait_with_output()?)
        })?;
        if !output.status.success() {
            bail!("{program}: {}; given was:\n{input}", String::from_utf8_lossy(&output.stderr).trim());
        }
        Ok(())
    }

    /// Returns a path that other processes can open while this value lives.
    pub(crate) fn path(&self) -> PathBuf {
        format!("/proc/{}/fd/{}", std::process::id(), self.file.as_raw_fd()).into()
    }
}
