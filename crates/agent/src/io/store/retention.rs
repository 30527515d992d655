//! A6: deletes this cluster's expired backups and archive entries.

use super::{isolated, member_statuses, open, status_of};
use crate::io::Context;
use anyhow::{Context as _, Result};
use std::sync::Arc;
use xenon_api::{EventKind, NodeStatus};
use xenon_election::NodeId;
use xenon_plan::store::{Disagreement, agreed_keep_ms};

/// Returns the members' common `backup.keep`.
pub(super) fn agreed(statuses: &[(NodeId, Result<Box<NodeStatus>>)]) -> Result<u64, Disagreement> {
    let keep_ms = |status: &NodeStatus| status.archive.as_ref().and_then(|archive| archive.keep_ms);
    let answers = statuses.iter().filter_map(|(id, status)| Some((id, status.as_ref().ok()?)));
    // A member without a store has no opinion, and deletes nothing.
    let (answers, without_store): (Vec<_>, Vec<_>) =
        answers.partition(|(_, status)| status.archive.is_some());
    let answers: Vec<_> = answers.into_iter().map(|(id, status)| (id.to_string(), keep_ms(status))).collect();
    agreed_keep_ms(&answers, statuses.len() - without_store.len())
}

/// Applies `backup.keep` if the members agree on it, and logs the deletions. The last usable backup always stays.
pub(super) async fn apply(context: Arc<Context>) -> Result<()> {
    let own = status_of(&context, &context.me).await?;
    let cluster = own.cluster.context("this node belongs to no cluster")?;
    let keep_ms = match agreed(&member_statuses(&context, &own).await) {
        Ok(keep_ms) => keep_ms,
        Err(why) => {
            context.events.push(EventKind::Job, format!("no expired backup is deleted: {why}"));
            return Ok(());
        }
    };
    isolated(Box::pin(async move {
        let archive = open(&context).await?;
        let text = match archive.expire(cluster, xenon_host::unix_ms(), keep_ms).await {
            Ok(expired) if expired.backups + expired.entries == 0 => return Ok(()),
            Ok(expired) => {
                format!(
                    "{} backup(s) and {} archive entries expired (backup.keep)",
                    expired.backups, expired.entries
                )
            }
            Err(_) if archive.probe().await.is_ok_and(|probed| probed.cannot_delete.is_some()) => {
                "the agents may not delete expired backups; run xenoncli backup prune with other credentials"
                    .to_owned()
            }
            Err(error) => return Err(error.into()),
        };
        context.events.push(EventKind::Job, text);
        Ok(())
    }))
    .await
}
