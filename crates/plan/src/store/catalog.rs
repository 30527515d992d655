//! Computes a history's restorable windows from a listing and a few headers.

use super::{Backup, Defect, Header, History, Position};
use serde::{Deserialize, Serialize};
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

/// The record that nothing beyond a position was committed before a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idle {
    /// The position.
    pub after: GtidSet,
    /// The time, in Unix milliseconds.
    pub complete_until_ms: u64,
}

/// Consecutive entries, of which only the first can be a gap.
#[derive(Debug, Clone)]
pub struct Span {
    /// The first entry.
    pub first: Header,
    /// The reason for the gap, if the first entry is one.
    pub gap: Option<String>,
    /// The last entry.
    pub last: Header,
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
        backup.is_usable()
            && Position::of(executed).covers(&self.start)
            && Position::of(&self.end).covers(executed)
    }

    fn window(&self, backups: &[Backup]) -> Option<Window> {
        let from_unix_ms = backups.iter().find(|backup| self.continues(backup))?.info.unix_ms;
        Some(Window { from_unix_ms, until_unix_ms: self.until_ms.max(from_unix_ms) })
    }
}

impl Catalog {
    /// Builds the catalog, and marks the backups that the archive does not continue. `spans` has the readable ends of
    /// the ranges of [`consecutive`].
    pub fn new(
        history: History,
        mut backups: Vec<Backup>,
        numbers: Vec<u64>,
        spans: Vec<Span>,
        idle: Option<&Idle>,
    ) -> Self {
        let mut run =
            Run { start: history.start.clone(), end: history.start.clone(), until_ms: history.unix_ms };
        let mut runs = Vec::new();
        let mut gaps = Vec::new();
        let mut previous = 0;
        for Span { first, gap, last } in spans {
            let is_next = first.number == previous + 1;
            if gap.is_some() || !is_next {
                let start = if gap.is_some() { first.after } else { first.before };
                // Missing entries that all backups contain have expired.
                let mut positions = backups.iter().filter_map(Backup::position);
                if is_next || positions.any(|position| !Position::of(position).covers(&start)) {
                    let lost = || {
                        format!("the entries {} to {} are missing or damaged", previous + 1, first.number - 1)
                    };
                    gaps.push(Gap {
                        from_unix_ms: run.until_ms,
                        until_unix_ms: first.complete_until_ms,
                        missing: start.subtract(&run.end),
                        reason: gap.unwrap_or_else(lost),
                    });
                }
                runs.push(run.clone());
                run.start = start;
            }
            run.end = last.after;
            run.until_ms = last.complete_until_ms;
            previous = last.number;
        }
        if let Some(idle) = idle.filter(|idle| idle.after == run.end) {
            run.until_ms = run.until_ms.max(idle.complete_until_ms);
        }
        runs.push(run.clone());
        for backup in &mut backups {
            if !runs.iter().any(|run| run.continues(backup)) {
                backup.defect.get_or_insert(Defect::NotContinued);
            }
        }
        Self {
            history,
            windows: runs.iter().filter_map(|run| run.window(&backups)).collect(),
            is_current: run.window(&backups).is_some(),
            backups,
            gaps,
            end: run.end,
            complete_until_ms: run.until_ms,
            numbers,
        }
    }

    /// Returns the usable backups, oldest first.
    pub fn usable_backups(&self) -> impl DoubleEndedIterator<Item = &Backup> {
        self.backups.iter().filter(|backup| backup.is_usable())
    }
}

/// Splits the entries' numbers where one is missing, and before each gap marker.
pub fn consecutive(numbers: &[u64], markers: &[u64]) -> Vec<RangeInclusive<u64>> {
    numbers
        .chunk_by(|previous, next| previous + 1 == *next && markers.binary_search(next).is_err())
        .filter_map(|chunk| Some(*chunk.first()?..=*chunk.last()?))
        .collect()
}
