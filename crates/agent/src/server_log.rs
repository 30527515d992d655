//! Keeps the server's log from filling the state directory's disk, and copies it into the agent's log in a container.
//!
//! The work has its own thread, because a stalled disk blocks it.

use std::io::ErrorKind;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;
use xenon_config::Config;
use xenon_mysqld::ServerOutput;

const COPY_INTERVAL: Duration = Duration::from_millis(500);
const ROTATION_INTERVAL: Duration = Duration::from_secs(60);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Copies the last lines when it is dropped.
pub(crate) struct ServerLog(SyncSender<SyncSender<()>>);

pub(crate) fn start(config: &Config) -> std::io::Result<ServerLog> {
    let output = ServerOutput::at_end(&crate::io::process::options(config));
    // The server then shares the agent's container, whose log is all that operators collect.
    let copies = config.mysql.stop_with_agent;
    let (stop, stopped) = sync_channel(1);
    std::thread::Builder::new()
        .name("server-log".to_owned())
        .spawn(move || follow(output, copies, &stopped))?;
    Ok(ServerLog(stop))
}

fn follow(mut output: ServerOutput, copies: bool, stopped: &Receiver<SyncSender<()>>) {
    let mut has_failed = false;
    loop {
        let stop = stopped.recv_timeout(if copies { COPY_INTERVAL } else { ROTATION_INTERVAL });
        if copies {
            for line in output.new_lines().unwrap_or_default() {
                tracing::info!("mysqld: {line}");
            }
        }
        if !matches!(stop, Err(RecvTimeoutError::Timeout)) {
            return;
        }
        let error = output.rotate().err().filter(|error| error.kind() != ErrorKind::NotFound);
        if let Some(error) = &error
            && !has_failed
        {
            tracing::warn!(%error, "cannot rotate mysqld.out");
        }
        has_failed = error.is_some();
    }
}

impl Drop for ServerLog {
    fn drop(&mut self) {
        let (sender, ended) = sync_channel(0);
        if self.0.try_send(sender).is_ok() {
            // The thread drops the sender when it ends.
            let _ = ended.recv_timeout(FLUSH_TIMEOUT);
        }
    }
}
