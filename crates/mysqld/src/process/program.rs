//! Runs the mysqld program: as a server with a clean environment, or briefly to read its version and defaults.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::process::{Child, Command};
use tokio::sync::watch;
use xenon_dialect::Dialect;

use super::capabilities::without_capabilities;
use super::error::StartError;
use super::mariadb::PAUSED_SCHEDULER;
use crate::Mysqld;
use crate::options::mysqld_safe::SafeSection;

pub(crate) const PROGRAM_TIMEOUT: Duration = Duration::from_secs(10);
/// Environment variables that would make mysqld assume a monitoring parent, notify systemd on the agent's behalf, or
/// read other option files.
const NOT_INHERITED: [&str; 10] = [
    "MYSQLD_PARENT_PID",
    "NOTIFY_SOCKET",
    "LISTEN_PID",
    "LISTEN_FDS",
    "WATCHDOG_PID",
    "WATCHDOG_USEC",
    "MYSQL_HOME",
    "MYSQL_GROUP_SUFFIX",
    "MARIADB_HOME",
    "MARIADB_GROUP_SUFFIX",
];
/// The resolver timeout, unless the environment sets one. mysqld resolves client and source names, so with the default
/// an unresponsive name server delays a failover by ten seconds (seen on 9.7.4).
const RESOLVER_OPTIONS: (&str, &str) = ("RES_OPTIONS", "timeout:1 attempts:2");

/// Returns the command for one of the server's programs, with no input and a clean environment.
pub fn server_command(program: &Path) -> std::process::Command {
    let mut command = std::process::Command::new(program);
    command.stdin(Stdio::null());
    for name in NOT_INHERITED {
        command.env_remove(name);
    }
    xenon_host::hide_config_overrides(&mut command);
    command
}

/// Spawns the program. A task on the current runtime reaps it.
pub fn spawn(
    program: &Path,
    arguments: &[OsString],
    out: File,
    err: File,
    log: (PathBuf, u64),
    safe: &SafeSection,
) -> Result<Mysqld, StartError> {
    let program_error = |source| StartError::Program { program: program.to_owned(), source };
    let mut command = Command::from(server_command(program));
    command.args(arguments).stdout(out).stderr(err).process_group(0).kill_on_drop(false);
    if std::env::var_os(RESOLVER_OPTIONS.0).is_none() {
        command.env(RESOLVER_OPTIONS.0, RESOLVER_OPTIONS.1);
    }
    command.envs(safe.environment());
    let child = without_capabilities(move || command.spawn()).map_err(program_error)?;
    let Some(pid) = xenon_host::pid_of(&child) else {
        return Err(program_error(io::Error::other("it exited immediately")));
    };
    // Open the pidfd before reaping begins, so that the PID cannot have been reused.
    let mut mysqld = Mysqld::attach(pid).map_err(program_error)?;
    safe.apply(pid);
    mysqld.reaped = Some(reap(child));
    mysqld.log = Some(log);
    mysqld.spawned_with_paused_scheduler = arguments.iter().any(|argument| argument == PAUSED_SCHEDULER);
    Ok(mysqld)
}

/// Reaps the child whenever it ends, so that no zombie keeps its successor from starting.
fn reap(mut child: Child) -> watch::Receiver<Option<ExitStatus>> {
    let (sender, reaped) = watch::channel(None);
    tokio::spawn(async move {
        match child.wait().await {
            Ok(status) => drop(sender.send(Some(status))),
            Err(error) => tracing::warn!(%error, "cannot reap mysqld"),
        }
    });
    reaped
}

/// Determines the dialect from `mysqld --version`.
pub async fn program_dialect(program: &Path) -> Result<Dialect, StartError> {
    let text = program_output(program, &["--no-defaults", "--version"]).await?;
    // "…/mysqld  Ver 9.7.4-1 for Linux on x86_64 ((Debian))", "mariadbd  Ver 10.11.14-MariaDB-log for Linux …"
    let version = text.split_once("Ver ").map(|(_, rest)| rest).unwrap_or_default();
    let version = version.split_ascii_whitespace().next().unwrap_or_default();
    Dialect::of(version)
        .map_err(|source| StartError::Version { program: program.to_owned(), source: source.into() })
}

/// The program's default data directory.
pub(crate) async fn built_in_data_dir(program: &Path) -> Result<PathBuf, StartError> {
    let message_text = program_output(program, &["--no-defaults", "--verbose", "--help"]).await?;
    let line = message_text.lines().find_map(|line| line.strip_prefix("datadir "));
    let none = || StartError::Program {
        program: program.to_owned(),
        source: io::Error::other("it names no data directory; set datadir in its option file"),
    };
    line.map(|dir| PathBuf::from(dir.trim())).ok_or_else(none)
}

/// Returns the program's options with their built-in values. The names have underscores.
pub async fn built_in_options(program: &Path) -> Result<BTreeMap<String, String>, StartError> {
    let help = program_output(program, &["--no-defaults", "--verbose", "--help"]).await?;
    let table = help.lines().skip_while(|line| !line.starts_with("-----")).skip(1);
    let option = |line: &str| {
        let (name, value) = line.split_once(' ').unwrap_or((line, ""));
        (name.replace('-', "_"), value.trim().replace("(No default value)", ""))
    };
    Ok(table.take_while(|line| !line.is_empty()).map(option).collect())
}

/// Runs the program and returns its standard output. Empty output is an error.
async fn program_output(program: &Path, arguments: &[&str]) -> Result<String, StartError> {
    let program_error = |source| StartError::Program { program: program.to_owned(), source };
    let mut command = Command::from(server_command(program));
    command.args(arguments);
    let output = xenon_host::output_within(&mut command, PROGRAM_TIMEOUT).await.map_err(program_error)?;
    let text = String::from_utf8_lossy(&output.stdout);
    if text.trim().is_empty() {
        let message_text = String::from_utf8_lossy(&output.stderr);
        let message_text = message_text.lines().next().unwrap_or("it prints nothing").to_owned();
        return Err(program_error(io::Error::other(message_text)));
    }
    Ok(text.into_owned())
}

/// Appends a path to an option, such as `--datadir=`.
pub fn path_option(prefix: &str, path: &Path) -> OsString {
    let mut argument = OsString::from(prefix);
    argument.push(path);
    argument
}
