//! A5: keeps unarchived binary logs, for a limited time and while the disk has room.

use super::logged_form;
use xenon_gtid::GtidSet;

/// The time limit while disk space is low. A working archive catches up sooner.
const LOW_SPACE_WAIT_MS: u64 = 15_000;

/// The archive's hold on one node's binary logs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArchiveHold {
    /// The last known end of the archive.
    archived: GtidSet,
    /// The oldest position that only the archive has kept from being purged, and the time of that round.
    awaited: Option<(GtidSet, u64)>,
    released: bool,
}

impl ArchiveHold {
    /// Records the end of the archive, as the leader reports it.
    pub fn on_archived(&mut self, archived: &GtidSet) {
        self.archived.clone_from(archived);
        if self.awaited.take_if(|(awaited, _)| archived.contains_set(awaited)).is_some() {
            self.released = false;
        }
    }

    /// Limits a purge round, in which no member needs the transactions of `unneeded`, to those that the archive has.
    pub fn limit(&mut self, unneeded: GtidSet, now_ms: u64, wait_ms: u64, has_room: bool) -> GtidSet {
        let wanted = logged_form(&unneeded);
        if self.archived.contains_set(&wanted) {
            (self.awaited, self.released) = (None, false);
            return unneeded;
        }
        let (awaited, since_ms) = self.awaited.get_or_insert_with(|| (wanted.clone(), now_ms));
        // A restore can remove transactions, and the archive will never get those.
        *awaited = awaited.intersect(&wanted);
        let wait_ms = if has_room { wait_ms } else { wait_ms.min(LOW_SPACE_WAIT_MS) };
        self.released |= now_ms.saturating_sub(*since_ms) > wait_ms;
        if self.released { unneeded } else { unneeded.intersect(&self.archived) }
    }

    /// Returns whether unarchived logs are being purged.
    pub fn is_released(&self) -> bool {
        self.released
    }
}
