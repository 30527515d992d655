//! Checks the backup stores before empty nodes form a cluster. Nodes that have all lost their volumes look like new ones.

use super::{application, restore};
use crate::io::Context;
use crate::io::store::{isolated, status_of};
use anyhow::{Context as _, Result, bail, ensure};
use std::sync::Arc;
use std::time::Duration;
use xenon_api::{JobKind, JobState};
use xenon_archive::{Archive, ArchiveError, Location};
use xenon_plan::HostError;
use xenon_plan::store::{Founding, OwnStore};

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
    let from = context.config.bootstrap.restore_from.as_deref();
    if from.is_some_and(|from| from.trim_end_matches('/') == location.url.trim_end_matches('/')) {
        return OwnStore::RestoreSource;
    }
    let has_history = isolated(Box::pin(async move {
        match Archive::open(&location).await {
            Err(ArchiveError::NoStore(_)) => Ok(false),
            archive => Ok(!archive?.histories().await?.is_empty()),
        }
    }));
    match tokio::time::timeout(STORE_TIMEOUT, has_history).await.context("it does not answer").flatten() {
        Ok(false) => OwnStore::Unused,
        Ok(true) => OwnStore::Used,
        Err(error) => OwnStore::Unreadable(error.to_string()),
    }
}
