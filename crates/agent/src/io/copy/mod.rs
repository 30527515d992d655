//! W4: the disk and server operations of rebuilds and backups, one function per phase. The node decides when each runs.

mod clean;
mod compare;
mod disk_space;
mod logical;
mod stream;

pub(crate) use clean::{Dropped, clean};
pub(crate) use compare::{CompareRequest, compare, serve_checksums};
pub(crate) use disk_space::{outside_bytes, record_mount, room};
pub(crate) use stream::{
    ServeRequest, StreamCopyRequest, clean_up_sender, describe_for_streams, local_clone_obstacle, serve_copy,
    tools,
};

use crate::io::error_text;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use xenon_api::JobPhase;
use xenon_backup::{
    BackupPhase, CloneFrom, CloneLimits, CloneRequest, CopyError, CopyProgress, Donor, ExternalFiles, Layout,
    Scratch, ScratchOptions, Swap, SwapState, clone_data, physical_copy_obstacle, rebuild_dir,
    with_mysqld_stopped,
};
use xenon_gtid::GtidSet;
use xenon_mysql::{MysqlClient, PeerTls, Secret};
use xenon_mysqld::MysqldOptions;
use xenon_node::WorkProgress;
use xenon_plan::rebuild::{CopyMethod, SwapProgress};

/// How long a donor's server may take to list its tables.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The subdirectory of the work directory that holds the copy.
const COPY_DIR: &str = "data";
const SCRATCH_START_TIMEOUT: Duration = Duration::from_secs(180);
/// A small buffer pool is enough, because the scratch server only receives the copy.
const SCRATCH_MIB: u32 = 64;
/// Timeout for killing a running copy.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the donor's agent may take to measure its data.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(20);

/// How long this node's own server may take to report what data it has.
const FACTS_TIMEOUT: Duration = Duration::from_secs(5);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// The directories of a rebuild. Stored in its journal.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct CopyPaths {
    swap: Option<Swap>,
    /// A data directory existed, so the swap must leave old data behind.
    #[serde(default)]
    had_data: bool,
    /// The copy's GTID set, if its files do not record all of it. Absent in the journals of earlier versions.
    #[serde(default)]
    executed: GtidSet,
    /// The old data's tablespaces outside the data directory.
    #[serde(default)]
    external: ExternalFiles,
}

/// The parameters of a rebuild phase.
#[derive(Debug, Clone)]
pub(crate) struct CopyRequest {
    pub(crate) mysqld: MysqldOptions,
    /// An external supervisor restarts mysqld whenever it exits.
    pub(crate) started_elsewhere: bool,
    pub(crate) mysql_client: MysqlClient,
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) user: String,
    pub(crate) password: Secret,
    pub(crate) tls: PeerTls,
    pub(crate) throttle_mib_s: u32,
    pub(crate) places: CopyPaths,
    /// Part of the name under which the old data is kept.
    pub(crate) stamp: String,
    /// Set for a copy that is streamed between agents. `None` means CLONE.
    pub(crate) stream: Option<StreamCopyRequest>,
    /// W3: the transactions to quarantine. `None` keeps all of the old data.
    pub(crate) dropped: Option<Dropped>,
}

pub(crate) type ProgressSender = mpsc::Sender<WorkProgress>;

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, CopyError> + Send + 'static,
) -> Result<T, String> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result.map_err(error_text),
        Err(_) => Err("its worker thread has exited".to_owned()),
    }
}

pub(crate) async fn on_disk(places: &CopyPaths) -> SwapProgress {
    let Some(swap) = places.swap.clone() else { return SwapProgress::Unknown };
    let state = tokio::task::spawn_blocking(move || swap.state()).await;
    match state {
        Ok(SwapState::Before) => SwapProgress::Before,
        Ok(SwapState::Between) => SwapProgress::Between,
        Ok(SwapState::After) => SwapProgress::After,
        Err(_) => SwapProgress::Unknown,
    }
}

/// Copies the donor's data into the work directory. CLONE runs on the local server if it is usable (`own`), and
/// otherwise on a scratch server.
pub(crate) async fn copy(order: &CopyRequest, own: bool, progress_tx: &ProgressSender) -> Result<(), String> {
    if let Some(stream) = &order.stream {
        return stream::copy(order, stream, progress_tx).await;
    }
    let (layout, work) = rebuild_dir::open_empty(&order.mysqld).await.map_err(error_text)?;
    let to = work.path().join(COPY_DIR);
    if own && !layout.inside {
        return clone(order, &order.mysql_client, to, progress_tx).await;
    }
    let line =
        "this node's own mysqld cannot receive the copy: starting a temporary server instead".to_owned();
    let _ = progress_tx.send(WorkProgress::Line(line)).await;
    let options =
        ScratchOptions { mysqld: order.mysqld.clone(), work: work.clone(), buffer_pool_mib: SCRATCH_MIB };
    let scratch = Scratch::start_empty(&options, SCRATCH_START_TIMEOUT).await.map_err(error_text)?;
    let copied = match scratch.install_plugins_of(&donor_of(order)).await {
        Ok(()) => clone(order, scratch.mysql_client(), to, progress_tx).await,
        Err(error) => Err(error.to_string()),
    };
    scratch.kill().await.map_err(error_text)?;
    let cleared = work.clone();
    blocking(move || cleared.clear("scratch-data")).await?;
    copied
}

fn donor_of(order: &CopyRequest) -> Donor {
    Donor {
        host: order.host.clone(),
        port: order.port,
        user: order.user.clone(),
        password: order.password.clone(),
        tls: order.tls.clone(),
    }
}

async fn clone(
    order: &CopyRequest,
    mysql_client: &MysqlClient,
    to: PathBuf,
    progress_tx: &ProgressSender,
) -> Result<(), String> {
    let order = CloneRequest {
        from: CloneFrom::Donor(donor_of(order)),
        to,
        limits: CloneLimits {
            data_mib_per_s: order.throttle_mib_s,
            network_mib_per_s: order.throttle_mib_s,
            ..CloneLimits::default()
        },
    };
    let (progress, mut seen) = watch::channel(CopyProgress::default());
    let mut cloning =
        std::pin::pin!(clone_data(mysql_client, &order, &progress, std::future::pending::<()>()));
    loop {
        tokio::select! {
            cloned = &mut cloning => {
                let cloned = cloned.map_err(error_text)?;
                let done = cloned.progress.copied_bytes;
                let _ = progress_tx.send(WorkProgress::Bytes { done, total: done }).await;
                return Ok(());
            }
            Ok(()) = seen.changed() => {
                let now = seen.borrow_and_update().clone();
                let last_report = WorkProgress::Bytes { done: now.copied_bytes, total: now.estimate_bytes };
                let _ = progress_tx.send(last_report).await;
            }
        }
    }
}

/// Checks that the copy is complete, strips the donor's identity, sets the owner, syncs it, and plans the swap.
pub(crate) async fn verify(order: &CopyRequest, progress_tx: &ProgressSender) -> Result<CopyPaths, String> {
    // L5: mysqld is stopped next, and its supervisor will restart it immediately on the old data.
    if order.started_elsewhere
        && let Err(error) = order.mysql_client.persist_read_only_start(QUERY_TIMEOUT).await
    {
        tracing::warn!(%error, "super_read_only could not be persisted for this node's next start");
    }
    let executed = match &order.stream {
        Some(stream) => stream::finalize_copy(order, stream, progress_tx).await?,
        None => GtidSet::new(),
    };
    check_keys(&order.mysqld).await?;
    // A backup tool verifies the pages that it streams, and a logical copy writes new ones.
    let is_streamed = order.stream.is_some();
    let (options, stamp) = (order.mysqld.clone(), order.stamp.clone());
    let progress_tx = progress_tx.clone();
    blocking(move || {
        let layout = Layout::of(&options)?;
        let (like, had_data) = rebuild_dir::ownership_source(&layout);
        let copy = rebuild_dir::open(&layout)?.path().join(COPY_DIR);
        xenon_backup::check_complete(&copy)?;
        if !is_streamed {
            xenon_backup::check_table_pages(&copy)?;
        }
        xenon_backup::strip_identity(&copy)?;
        xenon_backup::copy_node_files(&layout.data, &copy)?;
        xenon_backup::Keyring::of(&options)?.copy_key_files(&copy)?;
        if had_data {
            xenon_backup::chown_like(&copy, &like)?;
        }
        xenon_backup::sync_all(&copy)?;
        let (external, others) = ExternalFiles::find(&options, &layout.data, &stamp)?;
        if let Some(file) = others.first() {
            let line = format!(
                "{} external tablespace(s) may belong to another server and stay in place, such as {}",
                others.len(),
                file.display()
            );
            let _ = progress_tx.blocking_send(WorkProgress::Line(line));
        }
        for file in external.kept() {
            let line = format!("an old tablespace will be kept as {}", file.display());
            let _ = progress_tx.blocking_send(WorkProgress::Line(line));
        }
        Ok(CopyPaths { swap: Some(Swap::plan(layout, &copy, &stamp)?), had_data, executed, external })
    })
    .await
}

/// Checks that this node's keyring decrypts the copy.
async fn check_keys(options: &MysqldOptions) -> Result<(), String> {
    let mysqld = options.clone();
    let (scratch, copy) = blocking(move || {
        let layout = Layout::of(&mysqld)?;
        let work = rebuild_dir::open(&layout)?;
        let copy = work.path().join(COPY_DIR);
        if layout.data.exists() {
            xenon_backup::chown_like(&copy, &layout.data)?;
        }
        Ok((ScratchOptions { mysqld, work, buffer_pool_mib: SCRATCH_MIB }, copy))
    })
    .await?;
    xenon_backup::check_keys(&scratch, &copy).await.map_err(error_text)
}

/// Moves the old data aside and the copy into its place.
pub(crate) async fn swap(order: &CopyRequest) -> Result<(), String> {
    let Some(swap) = order.places.swap.clone() else { return Err("no swap was planned".to_owned()) };
    let renewed = xenon_mysqld::renew_server_id(&order.mysqld, rand::random()).await;
    renewed.map_err(error_text)?;
    let order = order.clone();
    blocking(move || {
        let options = &order.mysqld;
        // An operator has forced the use of another disk, which is recorded once a server runs on it.
        if xenon_mysqld::disk_missing(options).is_some()
            && let Err(error) = xenon_mysqld::remove_mount_record(options)
        {
            tracing::warn!(%error, "cannot remove the record of the old data's disk");
        }
        replace(&order, &swap, || order.places.external.move_aside().and_then(|()| swap.forward()))
    })
    .await
}

/// Runs a swap while preventing an external supervisor from starting mysqld.
fn replace(
    order: &CopyRequest,
    swap: &Swap,
    work: impl Fn() -> Result<(), CopyError>,
) -> Result<(), CopyError> {
    if order.started_elsewhere {
        with_mysqld_stopped(swap.data(), &[swap.old(), swap.made()], work)
    } else {
        work()
    }
}

/// Rolls the swap back.
pub(crate) async fn put_back(order: &CopyRequest) -> Result<(), String> {
    let Some(swap) = order.places.swap.clone() else { return Ok(()) };
    let order = order.clone();
    blocking(move || {
        let had_data = order.places.had_data;
        // The `Before` state still needs the undo, because logs may already have been moved aside.
        if had_data && !swap.old().exists() && swap.state() == SwapState::After {
            // The data directory holds either the old data or the only data that is left.
            return Ok(());
        }
        replace(&order, &swap, || order.places.external.put_back().and_then(|()| swap.undo()))
    })
    .await
}

/// Kills an aborted copy and removes its files.
pub(crate) async fn abort_copy(order: &CopyRequest) -> Result<(), String> {
    if let Err(error) = order.mysql_client.kill_abandoned(KILL_TIMEOUT).await {
        tracing::debug!(%error, "the copy statement keeps running until mysqld stops or the agent next changes the server");
    }
    rebuild_dir::remove(&order.mysqld).await.map_err(error_text)
}

/// Returns the size of a data directory without its logs.
pub(crate) async fn data_bytes(data: &Path) -> Result<u64, String> {
    let data = data.to_owned();
    let sum = blocking(move || {
        let all = xenon_backup::dir_facts(&data)?.bytes_on_disk;
        Ok(all.saturating_sub(log_bytes(&data)))
    });
    tokio::time::timeout(MEASURE_TIMEOUT, sum).await.unwrap_or_else(|_| {
        Err(format!("its data could not be measured within {} s", MEASURE_TIMEOUT.as_secs()))
    })
}

/// Sums the binlogs and relay logs (`name.000001`) at the top of the data directory. Copies exclude them.
fn log_bytes(data: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(data) else { return 0 };
    let is_log = |path: &Path| {
        // Copies do include MariaDB's Aria logs.
        let is_engines = path.file_stem().is_some_and(|name| name == "aria_log");
        let number = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
        !is_engines && number.len() >= 6 && number.bytes().all(|byte| byte.is_ascii_digit())
    };
    let logs = entries.flatten().filter(|entry| is_log(&entry.path()));
    logs.filter_map(|entry| entry.metadata().ok()).map(|meta| meta.len()).sum()
}

/// Prepares a CLONE donor: checks that all tables can be copied, loads the plugin, and returns the data size.
pub(crate) async fn donor(mysql_client: &MysqlClient, data: &Path) -> Result<u64, String> {
    if mysql_client.is_mariadb(QUERY_TIMEOUT).await.map_err(error_text)? {
        return Err("its server is MariaDB, which has no CLONE".to_owned());
    }
    let obstacle = physical_copy_obstacle(mysql_client, CopyMethod::Clone, QUERY_TIMEOUT).await;
    obstacle.map_err(error_text)?.map_or(Ok(()), Err)?;
    let loaded = async { mysql_client.control(QUERY_TIMEOUT).await?.load_clone_plugin(QUERY_TIMEOUT).await };
    loaded.await.map_err(|error| format!("its server cannot be a donor: {error}"))?;
    data_bytes(data).await
}

/// The facts that decide whether a backup can be restored here.
#[derive(Debug)]
pub(crate) struct BackupFacts {
    pub(crate) data_bytes: u64,
    pub(crate) executed: GtidSet,
    pub(crate) wanted_bytes: u64,
    pub(crate) free_bytes: u64,
    /// A description of this node's existing data, if it has any.
    pub(crate) own_data: Option<String>,
    /// A description of the backup.
    pub(crate) line: String,
}

pub(crate) async fn backup_facts(order: &CopyRequest, backup: &Path) -> Result<BackupFacts, String> {
    let manifest = xenon_backup::read_backup(backup).await.map_err(error_text)?;
    manifest.suits(&order.mysqld.mysqld).await?;
    let room = room(&order.mysqld).await?;
    if backup.starts_with(&room.data) {
        return Err(format!("{} is inside the data directory that it is to replace", backup.display()));
    }
    let possible_loss = manifest
        .origin
        .possible_loss
        .as_ref()
        .map_or(String::new(), |possible_loss| format!(". When it was made: {possible_loss}"));
    let keys = match manifest.keys.as_slice() {
        [] => String::new(),
        keys => format!("; it needs the encryption key(s) {}", keys.join(", ")),
    };
    let line = format!(
        "the backup is of {}, {} {}, {} MiB in {} files, with {}{keys}{possible_loss}",
        manifest.origin.node,
        manifest.server,
        manifest.server_version,
        manifest.bytes >> 20,
        manifest.files.len(),
        xenon_plan::named(&manifest.gtid_executed)
    );
    Ok(BackupFacts {
        data_bytes: manifest.bytes,
        wanted_bytes: xenon_plan::rebuild::space_needed(manifest.bytes),
        free_bytes: room.free_bytes,
        own_data: own_data(&order.mysql_client, &room.data).await,
        executed: manifest.gtid_executed,
        line,
    })
}

/// Describes this node's existing data. A freshly initialized server has none.
async fn own_data(mysql_client: &MysqlClient, data: &Path) -> Option<String> {
    match mysql_client.facts(FACTS_TIMEOUT).await {
        Ok(facts) if facts.executed.is_empty() && facts.tables == 0 => None,
        Ok(facts) => Some(format!(
            "its server has {} table(s) and {} transaction(s)",
            facts.tables,
            facts.executed.count()
        )),
        Err(error) => {
            let entries = std::fs::read_dir(data).ok()?.next();
            entries.is_some().then(|| {
                format!(
                    "{} is not empty, and its server cannot be asked what is in it ({error})",
                    data.display()
                )
            })
        }
    }
}

/// Copies a backup into the work directory, verifying its checksums.
pub(crate) async fn copy_backup(
    order: &CopyRequest,
    backup: &Path,
    progress_tx: &ProgressSender,
) -> Result<(), String> {
    let (_, work) = rebuild_dir::open_empty(&order.mysqld).await.map_err(error_text)?;
    let manifest = xenon_backup::read_backup(backup).await.map_err(error_text)?;
    let (to, total) = (work.path().join(COPY_DIR), manifest.bytes);
    // Dropping this future drops the sender, which cancels the copy.
    let (_hold, cancel) = watch::channel(false);
    let (count, mut counted) = watch::channel(0_u64);
    let each = move |bytes| count.send_modify(|done| *done += bytes);
    let mut copying = std::pin::pin!(xenon_backup::copy_backup(backup, &manifest, &to, cancel, each));
    let mut last_report = tokio::time::Instant::now();
    loop {
        tokio::select! {
            copied = &mut copying => {
                copied.map_err(error_text)?;
                let _ = progress_tx.send(WorkProgress::Bytes { done: total, total }).await;
                let (backup, to) = (backup.join("data"), to.clone());
                // If the data directory is lost, only the backup shows the right owner.
                return blocking(move || xenon_backup::chown_like(&to, &backup)).await;
            }
            Ok(()) = counted.changed() => {
                let done = *counted.borrow_and_update();
                if last_report.elapsed() >= PROGRESS_INTERVAL {
                    last_report = tokio::time::Instant::now();
                    let _ = progress_tx.send(WorkProgress::Bytes { done, total }).await;
                }
            }
        }
    }
}

pub(crate) type BackupRequest = xenon_backup::BackupRequest;

/// Checks the preconditions of a backup and returns the data size.
pub(crate) async fn check_backup(order: &BackupRequest) -> Result<u64, String> {
    let room = xenon_backup::check_backup_target(order).await.map_err(error_text)?;
    Ok(room.data_bytes)
}

/// How a backup ended.
#[derive(Debug)]
pub(crate) enum BackupEnd {
    Done { bytes: u64, files: usize, executed: GtidSet },
    Cancelled,
    Failed(String),
}

fn job_phase(phase: BackupPhase) -> JobPhase {
    match phase {
        BackupPhase::Check => JobPhase::Check,
        BackupPhase::Copy => JobPhase::Copy,
        BackupPhase::Prove => JobPhase::TestStart,
        BackupPhase::Sum => JobPhase::Checksum,
        BackupPhase::Keep => JobPhase::Publish,
    }
}

/// The current phase of a backup, and its progress in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BackupProgressReport {
    pub(crate) phase: JobPhase,
    pub(crate) done: u64,
    pub(crate) total: u64,
}

/// Takes a backup. Dropping the future aborts it and leaves its files for [`clean_up_backup`].
pub(crate) async fn take_backup(
    order: &BackupRequest,
    cancel: watch::Receiver<bool>,
    progress_tx: mpsc::Sender<BackupProgressReport>,
) -> BackupEnd {
    let (progress, mut seen) = watch::channel(xenon_backup::BackupProgress::default());
    let mut taking = std::pin::pin!(xenon_backup::take_backup(order, &progress, cancel));
    let mut last_report = (tokio::time::Instant::now(), JobPhase::Check);
    loop {
        tokio::select! {
            taken = &mut taking => return match taken {
                Ok(manifest) => BackupEnd::Done {
                    bytes: manifest.bytes,
                    files: manifest.files.len(),
                    executed: manifest.gtid_executed,
                },
                Err(CopyError::Cancelled { .. }) => BackupEnd::Cancelled,
                Err(error) => BackupEnd::Failed(error.to_string()),
            },
            Ok(()) = seen.changed() => {
                let now = *seen.borrow_and_update();
                let at = BackupProgressReport { phase: job_phase(now.phase), done: now.done_bytes, total: now.total_bytes };
                if last_report.1 != at.phase || last_report.0.elapsed() >= PROGRESS_INTERVAL {
                    last_report = (tokio::time::Instant::now(), at.phase);
                    let _ = progress_tx.send(at).await;
                }
            }
        }
    }
}

/// Removes a killed agent's partial backup, after killing the statement that the agent left running.
pub(crate) async fn clean_up_backup(
    mysql_client: &MysqlClient,
    to: &Path,
    meta: &Path,
) -> Result<(), String> {
    // Opening a control connection kills such statements. A server that is down has none.
    if let Err(error) = mysql_client.control(FACTS_TIMEOUT).await {
        tracing::debug!(%error, "cannot check for statements left by a previous agent");
    }
    xenon_backup::abandon_backup(to, meta).await.map_err(error_text)
}
