//! Resolves a target to a backup, a list of pieces and the exact GTID set of the result.

use std::path::Path;

use xenon_archive::{Archive, Backup, Catalog, Defect, Entry, Position};
use xenon_binlog::add_received;
use xenon_dialect::Dialect;
use xenon_gtid::GtidSet;

use crate::batch::{self, Builder};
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
    /// The server that will start on the backup, if it is known.
    pub server: Option<Dialect>,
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
    target: Target,
    server: Option<Dialect>,
    /// An older backup may replace one that turns out to be damaged.
    may_fall_back: bool,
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
        let timeline = Timeline::read(archive, selection.history, target).await?;
        let mut plan = Self {
            history: timeline.id().to_owned(),
            executed: GtidSet::new(),
            backup: Backup::default(),
            pieces: Vec::new(),
            timeline,
            target,
            server: selection.server,
            may_fall_back: selection.backup.is_none(),
            notes: Vec::new(),
        };
        if let Some(id) = selection.backup
            && plan.select(id)?
        {
            return Ok(plan);
        }
        Box::pin(plan.route(dir)).await?;
        match (target, &plan.timeline.alternative) {
            (Target::Latest, _) => plan.notes.extend(describe_end(&plan.timeline.catalog)),
            (_, Some(other)) => plan.notes.push(format!(
                "using history {}; if the GTID is from history {other}, add --history {other}",
                plan.history
            )),
            _ => {}
        }
        Ok(plan)
    }

    /// Restricts the choice to one backup. Returns whether that backup is restored on its own.
    fn select(&mut self, id: &str) -> Result<bool> {
        let backups = &mut self.timeline.catalog.backups;
        backups.retain(|backup| backup.id == id);
        let Some(backup) = backups.first_mut() else {
            return Err(RestoreError::Unreachable(format!("history {} has no backup {id}", self.history)));
        };
        // The operator may have repaired the backup since a drill failed.
        backup.defect.take_if(|defect| matches!(defect, Defect::Damaged(_)));
        if self.target != Target::Latest || backup.defect != Some(Defect::NotContinued) {
            return Ok(false);
        }
        self.notes.push(format!("the archive does not continue backup {id}, so only the backup is restored"));
        self.executed = backup.info.executed.clone();
        self.backup = backup.clone();
        Ok(true)
    }

    /// Chooses the newest usable backup that leads to the target.
    async fn route(&mut self, dir: &Path) -> Result {
        let (backup, Route { whole, mut executed, partial, .. }) =
            Box::pin(route::find(&self.timeline, self.target, self.server, &mut self.notes)).await?;
        let target = self.target;
        for file in PieceFile::download(&self.timeline, partial.as_slice(), dir).await? {
            executed = blocking(move || advance_to(target, &file, executed)).await?;
        }
        self.backup = backup;
        self.executed = executed;
        self.pieces = whole.into_iter().chain(partial).collect();
        Ok(())
    }

    /// Makes a restore fail if its backup is damaged, as a test of that backup must.
    pub fn forbid_fallback(&mut self) {
        self.may_fall_back = false;
    }

    /// Replaces a backup that has failed with `error` by an older one. Returns that error if there is none.
    pub(crate) async fn fall_back(&mut self, error: RestoreError, dir: &Path) -> Result {
        let failed = self.timeline.catalog.backups.iter_mut().find(|backup| backup.id == self.backup.id);
        if let Some(failed) = failed.filter(|_| self.may_fall_back) {
            failed.defect = Some(Defect::Damaged(error.to_string()));
            if self.route(dir).await.is_ok() {
                return Ok(());
            }
        }
        Err(RestoreError::Backup { id: self.backup.id.clone(), source: Box::new(error) })
    }

    /// Returns the ID of the backup that the restore starts from.
    pub fn backup_id(&self) -> String {
        self.backup.id.clone()
    }

    /// Downloads and checks every piece to replay, and returns the number of transactions to apply.
    pub async fn verify(&self, dir: &Path) -> Result<u64> {
        let mut builder = Builder::new(self, false, dir);
        let mut transactions = 0;
        for pieces in batch::split(&self.pieces) {
            transactions +=
                builder.build(self, pieces).await?.iter().map(|batch| batch.transactions).sum::<u64>();
        }
        self.require_target(&builder.executed).map(|()| transactions)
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
