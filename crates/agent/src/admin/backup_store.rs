//! `doctor`: checks that this node can use the backup store.

use super::checks::Findings;
use crate::io::store::isolated;
use std::time::Duration;
use xenon_api::Level;
use xenon_archive::{Archive, ArchiveError, Location};
use xenon_config::Config;

const CHECK: &str = "backup-store";
const TIMEOUT: Duration = Duration::from_secs(6);

/// Returns the findings, and the store's ID if it is usable. Opening the store checks the key.
pub(super) async fn check(config: &Config, is_member: bool) -> (Findings, Option<String>) {
    let mut found = Findings::default();
    let Some(location) = Location::configured(&config.backup).filter(|_| !config.raft.witness) else {
        return (found, None);
    };
    let probe = isolated(Box::pin(async move {
        let archive = Archive::open(&location).await?;
        archive.probe().await?;
        Ok(archive.id().to_owned())
    }));
    let timed_out = |_| anyhow::bail!("the backup store did not answer within {} s", TIMEOUT.as_secs());
    let id = tokio::time::timeout(TIMEOUT, probe).await.unwrap_or_else(timed_out);
    match &id {
        Ok(_) => found.ok(CHECK, "the backup store is writable, and creates objects atomically"),
        Err(error) if !is_member && matches!(error.downcast_ref(), Some(ArchiveError::NoStore(_))) => {
            found.ok(CHECK, "the backup location is reachable and empty; the first leader initializes it");
        }
        Err(error) => found.add(
            CHECK,
            Level::Error,
            error.to_string(),
            "check backup.to, backup.key-file and the credentials; see docs/backup-store.md",
        ),
    }
    (found, id.ok())
}
