//! Histories, and the claims of clusters that have none yet.

use crate::error::{ArchiveError, Result};
use crate::{Archive, Created};
use xenon_gtid::Uuid;
use xenon_plan::store::{Claim, Header, History};

pub(crate) fn history_name(id: &str) -> String {
    format!("histories/{id}")
}

fn claim_name(cluster: Uuid) -> String {
    format!("claims/{cluster}")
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

    /// Returns the header of a history's last entry. Its time includes the idle time since.
    pub async fn end_of(&self, history: &History) -> Result<Header> {
        let mut end = match self.last_entry(&history.id).await? {
            Some(entry) => entry.header,
            None => history.start_header(),
        };
        if let Some(idle) = self.idle(&history.id).await?.filter(|idle| idle.after == end.after) {
            end.complete_until_ms = end.complete_until_ms.max(idle.complete_until_ms);
        }
        Ok(end)
    }

    /// Returns the claim of a cluster that has run beside the store's owner.
    pub async fn claim(&self, cluster: Uuid) -> Result<Option<Claim>> {
        self.record(&claim_name(cluster)).await
    }

    /// Replaces a cluster's claim.
    pub async fn put_claim(&self, cluster: Uuid, claim: Claim) -> Result {
        self.put_record(&claim_name(cluster), &claim).await
    }
}
