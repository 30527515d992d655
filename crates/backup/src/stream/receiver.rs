//! The recipient's side of a streamed copy: unpacks the backup tool's output into a directory.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::io::AsyncWriteExt;
use tokio::process::ChildStdin;
use tokio::time::timeout;

use super::child::{ToolCommand, ToolProcess};
use crate::{BackupTools, StreamError, StreamLimits};

/// Unpacks a stream. Dropping it kills the tool, and leaves the files for the caller to remove.
#[derive(Debug)]
pub struct BackupReceiver {
    running: ToolProcess,
    stdin: Option<ChildStdin>,
    to: PathBuf,
    limits: StreamLimits,
}

impl BackupReceiver {
    /// Creates the directory `to` and starts the tool. [`crate::kill_tools_of`] finds the tool by `job_dir`.
    pub fn start(
        tools: &BackupTools,
        to: &Path,
        job_dir: &Path,
        limits: StreamLimits,
    ) -> Result<Self, StreamError> {
        std::fs::create_dir(to).map_err(|error| StreamError::io("cannot create", to, error))?;
        let start = ToolCommand {
            program: &tools.unpacker,
            arguments: vec!["-x".into(), "-C".into(), to.into()],
            stdin: Stdio::piped(),
            stdout: Stdio::null(),
            job_dir,
            secret_to_redact: None,
        };
        let mut running = ToolProcess::start(tools, start)?;
        let stdin = running.child.stdin.take();
        Ok(Self { running, stdin, to: to.to_owned(), limits })
    }

    /// Passes the next bytes to the tool. Fails if the tool has stalled or exited.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), StreamError> {
        let Some(stdin) = self.stdin.as_mut() else {
            let source = std::io::Error::other("its stream is over");
            return Err(self.broken(source));
        };
        match timeout(self.limits.idle, stdin.write_all(bytes)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => {
                self.stdin = None;
                // The exit status explains why the tool closed its input.
                self.running.wait_for_success(self.limits.exit_timeout, false).await?;
                let early = "it exited without an error before the end of the stream";
                Err(self.broken(std::io::Error::other(early)))
            }
            Err(_) => Err(self.running.kill_stalled("has read no data", self.limits.idle)),
        }
    }

    fn broken(&self, source: std::io::Error) -> StreamError {
        let (program, output) = (self.running.name(), self.running.output());
        StreamError::Pipe { doing: "write to", program, source, output }
    }

    /// Ends the stream and waits for the tool. Fails if nothing was unpacked.
    pub async fn finish(mut self) -> Result<(), StreamError> {
        if let Some(mut stdin) = self.stdin.take() {
            // The pipe is unbuffered, and dropping it closes it.
            let _ = timeout(self.limits.idle, stdin.shutdown()).await;
        }
        self.running.wait_for_success(self.limits.exit_timeout, false).await?;
        let mut entries =
            std::fs::read_dir(&self.to).map_err(|error| StreamError::io("cannot read", &self.to, error))?;
        if entries.next().is_none() {
            return Err(crate::CopyError::incomplete(&self.to, "the stream had no file in it").into());
        }
        Ok(())
    }
}
