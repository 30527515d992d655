//! Lists the store for the leader's status and schedule.

use super::{drill, isolated, open};
use crate::io::Context;
use anyhow::Result;
use std::sync::Arc;
use xenon_api::{LastBackup, RestorableWindow, StoreStatus};
use xenon_archive::{Audit, Catalog};
use xenon_plan::backup_schedule::backup_due;

/// Returns the summary, and the audit for the next call.
pub(super) async fn read(
    context: Arc<Context>,
    history: String,
    mut audit: Audit,
) -> Result<(StoreStatus, Audit)> {
    isolated(Box::pin(async move {
        let archive = open(&context).await?;
        let last_drill = archive.note(drill::NOTE).await?;
        let catalog = archive.audited_catalog(&history, &mut audit).await?;
        Ok((StoreStatus { last_drill, ..summarize(&catalog, &context.config.backup) }, audit))
    }))
    .await
}

fn summarize(catalog: &Catalog, config: &xenon_config::Backup) -> StoreStatus {
    let last = catalog.usable_backups().next_back();
    let windows = catalog.windows.iter();
    StoreStatus {
        history: catalog.history.id.clone(),
        windows: windows
            .map(|it| RestorableWindow { from_unix_ms: it.from_unix_ms, until_unix_ms: it.until_unix_ms })
            .collect(),
        current: catalog.is_current,
        backups: catalog.usable_backups().count() as u64,
        gaps: catalog.gaps.len() as u64,
        last_backup: last.map(|it| LastBackup {
            id: it.id.clone(),
            unix_ms: it.info.unix_ms,
            bytes: it.bytes,
        }),
        next_backup_unix_ms: backup_due(catalog, config.every.ms, config.at.map(|at| at.ms)),
        follows_upgrade: catalog.history.follows_upgrade,
        ..StoreStatus::default()
    }
}
