//! The donor's side of a streamed copy: runs the backup tool and reads its output in chunks.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::process::ChildStdout;
use tokio::time::{Instant, sleep, timeout};
use xenon_dialect::ServerVersion;
use xenon_mysql::MysqlClient;
use xenon_mysql::link::{Purpose, until};

use super::child::{ToolCommand, ToolProcess, option};
use super::option_file::OptionFile;
use super::xa_guard::XaGuard;
use crate::task::blocking;
use crate::{BackupTools, StreamError, StreamLimits, Tool, WorkDir, kill_tools_of};

const CHUNK_BYTES: usize = 64 << 10;
/// One unit of xtrabackup's `--throttle` is one chunk of this size per second.
const CHUNK_MIB: u32 = 10;
/// Time for a statement before the tool starts. The recipient waits for the first byte meanwhile.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(20);

/// The source server and settings of a streamed backup.
#[derive(Debug, Clone)]
pub struct ServeRequest {
    /// The source server. The tool uses this client's login.
    pub mysql_client: MysqlClient,
    /// The server's own option file.
    pub defaults_file: PathBuf,
    /// The server's data directory.
    pub data_dir: PathBuf,
    /// A directory of the agent's own, in which the program keeps its temporary files.
    pub parent: PathBuf,
    /// Threads that copy (`backup.backup-parallel`); 0 is taken for 1.
    pub parallel: u32,
    /// `backup.backup-iops-limits`, in the tool's own unit; 0 means unlimited.
    pub iops: u64,
    /// The bandwidth limit; 0 means unlimited.
    pub throttle_mib_s: u32,
}

/// A backup that is being made. Dropping it ends the program, and removes the file with the password.
#[derive(Debug)]
pub struct BackupSender {
    running: ToolProcess,
    stdout: ChildStdout,
    dir: PathBuf,
    bytes: u64,
    began: Instant,
    mib_s: u32,
    limits: StreamLimits,
    xa_guard: Option<XaGuard>,
    _login: OptionFile,
}

impl BackupSender {
    /// Kills any tool of a previous agent and starts a new one. The tool's own failures surface in later calls.
    pub async fn start(
        tools: &BackupTools,
        request: &ServeRequest,
        limits: StreamLimits,
    ) -> Result<Self, StreamError> {
        let dir = work_dir(&request.parent);
        kill_tools_of(&dir).await?;
        let (parent, server) = (request.parent.clone(), request.defaults_file.clone());
        let password = request.mysql_client.passwords().likeliest();
        let secret_to_redact = password.clone();
        let login = blocking(move || {
            let work = WorkDir::open(&parent, DIR, &parent)?;
            work.clear(TARGET)?;
            Ok(OptionFile::write(work.path(), &server, &password))
        })
        .await??;
        let mut arguments = arguments(tools.tool, request, login.path(), &dir.join(TARGET));
        let mut xa_guard = None;
        match tools.tool {
            Tool::Mariabackup => {
                checkpoint(&request.mysql_client).await;
                xa_guard = Some(Box::pin(XaGuard::start(&request.mysql_client)).await?);
            }
            Tool::Xtrabackup => {
                let has_backup_locks =
                    tools.version.starts_with("2.") && has_backup_locks(&request.mysql_client).await;
                arguments
                    .extend(xtrabackup_flags(&tools.version, has_backup_locks).into_iter().map(Into::into));
            }
        }
        let start = ToolCommand {
            program: &tools.program,
            arguments,
            stdin: Stdio::null(),
            stdout: Stdio::piped(),
            job_dir: &dir,
            secret_to_redact: Some(secret_to_redact),
        };
        let mut running = ToolProcess::start(tools, start)?;
        let Some(stdout) = running.child.stdout.take() else {
            let source = std::io::Error::other("it has no standard output");
            return Err(StreamError::Run { program: tools.program.clone(), source });
        };
        let (began, mib_s) = (Instant::now(), request.throttle_mib_s);
        Ok(Self { running, stdout, dir, bytes: 0, began, mib_s, limits, xa_guard, _login: login })
    }

    /// Returns the next bytes, or `None` at the end of the output, after which the caller must call
    /// [`BackupSender::finish`]. A timeout kills the tool.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, StreamError> {
        sleep(self.throttle_delay()).await;
        if let Some(guard) = &mut self.xa_guard {
            Box::pin(guard.check_if_due()).await?;
        }
        let mut chunk = vec![0; CHUNK_BYTES];
        match timeout(self.limits.idle, self.stdout.read(&mut chunk)).await {
            Ok(Ok(0)) => Ok(None),
            Ok(Ok(read)) => {
                chunk.truncate(read);
                self.bytes += read as u64;
                Ok(Some(chunk))
            }
            Ok(Err(source)) => {
                let (program, output) = (self.running.name(), self.running.output());
                Err(StreamError::Pipe { doing: "read from", program, source, output })
            }
            Err(_) => Err(self.running.kill_stalled("has written no data", self.limits.idle)),
        }
    }

    /// Returns the delay needed to stay within the bandwidth limit.
    fn throttle_delay(&self) -> Duration {
        if self.mib_s == 0 {
            return Duration::ZERO;
        }
        let per_s = u64::from(self.mib_s) << 20;
        let due = Duration::from_millis(self.bytes.saturating_mul(1000).checked_div(per_s).unwrap_or(0));
        due.saturating_sub(self.began.elapsed())
    }

    /// Confirms that the tool completed the backup, and returns the number of bytes streamed.
    ///
    /// # Errors
    /// The program has ended with an error, does not say that it is done, or does not end. A MariaDB replica has
    /// applied an XA statement meanwhile.
    pub async fn finish(mut self) -> Result<u64, StreamError> {
        self.running.wait_for_success(self.limits.exit_timeout, true).await?;
        if let Some(guard) = self.xa_guard.take() {
            Box::pin(guard.finish()).await?;
        }
        let (bytes, dir) = (self.bytes, self.dir.clone());
        drop(self);
        kill_tools_of(&dir).await?;
        Ok(bytes)
    }
}

/// The sender's subdirectory of the agent's state directory.
const DIR: &str = "stream-give";
/// The program's `--target-dir` in it.
const TARGET: &str = "target";

/// Kills the tool and removes the password file that a crashed agent has left below `parent`.
pub async fn clean_up_sender(parent: &Path) -> Result<(), StreamError> {
    let found = parent.to_owned();
    let Some(work) = blocking(move || Ok(WorkDir::find(&found, DIR))).await? else { return Ok(()) };
    kill_tools_of(work.path()).await?;
    Ok(blocking(move || work.remove()).await?)
}

fn work_dir(parent: &Path) -> PathBuf {
    parent.join(DIR)
}

/// Builds the tool's arguments. `--defaults-file` must come first, and later arguments override the file.
fn arguments(tool: Tool, request: &ServeRequest, login: &Path, target: &Path) -> Vec<std::ffi::OsString> {
    let at = request.mysql_client.options();
    let mut all = vec![option("defaults-file", login)];
    all.extend(["--backup".into(), "--stream=xbstream".into()]);
    all.push(option("target-dir", target));
    all.push(option("datadir", &request.data_dir));
    all.push(option("user", &at.user));
    match &at.socket {
        Some(socket) if socket.exists() => all.push(option("socket", socket)),
        _ => {
            all.push(option("host", &at.host));
            all.push(option("port", at.port.to_string()));
        }
    }
    if tool == Tool::Mariabackup {
        // Since 11.4 the tool verifies the certificate even over the socket. The server is local.
        all.push(option("ssl-verify-server-cert", "0"));
    }
    all.push(option("parallel", request.parallel.clamp(1, 64).to_string()));
    if let Some(throttle) = throttle(tool, request.iops, request.throttle_mib_s) {
        all.push(option("throttle", throttle.to_string()));
    }
    all
}

/// Moves earlier DDL out of the redo log that mariadb-backup reads.
///
/// InnoDB logs the creation of a file first, and logs no deletion if the creation fails. `SET gtid_slave_pos` creates a
/// file, too. After a second attempt the log has two tablespace IDs for one file, so the tool streams that file twice
/// and mbstream fails with "File exists" until the next checkpoint. The tool's own
/// `--innodb-log-checkpoint-now` chooses the starting point before it waits for the checkpoint.
async fn checkpoint(client: &MysqlClient) {
    let written = async {
        let until = until(STATEMENT_TIMEOUT);
        let mut link = client.open(Purpose::Reading, until).await?;
        link.run("writing a checkpoint", "SET GLOBAL innodb_log_checkpoint_now = ON", until).await
    };
    // Older servers lack the variable, and most copies succeed without a checkpoint.
    if let Err(error) = written.await {
        tracing::info!(%error, "the copy starts from the previous checkpoint");
    }
}

/// Returns whether the server has Percona's `LOCK TABLES FOR BACKUP`. The tool reports an unreachable server itself.
async fn has_backup_locks(client: &MysqlClient) -> bool {
    let query = "SHOW GLOBAL VARIABLES WHERE Variable_name = 'have_backup_locks' AND Value = 'YES'";
    client
        .query("looking for backup locks", query, STATEMENT_TIMEOUT)
        .await
        .is_ok_and(|rows| !rows.is_empty())
}

/// Returns the flags that depend on the version of XtraBackup.
///
/// Version 2.4 aborts if an index is built during the copy, unless DDL is locked. `--lock-ddl-per-table` is no
/// substitute for backup locks: it skips the global read lock that keeps the GTID position consistent with the data.
fn xtrabackup_flags(version: &str, has_backup_locks: bool) -> Vec<&'static str> {
    let version = ServerVersion::parse(version).map(|it| (it.major, it.minor, it.patch));
    let mut flags = Vec::new();
    // These series contact Percona by default.
    if matches!(version, Some((2, ..) | (8, 0, _))) {
        flags.push("--no-version-check");
    }
    if has_backup_locks && matches!(version, Some((2, 4, 8..))) {
        flags.push("--lock-ddl");
    }
    flags
}

/// Returns the tool's `--throttle`, which only limits read-ahead. [`BackupSender::next`] enforces the exact bandwidth.
fn throttle(tool: Tool, iops: u64, mib_s: u32) -> Option<u64> {
    let by_speed = match (tool, mib_s) {
        (Tool::Xtrabackup, 1..) => Some(u64::from(mib_s.div_ceil(CHUNK_MIB))),
        _ => None,
    };
    // The tools store this value in an `int`.
    let by_iops = (iops > 0).then(|| iops.min(1_000_000_000));
    by_speed.into_iter().chain(by_iops).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xtrabackup_stays_offline_and_locks_ddl_where_that_is_safe() {
        assert_eq!(xtrabackup_flags("2.4.29", true), ["--no-version-check", "--lock-ddl"]);
        for (version, has_backup_locks) in [("2.4.29", false), ("2.4.7", true), ("8.0.35-30", true)] {
            assert_eq!(xtrabackup_flags(version, has_backup_locks), ["--no-version-check"], "{version}");
        }
    }

    #[test]
    fn throttle_is_in_chunks() {
        assert_eq!(throttle(Tool::Xtrabackup, 100_000, 0), Some(100_000));
        assert_eq!(throttle(Tool::Xtrabackup, 100_000, 1), Some(1));
        assert_eq!(throttle(Tool::Xtrabackup, 100_000, 25), Some(3));
        assert_eq!(throttle(Tool::Xtrabackup, 2, 1000), Some(2));
        assert_eq!(throttle(Tool::Mariabackup, 0, 25), None);
    }
}
