//! Starts mysqld read-only and with replication stopped (L5).

use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::Pid;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use xenon_dialect::{Dialect, Flavor, ServerVersion};
use xenon_plan::SqlError;

use super::arguments::{applier_workers, dependency_tracking, forced_arguments, same_server_id_argument};
use super::capabilities::without_capabilities;
use super::record::ProcessRecord;
use super::{mariadb, mysql57};
use crate::mount_record::{is_hidden_by_disk, noted_folder};
use crate::options::mysqld_safe::SafeSection;
use crate::options::persisted;
use crate::{Defaults, Mysqld, MysqldOptions, RewindError, start_options};

/// A larger `mysqld.out` is rotated at the next start.
const OUT_BYTES: u64 = 16 * 1024 * 1024;

pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Environment variables that would make mysqld assume a monitoring parent, notify systemd on the agent's behalf, or
/// read other option files.
pub(crate) const NOT_INHERITED: [&str; 10] = [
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
const NAMES: (&str, &str) = ("RES_OPTIONS", "timeout:1 attempts:2");

/// Why mysqld was not started.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the fields")]
pub enum StartError {
    /// The program cannot be run.
    #[error("cannot run {program}: {source}; check mysql.basedir")]
    Program { program: PathBuf, source: io::Error },
    /// The program's version is unsupported or unrecognized.
    #[error("{program}: {source}")]
    Version { program: PathBuf, source: SqlError },
    /// The option file cannot be read.
    #[error("cannot read {path}: {source}; check mysql.defaults-file")]
    DefaultsFile { path: PathBuf, source: io::Error },
    /// The agent runs as root, and no user is configured for mysqld.
    #[error(
        "mysqld refuses to run as root; put user=mysql into [mysqld] of {path}, or name a datadir there that its \
         user owns"
    )]
    NoUser { path: PathBuf },
    /// The data directory is empty or missing.
    #[error("the data folder {data_dir} holds no data; bring it back, mount its disk, or rebuild this node")]
    NoData { data_dir: PathBuf },
    /// The disk of the data directory is not mounted, and below it lies the data of another server.
    #[error(
        "the data folder {data_dir} holds another server's data, since the disk that was mounted at {mounted_at} is \
         missing; mount it"
    )]
    NotMounted { data_dir: PathBuf, mounted_at: PathBuf },
    /// Persisted variables cannot be read or corrected, so the server might start writable.
    #[error(
        "mysqld is not started, since it might start writable: {path}: {why}; correct the file, or move it away and \
         repeat the SET PERSIST statements"
    )]
    Persisted { path: PathBuf, why: String },
    /// The `init_file` would make the server writable.
    #[error("mysqld is not started, since its init_file {path} switches read_only off; remove that from it")]
    InitFile { path: PathBuf },
    /// The agent's saved `server_id` or rewind plan cannot be read.
    #[error("mysqld is not started, since its server_id may have changed: {0}")]
    Noted(#[from] RewindError),
    /// A mysqld is already running.
    #[error("mysqld runs already, as process {pid}")]
    Running { pid: i32 },
    /// The output file cannot be opened.
    #[error("cannot write {path}: {source}")]
    Output { path: PathBuf, source: io::Error },
}

/// The options and open files that a start needs.
struct Prepared {
    defaults: Defaults,
    user: Option<String>,
    out: File,
    err: File,
    log: (PathBuf, u64),
    safe: SafeSection,
}

impl Mysqld {
    /// Spawns mysqld without waiting for it to accept connections. [`Mysqld::wait_exit`] reports a failed startup.
    ///
    /// Whatever its configuration, the server starts read-only, with replication stopped and semi-sync loaded (L5). It
    /// has its own process group, so it survives Ctrl-C and the agent's exit (`KillMode=process` under systemd).
    pub async fn start(options: &MysqldOptions) -> Result<Self, StartError> {
        if let Some(running) = Self::find_by_record(options).await {
            return Err(StartError::Running { pid: running.pid() });
        }
        let dialect = version_of(&options.mysqld).await?;
        let prepared = prepare(options).await?;
        let named = prepared.defaults.data_dir();
        if let Some(data_dir) = named.clone().or_else(|| options.data_dir.clone()) {
            if !holds_data(&data_dir) {
                return Err(StartError::NoData { data_dir });
            }
            if let Some(mounted_at) = is_hidden_by_disk(options, &data_dir) {
                return Err(StartError::NotMounted { data_dir, mounted_at });
            }
            // A second server would wait for InnoDB's file lock, and be mistaken for the first.
            if let Some(running) = super::find::hold_by_folder(&data_dir) {
                return Err(StartError::Running { pid: running.pid() });
            }
        } else if let Some(data_dir) = noted_folder(options)
            && let Some(mounted_at) = is_hidden_by_disk(options, &data_dir)
        {
            // After a reboot, an unmounted disk can expose another server's data.
            return Err(StartError::NotMounted { data_dir, mounted_at });
        }
        ensure_read_only_start(options, &dialect, &prepared.defaults, named.clone()).await?;
        let mut arguments = vec![joined("--defaults-file=", &options.defaults_file)];
        // The server requires --defaults-* arguments to come first.
        let (first, others): (Vec<_>, Vec<_>) =
            options.extra_args.iter().partition(|argument| argument.starts_with("--defaults-"));
        arguments.extend(first.into_iter().map(OsString::from));
        // Keep the reported data directory, which another program may have passed on the command line.
        let said = options.data_dir.as_deref().filter(|_| named.is_none());
        arguments.extend(said.map(|data_dir| joined("--datadir=", data_dir)));
        arguments.extend(applier_workers(&dialect, &prepared.defaults).map(OsString::from));
        arguments.extend(dependency_tracking(&dialect, &prepared.defaults).map(OsString::from));
        arguments.extend(prepared.safe.argument(&prepared.defaults).map(OsString::from));
        let translate_argument = |given: &String| {
            OsString::from(match dialect.flavor {
                Flavor::MariaDb => mariadb::translate_argument(given),
                Flavor::MySql if dialect.is_mysql57() => mysql57::translate_argument(given),
                Flavor::MySql => given,
            })
        };
        arguments.extend(others.into_iter().map(translate_argument));
        arguments.extend(forced_arguments(&dialect, &prepared.defaults).into_iter().map(OsString::from));
        let data_dir = named.or_else(|| options.data_dir.clone()).or_else(|| noted_folder(options));
        let persisted = data_dir.and_then(|folder| persisted::value(&folder, "gtid_mode"));
        arguments.extend(
            same_server_id_argument(&dialect, &prepared.defaults, persisted.as_deref()).map(OsString::from),
        );
        if dialect.is_mariadb() || dialect.is_mysql57() {
            let meta = options.meta_dir.clone();
            let noted = tokio::task::spawn_blocking(move || start_options(&meta)).await;
            let noted = noted.unwrap_or_else(|error| {
                Err(RewindError::Io {
                    doing: "read",
                    path: options.meta_dir.clone(),
                    source: io::Error::other(error),
                })
            });
            arguments.extend(noted?.into_iter().map(OsString::from));
        }
        arguments.extend(prepared.user.map(|user| format!("--user={user}").into()));
        let Prepared { out, err, log, safe, .. } = prepared;
        let mysqld = spawn(&options.mysqld, &arguments, out, err, log, &safe)?;
        note(options, &mysqld).await;
        Ok(mysqld)
    }
}

/// Ensures that neither `init_file` nor persisted variables make the server start writable (L5).
async fn ensure_read_only_start(
    options: &MysqldOptions,
    dialect: &Dialect,
    defaults: &Defaults,
    named: Option<PathBuf>,
) -> Result<(), StartError> {
    if let Some(path) = defaults.value("init_file").map(PathBuf::from)
        && std::fs::read_to_string(&path).is_ok_and(|text| opens(&text))
    {
        return Err(StartError::InitFile { path });
    }
    if !dialect.has_set_persist() {
        return Ok(());
    }
    let data_dir = match named.or_else(|| options.data_dir.clone()).or_else(|| noted_folder(options)) {
        Some(data_dir) => data_dir,
        None => built_in_data_dir(&options.mysqld).await?,
    };
    for corrected in persisted::correct(&data_dir)? {
        tracing::warn!(
            folder = %data_dir.display(),
            "{corrected} was persisted (SET PERSIST) and is corrected: a server starts read-only and without replication, and the agent \
             opens the primary"
        );
    }
    Ok(())
}

/// Returns whether the statements disable `read_only`.
fn opens(text: &str) -> bool {
    let plain = text.to_ascii_lowercase().replace([':', '\'', '"'], "");
    let joined = plain.split('=').map(str::trim).collect::<Vec<_>>().join("=");
    let is_off = |word: &str| {
        let value = word.strip_prefix("super_").unwrap_or(word).strip_prefix("read_only=");
        matches!(value, Some("0" | "off" | "false"))
    };
    joined.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '=')).any(is_off)
}

/// The program's default data directory.
async fn built_in_data_dir(program: &Path) -> Result<PathBuf, StartError> {
    let said = program_output(program, &["--no-defaults", "--verbose", "--help"]).await?;
    let line = said.lines().find_map(|line| line.strip_prefix("datadir "));
    let none = || StartError::Program {
        program: program.to_owned(),
        source: io::Error::other("it names no data folder; set datadir in its option file"),
    };
    line.map(|folder| PathBuf::from(folder.trim())).ok_or_else(none)
}

/// Checks for the system tables, without which the server exits with a misleading error. Returns true if the directory
/// is inaccessible.
pub(super) fn holds_data(data_dir: &Path) -> bool {
    let is_there = |name: &str| data_dir.join(name).try_exists().unwrap_or(true);
    is_there("mysql.ibd") || is_there("mysql")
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
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(out).stderr(err).process_group(0).kill_on_drop(false);
    NOT_INHERITED.iter().for_each(|name| {
        command.env_remove(name);
    });
    if std::env::var_os(NAMES.0).is_none() {
        command.env(NAMES.0, NAMES.1);
    }
    command.envs(safe.environment());
    let child = without_capabilities(move || command.spawn()).map_err(program_error)?;
    let pid = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
    let Some(pid) = pid else {
        return Err(program_error(io::Error::other("it exited immediately")));
    };
    // Open the pidfd before reaping begins, so that the PID cannot have been reused.
    let mut mysqld = Mysqld::hold(pid).map_err(program_error)?;
    safe.apply(pid);
    mysqld.reaped = Some(reap(child));
    mysqld.log = Some(log);
    Ok(mysqld)
}

/// The version that a mysqld program reports.
pub async fn mysqld_version(program: &Path) -> Result<ServerVersion, StartError> {
    version_of(program).await.map(|dialect| dialect.version)
}

pub async fn version_of(program: &Path) -> Result<Dialect, StartError> {
    let text = program_output(program, &["--no-defaults", "--version"]).await?;
    // "…/mysqld  Ver 9.7.4-1 for Linux on x86_64 ((Debian))", "mariadbd  Ver 10.11.14-MariaDB-log for Linux …"
    let version = text.split_once("Ver ").map(|(_, rest)| rest).unwrap_or_default();
    let version = version.split_ascii_whitespace().next().unwrap_or_default();
    Dialect::of(version)
        .map_err(|source| StartError::Version { program: program.to_owned(), source: source.into() })
}

/// Runs the program and returns its standard output. Empty output is an error.
async fn program_output(program: &Path, arguments: &[&str]) -> Result<String, StartError> {
    let program_error = |source| StartError::Program { program: program.to_owned(), source };
    let asked = Command::new(program).args(arguments).stdin(Stdio::null()).kill_on_drop(true).output();
    let output = match tokio::time::timeout(ANSWER_TIMEOUT, asked).await {
        Ok(output) => output.map_err(program_error)?,
        Err(_) => {
            let what = format!("{} does not answer", arguments.join(" "));
            return Err(program_error(io::Error::new(io::ErrorKind::TimedOut, what)));
        }
    };
    let text = String::from_utf8_lossy(&output.stdout);
    if text.trim().is_empty() {
        let said = String::from_utf8_lossy(&output.stderr);
        let said = said.lines().next().unwrap_or("it prints nothing").to_owned();
        return Err(program_error(io::Error::other(said)));
    }
    Ok(text.into_owned())
}

async fn prepare(options: &MysqldOptions) -> Result<Prepared, StartError> {
    let options = options.clone();
    let failed = StartError::Output {
        path: options.out_path(),
        source: io::Error::other("the worker thread is gone"),
    };
    tokio::task::spawn_blocking(move || prepare_blocking(&options)).await.unwrap_or(Err(failed))
}

fn prepare_blocking(options: &MysqldOptions) -> Result<Prepared, StartError> {
    let defaults = Defaults::of(options)
        .map_err(|source| StartError::DefaultsFile { path: options.defaults_file.clone(), source })?;
    let user = user(options, &defaults)?;
    let path = options.out_path();
    let output_error = |source| StartError::Output { path: path.clone(), source };
    let out = open_output(&path).map_err(output_error)?;
    let err = out.try_clone().map_err(output_error)?;
    let log = defaults.error_log().unwrap_or_else(|| path.clone());
    let length = std::fs::metadata(&log).map_or(0, |meta| meta.len());
    Ok(Prepared { defaults, user, out, err, log: (log, length), safe: SafeSection::of(options) })
}

/// Chooses mysqld's `--user`, which is possible and required only for root.
pub fn user(options: &MysqldOptions, defaults: &Defaults) -> Result<Option<String>, StartError> {
    if !rustix::process::geteuid().is_root() {
        return Ok(None);
    }
    if options.user.is_some() {
        return Ok(options.user.clone());
    }
    if defaults.value("user").is_some() {
        return Ok(None);
    }
    let owner = defaults.data_dir().and_then(|folder| std::fs::metadata(folder).ok()).map(|meta| meta.uid());
    match owner {
        Some(0) => Ok(Some("root".to_owned())),
        Some(uid) => Ok(Some(uid.to_string())),
        None => Err(StartError::NoUser { path: options.defaults_file.clone() }),
    }
}

fn open_output(path: &Path) -> io::Result<File> {
    if std::fs::metadata(path).is_ok_and(|meta| meta.len() > OUT_BYTES) {
        std::fs::rename(path, path.with_extension("out.1"))?;
    }
    OpenOptions::new().create(true).append(true).open(path)
}

/// Reaps the child whenever it ends, so that no zombie keeps its successor from starting.
fn reap(mut child: Child) -> watch::Receiver<Option<ExitStatus>> {
    let (tell, reaped) = watch::channel(None);
    tokio::spawn(async move {
        match child.wait().await {
            Ok(status) => drop(tell.send(Some(status))),
            Err(error) => tracing::warn!(%error, "cannot reap mysqld"),
        }
    });
    reaped
}

/// Records the process identity. A failure (a full disk) is not fatal, because the server can report its PID file.
async fn note(options: &MysqldOptions, mysqld: &Mysqld) {
    let record = ProcessRecord::of(mysqld.raw_pid(), mysqld.start_ticks());
    let path = options.record_path();
    let saved = tokio::task::spawn_blocking(move || record.save(&path)).await;
    if let Err(error) = saved.unwrap_or_else(|e| Err(io::Error::other(e))) {
        tracing::warn!(%error, path = %options.record_path().display(), "cannot record the process ID of mysqld");
    }
}

pub fn joined(prefix: &str, path: &Path) -> OsString {
    let mut argument = OsString::from(prefix);
    argument.push(path);
    argument
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_init_file_that_opens_the_server_is_known() {
        for (text, is_open) in [
            ("SET GLOBAL super_read_only = OFF;", true),
            ("set @@global.read_only:=0", true),
            ("SET GLOBAL read_only='OFF';", true),
            ("SET GLOBAL super_read_only = 1;\nSET GLOBAL max_connections = 0;", false),
            ("SET GLOBAL transaction_read_only = 0;", false),
            ("", false),
        ] {
            assert_eq!(opens(text), is_open, "{text}");
        }
    }
}
