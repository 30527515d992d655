//! Checks the backup stores before empty nodes form a cluster. Nodes that have all lost their volumes look like new ones.

use super::{application, restore};
use crate::io::Context;
use crate::io::store::{isolated, status_of};
use anyhow::{Context as _, Result, bail, ensure};
use std::sync::Arc;
use std::time::Duration;
use xenon_api::{JobKind, JobState};
use xenon_archive::{Archive, ArchiveError, History, Location};
use xenon_config::Bootstrap;
use xenon_plan::HostError;
use xenon_plan::store::{Founding, OwnStore, RestorePoint};

const STORE_TIMEOUT: Duration = Duration::from_secs(7);

/// Returns whether this node may found a cluster of new, empty members, and starts the restore of
/// `bootstrap.restore-from` or creates the application's database if that is due. The error says what the node is waiting for.
pub(crate) async fn prepare_founder(context: &Arc<Context>) -> Result<(), HostError> {
    prepare(context).await.map_err(HostError::of)
}

async fn prepare(context: &Arc<Context>) -> Result<()> {
    if let Some(login) = &context.config.bootstrap.import_from {
        bail!(Box::pin(crate::import::start_from_file(context, login)).await);
    }
    let from = context.config.bootstrap.restore_from.as_deref();
    if from.is_some() && has_restored(context).await? {
        return Ok(());
    }
    let url = context.config.backup.to.as_deref().unwrap_or_default();
    match Founding::decide(own_store(context).await, from.is_some()) {
        Founding::Empty => Box::pin(application::create(context)).await,
        Founding::Restore => bail!(restore::advance(context, from.unwrap_or_default())),
        Founding::StoreIsUsed => bail!(
            "all members are empty, but backup.to holds the data of an earlier cluster. To restore it, set \
             bootstrap.restore-from to {url}. To start afresh, set backup.to to an unused location. Then restart the agents"
        ),
        Founding::PointIsSuperseded(history) => bail!(
            "all members are empty, and the configuration selects a point from before history {history}, which a \
             restored cluster has archived since. To restore the newest data, remove bootstrap.restore-until and \
             bootstrap.restore-history. To return to the old point, set backup.to to an unused location. Then restart \
             the agents"
        ),
        Founding::StoreIsUnreadable(error) => bail!(
            "all members are empty, and backup.to may hold the data of an earlier cluster, but cannot be read: {error}. \
             Make {url} accessible, or change backup.to and restart the agents"
        ),
    }
}

/// Returns whether this node has restored a cluster without databases. Fails while a job is running.
async fn has_restored(context: &Context) -> Result<bool> {
    let status = status_of(context, &context.me).await?;
    let Some(job) = status.job else { return Ok(false) };
    ensure!(!job.is_active(), "{} is {}", context.me, job.sentence());
    Ok((job.kind, job.state) == (JobKind::Restore, JobState::Done) && !status.mysql.executed.is_empty())
}

async fn own_store(context: &Context) -> OwnStore {
    let Some(location) = Location::configured(&context.config.backup) else { return OwnStore::Unused };
    let bootstrap = context.config.bootstrap.clone();
    let from = bootstrap.restore_from.as_deref();
    let is_source = from.is_some_and(|from| from.trim_end_matches('/') == location.url.trim_end_matches('/'));
    if is_source && bootstrap.restore_until.is_none() && bootstrap.restore_history.is_none() {
        return OwnStore::RestoreSource;
    }
    let state = isolated(Box::pin(async move {
        let archive = match Archive::open(&location).await {
            Err(ArchiveError::NoStore(_)) => return Ok(OwnStore::Unused),
            archive => archive?,
        };
        let histories = archive.histories().await?;
        if !is_source {
            return Ok(if histories.is_empty() { OwnStore::Unused } else { OwnStore::Used });
        }
        let point = restore_point(&bootstrap, &archive, &histories).await?;
        Ok(point.map_or(OwnStore::RestoreSource, |point| OwnStore::restored_at(point, &histories)))
    }));
    let state = tokio::time::timeout(STORE_TIMEOUT, state).await.context("it does not answer").flatten();
    state.unwrap_or_else(|error| OwnStore::Unreadable(error.to_string()))
}

/// Returns `None` for an invalid time or an unknown history, which the restore itself reports.
async fn restore_point(
    bootstrap: &Bootstrap,
    archive: &Archive,
    histories: &[History],
) -> Result<Option<RestorePoint>> {
    if let Some(until) = &bootstrap.restore_until {
        let time = xenon_duration::parse_instant(until).ok();
        let unix_ms = time.map(|time| u64::try_from(time.timestamp().as_millisecond()).unwrap_or(0));
        return Ok(unix_ms.map(RestorePoint::Time));
    }
    let Some(history) = histories.iter().find(|it| Some(&it.id) == bootstrap.restore_history.as_ref()) else {
        return Ok(None);
    };
    Ok(Some(RestorePoint::EndOfHistory(archive.end_of(history).await?.complete_until_ms)))
}
