//! The copy of a backup without CLONE: the stream of a backup tool or of a logical copy, received on the same host.

use std::path::Path;

use tokio::sync::watch;
use xenon_dialect::{Dialect, ServerVersion};

use super::take::report_progress;
use crate::task::blocking;
use crate::{
    BackupPhase, BackupProgress, BackupReceiver, BackupRequest, BackupSender, BackupToolPaths, BackupTools,
    CopyError, CopyPosition, Export, Load, ScratchOptions, ServeRequest, StreamLimits, Tool, WorkDir,
    chown_like, clean_up_sender, find_backup_tools, memory_bytes, prepare_copy, read_position,
    remove_non_data_files,
};

const WHAT: &str = "making a backup";
/// The subdirectory of the agent's state directory for the tool's temporary files. Donor streams use another one.
const DIR: &str = "stream-backup";

/// Finds the local backup tool and checks that it matches the server's release series.
pub(super) async fn matching_tools(
    places: &BackupToolPaths,
    server: &str,
) -> Result<BackupTools, crate::ToolError> {
    let is_57 = Dialect::of(server).is_ok_and(|dialect| dialect.is_mysql57());
    let tool = if is_57 { Tool::Xtrabackup } else { Tool::Mariabackup };
    let tools = find_backup_tools(tool, places).await?;
    let series = |text: &str| ServerVersion::parse(text).map(ServerVersion::series);
    if series(&tools.version) == if is_57 { Some((2, 4)) } else { series(server) } {
        return Ok(tools);
    }
    let package = if is_57 { "XtraBackup 2.4" } else { "mariadb-backup of the server's series" };
    let BackupTools { program, version, .. } = tools;
    Err(crate::ToolError::OtherSeries { program, version, server: server.to_owned(), package })
}

/// Streams a backup into `to`, prepares it, and returns its position. Dropping the future kills the tools.
pub(super) async fn copy_with_tool(
    request: &BackupRequest,
    version: &str,
    data_dir: &Path,
    (work, to): (&WorkDir, &Path),
    (progress, estimate): (&watch::Sender<BackupProgress>, u64),
) -> Result<CopyPosition, CopyError> {
    let tools = &matching_tools(&request.stream.places, version)
        .await
        .map_err(|error| CopyError::impossible(WHAT, error.to_string()))?;
    let meta = request.mysqld.meta_dir.clone();
    let own = blocking(move || WorkDir::open(&meta, DIR, &meta)).await?;
    let limits = StreamLimits::default();
    let serve = ServeRequest {
        mysql_client: request.mysql_client.clone(),
        mysqld: request.mysqld.clone(),
        data_dir: data_dir.to_owned(),
        parent: own.path().to_owned(),
        parallel: request.stream.parallel,
        iops: request.stream.iops,
        throttle_mib_s: request.throttle_mib_per_s,
    };
    let mut sender = BackupSender::start(tools, &serve, limits).await?;
    let mut receiver = BackupReceiver::start(tools, to, work.path(), limits)?;
    let mut done = 0;
    while let Some(chunk) = sender.next().await? {
        done += chunk.len() as u64;
        receiver.write(&chunk).await?;
        report_progress(progress, BackupPhase::Copy, done, estimate.max(done));
    }
    sender.finish().await?;
    receiver.finish().await?;
    clean_up_stream(&request.mysqld.meta_dir).await?;
    let (mysqld, copy) = (request.mysqld.clone(), to.to_owned());
    blocking(move || crate::Keyring::of(&mysqld)?.configure_prepare(&copy)).await?;
    prepare_copy(tools, to, work.path(), memory_bytes(&request.stream.memory)?, limits).await?;
    let (copy, like) = (to.to_owned(), data_dir.to_owned());
    blocking(move || {
        let position = read_position(&copy)?;
        remove_non_data_files(&copy)?;
        chown_like(&copy, &like)?;
        Ok(position)
    })
    .await
}

/// Loads a logical copy of the server into `to`.
pub(super) async fn copy_logically(
    request: &BackupRequest,
    scratch: &ScratchOptions,
    to: &Path,
    (progress, estimate): (&watch::Sender<BackupProgress>, u64),
    notes: &mut Vec<String>,
) -> Result<CopyPosition, CopyError> {
    let mut load = Load::start(scratch, to).await?;
    let mut export = Export::start(&request.mysql_client, request.throttle_mib_per_s).await?;
    let mut done = 0;
    while let Some(chunk) = export.next().await? {
        done += chunk.len() as u64;
        load.write(chunk).await?;
        report_progress(progress, BackupPhase::Copy, done, estimate.max(done));
    }
    notes.extend(load.finish().await?);
    Ok(CopyPosition::of_logical_copy(to))
}

/// Kills the tool of a streamed backup, and removes its files from the agent's state directory.
pub(super) async fn clean_up_stream(meta: &Path) -> Result<(), CopyError> {
    let parent = meta.to_owned();
    let Some(own) = blocking(move || Ok(WorkDir::find(&parent, DIR))).await? else { return Ok(()) };
    clean_up_sender(own.path()).await?;
    blocking(move || own.remove()).await
}
