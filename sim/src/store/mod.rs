//! A backup store that fails, and the agents' use of it. The decisions are those of `xenon_plan::store` and
//! `xenon_plan::backup_schedule`. The store never delays a node, so it does not change the rest of a run.

mod agents;
mod pieces;

use crate::rng::Rng;
use crate::world::queue::{SECOND, Us};
use std::collections::BTreeMap;
use xenon_gtid::GtidSet;
use xenon_plan::backup_schedule::{Attempts, Task};
use xenon_plan::store::{
    Backup, Catalog, Claim, Defect, GapWatch, Header, History, Idle, Span, TakeoverWatch, consecutive,
};

/// The stream of random numbers that only the store uses.
const RANDOM_STREAM: u64 = 0x5709e;

/// A piece or a gap.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) header: Header,
    pub(crate) is_gap: bool,
}

/// The objects of one history. A backup's defect is its actual state.
#[derive(Debug, Clone)]
pub(crate) struct StoredHistory {
    pub(crate) history: History,
    pub(crate) entries: BTreeMap<u64, Entry>,
    pub(crate) backups: Vec<Backup>,
    idle: Option<Idle>,
    /// The exact set of the history's transactions that change rows.
    rows: GtidSet,
    /// The other transactions of its start and its gaps. No writer has read them, so they count as changes.
    unread: GtidSet,
}

impl StoredHistory {
    fn last(&self) -> Header {
        self.entries
            .values()
            .next_back()
            .map_or_else(|| self.history.start_header(), |entry| entry.header.clone())
    }

    /// Reads what the product reads: a listing, and the ends of consecutive entries.
    pub(crate) fn catalog(&self) -> Catalog {
        let numbers: Vec<u64> = self.entries.keys().copied().collect();
        let markers: Vec<u64> =
            self.entries.values().filter(|it| it.is_gap).map(|it| it.header.number).collect();
        let span = |range: std::ops::RangeInclusive<u64>| {
            let first = &self.entries[range.start()];
            let gap = first.is_gap.then(|| "no member had the transactions".to_owned());
            Span { first: first.header.clone(), gap, last: self.entries[range.end()].header.clone() }
        };
        let spans = consecutive(&numbers, &markers).into_iter().map(span).collect();
        let mut backups = self.backups.clone();
        backups.sort_by_key(|backup| backup.info.unix_ms);
        Catalog::new(self.history.clone(), backups, numbers, spans, self.idle.as_ref())
    }
}

/// The store, and the state of its writers.
pub(crate) struct Store {
    pub(crate) histories: Vec<StoredHistory>,
    rng: Rng,
    next_round: Us,
    down_until: Us,
    /// The primary's logs lack the next transactions.
    lacks_logs: bool,
    gap: GapWatch,
    attempts: Attempts,
    /// The backup that a member is uploading.
    upload: Option<Backup>,
    /// A staging copy of the cluster, whose `backup.to` names this store by mistake.
    copy: TakeoverWatch,
    claim_of_copy: Option<Claim>,
}

impl Store {
    pub(crate) fn new(seed: u64) -> Store {
        Store {
            histories: Vec::new(),
            rng: Rng::of(seed, RANDOM_STREAM),
            next_round: 0,
            down_until: 0,
            lacks_logs: false,
            gap: GapWatch::default(),
            attempts: Attempts::new(Task::Backup),
            upload: None,
            copy: TakeoverWatch::default(),
            claim_of_copy: None,
        }
    }

    /// Returns whether the next request succeeds.
    fn answers(&mut self, now: Us) -> bool {
        now >= self.down_until && !self.rng.percent(3)
    }

    /// Starts an outage, purges logs early, or damages an object.
    fn strike(&mut self, now: Us) {
        let fault = self.rng.below(100);
        let choice = self.rng.next() as usize;
        let Some(stored) = self.histories.last_mut() else { return };
        match fault {
            0 | 1 => self.down_until = now + self.rng.between(SECOND, 15 * SECOND),
            2 | 3 => self.lacks_logs = true,
            4..7 if !stored.backups.is_empty() => {
                let defect = if fault == 4 {
                    Defect::Unreadable("access denied".to_owned())
                } else {
                    Defect::LacksParts
                };
                let at = choice % stored.backups.len();
                stored.backups[at].defect = Some(defect);
            }
            // The loss of the last entry stops the archive until an operator acts.
            7 if stored.entries.len() > 1 => {
                let number = stored.entries.keys().nth(choice % (stored.entries.len() - 1)).copied();
                stored.entries.remove(&number.unwrap_or_default());
            }
            _ => {}
        }
    }
}
