//! A3: decides how long a leader waits for missing transactions before it records a gap.

use xenon_gtid::GtidSet;

/// The time for which a leader waits for missing transactions. Later ones are not archived meanwhile.
const SUPPLY_TIMEOUT_MS: u64 = 60_000;

/// The members' answer to a request for missing transactions, from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Supply {
    /// No member has the transactions.
    Never,
    /// A member is down or behind.
    Later,
    /// A member is uploading them.
    Running,
}

/// A leader's wait for transactions that its own logs lack.
#[derive(Debug, Clone, Default)]
pub struct GapWatch {
    /// The oldest position that the archive has failed to reach, and the start of the wait for it.
    awaited: Option<(GtidSet, u64)>,
}

impl GapWatch {
    /// Ends the wait if the archive has reached the awaited position.
    pub fn on_archived(&mut self, archived: &GtidSet) {
        self.awaited.take_if(|(awaited, _)| archived.contains_set(awaited));
    }

    /// Returns whether the leader keeps waiting for `committed`. Otherwise it records a gap.
    pub fn waits(&mut self, supply: Supply, committed: &GtidSet, now_ms: u64) -> bool {
        match supply {
            Supply::Never => return false,
            Supply::Running => self.awaited = None,
            Supply::Later => {}
        }
        let (_, since_ms) = self.awaited.get_or_insert_with(|| (committed.clone(), now_ms));
        now_ms.saturating_sub(*since_ms) < SUPPLY_TIMEOUT_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_a_minute_from_the_last_upload() {
        let mut watch = GapWatch::default();
        let answers = [
            (Supply::Later, 0),
            (Supply::Running, 70_000),
            (Supply::Later, 129_999),
            (Supply::Later, 130_000),
        ];
        let waits = answers.map(|(supply, now_ms)| watch.waits(supply, &GtidSet::new(), now_ms));
        assert_eq!(waits, [true, true, true, false]);
        assert!(!GapWatch::default().waits(Supply::Never, &GtidSet::new(), 0));
    }
}
