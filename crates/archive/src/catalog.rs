//! Reads what a history's [`Catalog`] is computed from.

use crate::backup::PartCheck;
use crate::error::{ArchiveError, Result};
use crate::{Archive, Audit, Entry};
use xenon_plan::store::{Catalog, Position, Span, consecutive};

/// The entries that one periodic check lists, besides the first and the last page.
const AUDITED_ENTRIES: usize = 10_000;

impl Archive {
    /// Reads the catalog of the history with this ID, and notices every missing object. In a bucket, this takes one
    /// request per 1,000 objects.
    pub async fn catalog(&self, id: &str) -> Result<Catalog> {
        Box::pin(self.read_catalog(id, self.entry_numbers(id), PartCheck::All)).await
    }

    /// Reads the catalog with few requests. In a bucket, each call looks for missing entries in the next part of the
    /// history, and `audit` remembers them.
    pub async fn audited_catalog(&self, id: &str, audit: &mut Audit) -> Result<Catalog> {
        Box::pin(self.read_catalog(id, self.audited_numbers(id, audit, AUDITED_ENTRIES), PartCheck::Newest))
            .await
    }

    /// Reads the catalog for a caller that checks the objects which it uses.
    pub async fn outline(&self, id: &str) -> Result<Catalog> {
        let mut audit = Audit::default();
        Box::pin(self.read_catalog(id, self.audited_numbers(id, &mut audit, 0), PartCheck::None)).await
    }

    async fn read_catalog(
        &self,
        id: &str,
        numbers: impl Future<Output = Result<Vec<u64>>>,
        parts: PartCheck,
    ) -> Result<Catalog> {
        let history = self.history(id).await?;
        // Writers run concurrently. An idle record is written after its entry, and a gap marker before its entry.
        let idle = self.idle(id).await?;
        let numbers = numbers.await?;
        let markers = self.objects.numbers(&format!("{id}/gaps")).await?;
        // Without its last header, the archive would seem to end earlier, and a restore would silently lose data.
        if let Some(last) = numbers.last() {
            self.require_last_entry(id, *last).await?;
        }
        let mut spans = Vec::new();
        for chunk in consecutive(&numbers, &markers) {
            let Some(first) = self.first_intact(id, chunk.clone()).await? else { continue };
            let Some(last) = self.first_intact(id, chunk.rev()).await? else { continue };
            spans.push(Span { first: first.header, gap: first.gap, last: last.header });
        }
        // Retention deletes backups before their entries. Reading them last keeps expired entries from showing as a gap.
        let backups = self.checked_backups(id, parts).await?;
        let catalog = Catalog::new(history, backups, numbers, spans, idle.as_ref());
        if idle.is_some_and(|idle| !Position::of(&catalog.end).covers(&idle.after)) {
            return Err(ArchiveError::Truncated(id.to_owned()));
        }
        Ok(catalog)
    }

    async fn first_intact(&self, id: &str, numbers: impl Iterator<Item = u64>) -> Result<Option<Entry>> {
        for number in numbers {
            if let Some(entry) = self.intact_entry(id, number).await? {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }
}
