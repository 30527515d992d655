//! Reads `/proc/PID/task/PID/stat`, the cheapest check that shows an exit immediately.
//!
//! The kernel sets `PF_EXITING` when an exit begins. A pidfd becomes readable only after the memory is freed, tens of
//! milliseconds later. The process-wide stat file is slower, because it sums the times of all threads.

use std::fs::File;
use std::io;

use rustix::io::{Errno, pread};
use rustix::process::Pid;

const PF_EXITING: u64 = 0x4;

/// An open stat file; each check is one `pread`.
#[derive(Debug)]
pub struct StatFile {
    file: File,
}

/// The relevant fields of a stat file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stat {
    /// `R`, `S`, `D`, `Z` …
    pub state: char,
    /// Process id of the parent.
    pub parent: i32,
    flags: u64,
    /// The start time in clock ticks since boot, which distinguishes processes with the same PID.
    pub start_ticks: u64,
}

impl Stat {
    /// Returns whether the process is exiting or has exited.
    pub fn is_exiting(&self) -> bool {
        matches!(self.state, 'Z' | 'X' | 'x') || self.flags & PF_EXITING != 0
    }
}

impl StatFile {
    /// Opens the stat file of the process's main thread.
    pub fn open(pid: Pid) -> io::Result<Self> {
        let pid = pid.as_raw_nonzero();
        Ok(Self { file: File::open(format!("/proc/{pid}/task/{pid}/stat"))? })
    }

    /// Returns the current values, or `None` once the process has been reaped.
    pub fn read(&self) -> io::Result<Option<Stat>> {
        let mut buffer = [0_u8; 512];
        match pread(&self.file, &mut buffer, 0) {
            Ok(0) | Err(Errno::SRCH) => Ok(None),
            Ok(length) => parse(&buffer[..length])
                .map(Some)
                .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "unreadable /proc stat line")),
            Err(error) => Err(error.into()),
        }
    }
}

/// Reads the stat file of a process once.
pub fn read_stat(pid: Pid) -> Option<Stat> {
    StatFile::open(pid).ok()?.read().ok()?
}

/// The combined state of a process's threads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threads {
    /// A thread is using a CPU or waiting for one.
    Running,
    /// All threads wait, for example for a lock or a disk.
    Waiting,
    /// The process is stopped by a signal or a debugger, or is gone.
    Stopped,
}

/// Reads the state of every thread of the process.
pub fn threads_of(pid: i32) -> Threads {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let mut found = Threads::Stopped;
    for stat in threads.filter_map(|thread| parse(&std::fs::read(thread.path().join("stat")).ok()?)) {
        match stat.state {
            'T' | 't' => return Threads::Stopped,
            'R' => return Threads::Running,
            _ => found = Threads::Waiting,
        }
    }
    found
}

fn parse(line: &[u8]) -> Option<Stat> {
    // The second field is the name in parentheses, which may itself hold spaces and parentheses.
    let close = line.iter().rposition(|byte| *byte == b')')?;
    let rest = std::str::from_utf8(line.get(close + 1..)?).ok()?;
    let mut fields = rest.split_ascii_whitespace();
    let state = fields.next()?.chars().next()?;
    let parent = fields.next()?.parse().ok()?;
    // From field 4 (parent) to field 9 (flags), and on to field 22 (start).
    let flags = fields.nth(4)?.parse().ok()?;
    let start_ticks = fields.nth(12)?.parse().ok()?;
    Some(Stat { state, parent, flags, start_ticks })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_a_line() {
        let line = b"4242 (my) sql d) S 17 4242 4242 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 40 0 987654 1 2 3";
        assert_eq!(
            parse(line),
            Some(Stat { state: 'S', parent: 17, flags: 4_194_560, start_ticks: 987_654 })
        );
        assert!(!parse(line).expect("parsed").is_exiting());
        assert_eq!(parse(b"4242 (x"), None);
    }

    #[test]
    fn tells_a_stopped_process_from_a_waiting_one() {
        let mut child = std::process::Command::new("sleep").arg("600").spawn().expect("sleep");
        let pid = Pid::from_child(&child);
        let becomes = |wanted| {
            let pause = || std::thread::sleep(std::time::Duration::from_millis(10));
            (0..3000).inspect(|_| pause()).any(|_| threads_of(pid.as_raw_pid()) == wanted)
        };
        let waits = becomes(Threads::Waiting);
        rustix::process::kill_process(pid, rustix::process::Signal::STOP).expect("signal");
        let is_stopped = becomes(Threads::Stopped);
        child.kill().expect("kill");
        child.wait().expect("exit");
        assert!(waits && is_stopped);
        assert_eq!(threads_of(rustix::process::getpid().as_raw_pid()), Threads::Running);
    }

    #[test]
    fn sees_itself() {
        let stat = read_stat(rustix::process::getpid()).expect("own stat");
        assert!(!stat.is_exiting());
        assert!(stat.start_ticks > 0);
    }
}
