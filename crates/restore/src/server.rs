//! A temporary server with the data of a restored point.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use xenon_archive::ArchiveError;
use xenon_backup::{
    CopyError, Manifest, Scratch, ScratchOptions, ServerRecord, chown_to_server, files_outside, read_backup,
    reseal_backup,
};
use xenon_mysql::{Administrator, MysqlClient, MysqlClientOptions};
use xenon_mysqld::{Defaults, MysqldOptions, run_as_user};

use crate::error::{Result, blocking, io_error};
use crate::replay::{STATEMENT_TIMEOUT, replay};
use crate::setup::Setup;
use crate::{Phase, Plan, Progress, RestoreError, Workspace};

const STOP_TIMEOUT: Duration = Duration::from_secs(1800);
/// The buffer pool stays small, because a production server may share the host.
const BUFFER_POOL_MIB: u32 = 256;
const NO_RECORD: &str = "the backup does not record its server's settings, so the restore assumes this host's time zone \
     and option file";

/// The local program and the resources of a temporary server.
#[derive(Debug, Clone)]
pub struct ServerOptions {
    /// The program, and the options that locate its installation and its keyring.
    pub mysqld: MysqldOptions,
    /// The size of the buffer pool, if the host has memory to spare.
    pub buffer_pool_mib: Option<u32>,
}

impl From<MysqldOptions> for ServerOptions {
    fn from(mysqld: MysqldOptions) -> Self {
        Self { mysqld, buffer_pool_mib: None }
    }
}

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
    /// The scheduled events that wait for `ALTER EVENT … ENABLE`, as `schema.name`.
    pub disabled_events: Vec<String>,
    /// The source's settings that this host's options do not choose, as `name=value`.
    pub missing_settings: Vec<String>,
    /// Descriptions of what the restore has assumed or left out.
    pub notes: Vec<String>,
}

impl RestoredServer {
    /// Downloads the plan's backup, starts a server on it, and replays the transactions up to the target. If the backup
    /// is damaged, the plan changes to an older one.
    pub async fn start(
        plan: &mut Plan<'_>,
        server: &ServerOptions,
        workspace: &Workspace,
        progress: &watch::Sender<Progress>,
    ) -> Result<Self> {
        let mysqld = with_user(server.mysqld.clone()).await?;
        let buffer_pool_mib = server.buffer_pool_mib.unwrap_or(BUFFER_POOL_MIB);
        let options = ScratchOptions::new(mysqld.clone(), workspace.dir.clone(), buffer_pool_mib);
        let socket = options.socket()?;
        let client_file = options.client_file();
        let backup = workspace.backup();
        let earlier_notes = plan.notes.len();
        let manifest = Box::pin(download(plan, workspace, progress)).await?;
        let mut notes = [&plan.notes[earlier_notes..], &manifest.notes].concat();
        let of_host = ServerRecord::of_node(&mysqld).await?;
        if manifest.server_record.is_none() {
            notes.push(NO_RECORD.to_owned());
        }
        manifest
            .suits(&mysqld.mysqld)
            .await
            .map_err(|error| RestoreError::Incompatible(error.to_string()))?;

        progress.send_replace(Progress { phase: Phase::Start, done: 0, total: 0 });
        let work = workspace.dir.path().to_owned();
        blocking(move || {
            chown_to_server(&mysqld, &work, &work, false).map_err(|error| RestoreError::Copy(error.into()))
        })
        .await?;
        let record = manifest.server_record.clone().unwrap_or_else(|| of_host.clone());
        let (mut scratch, mut setup) =
            Box::pin(Setup::start(options, record, &of_host, plan, &backup.join("data"))).await?;

        let begun = Instant::now();
        let replayed = Box::pin(replay(plan, &mut scratch, &mut setup, workspace, progress)).await;
        let (transactions, memory_tables) = replayed.map_err(|error| setup.explain(error))?;
        let replay = begun.elapsed();
        notes.extend(setup.missing_libraries());
        let record = Box::pin(setup.finish(plan, scratch.mysql_client())).await?;
        let missing_settings = record.settings_missing_from(&of_host);
        let facts = scratch.facts(STATEMENT_TIMEOUT).await?;
        plan.require_target(&facts.executed)?;
        if !memory_tables.is_empty() {
            let names = memory_tables.iter().map(|(schema, name)| format!("{schema}.{name}"));
            notes.push(format!(
                "the rows of MEMORY tables are not restored: {}",
                xenon_plan::brief_list(names, 20)
            ));
        }
        let disabled_events = scratch.disable_events().await?;
        let manifest = Manifest {
            enabled_events: Some(Vec::new()),
            gtid_executed: plan.executed.clone(),
            tables: facts.tables,
            server_version: facts.version,
            server_record: manifest.server_record.is_some().then_some(record),
            ..manifest
        };
        Ok(Self {
            scratch,
            backup,
            manifest,
            socket,
            client_file,
            transactions,
            replay,
            disabled_events,
            missing_settings,
            notes,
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

    /// Gives the agent's account its configured password, if that has changed since the restored point. Returns whether
    /// it had.
    pub async fn admit(&self, agent: Administrator) -> Result<bool> {
        let login = MysqlClientOptions {
            user: agent.user.clone(),
            password: agent.password.clone(),
            ..self.client().options().clone()
        };
        // An account without a password may log in by its socket's owner, and must not be opened to everybody.
        if agent.password.is_empty() || MysqlClient::new(login).probe(STATEMENT_TIMEOUT).await.is_ok() {
            return Ok(false);
        }
        self.client().set_administrators(&[agent], STATEMENT_TIMEOUT).await?;
        Ok(true)
    }

    pub(crate) fn scratch(&self) -> &Scratch {
        &self.scratch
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

/// Downloads the plan's backup, or else the next older one, and returns its manifest.
async fn download(
    plan: &mut Plan<'_>,
    workspace: &Workspace,
    progress: &watch::Sender<Progress>,
) -> Result<Manifest> {
    let dir = workspace.backup();
    loop {
        let total = plan.backup.bytes;
        workspace.require_space(total).await?;
        let report = |done| _ = progress.send_replace(Progress { phase: Phase::Download, done, total });
        let error = match Box::pin(plan.timeline.archive.download_backup(&plan.backup, &dir, &report)).await {
            Ok(()) => match read_backup(&dir).await {
                Err(error @ CopyError::Incomplete { .. }) => error.into(),
                manifest => return Ok(manifest?),
            },
            Err(error @ ArchiveError::Local(_)) => return Err(error.into()),
            Err(error) => error.into(),
        };
        plan.fall_back(error, &workspace.logs()).await?;
        let work = workspace.dir.clone();
        blocking(move || Ok(work.clear("backup")?)).await?;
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
