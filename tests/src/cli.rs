//! `xenoncli`, as an operator runs it on a node's host.

use anyhow::{Result, ensure};
use std::process::{Command, Stdio};
use xenon_testkit::LocalCluster;

const TIME_LIMIT: &str = "90s";

/// Runs `xenoncli` with a node's configuration, and returns its standard output. Blocking.
///
/// # Errors
/// The command fails. The error includes its output.
pub fn xenoncli(cluster: &LocalCluster, node: usize, words: &[&str]) -> Result<String> {
    let config = cluster.node(node)?.config();
    let mut command = Command::new("timeout");
    command.args(["--foreground", "--signal=KILL", TIME_LIMIT]).arg(&cluster.bins().xenoncli);
    let output = command.arg("-c").arg(config).args(words).stdin(Stdio::null()).output()?;
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{words:?}: {out}{err}");
    Ok(out.into_owned())
}

/// Starts `xenoncli` as [`xenoncli`] does, for a test that strikes while it runs. Dropping the result kills it.
///
/// # Errors
/// The program cannot be started.
pub fn spawn_xenoncli(cluster: &LocalCluster, node: usize, words: &[&str]) -> Result<tokio::process::Child> {
    let mut command = tokio::process::Command::new(&cluster.bins().xenoncli);
    command.arg("-c").arg(cluster.node(node)?.config()).args(words);
    Ok(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn()?)
}
