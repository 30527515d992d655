//! Finds a running mysqld after a restart of the agent.

use std::path::{Path, PathBuf};

use rustix::process::Pid;
use xenon_host::processes;
use xenon_plan::SqlError;
use xenon_plan::observation::ServerState;

use super::record::{ProcessRecord, is_mysqld};
use crate::{Defaults, Mysqld, MysqldOptions};

impl Mysqld {
    /// Finds the running mysqld. Tries the agent's record, the PID file that the server reports, the PID file of the
    /// option file, and the processes in the data directory. `observation` is awaited only if the record does not match.
    pub async fn find(
        options: &MysqldOptions,
        observation: impl Future<Output = Result<ServerState, SqlError>>,
    ) -> Option<Self> {
        if let Some(found) = Self::find_by_record(options).await {
            return Some(found);
        }
        let (from_server, server_data_dir) = match observation.await {
            Ok(state) => {
                let dir = PathBuf::from(&state.data_dir);
                (Some(dir.join(&state.pid_file)), Some(dir))
            }
            Err(_) => (None, None),
        };
        let options = options.clone();
        let work = move || {
            let defaults = Defaults::of(&options).ok();
            let log = defaults.as_ref().and_then(Defaults::error_log).unwrap_or_else(|| options.out_path());
            let in_file = defaults.as_ref().and_then(Defaults::pid_file);
            let data_dir = defaults
                .as_ref()
                .and_then(Defaults::data_dir)
                .or(server_data_dir)
                .or_else(|| options.data_dir.clone());
            // A stale PID file may name another instance.
            let is_ours =
                |mysqld: &Mysqld| data_dir.as_deref().is_none_or(|dir| works_in(mysqld.raw_pid(), dir));
            // The kernel hides the directory of a process that has other capabilities, as under mariadb.service, or that has
            // changed its user. The file that the answering server names is current.
            let reported = from_server
                .and_then(|path| find_by_pid_file(&path))
                .filter(|mysqld| is_ours(mysqld) || is_hidden_but_controllable(mysqld.raw_pid()));
            let by_pid_file = reported.or_else(|| find_by_pid_file(&in_file?).filter(is_ours));
            let mut mysqld = by_pid_file.or_else(|| find_in_data_dir(data_dir.as_deref()?))?;
            let record = ProcessRecord::of(mysqld.raw_pid(), mysqld.start_ticks());
            if let Err(error) = record.save(&options.record_path()) {
                tracing::warn!(%error, path = %options.record_path().display(), "cannot record the process ID of mysqld");
            }
            mysqld.log = Some((log, 0));
            Some(mysqld)
        };
        tokio::task::spawn_blocking(work).await.ok().flatten()
    }

    /// Returns the recorded process, if it is still running.
    pub(super) async fn find_by_record(options: &MysqldOptions) -> Option<Self> {
        let options = options.clone();
        let work = move || {
            let record = ProcessRecord::load(&options.record_path())?;
            let mut mysqld = Self::attach(record.pid).ok()?;
            if mysqld.start_ticks() != record.start_ticks || !record.is_running() {
                return None;
            }
            let log = Defaults::of(&options)
                .ok()
                .and_then(|defaults| defaults.error_log())
                .unwrap_or_else(|| options.out_path());
            mysqld.log = Some((log, 0));
            Some(mysqld)
        };
        tokio::task::spawn_blocking(work).await.ok().flatten()
    }
}

/// The file may be stale, so check that the process is a running mysqld.
fn find_by_pid_file(path: &PathBuf) -> Option<Mysqld> {
    let pid = std::fs::read_to_string(path).ok()?.trim().parse().ok().and_then(Pid::from_raw)?;
    let mysqld = Mysqld::attach(pid).ok()?;
    (mysqld.is_alive() && is_mysqld(pid)).then_some(mysqld)
}

/// Finds the live mysqld whose working directory is `data_dir`, even an unresponsive one. Blocking.
pub fn find_in_data_dir(data_dir: &Path) -> Option<Mysqld> {
    all_in_dir(data_dir).find_map(|pid| Mysqld::attach(pid).ok().filter(Mysqld::is_alive))
}

/// Returns the PID of a running or exiting mysqld in this data directory. Blocking.
pub fn pid_in_data_dir(data_dir: &Path) -> Option<i32> {
    all_in_dir(data_dir).next().map(|pid| pid.as_raw_nonzero().get())
}

fn all_in_dir(data_dir: &Path) -> impl Iterator<Item = Pid> {
    // Resolve the path once, because a host can have thousands of processes.
    let dir = std::fs::canonicalize(data_dir).ok();
    processes().filter(move |pid| dir.is_some() && working_dir(*pid) == dir && is_mysqld(*pid))
}

/// Finds every mysqld whose working directory is below `dir`, even a deleted one. Blocking.
pub fn find_all_below(dir: &Path) -> Vec<Mysqld> {
    let Ok(dir) = std::fs::canonicalize(dir) else { return Vec::new() };
    let below = |pid: Pid| working_dir(pid).is_some_and(|cwd| cwd.starts_with(&dir));
    processes()
        .filter(|pid| below(*pid) && is_mysqld(*pid))
        .filter_map(|pid| {
            Mysqld::attach(pid).ok().filter(|mysqld| mysqld.is_alive() && below(mysqld.raw_pid()))
        })
        .collect()
}

fn works_in(pid: Pid, data_dir: &Path) -> bool {
    std::fs::canonicalize(data_dir).is_ok_and(|dir| working_dir(pid) == Some(dir))
}

fn is_hidden_but_controllable(pid: Pid) -> bool {
    working_dir(pid).is_none() && rustix::process::test_kill_process(pid).is_ok()
}

fn working_dir(pid: Pid) -> Option<PathBuf> {
    std::fs::read_link(format!("/proc/{}/cwd", pid.as_raw_nonzero())).ok()
}
