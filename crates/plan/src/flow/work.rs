//! Weighs a replica's transactions by their size in the binary log.
//!
//! Counts alone mislead when a few large transactions run among many small ones: slowing the large ones would show only
//! after the whole backlog has been applied, and the controller would oscillate.

use std::collections::VecDeque;

/// Applying a commit costs about as much as applying this many bytes of rows.
const COMMIT_BYTES: f64 = 4096.0;
/// Beyond this length, the history becomes coarser instead of longer.
const HISTORY_MAX: usize = 1_000;

/// The work that a replica has received and applied, in units of one small transaction.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Work {
    pub(super) received: f64,
    pub(super) applied: f64,
}

/// Converts counts of transactions into [`Work`].
#[derive(Debug, Default)]
pub(super) struct Scale {
    /// The count and the work of the received transactions at earlier observations, from the last applied one on.
    history: VecDeque<(u64, f64)>,
    /// The receiver's offset at the last entry, unless the source has changed since.
    offset: Option<u64>,
}

impl Scale {
    pub(super) fn forget_offset(&mut self) {
        self.offset = None;
    }

    /// Takes the total numbers of transactions, which never fall, and the receiver's offset in its source's log file.
    pub(super) fn weigh(&mut self, received: u64, applied: u64, offset: u64) -> Work {
        let (count, mut work) = self.history.back().copied().unwrap_or((applied.min(received), 0.0));
        if self.history.is_empty() {
            self.history.push_back((count, work));
        }
        if received > count {
            // A lower offset is in a new file. The rest of the old one is not counted.
            let bytes = self.offset.map_or(0, |last| offset.checked_sub(last).unwrap_or(offset));
            work += (received - count) as f64 + bytes as f64 / COMMIT_BYTES;
            self.history.truncate(HISTORY_MAX - 1);
            self.history.push_back((received, work));
            self.offset = Some(offset);
        }
        while self.history.get(1).is_some_and(|(count, _)| *count <= applied) {
            self.history.pop_front();
        }
        let applied = match (self.history.front(), self.history.get(1)) {
            (Some(from), Some(to)) => {
                let share = applied.saturating_sub(from.0) as f64 / (to.0 - from.0) as f64;
                from.1 + share * (to.1 - from.1)
            }
            _ => work,
        };
        Work { received: work, applied }
    }
}
