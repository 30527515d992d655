//! Resolves a target to a backup, a list of pieces and the exact GTID set of the result.

use std::path::Path;

use xenon_archive::{Archive, Backup, Catalog, Entry, Position};
use xenon_binlog::add_received;
use xenon_gtid::GtidSet;

use crate::batch::{self, Batch};
use crate::error::{Result, blocking};
use crate::log::{Take, search};
use crate::piece_file::PieceFile;
use crate::route::{self, Route};
use crate::target::timestamp_of_ms;
use crate::timeline::Timeline;
use crate::{LogEntry, LogFilter, RestoreError, Target};

/// Overrides the automatic choice of a history and a backup.
#[derive(Debug, Clone, Copy, Default)]
pub struct Selection<'a> {
    /// The ID of a history.
    pub history: Option<&'a str>,
    /// The ID of a backup.
    pub backup: Option<&'a str>,
}

/// The inputs and the result of a restore. In all methods, `dir` holds temporary files.
pub struct Plan<'a> {
    /// The ID of the history that leads to the target.
    pub history: String,
    /// The GTID set of the restored data.
    pub executed: GtidSet,
    pub(crate) backup: Backup,
    pub(crate) pieces: Vec<Entry>,
    pub(crate) timeline: Timeline<'a>,
    /// Facts about the chosen point that the operator should see.
    pub notes: Vec<String>,
}

impl<'a> Plan<'a> {
    /// Reads the catalog, and the piece that holds the target.
    ///
    /// # Errors
    /// No backup leads to the target without a gap, or the store cannot be read.
    pub async fn new(
        archive: &'a Archive,
        selection: Selection<'_>,
        target: Target,
        dir: &Path,
    ) -> Result<Self> {
        let mut timeline = Timeline::read(archive, selection.history, target).await?;
        let history = timeline.id().to_owned();
        if let Some(id) = selection.backup {
            timeline.catalog.backups.retain(|backup| backup.id == id);
            let Some(backup) = timeline.catalog.backups.first().cloned() else {
                return Err(RestoreError::Unreachable(format!("history {history} has no backup {id}")));
            };
            if target == Target::Latest && !timeline.catalog.is_usable(&backup) {
                let notes = vec![format!(
                    "the archive does not continue backup {id}, so only the backup is restored"
                )];
                let executed = backup.info.executed.clone();
                return Ok(Self { history, executed, backup, pieces: Vec::new(), timeline, notes });
            }
        }
        let (backup, Route { whole: mut pieces, mut executed, partial }) =
            Box::pin(route::find(&timeline, target)).await?;
        for file in PieceFile::download(&timeline, partial.as_slice(), dir).await? {
            executed = blocking(move || advance_to(target, &file, executed)).await?;
        }
        pieces.extend(partial);
        let notes = match (target, &timeline.alternative) {
            (Target::Latest, _) => describe_end(&timeline.catalog),
            (_, Some(other)) => vec![format!(
                "using history {history}; if the GTID is from history {other}, add --history {other}"
            )],
            _ => Vec::new(),
        };
        Ok(Self { history, executed, backup, pieces, timeline, notes })
    }

    /// Returns the ID of the backup that the restore starts from.
    pub fn backup_id(&self) -> String {
        self.backup.id.clone()
    }

    /// Downloads and checks every piece to replay, and returns the number of transactions to apply.
    pub async fn verify(&self, dir: &Path) -> Result<u64> {
        let (mut executed, mut transactions) = (self.backup.info.executed.clone(), 0);
        for pieces in batch::split(&self.pieces) {
            for batch in Batch::build(self, pieces, executed.clone(), dir, 0).await? {
                transactions += batch.transactions;
                executed.clone_from(&batch.executed);
            }
        }
        self.require_target(&executed).map(|()| transactions)
    }

    /// Returns the last archived transactions that the restored data has.
    pub async fn last_applied(&self, limit: usize, dir: &Path) -> Result<Vec<LogEntry>> {
        let filter = LogFilter { within: Some(self.executed.clone()), limit, ..LogFilter::default() };
        let numbers = &self.timeline.catalog.numbers;
        let end = numbers.len().min(self.timeline.count_within(&self.executed).await? + 1);
        search(&self.timeline, &numbers[..end], &filter, Take::Newest, dir).await
    }

    /// Returns the first archived transactions after the target.
    pub async fn first_omitted(&self, limit: usize, dir: &Path) -> Result<Vec<LogEntry>> {
        let filter = LogFilter {
            within: Some(self.timeline.catalog.end.subtract(&self.executed)),
            limit,
            ..LogFilter::default()
        };
        let first = self.timeline.count_within(&self.executed).await?;
        search(&self.timeline, &self.timeline.catalog.numbers[first..], &filter, Take::Oldest, dir).await
    }

    pub(crate) fn require_target(&self, found: &GtidSet) -> Result {
        match Position::of(found) == Position::of(&self.executed) {
            true => Ok(()),
            false => Err(RestoreError::Replay(format!("it leads to {found}, and not to {}", self.executed))),
        }
    }
}

fn describe_end(catalog: &Catalog) -> Vec<String> {
    let end = format!("the archive is complete until {}", timestamp_of_ms(catalog.complete_until_ms));
    let ahead =
        catalog.backups.iter().rfind(|backup| !Position::of(&catalog.end).covers(&backup.info.executed));
    let newer = ahead
        .map(|backup| format!("a backup is ahead of the archive; to restore it, add --backup {}", backup.id));
    std::iter::once(end).chain(newer).collect()
}

/// Adds the piece's transactions before the target to `executed`.
fn advance_to(target: Target, file: &PieceFile, mut executed: GtidSet) -> Result<GtidSet> {
    let (present, mut is_reached) = (Position::of(&executed), false);
    file.scan(|gtid, transaction| {
        is_reached |= !present.contains(gtid)
            && match target {
                Target::Latest => false,
                Target::Until(time) => {
                    route::is_from(&file.piece.header, transaction.original_commit_us, time)
                }
                Target::Before(wanted) => gtid == wanted,
            };
        if !is_reached {
            add_received(&mut executed, gtid);
        }
    })?;
    match target {
        // A MariaDB set also covers sequence numbers that were never used.
        Target::Before(gtid) if !is_reached => Err(route::not_archived(gtid)),
        _ => Ok(executed),
    }
}
