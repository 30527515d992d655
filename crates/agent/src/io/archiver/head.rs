//! A4: finds the end of the history that a cluster appends to, or begins a new history.

use super::{Context, Failure, report};
use std::sync::Arc;
use std::time::Duration;
use xenon_archive::{Archive, Claim, Created, Header, History, Position, Predecessor, silence_ms};
use xenon_gtid::{GtidSet, mariadb};
use xenon_mysqld::{DiskError, gtids_before_file, log_files};
use xenon_node::{ArchiveEvent, ArchiveRound};
use xenon_plan::LogPaths;
use xenon_plan::archive::HistoryEnd;
use xenon_plan::store::{Takeover, TakeoverWatch};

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
        let last =
            store.last_entry(&history.id).await?.map_or_else(|| history.start_header(), |entry| entry.header);
        Ok(Head { store: store.clone(), history: history.id.clone(), last })
    }
}

/// Chooses a leader's history.
pub(super) struct HeadFinder {
    context: Arc<Context>,
    /// This node's `backup.archive-interval`.
    interval_ms: u64,
    takeover: TakeoverWatch,
}

impl HeadFinder {
    pub(super) fn new(context: Arc<Context>) -> Self {
        Self {
            interval_ms: context.config.backup.archive_interval_ms,
            context,
            takeover: TakeoverWatch::default(),
        }
    }

    /// Returns the cluster's newest history. Begins one if there is none, or if the newest is `abandoned`.
    pub(super) async fn find(
        &mut self,
        store: &Archive,
        round: &ArchiveRound,
        abandoned: Option<(&Head, HistoryEnd)>,
    ) -> Result<Head, Failure> {
        let committed = &round.committed;
        let why = abandoned.map_or(HistoryEnd::Takeover, |(_, why)| why);
        let mut histories = store.histories().await?;
        loop {
            let (parent, overlaps_parent) =
                match histories.iter().rfind(|history| history.cluster == committed.cluster) {
                    Some(own) if abandoned.is_none_or(|(head, _)| head.history != own.id) => {
                        return Head::read(store, own).await;
                    }
                    Some(own) => (Some(own.id.clone()), false),
                    None => self.take_over(store, &histories, round).await?,
                };
            let history = History {
                interval_ms: self.interval_ms,
                follows_upgrade: why == HistoryEnd::Upgrade,
                overlaps_parent,
                ..committed.new_history(histories.last(), parent)
            };
            // Another writer may take the ID first, so the stored record decides.
            if store.create_history(&history).await? == Created::Stored
                && let Some(ended) = history.parent.clone()
            {
                let event = ArchiveEvent::Ended { history: ended, next: history.id.clone(), why };
                report(&self.context, event).await;
            }
            histories.push(store.history(&history.id).await?);
        }
    }

    /// Checks that a new cluster may write to the store. Returns the history that its data descends from, and whether
    /// the two clusters have run at the same time.
    async fn take_over(
        &mut self,
        store: &Archive,
        histories: &[History],
        round: &ArchiveRound,
    ) -> Result<(Option<String>, bool), Failure> {
        let committed = &round.committed;
        let predecessors = self.predecessors(store, histories, round).await?;
        let claim = store.claim(committed.cluster).await?;
        match self.takeover.decide(&predecessors, claim, committed.unix_ms) {
            Takeover::Begin { parent, overlaps_parent } => Ok((parent, overlaps_parent)),
            Takeover::Unrelated(cluster) => Err(Failure::UnrelatedCluster(cluster)),
            Takeover::Wait(cluster) => Err(Failure::ActiveCluster(cluster)),
            Takeover::Refused(cluster) => {
                if claim != Some(Claim::Refused) {
                    store.put_claim(committed.cluster, Claim::Refused).await?;
                }
                Err(Failure::Refused(cluster))
            }
        }
    }

    async fn predecessors(
        &self,
        store: &Archive,
        histories: &[History],
        round: &ArchiveRound,
    ) -> Result<Vec<Predecessor>, Failure> {
        let executed = &round.committed.executed;
        // MariaDB's GTIDs do not identify a cluster, but the logs of a restored server begin at a position of the history.
        let origin = match mariadb::last_term(executed) {
            Some(_) if !histories.is_empty() => Some(log_origin(&round.paths).await.map_err(Failure::Logs)?),
            _ => None,
        };
        let mut predecessors = Vec::new();
        for history in histories {
            let end = store.end_of(history).await?;
            let is_within = |origin| {
                Position::of(origin).covers(&history.start) && Position::of(&end.after).covers(origin)
            };
            predecessors.push(Predecessor {
                history: history.id.clone(),
                cluster: history.cluster,
                is_ancestor: executed.intersects(&end.after) && origin.as_ref().is_none_or(is_within),
                written_ms: end.complete_until_ms,
                silence_ms: silence_ms(self.interval_ms.max(history.interval_ms)),
            });
        }
        Ok(predecessors)
    }
}

/// Returns the position before the server's oldest binary log.
async fn log_origin(paths: &LogPaths) -> Result<GtidSet, DiskError> {
    let Some(index) = &paths.binlog_index else { return Ok(GtidSet::new()) };
    let files = log_files(index, &paths.data_dir, DISK_TIMEOUT).await?;
    let Some(oldest) = files.first() else { return Ok(GtidSet::new()) };
    Ok(gtids_before_file(&oldest.path, DISK_TIMEOUT).await?.unwrap_or_default())
}
