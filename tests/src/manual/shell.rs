//! Runs commands as an operator would: in bash, after waiting for a healthy cluster.

use super::{POLL_INTERVAL, WAIT_TIMEOUT};
use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use xenon_api::NodeStatus;

/// Builds a shell that starts in `home`, finds Xenon's and the server's programs, and merges stderr into stdout.
pub fn bash(script: &str, home: &Path, xenoncli: &Path, basedir: &Path) -> Result<Command> {
    let programs = [xenoncli.parent().context("xenoncli has no directory")?.to_owned(), basedir.join("bin")];
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let mut shell = Command::new("timeout");
    shell
        .args(["--foreground", "180", "bash", "-c", &format!("exec 2>&1\nset -euo pipefail\n{script}\n")])
        .current_dir(home)
        .env("PATH", std::env::join_paths(programs.into_iter().chain(std::env::split_paths(&inherited)))?)
        .env("HOME", home)
        .env("MYSQL_BASEDIR", basedir);
    for name in ["XDG_CONFIG_HOME", "XDG_STATE_HOME", "XENON_CONFIG", "XENON_CONTEXT", "COLUMNS"] {
        shell.env_remove(name);
    }
    Ok(shell)
}

/// Returns the output of a shell that must succeed.
pub fn output(mut shell: Command) -> Result<String> {
    let output = shell.output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(output.status.success(), "the command failed ({}):\n{text}", output.status);
    Ok(text)
}

/// Waits until every member follows one primary, has caught up and has no warning. `run` executes a command on a member.
pub fn wait_until_healthy(run: impl Fn(&str) -> Option<String>) -> Result<()> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let json = run("xenoncli --output json cluster status 2>/dev/null");
        let statuses = json.and_then(|json| statuses(&json)).unwrap_or_default();
        let Some(problem) = first_problem(&statuses) else { return Ok(()) };
        ensure!(Instant::now() < deadline, "the cluster did not become healthy: {problem}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn statuses(json: &str) -> Option<Vec<NodeStatus>> {
    let mut table: serde_json::Value = serde_json::from_str(json).ok()?;
    let rows = table.get_mut("status")?.as_array_mut()?.iter_mut();
    Some(rows.filter_map(|row| serde_json::from_value(row.get_mut("detail")?.take()).ok()).collect())
}

fn first_problem(statuses: &[NodeStatus]) -> Option<String> {
    let Some(leader) = statuses.iter().find(|status| status.leads() && status.mysql.writable) else {
        return Some("there is no primary".to_owned());
    };
    leader.members.iter().find_map(|member| {
        let id = &member.id;
        let Some(status) = statuses.iter().find(|status| status.id == *id) else {
            return Some(format!("{id} does not answer"));
        };
        let replicates =
            status.mysql.replication.as_ref().is_some_and(|seen| seen.io_running && seen.sql_running);
        let has_job = status.job.as_ref().is_some_and(|job| job.is_active());
        match status.warnings.first() {
            Some(warning) => Some(format!("{id}: {warning}")),
            None if status.leader.as_ref() != Some(&leader.id) => Some(format!("{id} knows another leader")),
            None if status.id != leader.id && !replicates => Some(format!("{id} does not replicate")),
            None if !status.mysql.executed.contains_set(&leader.mysql.executed) => {
                Some(format!("{id} is behind"))
            }
            None => has_job.then(|| format!("{id} runs a job")),
        }
    })
}
