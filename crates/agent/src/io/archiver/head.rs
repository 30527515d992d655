//! A4: finds the end of the history that a cluster appends to, or begins a new history.

use super::Failure;
use std::time::Duration;
use xenon_archive::{Archive, Header, History, Position};
use xenon_gtid::{GtidSet, mariadb};
use xenon_mysqld::{DiskError, gtids_before_file, log_files};
use xenon_node::ArchiveRound;
use xenon_plan::LogPaths;

const DISK_TIMEOUT: Duration = Duration::from_secs(10);

/// The last known entry of a history.
pub(super) struct Head {
    pub(super) store: Archive,
    pub(super) history: String,
    /// The entry's header. Number 0 stands for the start of the history.
    pub(super) last: Header,
}

impl Head {
    pub(super) async fn read(store: &Archive, history: &History) -> Result<Head, Failure> {
        let start = || Header {
            term: history.term,
            after: history.start.clone(),
            complete_until_ms: history.unix_ms,
            ..Header::default()
        };
        let last = store.last_entry(&history.id).await?.map_or_else(start, |entry| entry.header);
        Ok(Head { store: store.clone(), history: history.id.clone(), last })
    }

    /// Returns the cluster's newest history. Begins one if there is none, or if the newest is `abandoned`. Another cluster
    /// counts as stopped when it has not written for `silence_ms`.
    pub(super) async fn find(
        store: &Archive,
        round: &ArchiveRound,
        abandoned: Option<&str>,
        silence_ms: u64,
    ) -> Result<Head, Failure> {
        let committed = &round.committed;
        let mut histories = store.histories().await?;
        loop {
            let parent = match histories.iter().rfind(|history| history.cluster == committed.cluster) {
                Some(own) if abandoned != Some(&own.id) => return Head::read(store, own).await,
                Some(own) => Some(own.id.clone()),
                None => ancestor(store, &histories, round, silence_ms).await?,
            };
            let history = History {
                id: History::id_after(histories.last()),
                cluster: committed.cluster,
                term: committed.term,
                parent,
                start: committed.executed.clone(),
                unix_ms: committed.unix_ms,
            };
            // Another writer may take the ID first, so the stored record decides.
            store.create_history(&history).await?;
            histories.push(store.history(&history.id).await?);
        }
    }

    /// Returns the header of the next entry.
    pub(super) fn next(&self, term: u64, after: GtidSet, complete_until_ms: u64) -> Header {
        Header {
            number: self.last.number + 1,
            term,
            before: self.last.after.clone(),
            after,
            complete_until_ms: complete_until_ms.max(self.last.complete_until_ms),
            ..Header::default()
        }
    }
}

/// Checks that a new cluster may take over the store, and returns the history that its data descends from.
async fn ancestor(
    store: &Archive,
    histories: &[History],
    round: &ArchiveRound,
    silence_ms: u64,
) -> Result<Option<String>, Failure> {
    let Some(newest) = histories.last() else { return Ok(None) };
    let committed = &round.committed;
    // MariaDB's GTIDs do not identify a cluster, but the logs of a restored server begin at a position of the history.
    let origin = match mariadb::last_term(&committed.executed) {
        Some(_) => Some(log_origin(&round.paths).await.map_err(Failure::Logs)?),
        None => None,
    };
    let mut active = None;
    for history in histories.iter().rev() {
        let last = Head::read(store, history).await?.last;
        let written_ms = store.idle_until_ms(&history.id, &last.after).await?.max(last.complete_until_ms);
        if committed.unix_ms.saturating_sub(written_ms) < silence_ms {
            active = Some(Failure::ActiveCluster(history.cluster));
        }
        let is_within =
            |origin| Position::of(origin).covers(&history.start) && Position::of(&last.after).covers(origin);
        if committed.executed.intersects(&last.after) && origin.as_ref().is_none_or(is_within) {
            return active.map_or(Ok(Some(history.id.clone())), Err);
        }
    }
    Err(Failure::UnrelatedCluster(newest.cluster))
}

/// Returns the position before the server's oldest binary log.
async fn log_origin(paths: &LogPaths) -> Result<GtidSet, DiskError> {
    let Some(index) = &paths.binlog_index else { return Ok(GtidSet::new()) };
    let files = log_files(index, &paths.data_dir, DISK_TIMEOUT).await?;
    let Some(oldest) = files.first() else { return Ok(GtidSet::new()) };
    Ok(gtids_before_file(&oldest.path, DISK_TIMEOUT).await?.unwrap_or_default())
}
