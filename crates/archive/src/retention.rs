//! Deletes the backups and entries that no point within the retention period needs.

use crate::backup::Upload;
use crate::error::Result;
use crate::history::history_name;
use crate::{Archive, Backup, Catalog, Header, Position};
use std::collections::BTreeMap;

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

impl Archive {
    /// Keeps the newest usable backup that is older than `keep_ms`, and everything after it. Deletes an earlier history
    /// once a later one of the same cluster reaches back that far. An interrupted run is completed by the next one.
    pub async fn expire(&self, now_ms: u64, keep_ms: u64) -> Result<Expired> {
        let (cutoff_ms, abandoned_ms) =
            (now_ms.saturating_sub(keep_ms), now_ms.saturating_sub(ABANDONED_AFTER_MS));
        let (mut expired, mut covered_clusters) = (Expired::default(), Vec::new());
        for history in self.histories().await?.into_iter().rev() {
            let id = &history.id;
            self.objects.delete_unfinished(id, abandoned_ms).await?;
            let catalog = self.catalog(id).await?;
            // Another cluster may have started empty, so its backups do not replace the last one of this cluster.
            if covered_clusters.contains(&history.cluster) && catalog.complete_until_ms < cutoff_ms {
                self.delete_history(id).await?;
                expired.backups += catalog.backups.len();
                expired.entries += catalog.numbers.len();
                continue;
            }
            let uploads = self.uploads(id, "").await?;
            let base = base_backup(&catalog, &uploads, cutoff_ms);
            let (old, kept): (Vec<&Backup>, Vec<&Backup>) = catalog
                .backups
                .iter()
                .partition(|backup| base.is_some_and(|base| replaces(&catalog, base, backup)));
            // The records go first, so that no listed backup lacks its data or its entries.
            let names: Vec<_> = old.iter().copied().map(Backup::name).collect();
            self.objects.delete(names).await?;
            // This listing includes damaged records, whose data an operator may still want.
            let recorded = self.objects.list(&format!("{id}/backups"), |name| Some(name.to_owned())).await?;
            let is_garbage = |part: &str| {
                part.split_once('.').and_then(|(id, _)| uploads.get_key_value(id)).is_some_and(
                    |(id, upload)| {
                        !recorded.contains(id)
                            && (upload.modified_ms < abandoned_ms
                                || old.iter().any(|backup| backup.id == *id))
                    },
                )
            };
            self.objects.delete_where(&format!("{id}/backup-parts"), &is_garbage).await?;
            if base.is_some() {
                covered_clusters.push(history.cluster);
                expired.backups += old.len();
                expired.entries += self.delete_entries_before(&catalog, &kept).await?;
            }
        }
        Ok(expired)
    }

    /// Deletes the entries that all of the backups contain, except the last of them. Writers may have to continue from
    /// that entry, and it shows that the oldest backup holds only committed transactions.
    async fn delete_entries_before(&self, catalog: &Catalog, backups: &[&Backup]) -> Result<usize> {
        let id = &catalog.history.id;
        let is_contained = |header: &Header| {
            backups.iter().all(|backup| Position::of(&backup.info.executed).covers(&header.after))
        };
        let count = self.partition_point(id, &catalog.numbers, &is_contained).await?;
        let Some(&first_kept) = catalog.numbers[..count].last() else { return Ok(0) };
        let is_expired = |name: &str| {
            name.get(..12)
                .and_then(|digits| digits.parse().ok())
                .is_some_and(|number: u64| number < first_kept)
        };
        let deleted = self.objects.delete_where(&format!("{id}/log"), &is_expired).await?;
        for kind in ["log-parts", "gaps"] {
            self.objects.delete_where(&format!("{id}/{kind}"), &is_expired).await?;
        }
        Ok(deleted)
    }

    async fn delete_history(&self, id: &str) -> Result {
        self.objects.delete([format!("{id}/idle")]).await?;
        for kind in ["backups", "backup-parts", "log", "log-parts", "gaps"] {
            self.objects.delete_where(&format!("{id}/{kind}"), &|_| true).await?;
        }
        self.objects.delete([history_name(id)]).await
    }
}

/// Returns the newest backup from before the cutoff that is usable and has all of its parts.
fn base_backup<'a>(
    catalog: &'a Catalog,
    uploads: &BTreeMap<String, Upload>,
    cutoff_ms: u64,
) -> Option<&'a Backup> {
    catalog.backups.iter().rfind(|backup| {
        let parts = uploads.get(&backup.id).map_or(0, |upload| upload.parts);
        backup.info.unix_ms <= cutoff_ms && catalog.is_usable(backup) && parts == backup.data.objects()
    })
}

/// Returns whether `base` makes a backup unnecessary. The later backup of a lagging node can have the earlier position,
/// with a gap between the two.
fn replaces(catalog: &Catalog, base: &Backup, backup: &Backup) -> bool {
    backup.info.unix_ms < base.info.unix_ms
        && (Position::of(&base.info.executed).covers(&backup.info.executed) || !catalog.is_usable(backup))
}
