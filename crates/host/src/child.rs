//! Waits for child processes. A child that misses its deadline is killed, and the error has the kind `TimedOut`.

use std::io::{self, ErrorKind};
use std::process::{ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::Pid;
use tokio::process::{Child, Command};

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Runs a command without input, and collects its output. Dropping the future also kills the child.
pub async fn output_within(command: &mut Command, timeout: Duration) -> io::Result<Output> {
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output();
    tokio::time::timeout(timeout, output).await.map_err(|_| timed_out(timeout))?
}

/// Waits for a child without a runtime.
pub fn wait_within(mut child: std::process::Child, timeout: Duration) -> io::Result<ExitStatus> {
    let until = Instant::now() + timeout;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if Instant::now() >= until {
            child.kill()?;
            // A process that waits for a stalled disk does not exit at once.
            std::thread::Builder::new().spawn(move || child.wait())?;
            return Err(timed_out(timeout));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Returns `None` once the child is reaped, because its ID may then be reused.
pub fn pid_of(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.try_into().ok()?)
}

fn timed_out(timeout: Duration) -> io::Error {
    io::Error::new(ErrorKind::TimedOut, format!("no answer within {timeout:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn gives_up_on_a_program_that_hangs() {
        let child = std::process::Command::new("sleep").arg("600").spawn().expect("sleep");
        assert_eq!(wait_within(child, POLL_INTERVAL).expect_err("a timeout").kind(), ErrorKind::TimedOut);
        let output = output_within(Command::new("sleep").arg("600"), POLL_INTERVAL).await;
        assert_eq!(output.expect_err("a timeout").kind(), ErrorKind::TimedOut);
    }
}
