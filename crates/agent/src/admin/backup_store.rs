//! `doctor`: checks that this node can use the backup store.

use crate::io::store::isolated;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;
use xenon_api::{Level, NodeStatus};
use xenon_archive::{Archive, ArchiveError, Location, Probed};
use xenon_config::Config;
use xenon_diagnosis::doctor::Findings;

const CHECK: &str = "backup-store";
const TIMEOUT: Duration = Duration::from_secs(8);

/// Returns the findings, and the store's ID if it is usable. Opening the store checks the key.
pub(super) async fn check(config: &Config, status: &NodeStatus) -> (Findings, Option<String>) {
    let is_member = status.cluster.is_some();
    let is_standby =
        status.site.as_ref().zip(status.sites.as_ref()).is_some_and(|(own, sites)| *own != sites.active);
    let mut found = Findings::default();
    let Some(location) = Location::configured(&config.backup).filter(|_| !config.raft.witness) else {
        return (found, None);
    };
    check_key(config, &mut found);
    let timed_out = |_| anyhow::bail!("the backup store did not answer within {} s", TIMEOUT.as_secs());
    let probe = isolated(Box::pin(async move {
        let archive = match Archive::open(&location).await {
            Err(error @ ArchiveError::NoStore(_)) if is_member => {
                // The leader could not initialize a location that refuses the probe.
                Archive::probe_location(&location).await?;
                Err(error)
            }
            opened => opened,
        }?;
        Ok((archive.id().to_owned(), archive.probe().await?))
    }));
    let probed = tokio::time::timeout(TIMEOUT, probe).await.unwrap_or_else(timed_out);
    match &probed {
        Ok((_, Probed { cannot_delete: None })) => {
            found.ok(CHECK, "the backup store is writable, and creates objects atomically");
        }
        Ok((_, Probed { cannot_delete: Some(error) })) => found.ok(
            CHECK,
            format!("the backup store is writable, but only xenoncli backup prune with other credentials can free space ({error})"),
        ),
        Err(error) if !is_member && matches!(error.downcast_ref(), Some(ArchiveError::NoStore(_))) => {
            found.ok(CHECK, "the backup location is reachable and empty; the first leader initializes it");
        }
        Err(error) if is_standby && matches!(error.downcast_ref(), Some(ArchiveError::NoStore(_))) => {
            found.ok(CHECK, "the backup location is writable and empty; it is initialized when this site becomes active");
        }
        Err(error) => found.add(
            CHECK,
            Level::Error,
            error.to_string(),
            "check backup.to, backup.key-file and the credentials; see docs/backups/store.md",
        ),
    }
    (found, probed.ok().map(|(id, _)| id))
}

fn check_key(config: &Config, found: &mut Findings) {
    const CHECK: &str = "backup-key";
    let backup = &config.backup;
    let is_bucket = backup.to.as_ref().is_some_and(|to| !to.starts_with('/'));
    match &backup.key_file {
        Some(file) if file.metadata().is_ok_and(|file| file.mode() & 0o004 != 0) => found.add(
            CHECK,
            Level::Warn,
            format!("every user of this host can read the key {}", file.display()),
            format!("chmod o-rwx {}", file.display()),
        ),
        None if is_bucket => found.add(
            CHECK,
            Level::Warn,
            "the backups are not encrypted, so everybody with access to the bucket can read the data",
            "set backup.key-file together with a new backup.to; see docs/backups/store.md",
        ),
        _ => {}
    }
}
