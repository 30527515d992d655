//! Finds and signals processes through `/proc`.

use rustix::process::{Pid, PidfdFlags, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::{Duration, Instant};

pub use rustix::process::Signal;

const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A thread that waits for a stalled disk stops only when that call returns.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
const STOP_POLL_INTERVAL: Duration = Duration::from_micros(200);

/// A process, identified by PID and start time to guard against PID reuse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// The process ID.
    pub pid: i32,
    /// The start time in clock ticks since boot.
    pub start_ticks: u64,
}

impl Process {
    /// Returns the process that currently has this PID.
    pub fn of(pid: i32) -> Option<Self> {
        Some(Self { pid, start_ticks: Stat::read(pid)?.start_ticks })
    }

    /// Returns the current process.
    pub fn own() -> Option<Self> {
        Self::of(rustix::process::getpid().as_raw_nonzero().get())
    }

    /// Returns the processes of `programs` whose working directory is in or below `dir`.
    pub(crate) fn working_below(programs: &[&str], dir: &std::path::Path) -> Vec<Self> {
        let Ok(processes) = std::fs::read_dir("/proc") else { return Vec::new() };
        let pids = processes.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
        pids.filter(|pid| {
            let works = std::fs::read_link(format!("/proc/{pid}/cwd")).is_ok_and(|cwd| cwd.starts_with(dir));
            works && Stat::read(*pid).is_some_and(|stat| programs.contains(&stat.name.as_str()))
        })
        .filter_map(Self::of)
        .collect()
    }

    /// All processes of a program (by the last part of its path) that have exactly this argument.
    pub fn with_argument(program: &str, argument: &OsStr) -> Vec<Self> {
        Self::of_any(&[program], argument)
    }

    /// Returns the live processes of any of `programs` that have this argument.
    pub(crate) fn of_any(programs: &[&str], argument: &OsStr) -> Vec<Self> {
        let Ok(entries) = std::fs::read_dir("/proc") else { return Vec::new() };
        entries
            .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok())
            .filter(|pid| has_argument(*pid, programs, argument))
            .filter_map(Self::of)
            .filter(Self::is_alive)
            .collect()
    }

    /// Returns whether the process exists and is not a zombie.
    pub fn is_alive(&self) -> bool {
        Stat::read(self.pid).is_some_and(|stat| stat.start_ticks == self.start_ticks && !stat.has_ended())
    }

    /// Sends a signal, unless the PID has been reused. `SIGSTOP` has taken effect on return.
    ///
    /// # Errors
    /// The process has exited (`NotFound`) or belongs to another user.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        let gone = || io::Error::new(io::ErrorKind::NotFound, format!("process {} is gone", self.pid));
        let pid = Pid::from_raw(self.pid).ok_or_else(gone)?;
        let handle = pidfd_open(pid, PidfdFlags::empty()).map_err(|_| gone())?;
        // Check the identity after opening the pidfd, which pins the process against PID reuse.
        if !self.is_alive() {
            return Err(gone());
        }
        pidfd_send_signal(&handle, signal)?;
        if signal == Signal::STOP {
            self.wait_stopped();
        }
        Ok(())
    }

    /// The kernel gives the signal to one thread. Until that thread gets a core, the others continue to serve requests.
    fn wait_stopped(&self) {
        let until = Instant::now() + STOP_TIMEOUT;
        while self.has_running_thread() && Instant::now() < until {
            std::thread::sleep(STOP_POLL_INTERVAL);
        }
    }

    fn has_running_thread(&self) -> bool {
        let Ok(threads) = std::fs::read_dir(format!("/proc/{}/task", self.pid)) else { return false };
        threads
            .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok())
            .filter_map(|thread| Stat::read_file(&format!("/proc/{}/task/{thread}/stat", self.pid)))
            .any(|stat| !stat.is_stopped() && !stat.has_ended())
    }

    /// Waits up to `timeout`, and returns whether the process has exited.
    pub fn wait_dead(&self, timeout: Duration) -> bool {
        let until = Instant::now() + timeout;
        while self.is_alive() {
            if Instant::now() >= until {
                return false;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        true
    }
}

/// Fields of `/proc/PID/stat`.
pub(crate) struct Stat {
    pub(crate) name: String,
    pub(crate) state: u8,
    /// The process group ID.
    pub(crate) group: i32,
    pub(crate) start_ticks: u64,
}

impl Stat {
    pub(crate) fn read(pid: i32) -> Option<Self> {
        Self::read_file(&format!("/proc/{pid}/stat"))
    }

    fn read_file(path: &str) -> Option<Self> {
        let text = std::fs::read_to_string(path).ok()?;
        // The name in parentheses may hold anything, parentheses too.
        let (before, rest) = text.rsplit_once(')')?;
        let name = before.split_once('(')?.1.to_owned();
        let mut fields = rest.split_ascii_whitespace();
        let state = *fields.next()?.as_bytes().first()?;
        let group = fields.nth(1)?.parse().ok()?;
        let start_ticks = fields.nth(16)?.parse().ok()?;
        Some(Self { name, state, group, start_ticks })
    }

    fn is_stopped(&self) -> bool {
        matches!(self.state, b'T' | b't')
    }

    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.state, b'Z' | b'X' | b'x')
    }
}

fn has_argument(pid: i32, programs: &[&str], argument: &OsStr) -> bool {
    let Ok(line) = std::fs::read(format!("/proc/{pid}/cmdline")) else { return false };
    let mut arguments = line.split(|byte| *byte == 0);
    // The agent also runs the server's program to read the option file.
    if arguments.clone().any(|word| word == b"--print-defaults") {
        return false;
    }
    let first = arguments.next().map(|first| Path::new(OsStr::from_bytes(first)));
    let name = first.and_then(Path::file_name);
    if !programs.iter().any(|program| name == Some(OsStr::new(program))) {
        return false;
    }
    arguments.any(|given| given == argument.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_process_has_stopped_when_the_signal_returns() {
        let mut child = Command::new("sleep").arg("86399.5").spawn().expect("sleep runs");
        let process = Process::of(i32::try_from(child.id()).expect("pid")).expect("process");
        let stops = |_: &u32| {
            process.signal(Signal::CONT).expect("continue");
            process.signal(Signal::STOP).expect("stop");
            Stat::read(process.pid).expect("stat").is_stopped()
        };
        let stopped = (0..500).filter(stops).count();
        child.kill().expect("kill");
        child.wait().expect("reaped");
        assert_eq!(stopped, 500);
    }

    #[test]
    fn finds_and_kills_a_process_by_argument() {
        let argument = "86399.25";
        let mut child = Command::new("sleep").arg(argument).spawn().expect("sleep runs");
        let pid = i32::try_from(child.id()).expect("pid");
        // A process that was started this moment may not have its arguments yet.
        let until = Instant::now() + Duration::from_secs(5);
        let mut found = Vec::new();
        while found.is_empty() && Instant::now() < until {
            found = Process::with_argument("sleep", OsStr::new(argument));
        }
        assert_eq!(found.iter().map(|process| process.pid).collect::<Vec<_>>(), [pid]);
        let process = found[0];
        assert!(process.is_alive());
        assert!(Process::with_argument("slee", OsStr::new(argument)).is_empty());

        let another = Process { start_ticks: process.start_ticks + 1, ..process };
        assert!(!another.is_alive());
        assert_eq!(another.signal(Signal::KILL).expect_err("not that one").kind(), io::ErrorKind::NotFound);

        process.signal(Signal::KILL).expect("kill");
        assert!(process.wait_dead(Duration::from_secs(5)));
        child.wait().expect("reaped");
        assert!(!process.is_alive());
    }
}
