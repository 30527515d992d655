//! Deletes expired backups and archive entries.

use super::{isolated, open};
use crate::io::Context;
use crate::storage::events::unix_ms;
use anyhow::Result;
use std::sync::Arc;
use xenon_api::EventKind;

/// Applies `backup.keep`, and logs the deletions. The last usable backup always stays.
pub(super) async fn apply(context: Arc<Context>) -> Result<()> {
    isolated(Box::pin(async move {
        let expired = open(&context).await?.expire(unix_ms(), context.config.backup.keep.ms).await?;
        if expired.backups + expired.entries > 0 {
            let text = format!(
                "{} backup(s) and {} archive entries expired (backup.keep)",
                expired.backups, expired.entries
            );
            context.events.push(EventKind::Job, text);
        }
        Ok(())
    }))
    .await
}
