//! Runs a scheduled restore drill, and records its result in the store for this and later leaders.

use super::{isolated, location, status_of};
use crate::io::Context;
use anyhow::Result;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;
use xenon_api::{DrillResult, EventKind};
use xenon_archive::Archive;
use xenon_node::Input;
use xenon_plan::HostError;
use xenon_restore::Workspace;

pub(super) const NOTE: &str = "last-drill";
/// The directory in which [`xenon_restore::drill`] works.
const WORK_DIR: &str = "xenon-drill";

pub(crate) async fn run(context: Arc<Context>, data_dir: Option<PathBuf>) {
    let result = isolated(Box::pin(drill_and_record(Arc::clone(&context), data_dir))).await;
    context.report(Input::DrillEnded(result.map_err(HostError::of))).await;
}

async fn drill_and_record(context: Arc<Context>, data_dir: Option<PathBuf>) -> Result<String> {
    let began = Instant::now();
    let archive = Archive::open_for_transfers(&location(&context)?).await?;
    let previous: Option<DrillResult> = archive.note(NOTE).await?;
    let passed_unix_ms =
        previous.and_then(|it| if it.error.is_none() { Some(it.unix_ms) } else { it.passed_unix_ms });
    let cluster = status_of(&context, &context.me).await?.cluster;
    let report = xenon_restore::drill(
        &archive,
        cluster,
        &context.mysqld_options(data_dir),
        context.config.backup_work_dir(),
    )
    .await;
    let result = DrillResult {
        node: context.me.to_string(),
        unix_ms: xenon_host::unix_ms(),
        passed_unix_ms: if report.is_ok() { None } else { passed_unix_ms },
        duration_ms: began.elapsed().as_millis() as u64,
        error: report.as_ref().err().map(|error| match context.config.backup.key_file {
            // A server's error can quote rows, and notes are not encrypted.
            Some(_) => "the cause is in that node's events".to_owned(),
            None => error.to_string(),
        }),
    };
    let recorded = archive.put_note(NOTE, &result).await;
    let report = report?;
    recorded?;
    Ok(format!(
        "backup {} and {} transaction(s) restored, {} table(s) checked, in {:.1} s",
        report.backup,
        report.transactions,
        report.tables,
        report.total.as_secs_f64()
    ))
}

/// Removes the server and the files of a drill that an earlier agent left.
pub(super) async fn remove_leftovers(context: Arc<Context>) {
    let parent = context.config.backup_work_dir().to_owned();
    let removed = isolated(async move {
        if parent.join(WORK_DIR).exists() {
            Workspace::create(&parent, WORK_DIR).await?.remove().await?;
        }
        Ok(())
    });
    if let Err(error) = removed.await {
        context.events.push(EventKind::Warning, format!("the files of an interrupted drill stay: {error}"));
    }
}
