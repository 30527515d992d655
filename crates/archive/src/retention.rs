//! Deletes what [`expiries`] selects. An interrupted run is completed by the next one.

use crate::Archive;
use crate::backup::{damage_name, record_name};
use crate::error::Result;
use crate::history::history_name;
use xenon_gtid::Uuid;
use xenon_plan::store::{Catalog, Expiry, expiries};

/// An upload that has added no part for this long has been abandoned.
const ABANDONED_AFTER_MS: u64 = 6 * 3_600_000;

/// The result of a retention run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Expired {
    /// The number of deleted backups.
    pub backups: usize,
    /// The number of deleted entries.
    pub entries: usize,
}

/// The expired part of one history.
struct Deletion {
    catalog: Catalog,
    expiry: Expiry,
    /// The number of leading entries that have expired.
    entries: usize,
}

impl Archive {
    /// Applies a retention period to one cluster's histories. The last usable backup always stays.
    pub async fn expire(&self, cluster: Uuid, now_ms: u64, keep_ms: u64) -> Result<Expired> {
        let deletions = self.deletions(cluster, now_ms.saturating_sub(keep_ms)).await?;
        let abandoned_ms = now_ms.saturating_sub(ABANDONED_AFTER_MS);
        for deletion in &deletions {
            let id = &deletion.catalog.history.id;
            match &deletion.expiry {
                Expiry::History => self.delete_history(id).await?,
                Expiry::Nothing => self.delete_backups(id, &[], abandoned_ms).await?,
                Expiry::Beginning { backups, .. } => {
                    self.delete_backups(id, backups, abandoned_ms).await?;
                    self.delete_entries(deletion).await?;
                }
            }
            self.objects.delete_unfinished(id, abandoned_ms).await?;
        }
        Ok(count(&deletions))
    }

    /// Returns what [`Archive::expire`] would delete.
    pub async fn count_expired(&self, cluster: Uuid, now_ms: u64, keep_ms: u64) -> Result<Expired> {
        Ok(count(&self.deletions(cluster, now_ms.saturating_sub(keep_ms)).await?))
    }

    async fn deletions(&self, cluster: Uuid, cutoff_ms: u64) -> Result<Vec<Deletion>> {
        let mut catalogs = Vec::new();
        for history in self.histories().await?.iter().filter(|history| history.cluster == cluster) {
            catalogs.push(self.catalog(&history.id).await?);
        }
        let mut deletions = Vec::new();
        for (expiry, catalog) in expiries(&catalogs, cutoff_ms).into_iter().zip(catalogs) {
            let entries = match expiry {
                Expiry::Nothing => 0,
                Expiry::History => catalog.numbers.len(),
                Expiry::Beginning { .. } => {
                    let id = &catalog.history.id;
                    self.partition_point(id, &catalog.numbers, &|entry| expiry.passes(entry))
                        .await?
                        .saturating_sub(1)
                }
            };
            deletions.push(Deletion { catalog, expiry, entries });
        }
        Ok(deletions)
    }

    /// Deletes these backups, and the parts of abandoned uploads.
    async fn delete_backups(&self, history: &str, expired: &[String], abandoned_ms: u64) -> Result {
        // The records go first, so that no listed backup lacks its data or its entries.
        for name in [record_name, damage_name] {
            self.objects.delete(expired.iter().map(|id| name(history, id)).collect::<Vec<_>>()).await?;
        }
        let uploads = self.uploads(history).await?;
        let recorded = self.objects.names(&format!("{history}/backups")).await?;
        let is_garbage = |part: &str| {
            let upload = part.split_once('.').and_then(|(id, _)| uploads.get_key_value(id));
            upload.is_some_and(|(id, upload)| {
                !recorded.contains(id) && (upload.modified_ms < abandoned_ms || expired.contains(id))
            })
        };
        self.objects.delete_where(&format!("{history}/backup-parts"), &is_garbage).await
    }

    async fn delete_entries(&self, Deletion { catalog, entries, .. }: &Deletion) -> Result {
        let Some(&first_kept) = catalog.numbers.get(*entries) else { return Ok(()) };
        let is_expired = |name: &str| {
            name.get(..12)
                .and_then(|digits| digits.parse().ok())
                .is_some_and(|number: u64| number < first_kept)
        };
        for kind in ["log", "log-parts", "gaps"] {
            self.objects.delete_where(&format!("{}/{kind}", catalog.history.id), &is_expired).await?;
        }
        Ok(())
    }

    async fn delete_history(&self, id: &str) -> Result {
        self.objects.delete([format!("{id}/idle")]).await?;
        for kind in ["backups", "damaged", "backup-parts", "log", "log-parts", "gaps"] {
            self.objects.delete_where(&format!("{id}/{kind}"), &|_| true).await?;
        }
        self.objects.delete([history_name(id)]).await
    }
}

fn count(deletions: &[Deletion]) -> Expired {
    let backups = |deletion: &Deletion| match &deletion.expiry {
        Expiry::Nothing => 0,
        Expiry::History => deletion.catalog.backups.len(),
        Expiry::Beginning { backups, .. } => backups.len(),
    };
    Expired {
        backups: deletions.iter().map(backups).sum(),
        entries: deletions.iter().map(|deletion| deletion.entries).sum(),
    }
}
