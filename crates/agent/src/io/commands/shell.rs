//! Runs one command line of the configuration, with a deadline and bounded output.

use rustix::process::{Pid, Signal, kill_process_group};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use xenon_config::Secret;
use xenon_node::HookFailure;

/// The number of bytes that are kept of a command's output.
const OUTPUT_BYTES_MAX: usize = 4096;
/// The time for killed processes to close their pipes. A process that left the group, and so lives on, never
/// does.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct ShellCommand {
    /// The command line for `bash -c`.
    pub(super) line: String,
    /// Arguments that are appended without interpretation by the shell.
    pub(super) arguments: Vec<String>,
    pub(super) environment: Vec<(&'static str, String)>,
    pub(super) stdin: Vec<u8>,
    /// An exit code other than 0 that also means success.
    pub(super) also_success: Option<i32>,
    /// A secret that the command knows, which is masked in its output.
    pub(super) secret: Option<Secret>,
    /// The process group to join instead of a new one.
    pub(super) group: Option<Pid>,
}

impl ShellCommand {
    pub(super) fn new(line: &str) -> Self {
        Self { line: line.to_owned(), ..Self::default() }
    }

    /// Runs the command and returns its output.
    pub(super) async fn run(&self, timeout: Duration) -> Result<String, HookFailure> {
        let (_cancel, cancelled) = oneshot::channel();
        self.run_unless(timeout, cancelled)
            .await
            .unwrap_or_else(|| Err(HookFailure::NotDone("killed".to_owned())))
    }

    /// Like [`Self::run`], but kills the command and returns `None` when it is cancelled.
    pub(super) async fn run_unless(
        &self,
        timeout: Duration,
        cancelled: oneshot::Receiver<()>,
    ) -> Option<Result<String, HookFailure>> {
        let mut child = match self.spawn() {
            Ok(child) => child,
            Err(error) => return Some(Err(HookFailure::NotDone(format!("bash cannot be run: {error}")))),
        };
        let group = self.group.or_else(|| pid_of(&child));
        let mut ended = std::pin::pin!(self.communicate(&mut child));
        let result = tokio::select! {
            result = &mut ended => return Some(result),
            () = tokio::time::sleep(timeout) => {
                Some(Err(HookFailure::NotDone(format!("not done within {} ms, killed", timeout.as_millis()))))
            }
            Ok(()) = cancelled => None,
        };
        if let Some(group) = group {
            let _ = kill_process_group(group, Signal::KILL);
        }
        // The next command must not overlap with this one.
        let _ = tokio::time::timeout(KILL_TIMEOUT, ended).await;
        result
    }

    fn spawn(&self) -> std::io::Result<Child> {
        let suffix = if self.arguments.is_empty() { "" } else { " \"$@\"" };
        Command::new("bash")
            .args(["-c", &format!("{}{suffix}", self.line), "bash"])
            .args(&self.arguments)
            .envs(self.environment.iter().cloned())
            .stdin(if self.stdin.is_empty() { Stdio::null() } else { Stdio::piped() })
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(Pid::as_raw(self.group))
            .kill_on_drop(true)
            .spawn()
    }

    async fn communicate(&self, child: &mut Child) -> Result<String, HookFailure> {
        let stdin = child.stdin.take();
        let feed = async move {
            if let Some(mut stdin) = stdin {
                // A command need not read its input.
                let _ = stdin.write_all(&self.stdin).await;
            }
        };
        // Serve all pipes concurrently, because a command blocks when one is full.
        let ((), stderr, stdout) = tokio::join!(feed, drain(child.stderr.take()), drain(child.stdout.take()));
        let mut text = String::from_utf8_lossy(&[stderr, stdout].concat()).into_owned();
        if let Some(secret) = self.secret.as_ref().filter(|secret| !secret.is_empty()) {
            text = text.replace(secret.expose(), "***");
        }
        let text = text.trim();
        match child.wait().await {
            Ok(status) if status.code().is_some_and(|code| code == 0 || Some(code) == self.also_success) => {
                Ok(text.to_owned())
            }
            Ok(status) => Err(HookFailure::Exited(format!("{status}: {text}"))),
            Err(error) => Err(HookFailure::NotDone(format!("{error}: {text}"))),
        }
    }
}

pub(super) fn pid_of(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.try_into().ok()?)
}

/// Reads to the end and keeps the beginning.
async fn drain(from: Option<impl AsyncReadExt + Unpin>) -> Vec<u8> {
    let mut output = Vec::new();
    let Some(mut from) = from else { return output };
    let mut bytes = [0; 1024];
    while let Ok(read @ 1..) = from.read(&mut bytes).await {
        let room = OUTPUT_BYTES_MAX.saturating_sub(output.len());
        output.extend(bytes.iter().take(read.min(room)));
    }
    output
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEST_TIMEOUT: Duration = Duration::from_secs(20);

    async fn ended(
        command: &str,
        environment: Vec<(&'static str, String)>,
        bound: Duration,
    ) -> Result<String, HookFailure> {
        ShellCommand { environment, ..ShellCommand::new(command) }.run(bound).await
    }

    #[tokio::test]
    async fn the_output_is_kept_and_a_failure_says_why() {
        assert_eq!(ended("echo moved", Vec::new(), TEST_TIMEOUT).await.unwrap(), "moved");
        let error = ended("echo 'no such device' >&2; exit 2", Vec::new(), TEST_TIMEOUT).await.unwrap_err();
        assert!(matches!(error, HookFailure::Exited(_)));
        let error = error.to_string();
        assert!(error.contains("exit status: 2") && error.contains("no such device"), "{error}");
    }

    #[tokio::test]
    async fn passes_the_environment() {
        let environment = vec![("XENON_EVENT", "start".to_owned()), ("XENON_WHY", "a 'b' $c".to_owned())];
        assert_eq!(
            ended("echo \"$XENON_EVENT: $XENON_WHY\"", environment, TEST_TIMEOUT).await.unwrap(),
            "start: a 'b' $c"
        );
    }

    #[tokio::test]
    async fn kills_a_hung_command_and_its_children() {
        let dir = tempfile::tempdir().unwrap();
        let mark = dir.path().join("mark");
        let command = format!("(sleep 1; touch {}) & wait", mark.display());
        let error = ended(&command, Vec::new(), Duration::from_millis(100)).await.unwrap_err();
        assert!(matches!(error, HookFailure::NotDone(_)));
        let error = error.to_string();
        assert!(error.contains("not done within 100 ms"), "{error}");
        tokio::time::sleep(Duration::from_millis(1500)).await;
        assert!(!mark.exists(), "the child lived on");
    }

    #[tokio::test]
    async fn endless_output_is_bounded() {
        let text = ended("head -c 1000000 /dev/zero | tr '\\0' x", Vec::new(), TEST_TIMEOUT).await.unwrap();
        assert_eq!(text.len(), OUTPUT_BYTES_MAX);
    }
}
