//! Histories: sequences of transactions. A restore or a forced election begins a new one.

use crate::error::{ArchiveError, Result};
use crate::{Archive, Created};
use serde::{Deserialize, Serialize};
use xenon_gtid::{GtidSet, Uuid};

/// The start of a history. Each history has its own backups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// A decimal number, from [`History::id_after`].
    pub id: String,
    /// The UUID of the cluster that writes the history.
    pub cluster: Uuid,
    /// The term of the leader that began the history.
    pub term: u64,
    /// The ID of the history from which the data descends.
    pub parent: Option<String>,
    /// The transactions before the first entry.
    pub start: GtidSet,
    /// The time of that position, in Unix milliseconds.
    pub unix_ms: u64,
}

impl History {
    /// Returns the ID that follows the store's newest history. Concurrent writers get the same ID, so only one succeeds.
    pub fn id_after(newest: Option<&Self>) -> String {
        (newest.and_then(|history| history.id.parse::<u64>().ok()).unwrap_or(0) + 1).to_string()
    }
}

pub(crate) fn history_name(id: &str) -> String {
    format!("histories/{id}")
}

impl Archive {
    /// Returns all histories, oldest first. Fails if the store has been emptied or unmounted since it was opened.
    pub async fn histories(&self) -> Result<Vec<History>> {
        self.objects.require(crate::IDENTITY).await?;
        let mut histories = Vec::new();
        for id in self.objects.numbers("histories").await? {
            histories.extend(self.record::<History>(&history_name(&id.to_string())).await?);
        }
        Ok(histories)
    }

    /// Returns one history.
    pub async fn history(&self, id: &str) -> Result<History> {
        self.record(&history_name(id)).await?.ok_or_else(|| ArchiveError::Missing(format!("history {id}")))
    }

    /// Begins a history, unless its ID is taken.
    pub async fn create_history(&self, history: &History) -> Result<Created> {
        let name = history_name(&history.id);
        self.objects.create(&name, self.codec.encode_record(&name, history)?).await
    }
}
