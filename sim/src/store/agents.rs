//! The rounds of the archive, scheduled backups, retention, and a staging copy that waits for the store.

use super::{Entry, Store, StoredHistory};
use crate::invariants::restorable_points;
use crate::mutants::Mutant;
use crate::world::World;
use crate::world::queue::{SECOND, Us};
use xenon_gtid::GtidSet;
use xenon_plan::archive::{Committed, Succession, logged_form};
use xenon_plan::backup_schedule::{Fitness, Worker, backup_due};
use xenon_plan::store::{
    Backup, BackupInfo, Catalog, Claim, Expiry, Founding, Idle, OwnStore, Predecessor, Supply, Takeover,
    TakeoverWatch, expiries, silence_ms,
};

const INTERVAL: Us = SECOND;
const EVERY_MS: u64 = 4_000;
const KEEP_MS: u64 = 9_000;

impl World {
    /// Runs a round of every leader, once per interval.
    pub(crate) fn use_store(&mut self) {
        let now = self.now;
        if now < self.store.next_round {
            return;
        }
        self.store.next_round = now + INTERVAL;
        self.store.strike(now);
        for at in 0..self.nodes.len() {
            let committed = self.nodes[at].agent.as_ref().and_then(|agent| agent.node.committed().cloned());
            let Some(committed) = committed else { continue };
            let Some(history) = self.store.archive(now, &committed) else { continue };
            if self.back_up(at, history, &committed) {
                self.expire(&committed);
                self.check_windows();
            }
        }
        self.ask_for_copy();
        self.ask_for_founder();
    }

    /// Decides as a founder would if all volumes were lost now.
    fn ask_for_founder(&mut self) {
        let is_used = !self.store.histories.is_empty();
        let own = match (self.store.answers(self.now), is_used) {
            (false, _) => OwnStore::Unreadable("no answer".to_owned()),
            (true, true) => OwnStore::Used,
            (true, false) => OwnStore::Unused,
        };
        let has_other_source = self.store.rng.percent(50);
        if is_used && matches!(Founding::decide(own, has_other_source), Founding::Empty | Founding::Restore) {
            self.history.violate("I13", "a founder ignores the data in its own store".to_owned());
        }
    }

    /// Finishes an upload, or starts a due backup. Returns whether a backup was stored.
    fn back_up(&mut self, leader: usize, history: usize, committed: &Committed) -> bool {
        if let Some(backup) = self.store.upload.take() {
            let is_stored = self.store.answers(self.now);
            let stored = &mut self.store.histories[history];
            stored.backups.extend((is_stored && backup.info.history == stored.history.id).then_some(backup));
            return is_stored;
        }
        let stored = &self.store.histories[history];
        let due = backup_due(&stored.catalog(), EVERY_MS, None).unwrap_or(0);
        let positions: Vec<_> =
            self.nodes.iter().map(|node| node.agent.as_ref()?.node.server().map(|it| &it.executed)).collect();
        let worker = |(at, position): (usize, &Option<&GtidSet>)| {
            let fitness = if at == leader { Fitness::Primary } else { Fitness::Replica };
            position.map(|_| Worker { id: at.to_string(), fitness, ..Worker::default() })
        };
        let workers: Vec<_> = positions.iter().enumerate().filter_map(worker).collect();
        let chosen =
            self.store.attempts.next(self.now / 1000, (due <= committed.unix_ms).then_some(due), &workers);
        self.store.upload = chosen.and_then(|node| {
            // A backup is stored only with transactions that are known to be committed.
            let executed =
                logged_form(positions[node.parse::<usize>().ok()?]?).intersect(&committed.executed);
            let history = stored.history.id.clone();
            let info =
                BackupInfo { history, node, executed, unix_ms: committed.unix_ms, ..BackupInfo::default() };
            Some(Backup { id: committed.unix_ms.to_string(), info, ..Backup::default() })
        });
        false
    }

    /// Applies the retention period until a request fails.
    fn expire(&mut self, committed: &Committed) {
        let cutoff_ms = committed.unix_ms.saturating_sub(KEEP_MS);
        let before = restorable_points(&self.store.histories);
        let own = self.store.histories.iter().filter(|stored| stored.history.cluster == committed.cluster);
        let catalogs: Vec<Catalog> = own.map(StoredHistory::catalog).collect();
        for (mut expiry, catalog) in expiries(&catalogs, cutoff_ms).into_iter().zip(&catalogs) {
            if let (Some(Mutant::ExpireNeededBackup), Expiry::Beginning { backups, .. }) =
                (self.setup.mutant, &mut expiry)
            {
                let older = catalog.backups.iter().filter(|backup| backup.info.unix_ms <= cutoff_ms);
                backups.extend(older.map(|backup| backup.id.clone()));
            }
            if !self.store.delete(self.now, catalog, &expiry) {
                break;
            }
        }
        self.check_retention(&before, cutoff_ms);
    }

    fn ask_for_copy(&mut self) {
        let store = &mut self.store;
        if store.rng.percent(5) {
            // The copy's agent restarts.
            store.copy = TakeoverWatch::default();
        }
        if store.histories.is_empty() || !store.answers(self.now) {
            return;
        }
        let histories: Vec<_> = store.histories.iter().map(predecessor).collect();
        let unix_ms = crate::driver::BEGAN_UNIX_MS + self.now / 1000;
        match store.copy.decide(&histories, store.claim_of_copy, unix_ms) {
            Takeover::Refused(_) if store.answers(self.now) => store.claim_of_copy = Some(Claim::Refused),
            Takeover::Begin { .. } if store.claim_of_copy.is_some() => {
                self.history
                    .violate("I13", "a refused cluster takes over the store without a command".to_owned());
            }
            _ => {}
        }
    }
}

fn predecessor(stored: &StoredHistory) -> Predecessor {
    let idle_ms = stored.idle.as_ref().map_or(0, |idle| idle.complete_until_ms);
    Predecessor {
        history: stored.history.id.clone(),
        cluster: stored.history.cluster,
        is_ancestor: true,
        written_ms: stored.last().complete_until_ms.max(idle_ms),
        silence_ms: silence_ms(INTERVAL / 1000),
    }
}

impl Store {
    /// Extends the cluster's history to a committed position. Returns the history's index if that has succeeded.
    fn archive(&mut self, now: Us, committed: &Committed) -> Option<usize> {
        if !self.answers(now) {
            return None;
        }
        let own = self.histories.iter().rposition(|stored| stored.history.cluster == committed.cluster);
        let last = own.map(|at| self.histories[at].last());
        let (at, last) = match own.zip(last).map(|(at, last)| (committed.succession(&last), at, last)) {
            Some((Succession::Deposed, ..)) => return None,
            Some((Succession::Continue, at, last)) => (at, last),
            Some((Succession::Fork | Succession::Upgrade, ..)) | None => {
                let parent = own.map(|at| self.histories[at].history.id.clone());
                let history =
                    committed.new_history(self.histories.last().map(|stored| &stored.history), parent);
                self.histories.push(StoredHistory {
                    history,
                    entries: Default::default(),
                    backups: Vec::new(),
                    idle: None,
                });
                return Some(self.histories.len() - 1);
            }
        };
        self.gap.on_archived(&last.after);
        if last.after == committed.executed {
            self.histories[at].idle = Some(Idle { after: last.after, complete_until_ms: committed.unix_ms });
            return Some(at);
        }
        let supply = [Supply::Never, Supply::Later, Supply::Running][self.rng.index(3)];
        let is_gap = self.lacks_logs && !self.gap.waits(supply, &committed.executed, now / 1000);
        if self.lacks_logs && !is_gap && supply != Supply::Running {
            return None;
        }
        self.lacks_logs = false;
        let header = committed.next_header(&last, committed.executed.clone(), committed.unix_ms);
        self.histories[at].entries.insert(header.number, Entry { header, is_gap });
        Some(at)
    }

    /// Deletes in the product's order, and returns whether every request has succeeded.
    fn delete(&mut self, now: Us, catalog: &Catalog, expiry: &Expiry) -> bool {
        let Some(at) = self.histories.iter().position(|stored| stored.history.id == catalog.history.id)
        else {
            return true;
        };
        let passed = self.histories[at].entries.values().take_while(|entry| expiry.passes(&entry.header));
        let mut numbers: Vec<u64> = passed.map(|entry| entry.header.number).collect();
        let backups = match expiry {
            Expiry::Nothing => Vec::new(),
            Expiry::History => catalog.backups.iter().map(|backup| backup.id.clone()).collect(),
            Expiry::Beginning { backups, .. } => {
                numbers.pop();
                backups.clone()
            }
        };
        for id in backups {
            if !self.answers(now) {
                return false;
            }
            self.histories[at].backups.retain(|backup| backup.id != id);
        }
        // A directory lists its files in any order.
        while !numbers.is_empty() {
            if !self.answers(now) {
                return false;
            }
            let number = numbers.swap_remove(self.rng.index(numbers.len()));
            self.histories[at].entries.remove(&number);
        }
        true
    }
}
