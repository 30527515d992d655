//! Computes a history's restorable windows from a listing and a few headers.

use crate::error::{ArchiveError, Result};
use crate::log::Idle;
use crate::{Archive, Backup, Entry, Header, History, Position};
use serde::Serialize;
use std::ops::RangeInclusive;
use xenon_gtid::GtidSet;

/// The restorable content of a history. Only a restore or a drill verifies the data itself.
#[derive(Debug, Clone)]
pub struct Catalog {
    /// The history.
    pub history: History,
    /// All backups, oldest first.
    pub backups: Vec<Backup>,
    /// The restorable periods, oldest first.
    pub windows: Vec<Window>,
    /// The recorded gaps and missing entries, oldest first.
    pub gaps: Vec<Gap>,
    /// Whether a backup leads to the end of the archive without a gap.
    pub is_current: bool,
    /// The position at the end of the archive.
    pub end: GtidSet,
    /// `end` includes every commit that finished before this time, in Unix milliseconds.
    pub complete_until_ms: u64,
    /// The numbers of the entries, in ascending order.
    pub numbers: Vec<u64>,
    runs: Vec<Run>,
}

/// A period in which every point can be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Window {
    /// The first point, in Unix milliseconds.
    pub from_unix_ms: u64,
    /// The last point, in Unix milliseconds.
    pub until_unix_ms: u64,
}

/// Transactions that the archive lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Gap {
    /// The end of the archive before the gap, in Unix milliseconds.
    pub from_unix_ms: u64,
    /// The time at which the archive continues, in Unix milliseconds.
    pub until_unix_ms: u64,
    /// The transactions.
    pub missing: GtidSet,
    /// The cause.
    pub reason: String,
}

/// Consecutive pieces.
#[derive(Debug, Clone)]
struct Run {
    start: GtidSet,
    end: GtidSet,
    until_ms: u64,
}

impl Run {
    fn continues(&self, backup: &Backup) -> bool {
        let executed = &backup.info.executed;
        !backup.lacks_parts
            && Position::of(executed).covers(&self.start)
            && Position::of(&self.end).covers(executed)
    }

    fn window(&self, backups: &[Backup]) -> Option<Window> {
        let from_unix_ms = backups.iter().find(|backup| self.continues(backup))?.info.unix_ms;
        Some(Window { from_unix_ms, until_unix_ms: self.until_ms.max(from_unix_ms) })
    }
}

impl Catalog {
    /// Each span has the first and the last of some consecutive entries, of which only the first can be a gap.
    fn new(
        history: History,
        backups: Vec<Backup>,
        numbers: Vec<u64>,
        spans: Vec<(Entry, Header)>,
        idle: Option<&Idle>,
    ) -> Self {
        let mut run =
            Run { start: history.start.clone(), end: history.start.clone(), until_ms: history.unix_ms };
        let (mut runs, mut gaps, mut previous) = (Vec::new(), Vec::new(), 0);
        for (Entry { header, gap, .. }, last) in spans {
            let is_next = header.number == previous + 1;
            if gap.is_some() || !is_next {
                let start = if gap.is_some() { header.after } else { header.before };
                // Missing entries that all backups contain have expired.
                if is_next || backups.iter().any(|backup| !Position::of(&backup.info.executed).covers(&start))
                {
                    let lost = || {
                        format!(
                            "the entries {} to {} are missing or damaged",
                            previous + 1,
                            header.number - 1
                        )
                    };
                    gaps.push(Gap {
                        from_unix_ms: run.until_ms,
                        until_unix_ms: header.complete_until_ms,
                        missing: start.subtract(&run.end),
                        reason: gap.unwrap_or_else(lost),
                    });
                }
                runs.push(run.clone());
                run.start = start;
            }
            (run.end, run.until_ms, previous) = (last.after, last.complete_until_ms, last.number);
        }
        if let Some(idle) = idle.filter(|idle| idle.after == run.end) {
            run.until_ms = run.until_ms.max(idle.complete_until_ms);
        }
        runs.push(run.clone());
        let windows = runs.iter().filter_map(|run| run.window(&backups)).collect();
        let is_current = run.window(&backups).is_some();
        Self {
            history,
            backups,
            windows,
            gaps,
            is_current,
            end: run.end,
            complete_until_ms: run.until_ms,
            numbers,
            runs,
        }
    }

    /// Returns whether the archive covers the backup's position, so that a replay can start there.
    pub fn is_usable(&self, backup: &Backup) -> bool {
        self.runs.iter().any(|run| run.continues(backup))
    }
}

impl Archive {
    /// Reads the catalog of the history with this ID.
    pub async fn catalog(&self, id: &str) -> Result<Catalog> {
        // Writers run concurrently. An idle record is written after its entry, and a gap marker before its entry.
        let (history, idle) = (self.history(id).await?, self.idle(id).await?);
        let numbers = self.entry_numbers(id).await?;
        let markers = self.objects.numbers(&format!("{id}/gaps")).await?;
        // Without its last header, the archive would seem to end earlier, and a restore would silently lose data.
        if let Some(last) = numbers.last() {
            self.require_last_entry(id, *last).await?;
        }
        let mut spans = Vec::new();
        for chunk in consecutive(&numbers, &markers) {
            let Some(first) = self.first_intact(id, chunk.clone()).await? else { continue };
            spans.extend(self.first_intact(id, chunk.rev()).await?.map(|last| (first, last.header)));
        }
        // Retention deletes backups before their entries. Reading them last keeps expired entries from showing as a gap.
        let catalog = Catalog::new(history, self.backups(id).await?, numbers, spans, idle.as_ref());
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

/// Splits the numbers where one is missing, and before each gap marker.
fn consecutive(numbers: &[u64], markers: &[u64]) -> Vec<RangeInclusive<u64>> {
    numbers
        .chunk_by(|previous, next| previous + 1 == *next && markers.binary_search(next).is_err())
        .filter_map(|chunk| Some(*chunk.first()?..=*chunk.last()?))
        .collect()
}
