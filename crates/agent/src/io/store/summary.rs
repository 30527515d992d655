//! Lists the store for the leader's status and schedule.

use super::{drill, isolated, open};
use crate::io::Context;
use anyhow::Result;
use std::sync::Arc;
use xenon_api::{LastBackup, RestorableWindow, StoreStatus};
use xenon_archive::Catalog;
use xenon_plan::backup_schedule::next_due;

pub(super) async fn read(context: Arc<Context>, history: String) -> Result<StoreStatus> {
    isolated(Box::pin(async move {
        let archive = open(&context).await?;
        let last_drill = archive.note(drill::NOTE).await?;
        Ok(StoreStatus { last_drill, ..summarize(&archive.catalog(&history).await?, &context.config.backup) })
    }))
    .await
}

fn summarize(catalog: &Catalog, config: &xenon_config::Backup) -> StoreStatus {
    let usable: Vec<_> = catalog.backups.iter().filter(|backup| catalog.is_usable(backup)).collect();
    let (last, windows) = (usable.last(), catalog.windows.iter());
    StoreStatus {
        history: catalog.history.id.clone(),
        windows: windows
            .map(|it| RestorableWindow { from_unix_ms: it.from_unix_ms, until_unix_ms: it.until_unix_ms })
            .collect(),
        current: catalog.is_current,
        backups: usable.len() as u64,
        gaps: catalog.gaps.len() as u64,
        last_backup: last.map(|it| LastBackup {
            id: it.id.clone(),
            unix_ms: it.info.unix_ms,
            bytes: it.bytes(),
        }),
        next_backup_unix_ms: last
            .filter(|_| catalog.is_current)
            .map(|it| next_due(it.info.unix_ms, config.every.ms, config.at.map(|at| at.ms))),
        ..StoreStatus::default()
    }
}
