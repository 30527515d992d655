//! Runs `kubectl`, `helm` and the scripts of the contained Kubernetes.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;

/// Longer than the timeouts of Helm and `kubectl rollout`, whose own errors say more.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(420);

/// Runs a command line whose words are separated by spaces, and returns its standard output.
pub(crate) async fn run(line: &str) -> Result<String> {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().context("an empty command")?);
    command.args(words).stdin(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(COMMAND_TIMEOUT, command.output()).await;
    let output = output.with_context(|| line.to_owned())?.with_context(|| line.to_owned())?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(output.status.success(), "{line}: {}\n{stdout}{stderr}", output.status);
    Ok(stdout.into_owned())
}

/// Runs a command line whose last argument is a temporary file with `document`.
pub(crate) async fn run_with_file(line: &str, document: &Value) -> Result<String> {
    let file = tempfile::NamedTempFile::new()?;
    serde_json::to_writer(&file, document)?;
    run(&format!("{line} {}", file.path().display())).await
}
