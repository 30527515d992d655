//! Applies batches of transactions through the rescue channel, and verifies each batch.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use tokio::sync::watch;
use xenon_backup::{Scratch, StallWatch};
use xenon_mysql::{Applied, Control, RescueFiles};
use xenon_mysqld::Table;

use crate::applier::{Applier, Mode};
use crate::batch::{self, Batch, Builder};
use crate::error::{Result, blocking, io_error};
use crate::setup::{Adopted, Setup};
use crate::{Phase, Plan, Progress, RestoreError, Workspace};

pub(crate) const STATEMENT_TIMEOUT: Duration = Duration::from_secs(300);
/// The time for which the server may do no work. One `ALTER TABLE` can work for days.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(1800);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Applies the plan's transactions, and returns their number and the MEMORY tables that it has left empty. The next
/// batch is downloaded while one is applied.
pub(crate) async fn replay(
    plan: &Plan<'_>,
    server: &mut Scratch,
    setup: &mut Setup,
    workspace: &Workspace,
    progress: &watch::Sender<Progress>,
) -> Result<(u64, BTreeSet<Table>)> {
    let mut applier = Applier::new(server.mysql_client()).await?;
    progress.send_replace(Progress { phase: Phase::Replay, done: 0, total: batch::bytes_of(&plan.pieces) });
    let has_memory_tables = applier.has_memory_tables() || setup.may_restart(plan);
    let mut builder = Builder::new(plan, has_memory_tables, &workspace.logs());
    let server_id = setup.server_id;
    let mut ready = Vec::<Batch>::new();
    let mut applied = 0;
    // The last round only applies.
    for pieces in batch::split(&plan.pieces).into_iter().chain([&[][..]]) {
        let build = async {
            workspace.require_space(2 * batch::bytes_of(pieces)).await?;
            builder.build(plan, pieces).await
        };
        let apply = async {
            for batch in &ready {
                if batch.server_ids.contains(&server_id) {
                    return Err(RestoreError::Replay(format!(
                        "the random server_id {server_id} is in use; try again"
                    )));
                }
                if let Some(next) = &batch.setup
                    && Box::pin(setup.adopt(next, server)).await? == Adopted::ByRestart
                {
                    applier.on_restart(server.mysql_client()).await?;
                }
                applier.set_mode(batch.mode).await?;
                Box::pin(apply(batch, &applier.mariadb_filter, server, workspace)).await?;
                applied += batch.transactions;
                progress.send_modify(|progress| progress.done += batch.piece_bytes);
            }
            Ok(())
        };
        (ready, ()) = tokio::try_join!(Box::pin(build), apply)?;
    }
    plan.require_target(&builder.executed)?;
    // The mode also protects the sessions of `backup open`.
    applier.set_mode(Mode::ExternalTable).await?;
    Ok((applied, applier.ignored))
}

async fn apply(batch: &Batch, mariadb_filter: &str, server: &Scratch, workspace: &Workspace) -> Result {
    let files = control(server).await?.rescue_files(STATEMENT_TIMEOUT).await?;
    install(&batch.path, &files, server.data()).await?;
    // The server deletes the file once it is applied.
    let length = async || tokio::fs::metadata(files.file(1)).await.ok().map(|file| file.len());
    let written = length().await;
    control(server).await?.start_rescue_applier(&files, Some(mariadb_filter), STATEMENT_TIMEOUT).await?;
    if length().await.is_some_and(|bytes| Some(bytes) < written) {
        return Err(RestoreError::Replay(
            "the server truncated a relay log that it considers damaged".to_owned(),
        ));
    }
    let mut watch = StallWatch::new(server.mysqld(), STALL_TIMEOUT);
    while !is_applied(batch, server).await? {
        if let Some(error) = control(server).await?.rescue_error(STATEMENT_TIMEOUT).await? {
            return Err(RestoreError::Replay(worker_error(server).await.unwrap_or(error)));
        }
        if watch.is_stalled() {
            return Err(RestoreError::Replay("the server has done no work for half an hour".to_owned()));
        }
        workspace.require_space(0).await?;
    }
    let mut control = control(server).await?;
    if let Some(count) = control.rescued_count(STATEMENT_TIMEOUT).await?
        && count < batch.transactions
    {
        return Err(RestoreError::Replay(format!(
            "the server applied only {count} of {} transactions",
            batch.transactions
        )));
    }
    control.forget_rescue(STATEMENT_TIMEOUT).await?;
    Ok(())
}

async fn control(server: &Scratch) -> Result<Control> {
    Ok(server.mysql_client().control(STATEMENT_TIMEOUT).await?)
}

async fn is_applied(batch: &Batch, server: &Scratch) -> Result<bool> {
    match control(server).await?.wait_applied(&batch.executed, CHECK_INTERVAL).await {
        // The statement's own deadline is tight, and a server under this load can answer late.
        Err(xenon_plan::SqlError::Timeout { .. }) => Ok(false),
        outcome => Ok(outcome? == Applied::Applied),
    }
}

/// Returns the error number and transaction of a failed MySQL worker, which the channel's own message omits.
async fn worker_error(server: &Scratch) -> Option<String> {
    let sql = "SELECT CONCAT('error ', LAST_ERROR_NUMBER, ': ', LAST_ERROR_MESSAGE) AS Message \
         FROM performance_schema.replication_applier_status_by_worker WHERE LAST_ERROR_NUMBER <> 0 \
         ORDER BY LAST_ERROR_TIMESTAMP";
    let client = server.mysql_client();
    let sets =
        client.query_once("reading the applier's error", |_| sql.to_owned(), STATEMENT_TIMEOUT).await.ok()?;
    Some(xenon_mysql::link::redacted(sets.first()?.first()?, "Message"))
}

/// Makes `relay_log` the only file of the rescue channel.
async fn install(relay_log: &Path, files: &RescueFiles, data: &Path) -> Result {
    use std::os::unix::fs::MetadataExt;
    let (relay_log, files, data) = (relay_log.to_owned(), files.clone(), data.to_owned());
    blocking(move || {
        let install = || {
            std::fs::rename(&relay_log, files.file(1))?;
            std::fs::write(&files.index, files.list(1))?;
            let owner = data.metadata()?;
            [&files.file(1), &files.index]
                .iter()
                .try_for_each(|path| xenon_host::set_owner(path, owner.uid(), owner.gid()))
        };
        install().map_err(io_error(&data))
    })
    .await
}
