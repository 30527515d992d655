//! The numbered entries of a history: pieces of the binary log, and gaps.

use crate::blob::Blob;
use crate::error::{ArchiveError, Result, blocking};
use crate::history::history_name;
use crate::{Archive, Created, random_id};
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use std::io::Read;
use std::path::Path;
use xenon_gtid::GtidSet;
use xenon_plan::store::{Header, Idle};

const CONCURRENT_HEADERS: usize = 32;

/// A stored piece or gap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The position and the times.
    #[serde(flatten)]
    pub header: Header,
    /// For a gap, the reason why its transactions are missing.
    pub gap: Option<String>,
    data: Option<Blob>,
}

impl Entry {
    /// Returns the uncompressed size of a piece.
    pub fn bytes(&self) -> u64 {
        self.data.as_ref().map_or(0, |data| data.bytes)
    }
}

pub(crate) fn entry_name(history: &str, number: u64) -> String {
    format!("{history}/log/{number:012}")
}

impl Archive {
    /// Stores a binary log file of whole transactions, unless the entry's number is taken.
    pub async fn append_piece(
        &self,
        history: &str,
        header: Header,
        log: impl Read + Send + 'static,
    ) -> Result<Created> {
        self.require_predecessor(history, header.number).await?;
        let prefix = format!("{history}/log-parts/{:012}-{}", header.number, random_id());
        let (blob, first_part) = self.write_blob(prefix, Box::new(log), &|_| ()).await?;
        let entry = Entry { header, gap: None, data: Some(blob.clone()) };
        let created = self.append(history, &entry, first_part).await?;
        // The existing entry is this one if the response to an earlier attempt was lost.
        if created == Created::Exists
            && self.entry(history, entry.header.number).await?.is_some_and(|stored| stored.data != entry.data)
        {
            self.discard_parts(&blob.prefix, blob.objects()).await;
        }
        Ok(created)
    }

    /// Records that the transactions between the header's two sets are missing, unless the entry's number is taken.
    pub async fn append_gap(&self, history: &str, header: Header, reason: &str) -> Result<Created> {
        self.require_predecessor(history, header.number).await?;
        // The catalog finds gaps by these markers, without reading every header.
        self.objects.put(&format!("{history}/gaps/{:012}", header.number), Vec::new()).await?;
        self.append(history, &Entry { header, gap: Some(reason.to_owned()), data: None }, Vec::new()).await
    }

    /// Stops a writer whose position has expired, or whose store has been emptied or unmounted.
    async fn require_predecessor(&self, history: &str, number: u64) -> Result {
        let name = if number > 1 { entry_name(history, number - 1) } else { history_name(history) };
        self.objects.get(&name, Some(1)).await?.map(drop).ok_or(ArchiveError::Missing(name))
    }

    async fn append(&self, history: &str, entry: &Entry, first_part: Vec<u8>) -> Result<Created> {
        let name = entry_name(history, entry.header.number);
        let object = [self.codec.encode_record(&name, entry)?, first_part].concat();
        self.objects.create(&name, object).await
    }

    /// Records that nothing beyond `after` was committed before this time.
    pub async fn put_idle(&self, history: &str, after: &GtidSet, complete_until_ms: u64) -> Result {
        self.require_predecessor(history, 1).await?;
        self.put_record(&format!("{history}/idle"), &Idle { after: after.clone(), complete_until_ms }).await
    }

    /// Ignores a damaged record, which only shortens the restorable window.
    pub(crate) async fn idle(&self, history: &str) -> Result<Option<Idle>> {
        self.intact_record(&format!("{history}/idle")).await
    }

    /// Reads one entry's header.
    pub async fn entry(&self, history: &str, number: u64) -> Result<Option<Entry>> {
        self.record(&entry_name(history, number)).await
    }

    pub(crate) async fn require_last_entry(&self, history: &str, number: u64) -> Result<Entry> {
        match self.entry(history, number).await {
            Err(ArchiveError::Damaged { name, why }) => {
                let why =
                    format!("{why}; move it out of the store to use the archive without its last entry");
                Err(ArchiveError::Damaged { name, why })
            }
            outcome => outcome?.ok_or_else(|| ArchiveError::Missing(entry_name(history, number))),
        }
    }

    /// Reads a history's last entry.
    pub async fn last_entry(&self, history: &str) -> Result<Option<Entry>> {
        let Some(last) = self.last_number(history).await? else { return Ok(None) };
        self.require_last_entry(history, last).await.map(Some)
    }

    /// Reads the headers of these entries. Omits missing and damaged ones, which leaves a break between the GTID sets.
    pub async fn entries(&self, history: &str, numbers: &[u64]) -> Result<Vec<Entry>> {
        let reads = stream::iter(numbers.to_vec()).map(|number| self.intact_entry(history, number));
        let entries: Vec<Option<Entry>> = reads.buffered(CONCURRENT_HEADERS).boxed().try_collect().await?;
        Ok(entries.into_iter().flatten().collect())
    }

    pub(crate) async fn intact_entry(&self, history: &str, number: u64) -> Result<Option<Entry>> {
        self.intact_record(&entry_name(history, number)).await
    }

    /// Returns the number of leading entries that satisfy `is_before`, by binary search. An unreadable entry can only
    /// make the result smaller.
    pub async fn partition_point(
        &self,
        history: &str,
        numbers: &[u64],
        is_before: &(dyn Fn(&Header) -> bool + Sync),
    ) -> Result<usize> {
        let (mut low, mut high) = (0, numbers.len());
        while low < high {
            let middle = usize::midpoint(low, high);
            match self.intact_entry(history, numbers[middle]).await? {
                Some(entry) if is_before(&entry.header) => low = middle + 1,
                _ => high = middle,
            }
        }
        Ok(low)
    }

    /// Writes a piece to a file, and verifies it.
    pub async fn download_piece(&self, history: &str, entry: &Entry, path: &Path) -> Result {
        let (name, path) = (entry_name(history, entry.header.number), path.to_owned());
        let blob = entry.data.as_ref().ok_or_else(|| ArchiveError::Missing(format!("the data of {name}")))?;
        let file = blocking(move || Ok(std::fs::File::create(path)?)).await?;
        self.read_blob(&name, blob, Box::new(file), &|_| ()).await
    }
}
