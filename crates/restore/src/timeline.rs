//! Selects a history, and reads the headers of its pieces on demand. A history can have hundreds of thousands.

use jiff::Timestamp;
use xenon_archive::{Archive, Catalog, Entry, Header, History, Position};
use xenon_gtid::{Gtid, GtidSet};

use crate::error::Result;
use crate::target::{timestamp_of, timestamp_of_ms};
use crate::{RestoreError, Target};

/// The number of headers that are read at once.
pub(crate) const HEADERS_PER_READ: usize = 64;

pub(crate) struct Timeline<'a> {
    pub(crate) archive: &'a Archive,
    pub(crate) catalog: Catalog,
    /// An older history that may have the target GTID too. MariaDB reuses GTIDs after a restore.
    pub(crate) alternative: Option<String>,
}

impl<'a> Timeline<'a> {
    /// Reads the named history, or else the newest one that has the target.
    pub(crate) async fn read(archive: &'a Archive, history: Option<&str>, target: Target) -> Result<Self> {
        let ids = match history {
            Some(id) => vec![id.to_owned()],
            None => histories_with(archive, target).await?,
        };
        let id = ids
            .first()
            .ok_or_else(|| RestoreError::Unreachable("the store has no archive yet".to_owned()))?;
        let alternative = ids.get(1).filter(|_| matches!(target, Target::Before(_))).cloned();
        Ok(Self { archive, catalog: archive.outline(id).await?, alternative })
    }

    pub(crate) fn id(&self) -> &str {
        &self.catalog.history.id
    }

    /// Returns the readable pieces among these entries.
    pub(crate) async fn pieces(&self, numbers: &[u64]) -> Result<Vec<Entry>> {
        let entries = self.archive.entries(self.id(), numbers).await?;
        Ok(entries.into_iter().filter(|entry| entry.gap.is_none()).collect())
    }

    /// Counts the leading entries whose transactions are all in `set`.
    pub(crate) async fn count_within(&self, set: &GtidSet) -> Result<usize> {
        let position = Position::of(set);
        self.count(&|header| position.covers(&header.after)).await
    }

    /// Counts the leading entries whose transactions were all committed before `time`.
    pub(crate) async fn count_before(&self, time: Timestamp) -> Result<usize> {
        self.count(&|header| {
            timestamp_of(header.commit_us.1).max(timestamp_of_ms(header.complete_until_ms)) < time
        })
        .await
    }

    async fn count(&self, is_before: &(dyn Fn(&Header) -> bool + Sync)) -> Result<usize> {
        Ok(self.archive.partition_point(self.id(), &self.catalog.numbers, is_before).await?)
    }
}

/// Returns the histories that may have the target, newest first, or else the newest history.
async fn histories_with(archive: &Archive, target: Target) -> Result<Vec<String>> {
    let (histories, mut ids) = (archive.histories().await?, Vec::new());
    for history in histories.iter().rev() {
        let has_target = match target {
            Target::Before(gtid) if histories.len() > 1 => {
                let last = archive.last_entry(&history.id).await?;
                last.is_some_and(|last| is_between(gtid, &history.start, &last.header.after))
            }
            Target::Until(time) => timestamp_of_ms(history.unix_ms) <= time,
            Target::Before(_) | Target::Latest => true,
        };
        if has_target && ids.is_empty() {
            require_no_rival(archive, &histories, history, target).await?;
        }
        ids.extend(has_target.then(|| history.id.clone()));
    }
    if ids.is_empty() {
        ids.extend(histories.last().map(|history| history.id.clone()));
    }
    Ok(ids)
}

/// Refuses to guess if an older cluster kept archiving, as production does beside a staging copy of it.
async fn require_no_rival(
    archive: &Archive,
    histories: &[History],
    chosen: &History,
    target: Target,
) -> Result {
    let time = match target {
        Target::Latest => timestamp_of_ms(chosen.unix_ms),
        Target::Until(time) => time,
        Target::Before(_) => return Ok(()),
    };
    let earlier: Vec<_> = histories.iter().take_while(|other| other.id != chosen.id).collect();
    let first_own = earlier.iter().copied().find(|other| other.cluster == chosen.cluster).unwrap_or(chosen);
    for other in earlier.iter().filter(|other| other.cluster != chosen.cluster) {
        let has_overlapped = first_own.overlaps_parent && first_own.parent.as_ref() == Some(&other.id);
        if has_overlapped || timestamp_of_ms(archive.end_of(other).await?.complete_until_ms) > time {
            return Err(RestoreError::Ambiguous(other.id.clone(), chosen.id.clone()));
        }
    }
    Ok(())
}

pub(crate) fn is_between(gtid: Gtid, before: &GtidSet, after: &GtidSet) -> bool {
    after.contains(&gtid) && !Position::of(before).contains(gtid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_archive::Location;
    use xenon_gtid::Uuid;

    #[tokio::test]
    async fn chooses_the_history_by_time_unless_two_clusters_overlap() {
        let dir = tempfile::tempdir().unwrap();
        let location = Location::new(dir.path().to_str().unwrap(), &Default::default());
        let archive = Archive::open_or_create(&location).await.unwrap();
        for (id, unix_ms) in [(1, 1_000), (2, 5_000)] {
            let history =
                History { id: id.to_string(), cluster: Uuid([id; 16]), unix_ms, ..History::default() };
            archive.create_history(&history).await.unwrap();
        }
        let chosen = async |target| histories_with(&archive, target).await.map(|ids| ids[0].clone());
        let at = |unix_ms| Target::Until(timestamp_of_ms(unix_ms));
        assert_eq!(chosen(Target::Latest).await.unwrap(), "2");
        archive.put_idle("1", &GtidSet::new(), 7_000).await.unwrap();
        assert_eq!(chosen(at(4_000)).await.unwrap(), "1");
        assert_eq!(chosen(at(8_000)).await.unwrap(), "2");
        for target in [Target::Latest, at(6_000)] {
            assert!(matches!(chosen(target).await, Err(RestoreError::Ambiguous(..))));
        }
    }
}
