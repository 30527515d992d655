//! I13: every point that the status calls restorable can be restored, and retention keeps the points of its period.
//!
//! The check walks through every stored entry. It shares no code with the catalog, which reads only a few of them.

use crate::store::StoredHistory;
use crate::world::World;
use std::collections::BTreeSet;
use xenon_plan::store::Position;

/// The end of an entry: its time in Unix milliseconds, its history's index, and its number.
type Point = (u64, usize, u64);

/// Returns the ends of the entries that an intact backup and the pieces after it lead to.
pub(crate) fn restorable_points(histories: &[StoredHistory]) -> BTreeSet<Point> {
    let mut points = BTreeSet::new();
    for (at, stored) in histories.iter().enumerate() {
        for backup in stored.backups.iter().filter(|backup| backup.defect.is_none()) {
            let mut restored = backup.info.executed.clone();
            for entry in stored.entries.values() {
                let header = &entry.header;
                let position = Position::of(&restored);
                if !position.covers(&header.after) {
                    if entry.is_gap || !position.covers(&header.before) {
                        break;
                    }
                    restored.union_with(&header.after);
                }
                if Position::of(&header.after).covers(&backup.info.executed)
                    && backup.info.unix_ms <= header.complete_until_ms
                {
                    points.insert((header.complete_until_ms, at, header.number));
                }
            }
        }
    }
    points
}

impl World {
    pub(crate) fn check_windows(&mut self) {
        let points = restorable_points(&self.store.histories);
        for (at, stored) in self.store.histories.iter().enumerate() {
            for window in stored.catalog().windows {
                let headers = stored.entries.values().map(|entry| &entry.header);
                let claimed = headers.filter(|it| {
                    (window.from_unix_ms + 1..=window.until_unix_ms).contains(&it.complete_until_ms)
                });
                for header in claimed.filter(|it| !points.contains(&(it.complete_until_ms, at, it.number))) {
                    let message = format!(
                        "entry {} of history {} is shown as restorable, and is not",
                        header.number, stored.history.id
                    );
                    self.history.violate("I13", message);
                }
            }
        }
    }

    /// Compares the store with its restorable points before a retention run.
    pub(crate) fn check_retention(&mut self, before: &BTreeSet<Point>, cutoff_ms: u64) {
        let after = restorable_points(&self.store.histories);
        if let Some((_, at, number)) = before.difference(&after).find(|(unix_ms, ..)| *unix_ms >= cutoff_ms) {
            let id = &self.store.histories[*at].history.id;
            self.history
                .violate("I13", format!("retention has made entry {number} of history {id} unrestorable"));
        }
    }
}
