//! The copy of a backup without CLONE: the stream of a backup tool or of a logical copy, received on the same host.

use std::path::Path;

use tokio::sync::watch;
use xenon_dialect::{Dialect, ServerVersion};

use super::take::tell;
use crate::task::blocking;
use crate::{
    BackupPhase, BackupProgress, BackupReceiver, BackupRequest, BackupSender, BackupToolPaths, BackupTools,
    CopyError, CopyPosition, Export, Load, ScratchOptions, ServeRequest, StreamLimits, Tool, WorkFolder,
    find_backup_tools, forget_given, memory_bytes, own_like, prepare_copy, read_position, tidy_copy,
};

const WHAT: &str = "making a backup";
/// The subdirectory of the agent's state directory for the tool's temporary files. Donor streams use another one.
const FOLDER: &str = "stream-backup";

/// Finds the local backup tool and checks that it matches the server's release series.
pub(super) async fn kit(places: &BackupToolPaths, server: &str) -> Result<BackupTools, String> {
    let is_57 = Dialect::of(server).is_ok_and(|dialect| dialect.is_mysql57());
    let tool = if is_57 { Tool::Xtrabackup } else { Tool::Mariabackup };
    let kit = find_backup_tools(tool, places).await?;
    let series = |text: &str| ServerVersion::parse(text).map(ServerVersion::series);
    if series(&kit.version) == if is_57 { Some((2, 4)) } else { series(server) } {
        return Ok(kit);
    }
    if is_57 {
        let why = format!(
            "{} is {}, and the server is {server}: install XtraBackup 2.4",
            kit.program.display(),
            kit.version
        );
        return Err(why);
    }
    let why = format!(
        "{} is {}, and the server is {server}: install mariadb-backup of the server's series",
        kit.program.display(),
        kit.version
    );
    Err(why)
}

/// Streams a backup into `to`, prepares it, and returns its position. Dropping the future kills the tools.
pub(super) async fn copy_itself(
    order: &BackupRequest,
    version: &str,
    data_dir: &Path,
    (work, to): (&WorkFolder, &Path),
    (progress, estimate): (&watch::Sender<BackupProgress>, u64),
) -> Result<CopyPosition, CopyError> {
    let kit = &kit(&order.stream.places, version).await.map_err(|why| CopyError::impossible(WHAT, why))?;
    let meta = order.mysqld.meta_dir.clone();
    let own = blocking(move || WorkFolder::open(&meta, FOLDER, &meta)).await?;
    let limits = StreamLimits::default();
    let serve = ServeRequest {
        mysql_client: order.mysql_client.clone(),
        defaults_file: order.mysqld.defaults_file.clone(),
        data_dir: data_dir.to_owned(),
        parent: own.path().to_owned(),
        parallel: order.stream.parallel,
        iops: order.stream.iops,
        throttle_mib_s: order.throttle_mib_per_s,
    };
    let mut give = BackupSender::start(kit, &serve, limits).await?;
    let mut take = BackupReceiver::start(kit, to, work.path(), limits)?;
    let mut done = 0;
    while let Some(piece) = give.next().await? {
        done += piece.len() as u64;
        take.write(&piece).await?;
        tell(progress, BackupPhase::Copy, done, estimate.max(done));
    }
    give.finish().await?;
    take.finish().await?;
    forget_stream(&order.mysqld.meta_dir).await?;
    let (mysqld, copy) = (order.mysqld.clone(), to.to_owned());
    blocking(move || crate::Keyring::of(&mysqld)?.configure_prepare(&copy)).await?;
    prepare_copy(kit, to, work.path(), memory_bytes(&order.stream.memory)?, limits).await?;
    let (copy, like) = (to.to_owned(), data_dir.to_owned());
    blocking(move || {
        let position = read_position(&copy)?;
        tidy_copy(&copy)?;
        own_like(&copy, &like)?;
        Ok(position)
    })
    .await
}

/// Loads a logical copy of the server into `to`.
pub(super) async fn copy_logically(
    order: &BackupRequest,
    scratch: &ScratchOptions,
    to: &Path,
    (progress, estimate): (&watch::Sender<BackupProgress>, u64),
) -> Result<CopyPosition, CopyError> {
    let mut load = Load::start(scratch, to).await?;
    let mut export = Export::start(&order.mysql_client, order.throttle_mib_per_s).await?;
    let mut done = 0;
    while let Some(piece) = export.next().await? {
        done += piece.len() as u64;
        load.write(piece).await?;
        tell(progress, BackupPhase::Copy, done, estimate.max(done));
    }
    load.finish().await?;
    Ok(CopyPosition::of_logical_copy(to))
}

/// Kills the tool of a streamed backup, and removes its files from the agent's state directory.
pub(super) async fn forget_stream(meta: &Path) -> Result<(), CopyError> {
    let parent = meta.to_owned();
    let Some(own) = blocking(move || Ok(WorkFolder::find(&parent, FOLDER))).await? else { return Ok(()) };
    forget_given(own.path()).await?;
    blocking(move || own.remove()).await
}
