//! Checks the backup stores before empty nodes form a cluster. Nodes that have all lost their volumes look like new ones.

use super::restore;
use crate::io::Context;
use crate::io::store::{isolated, status_of};
use anyhow::{Context as _, Result, bail, ensure};
use std::sync::Arc;
use std::time::Duration;
use xenon_api::{JobKind, JobState};
use xenon_archive::{Archive, ArchiveError, Location};

const STORE_TIMEOUT: Duration = Duration::from_secs(7);

/// Returns whether this node may found a cluster of new, empty members, and starts the restore of
/// `bootstrap.restore-from` if that is due. The error says what the node is waiting for.
pub(crate) async fn prepare_founder(context: &Arc<Context>) -> Result<(), String> {
    prepare(context).await.map_err(|error| error.to_string())
}

async fn prepare(context: &Arc<Context>) -> Result<()> {
    let Some(from) = &context.config.bootstrap.restore_from else {
        return require_unused_store(context).await;
    };
    let status = status_of(context, &context.me).await?;
    if let Some(job) = status.job {
        ensure!(!job.is_active(), "{} is {}", context.me, job.sentence());
        // The restored cluster had no databases.
        if (job.kind, job.state) == (JobKind::Restore, JobState::Done) && !status.mysql.executed.is_empty() {
            return Ok(());
        }
    }
    // A cluster that was once created from another store has newer data in its own.
    let to = context.config.backup.to.as_deref();
    if to.is_some_and(|to| to.trim_end_matches('/') != from.trim_end_matches('/')) {
        require_unused_store(context).await?;
    }
    bail!(restore::advance(context, from))
}

async fn require_unused_store(context: &Context) -> Result<()> {
    let Some(location) = Location::configured(&context.config.backup) else { return Ok(()) };
    let url = location.url.clone();
    let has_history = isolated(Box::pin(async move {
        match Archive::open(&location).await {
            Err(ArchiveError::NoStore(_)) => Ok(false),
            archive => Ok(!archive?.histories().await?.is_empty()),
        }
    }));
    match tokio::time::timeout(STORE_TIMEOUT, has_history).await.context("it does not answer").flatten() {
        Ok(false) => Ok(()),
        Ok(true) => bail!(
            "all members are empty, but backup.to holds the data of an earlier cluster. To restore it, set \
             bootstrap.restore-from to {url}. To start afresh, set backup.to to an unused location. Then restart the agents"
        ),
        Err(error) => bail!(
            "all members are empty, and backup.to may hold the data of an earlier cluster, but cannot be read: {error}. \
             Make {url} accessible, or change backup.to and restart the agents"
        ),
    }
}
