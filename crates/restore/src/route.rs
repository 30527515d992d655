//! Chooses a backup and the pieces that lead from it to a target. Reads only headers.

use std::ops::ControlFlow;

use jiff::Timestamp;
use xenon_archive::{Backup, Defect, Entry, Header, Position};
use xenon_backup::require_suitable_server;
use xenon_dialect::Dialect;
use xenon_gtid::{Gtid, GtidSet};
use xenon_plan::store::ServerSetup;

use crate::error::Result;
use crate::target::{timestamp_of, timestamp_of_ms};
use crate::timeline::{HEADERS_PER_READ, Timeline, is_between};
use crate::{RestoreError, Target};

/// A gapless sequence from a backup to a target. A piece keeps its setup only if that differs from the previous one.
#[derive(Debug, Default)]
pub(crate) struct Route {
    /// The pieces that are replayed to their end.
    pub(crate) whole: Vec<Entry>,
    /// The GTID set after these pieces.
    pub(crate) executed: GtidSet,
    /// The next piece, if the target lies inside it.
    pub(crate) partial: Option<Entry>,
    last_setup: Option<Box<ServerSetup>>,
}

/// Returns the newest usable backup from which `server` can reach the target, and the route from it. Adds a note for each
/// newer backup that it passes over.
pub(crate) async fn find(
    timeline: &Timeline<'_>,
    target: Target,
    server: Option<Dialect>,
    notes: &mut Vec<String>,
) -> Result<(Backup, Route)> {
    let catalog = &timeline.catalog;
    if let Target::Before(gtid) = target
        && !is_between(gtid, &catalog.history.start, &catalog.end)
    {
        return Err(not_archived(gtid));
    }
    let mut failed: Option<(Position, RestoreError)> = None;
    let mut passed_over = Vec::new();
    for backup in catalog.backups.iter().rev() {
        let executed = &backup.info.executed;
        let precedes = match target {
            Target::Latest => true,
            Target::Until(time) => timestamp_of_ms(backup.info.unix_ms) <= time,
            Target::Before(gtid) => !Position::of(executed).contains(gtid),
        };
        // A backup that is ahead of the archive may have transactions that were never committed.
        let is_covered = Position::of(&catalog.end).covers(executed);
        // An older backup helps only if the newer one came from a lagging replica.
        let meets_same_gap = failed.as_ref().is_some_and(|(position, _)| position.covers(executed));
        if !precedes || !is_covered || meets_same_gap {
            continue;
        }
        if let Some(why) = obstacle(timeline, backup, server).await {
            passed_over.push(format!("the backup {} is not usable: {why}", backup.id));
            continue;
        }
        match follow(timeline, executed, target).await {
            Err(error @ RestoreError::Unreachable(_)) => failed = Some((Position::of(executed), error)),
            outcome => {
                passed_over.retain(|note| !notes.contains(note));
                notes.extend(passed_over);
                return Ok((backup.clone(), outcome?));
            }
        }
    }
    let none =
        || format!("history {} has no backup from before it (--history selects another)", timeline.id());
    Err(match failed {
        Some((_, error)) => error,
        None => RestoreError::Unreachable(passed_over.into_iter().next().unwrap_or_else(none)),
    })
}

/// Returns the reason why `server` cannot start from the backup. The route shows a gap after it in more detail.
async fn obstacle(timeline: &Timeline<'_>, backup: &Backup, server: Option<Dialect>) -> Option<String> {
    if let Some(defect) = backup.defect.as_ref().filter(|defect| **defect != Defect::NotContinued) {
        return Some(defect.to_string());
    }
    let version = &backup.info.server_version;
    if let Some((source, server)) = Dialect::parse(version).zip(server)
        && let Err(why) = require_suitable_server(source.flavor, version, &server)
    {
        return Some(why.to_string());
    }
    match timeline.archive.lacks_parts(backup).await {
        Ok(lacks_parts) => lacks_parts.then(|| Defect::LacksParts.to_string()),
        Err(error) => Some(error.to_string()),
    }
}

pub(crate) fn not_archived(gtid: Gtid) -> RestoreError {
    RestoreError::Unreachable(format!("the transaction {gtid} is not in the archive"))
}

async fn follow(timeline: &Timeline<'_>, start: &GtidSet, target: Target) -> Result<Route> {
    let (catalog, mut route) = (&timeline.catalog, Route { executed: start.clone(), ..Route::default() });
    // The backup's last piece may already reach the target time.
    let first = timeline.count_within(start).await?.saturating_sub(1);
    for numbers in catalog.numbers[first..].chunks(HEADERS_PER_READ) {
        for piece in timeline.pieces(numbers).await? {
            if route.extend(piece, target)?.is_break() {
                return Ok(route);
            }
        }
    }
    route.require(&catalog.end)?;
    let end = timestamp_of_ms(catalog.complete_until_ms);
    match target {
        Target::Until(time) if time > end => Err(RestoreError::Unreachable(format!(
            "the archive ends at {end} (omit --until to restore all of it)"
        ))),
        Target::Before(gtid) => Err(not_archived(gtid)),
        _ => Ok(route),
    }
}

impl Route {
    /// Adds the next piece, and breaks once the route has reached the target.
    fn extend(&mut self, mut piece: Entry, target: Target) -> Result<ControlFlow<()>> {
        if piece.header.setup == self.last_setup {
            piece.header.setup = None;
        }
        let header = &piece.header;
        let is_last =
            matches!(target, Target::Until(time) if time <= timestamp_of_ms(header.complete_until_ms));
        if !Position::of(&self.executed).covers(&header.after) {
            self.require(&header.before)?;
            self.executed.union_with(&header.before);
            let (omits_some, omits_all) = match target {
                Target::Latest => (false, false),
                Target::Until(time) => {
                    (is_from(header, header.commit_us.1, time), is_from(header, header.commit_us.0, time))
                }
                Target::Before(gtid) => (is_between(gtid, &header.before, &header.after), false),
            };
            if omits_some {
                self.partial = (!omits_all).then_some(piece);
                return Ok(ControlFlow::Break(()));
            }
            self.executed.union_with(&header.after);
            if header.setup.is_some() {
                self.last_setup.clone_from(&header.setup);
            }
            self.whole.push(piece);
        }
        Ok(if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }

    fn require(&self, set: &GtidSet) -> Result {
        if Position::of(&self.executed).covers(set) {
            return Ok(());
        }
        let missing = xenon_plan::brief(&set.subtract(&self.executed));
        Err(RestoreError::Unreachable(format!(
            "the archive has a gap: the transactions {missing} are missing or damaged"
        )))
    }
}

/// Returns whether a commit in a piece may have happened at or after `time`. MariaDB and MySQL 5.7 log whole seconds,
/// so all of that second's transactions may have.
pub(crate) fn is_from(piece: &Header, commit_us: u64, time: Timestamp) -> bool {
    let has_whole_seconds =
        [piece.commit_us.0, piece.commit_us.1].iter().all(|us| us.is_multiple_of(1_000_000));
    let commit = timestamp_of(commit_us);
    commit >= time || has_whole_seconds && commit.as_second() == time.as_second()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_time_is_exclusive_and_rounded_down_for_whole_seconds() {
        let omits = |commit_us, target_us| {
            is_from(
                &Header { commit_us: (commit_us, commit_us), ..Header::default() },
                commit_us,
                timestamp_of(target_us),
            )
        };
        assert!(omits(5_000_001, 5_000_001) && !omits(5_000_001, 5_000_002));
        assert!(omits(5_000_000, 5_999_999) && !omits(5_000_000, 6_000_000));
    }
}
