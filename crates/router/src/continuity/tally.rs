//! Counts what has become of the transactions whose server was lost.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use xenon_api::TransactionCounts;

/// The number of primaries whose counts can be asked for.
const TERMS_MAX: usize = 16;

/// See the fields of [`TransactionCounts`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    Answered,
    Replayed,
    GivenUp,
    Unknown,
}

impl Fate {
    /// Returns the name that the metric has too.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Fate::Answered => "answered",
            Fate::Replayed => "replayed",
            Fate::GivenUp => "given-up",
            Fate::Unknown => "unknown",
        }
    }

    fn add_to(self, counts: &mut TransactionCounts) {
        *match self {
            Fate::Answered => &mut counts.answered,
            Fate::Replayed => &mut counts.replayed,
            Fate::GivenUp => &mut counts.given_up,
            Fate::Unknown => &mut counts.unknown,
        } += 1;
    }
}

#[derive(Default)]
struct Table {
    total: TransactionCounts,
    /// By the term of each primary that the port has seen open.
    by_term: BTreeMap<u64, TransactionCounts>,
}

#[derive(Default)]
pub(crate) struct Tally(Mutex<Table>);

impl Tally {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn on_primary(&self, term: u64) {
        let by_term = &mut self.table().by_term;
        by_term.entry(term).or_default();
        if by_term.len() > TERMS_MAX {
            by_term.pop_first();
        }
    }

    pub(crate) fn count(&self, fate: Fate, lost_term: u64) {
        let mut table = self.table();
        fate.add_to(&mut table.total);
        if let Some(counts) = table.by_term.get_mut(&lost_term) {
            fate.add_to(counts);
        }
    }

    pub(crate) fn total(&self) -> TransactionCounts {
        self.table().total
    }

    /// Returns the counts of the last primary before `term`.
    pub(crate) fn before(&self, term: u64) -> Option<TransactionCounts> {
        self.table().by_term.range(..term).next_back().map(|(_, counts)| *counts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failover_has_only_the_counts_of_the_primary_that_it_replaces() {
        let tally = Tally::default();
        [1, 4, 5].into_iter().for_each(|term| tally.on_primary(term));
        tally.count(Fate::Replayed, 1);
        tally.count(Fate::Replayed, 0);
        let replayed = |term| tally.before(term).map(|counts| counts.replayed);
        assert_eq!((replayed(1), replayed(4), replayed(5)), (None, Some(1), Some(0)));
        assert_eq!(tally.total().replayed, 2);
    }
}
