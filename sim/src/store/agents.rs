//! The rounds of the archive, scheduled backups, retention, and a staging copy that waits for the store.

use super::{Entry, Store, StoredHistory, pieces};
use crate::invariants::restorable_points;
use crate::mutants::Mutant;
use crate::mysqld::Tx;
use crate::world::World;
use crate::world::queue::{SECOND, Us};
use xenon_gtid::GtidSet;
use xenon_plan::archive::{Committed, HistoryEnd, Succession, logged_form};
use xenon_plan::backup_schedule::{Fitness, Worker, backup_due};
use xenon_plan::store::{
    Backup, BackupInfo, Catalog, Claim, Expiry, Founding, Header, Idle, OwnStore, Position, Predecessor,
    Supply, Takeover, TakeoverWatch, expiries, silence_ms,
};

const INTERVAL: Us = SECOND;
const EVERY_MS: u64 = 4_000;
const KEEP_MS: u64 = 9_000;

/// The result of a round.
struct Round {
    /// The index of the cluster's history.
    history: usize,
    /// The index of the history that the round has ended, and the reason.
    end: Option<(usize, HistoryEnd)>,
}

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
            let binlog = &self.nodes[at].mysqld.binlog;
            let Some(Round { history, end }) = self.store.archive(now, &committed, binlog) else { continue };
            if let Some((ended, why)) = end {
                self.check_end(at, ended, why);
            }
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
    /// Extends the cluster's history to a committed position, from the leader's `binlog`. Returns `None` after a failure.
    fn archive(&mut self, now: Us, committed: &Committed, binlog: &[Tx]) -> Option<Round> {
        if !self.answers(now) {
            return None;
        }
        let Some(at) = self.histories.iter().rposition(|stored| stored.history.cluster == committed.cluster)
        else {
            return Some(self.begin(committed, binlog, None));
        };
        let last = self.histories[at].last();
        match committed.succession(&last) {
            Succession::Deposed => return None,
            Succession::End(why) => return Some(self.begin(committed, binlog, Some((at, why)))),
            Succession::Continue => {}
        }
        self.gap.on_archived(&last.after);
        if Position::of(&last.after).covers(&committed.executed) {
            self.histories[at].idle = Some(Idle { after: last.after, complete_until_ms: committed.unix_ms });
            return Some(Round { history: at, end: None });
        }
        let supply = [Supply::Never, Supply::Later, Supply::Running][self.rng.index(3)];
        let is_gap = self.lacks_logs && !self.gap.waits(supply, &committed.executed, now / 1000);
        if self.lacks_logs && !is_gap && supply != Supply::Running {
            return None;
        }
        self.lacks_logs = false;
        let header = if is_gap {
            committed.next_header(&last, last.after.union(&committed.executed), committed.unix_ms)
        } else if let Some((after, required)) = pieces::read(&last, committed, binlog) {
            Header { required, ..committed.next_header(&last, after, committed.unix_ms) }
        } else {
            return Some(self.begin(committed, binlog, Some((at, HistoryEnd::Diverged))));
        };
        let stored = &mut self.histories[at];
        stored.note(committed, binlog, is_gap);
        stored.entries.insert(header.number, Entry { header, is_gap });
        Some(Round { history: at, end: None })
    }

    fn begin(&mut self, committed: &Committed, binlog: &[Tx], end: Option<(usize, HistoryEnd)>) -> Round {
        let parent = end.map(|(at, _)| self.histories[at].history.id.clone());
        let mut stored = StoredHistory {
            history: committed.new_history(self.histories.last().map(|stored| &stored.history), parent),
            entries: Default::default(),
            backups: Vec::new(),
            idle: None,
            rows: GtidSet::new(),
            unread: GtidSet::new(),
        };
        stored.note(committed, binlog, true);
        self.histories.push(stored);
        Round { history: self.histories.len() - 1, end }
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
