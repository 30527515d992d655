//! Process 1 of a container: runs the agent as its child, forwards signals to it, and reaps orphans.
//!
//! The agent cannot reap them itself, because waiting for any child would take the exit statuses of mysqld and the hooks.

use anyhow::Context;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, wait};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use tokio::signal::unix::{SignalKind, signal};

const FORWARDED: [Signal; 5] = [Signal::TERM, Signal::INT, Signal::HUP, Signal::QUIT, Signal::USR1];

/// Runs the agent with the arguments of this process, and returns its exit code.
pub(crate) fn run() -> anyhow::Result<ExitCode> {
    tokio::runtime::Builder::new_current_thread().enable_io().build()?.block_on(supervise())
}

async fn supervise() -> anyhow::Result<ExitCode> {
    let mut child_exits = signal(SignalKind::child())?;
    let received = FORWARDED.map(|number| signal(SignalKind::from_raw(number.as_raw())));
    let child = Command::new(std::env::current_exe().context("cannot find the agent's executable")?)
        .args(std::env::args_os().skip(1))
        // The kernel kills mysqld when process 1 exits.
        .env("XENON_MYSQL__STOP_WITH_AGENT", "true")
        // Otherwise Ctrl-C would reach the agent twice, and the second signal would hurry its stop.
        .process_group(0)
        .spawn()
        .context("cannot start the agent")?;
    let agent = Pid::from_child(&child);
    for (number, received) in FORWARDED.into_iter().zip(received) {
        let mut received = received?;
        tokio::spawn(async move {
            while received.recv().await.is_some() && kill_process(agent, number).is_ok() {}
        });
    }
    loop {
        while let Some((pid, status)) = wait(WaitOptions::NOHANG)? {
            if pid == agent {
                let code = status.exit_status().or(status.terminating_signal().map(|number| 128 + number));
                return Ok(code
                    .and_then(|code| u8::try_from(code).ok())
                    .map_or(ExitCode::FAILURE, ExitCode::from));
            }
        }
        child_exits.recv().await;
    }
}
