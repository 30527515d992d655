//! The phases in which a restore from a backup directory differs from a rebuild.

use super::{
    COPY_DIR, CopyRequest, FACTS_TIMEOUT, JobError, ProgressSender, Result, SCRATCH_MIB, blocking, room,
    runner,
};
use std::path::Path;
use tokio::sync::watch;
use xenon_backup::{ScratchOptions, rebuild_dir};
use xenon_gtid::GtidSet;
use xenon_mysql::MysqlClient;
use xenon_node::WorkProgress;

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

pub(crate) async fn backup_facts(order: &CopyRequest, backup: &Path) -> Result<BackupFacts> {
    let manifest = xenon_backup::read_backup(backup).await?;
    manifest.suits(&order.mysqld.mysqld).await.map_err(JobError::unsuitable)?;
    let room = room(&order.mysqld).await?;
    if backup.starts_with(&room.data) {
        return Err(JobError::BackupInsideData(backup.to_owned()));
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
            facts.executed.count_beyond(&Default::default())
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
pub(crate) async fn copy_backup(order: &CopyRequest, backup: &Path, progress_tx: &ProgressSender) -> Result {
    let (_, work) = rebuild_dir::open_empty(&order.mysqld).await?;
    let manifest = xenon_backup::read_backup(backup).await?;
    let (to, total) = (work.path().join(COPY_DIR), manifest.bytes);
    // Dropping this future drops the sender, which cancels the copy.
    let (_hold, cancel) = watch::channel(false);
    let (count, counted) = watch::channel(0_u64);
    let each = move |bytes| count.send_modify(|done| *done += bytes);
    let copying = xenon_backup::copy_backup(backup, &manifest, &to, cancel, each);
    runner::sample(copying, counted, progress_tx, |done| WorkProgress::Bytes { done: *done, total }).await?;
    let _ = progress_tx.send(WorkProgress::Bytes { done: total, total }).await;
    let original = backup.join("data");
    let copy = to.clone();
    // If the data directory is lost, only the backup shows the right owner.
    blocking(move || xenon_backup::chown_like(&copy, &original)).await?;
    Box::pin(disable_events(order, &manifest, work, &to, progress_tx)).await
}

/// Keeps the events of a primary's backup from running as soon as the restored node opens.
async fn disable_events(
    order: &CopyRequest,
    manifest: &xenon_backup::Manifest,
    work: xenon_backup::WorkDir,
    copy: &Path,
    progress_tx: &ProgressSender,
) -> Result {
    if manifest.enabled_events.as_ref().is_some_and(Vec::is_empty) {
        return Ok(());
    }
    let mut options = ScratchOptions::new(order.mysqld.clone(), work, SCRATCH_MIB);
    options.record.clone_from(&manifest.server_record);
    for event in xenon_backup::disable_events_in(&options, copy, rand::random()).await? {
        let line =
            format!("the event {event} is disabled as on a replica; to run it: ALTER EVENT {event} ENABLE");
        let _ = progress_tx.send(WorkProgress::Line(line)).await;
    }
    Ok(())
}
