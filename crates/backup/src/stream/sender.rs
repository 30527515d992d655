//! The donor's side of a streamed copy: runs the backup tool under guard, and appends the inventory to its output.

use std::path::PathBuf;
use std::time::Duration;

use xenon_dialect::ServerVersion;
use xenon_mysql::MysqlClient;
use xenon_mysql::link::{Purpose, until};
use xenon_mysqld::MysqldOptions;

use super::inventory::{self, Inventory};
use super::stall_guard::StallGuard;
use super::throttle::Throttle;
use super::tool_output::{ToolOutput, work_dir};
use super::xa_guard::{XaGuard, XaRisk};
use crate::task::blocking;
use crate::{BackupTools, CopyError, StreamError, StreamLimits, Tool, kill_tools_of};

/// Time for a statement before the tool starts. The recipient waits for the first byte meanwhile.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(20);

/// The source server and settings of a streamed backup.
#[derive(Debug, Clone)]
pub struct ServeRequest {
    /// The source server. The tool uses this client's login.
    pub mysql_client: MysqlClient,
    /// The server's program and options.
    pub mysqld: MysqldOptions,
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

/// A backup that is being made. Dropping it ends the tool and its session.
#[derive(Debug)]
pub struct BackupSender {
    output: ToolOutput,
    /// `None` once the tool has ended.
    watch: Option<Watch>,
    throttle: Throttle,
    tools: BackupTools,
    mysql_client: MysqlClient,
    dir: PathBuf,
    bytes: u64,
    limits: StreamLimits,
}

/// The donor's checks while the tool runs.
#[derive(Debug)]
struct Watch {
    before: Inventory,
    stall_guard: StallGuard,
    xa_guard: Option<XaGuard>,
}

impl BackupSender {
    /// Starts the tool. Its own failures surface in later calls.
    pub async fn start(
        tools: &BackupTools,
        request: &ServeRequest,
        limits: StreamLimits,
    ) -> Result<Self, StreamError> {
        let client = &request.mysql_client;
        let dir = work_dir(&request.parent);
        let before = Box::pin(Inventory::of_server(client)).await?;
        if tools.tool == Tool::Mariabackup {
            Box::pin(checkpoint(client)).await;
        }
        let xa_guard = match XaRisk::of(tools) {
            Some(risk) => Some(Box::pin(XaGuard::start(client, risk)).await?),
            None => None,
        };
        let locks_ddl = needs_ddl_lock(tools) && Box::pin(has_backup_locks(client)).await;
        let stall_guard = Box::pin(StallGuard::start(client, dir.clone())).await.map_err(CopyError::from)?;
        Ok(Self {
            output: ToolOutput::of_backup(tools, request, locks_ddl, limits).await?,
            watch: Some(Watch { before, stall_guard, xa_guard }),
            throttle: Throttle::new(request.throttle_mib_s),
            tools: tools.clone(),
            mysql_client: client.clone(),
            dir,
            bytes: 0,
            limits,
        })
    }

    /// Returns the next bytes, or `None` at the end of a successful backup. The caller must then call
    /// [`BackupSender::finish`].
    ///
    /// # Errors
    /// The tool has failed, hangs or has stalled clients, or XA statements have run that it cannot copy.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, StreamError> {
        let mut chunk = Box::pin(self.next_of_tool()).await?;
        if chunk.is_none() {
            chunk = self.output.next().await?;
        }
        let bytes = chunk.as_ref().map_or(0, Vec::len);
        self.throttle.on_sent(bytes);
        self.bytes += bytes as u64;
        Ok(chunk)
    }

    /// Returns the tool's next bytes. After the last ones, the inventory becomes the output.
    async fn next_of_tool(&mut self) -> Result<Option<Vec<u8>>, StreamError> {
        let Some(watch) = &mut self.watch else { return Ok(None) };
        // The tool holds its lock until it has written all tables without transactions.
        self.throttle.wait(watch.stall_guard.until_anyone_waits()).await;
        if let Some(guard) = &mut watch.xa_guard {
            guard.check_if_due().await?;
        }
        let ended = match self.output.next().await {
            Ok(Some(chunk)) => return Ok(Some(chunk)),
            ended => ended.map_err(|error| watch.stall_guard.explain(error)),
        };
        let Some(Watch { before, stall_guard, xa_guard }) = self.watch.take() else { return ended };
        stall_guard.finish().await;
        ended?;
        if let Some(guard) = xa_guard {
            guard.finish().await?;
        }
        let inventory = before.lasting_until(&Inventory::of_server(&self.mysql_client).await?);
        let dir = self.dir.clone();
        blocking(move || inventory.write(&dir)).await?;
        self.output = ToolOutput::of_file(&self.tools, &self.dir, inventory::FILE, self.limits)?;
        Ok(None)
    }

    /// Ends the tool's remaining processes, and returns the number of bytes streamed.
    pub async fn finish(self) -> Result<u64, StreamError> {
        kill_tools_of(&self.dir).await?;
        Ok(self.bytes)
    }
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

/// XtraBackup 2.4 aborts if an index is built during the copy, unless DDL is locked. `--lock-ddl-per-table` is no
/// substitute for backup locks: it skips the global read lock that keeps the GTID position consistent with the data.
fn needs_ddl_lock(tools: &BackupTools) -> bool {
    let version = ServerVersion::parse(&tools.version).map(|it| (it.major, it.minor, it.patch));
    matches!(version, Some((2, 4, 8..)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_xtrabackup_2_4_needs_the_ddl_lock() {
        for (version, needs_lock) in [("2.4.29", true), ("2.4.7", false), ("8.0.35-30", false)] {
            let tools = BackupTools {
                tool: Tool::Xtrabackup,
                program: PathBuf::new(),
                unpacker: PathBuf::new(),
                version: version.to_owned(),
                guard: None,
            };
            assert_eq!(needs_ddl_lock(&tools), needs_lock, "{version}");
        }
    }
}
