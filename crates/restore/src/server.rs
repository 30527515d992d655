//! A temporary server with the data of a restored point.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use xenon_backup::{
    Manifest, Scratch, ScratchOptions, chown_to_server, files_outside, read_backup, reseal_backup,
};
use xenon_mysql::MysqlClient;
use xenon_mysqld::{Defaults, MysqldOptions, run_as_user};
use xenon_plan::primary_tasks::EventState;

use crate::error::{Result, blocking, io_error};
use crate::replay::{STATEMENT_TIMEOUT, replay};
use crate::{Phase, Plan, Progress, RestoreError, Workspace};

const START_TIMEOUT: Duration = Duration::from_secs(1800);
const STOP_TIMEOUT: Duration = Duration::from_secs(1800);
/// The buffer pool stays small, because a production server may share the host.
const BUFFER_POOL_MIB: u32 = 256;

/// A running server that accepts only local connections. Removing its [`Workspace`] ends it.
#[derive(Debug)]
pub struct RestoredServer {
    scratch: Scratch,
    backup: PathBuf,
    manifest: Manifest,
    /// The server's socket.
    pub socket: PathBuf,
    /// An option file with which clients log in.
    pub client_file: PathBuf,
    /// The number of replayed transactions.
    pub transactions: u64,
    /// The duration of the replay, including the download of its pieces.
    pub replay: Duration,
}

impl RestoredServer {
    /// Downloads the plan's backup, starts a server on it, and replays the transactions up to the target.
    pub async fn start(
        plan: &Plan<'_>,
        mysqld: &MysqldOptions,
        workspace: &Workspace,
        progress: &watch::Sender<Progress>,
    ) -> Result<Self> {
        let mysqld = with_user(mysqld.clone()).await?;
        let options = ScratchOptions {
            mysqld: mysqld.clone(),
            work: workspace.dir.clone(),
            buffer_pool_mib: BUFFER_POOL_MIB,
        };
        let (socket, backup) = (options.socket()?, workspace.backup());
        let total = plan.backup.bytes();
        workspace.require_space(total).await?;
        let report = |done| _ = progress.send_replace(Progress { phase: Phase::Download, done, total });
        Box::pin(plan.timeline.archive.download_backup(&plan.backup, &backup, &report)).await?;
        let manifest = read_backup(&backup).await?;
        manifest.suits(&mysqld.mysqld).await.map_err(RestoreError::Incompatible)?;

        progress.send_replace(Progress { phase: Phase::Start, done: 0, total: 0 });
        let work = workspace.dir.path().to_owned();
        blocking(move || {
            chown_to_server(&mysqld, &work, &work, false).map_err(|error| RestoreError::Copy(error.into()))
        })
        .await?;
        let (data, server_id) = (backup.join("data"), rand::random_range(1 << 31..u32::MAX));
        let scratch =
            Box::pin(Scratch::start_for_replay(&options, &data, server_id, rand::random(), START_TIMEOUT))
                .await?;

        let begun = Instant::now();
        let transactions = Box::pin(replay(plan, &scratch, server_id, workspace, progress)).await?;
        let replay = begun.elapsed();
        let facts = scratch.facts(STATEMENT_TIMEOUT).await?;
        plan.require_target(&facts.executed)?;
        let manifest = Manifest {
            gtid_executed: plan.executed.clone(),
            tables: facts.tables,
            server_version: facts.version,
            ..manifest
        };
        Ok(Self {
            scratch,
            backup,
            manifest,
            socket,
            client_file: options.client_file(),
            transactions,
            replay,
        })
    }

    /// Returns a client with all privileges.
    pub fn client(&self) -> &MysqlClient {
        self.scratch.mysql_client()
    }

    /// Returns once the server has exited.
    pub async fn exited(&self) {
        while self.scratch.mysqld().gone(STOP_TIMEOUT).await.is_err() && self.scratch.mysqld().is_alive() {}
    }

    /// Returns the XIDs of the XA transactions that were prepared but not finished at the restored point.
    pub async fn prepared_xa(&self) -> Result<Vec<String>> {
        Ok(self.client().prepared_xa(STATEMENT_TIMEOUT).await?.into_iter().collect())
    }

    /// Returns the scheduled events that replication has disabled, as `schema.name`.
    pub async fn disabled_events(&self) -> Result<Vec<String>> {
        let events = self.client().server_activity(STATEMENT_TIMEOUT).await?.events.into_iter();
        let disabled = events.filter(|event| event.state == EventState::ReplicaSide);
        Ok(disabled.map(|event| format!("{}.{}", event.schema, event.name)).collect())
    }

    /// Shuts the server down, and makes [`Workspace::backup`] an ordinary backup of the restored point.
    pub async fn into_backup(self) -> Result {
        if let Some(file) = files_outside(self.client(), STATEMENT_TIMEOUT).await?.first() {
            return Err(RestoreError::Replay(format!("it created {file} outside the data directory")));
        }
        self.scratch.remove_replay_account(STATEMENT_TIMEOUT).await?;
        self.scratch.stop(STOP_TIMEOUT).await?;
        Ok(reseal_backup(&self.backup, self.manifest).await?)
    }
}

/// Chooses the server's user on a host where root has neither a configured user nor a data directory to go by.
async fn with_user(mut mysqld: MysqldOptions) -> Result<MysqldOptions> {
    blocking(move || {
        let defaults = Defaults::of(&mysqld).map_err(io_error(&mysqld.defaults_file))?;
        if run_as_user(&mysqld, &defaults).is_err() {
            mysqld.user = Some("root".to_owned());
        }
        Ok(mysqld)
    })
    .await
}
