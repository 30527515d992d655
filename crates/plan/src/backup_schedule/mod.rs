//! Decides on the leader when scheduled backups and drills start, and on which member.
//!
//! A task counts as done only when the store shows its result. A new leader therefore needs no state from the old one.

#[cfg(test)]
mod tests;

use crate::retry::{PAUSE_MAX, pause_after};
use crate::store::Catalog;
use std::collections::BTreeMap;

/// The pause after a cancelled backup and a failed drill.
const RETRY_MAX_MS: u64 = PAUSE_MAX.as_secs() * 1000;
/// How long a task waits for a replica, which may be restarting or catching up, before it uses the primary.
const REPLICA_WAIT_MS: u64 = 60_000;
const DAY_MS: u64 = 86_400_000;
/// Intervals of several days count from 4 January 1970, so that weekly backups run on Sundays.
const FIRST_SUNDAY_MS: u64 = 3 * DAY_MS;

/// A member's suitability, best first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fitness {
    /// A caught-up replica that no commit waits for.
    IdleReplica,
    /// A caught-up voter.
    Replica,
    /// The primary.
    Primary,
    /// The member does not answer, lags, has doubtful data or has no store.
    #[default]
    Unfit,
}

/// A member with data.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Worker {
    /// The member's endpoint.
    pub id: String,
    /// The member's suitability.
    pub fitness: Fitness,
    /// A backup is running there.
    pub backs_up: bool,
    /// A drill is running there.
    pub runs_drill: bool,
    /// The member is a replica whose XA transactions can deadlock with CLONE, or fail a copy by mariadb-backup.
    pub clone_may_deadlock: bool,
    /// The error of the member's last backup.
    pub backup_error: Option<String>,
    /// The member's last backup was cancelled.
    pub backup_cancelled: bool,
}

/// A kind of scheduled work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Task {
    /// A backup to the store.
    Backup,
    /// A restore drill.
    Drill,
}

/// The attempts at one task since its last result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempts {
    task: Task,
    /// The due time that these attempts are for. It changes when the store has a new result.
    due_unix_ms: Option<u64>,
    running_on: Option<String>,
    failures: BTreeMap<String, u32>,
    not_before_ms: u64,
    no_replica_since_ms: Option<u64>,
    error: Option<String>,
}

impl Attempts {
    /// Starts without failures.
    pub fn new(task: Task) -> Self {
        Self {
            task,
            due_unix_ms: None,
            running_on: None,
            failures: BTreeMap::new(),
            not_before_ms: 0,
            no_replica_since_ms: None,
            error: None,
        }
    }

    /// Returns the reason why the due task has no result.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Returns the member that should start the task now. `due_unix_ms` is `None` until the task is due, and must come
    /// from a listing of the store that is newer than the end of any task in `workers`.
    pub fn next(&mut self, now_ms: u64, due_unix_ms: Option<u64>, workers: &[Worker]) -> Option<String> {
        if due_unix_ms != self.due_unix_ms {
            *self = Self { due_unix_ms, ..Self::new(self.task) };
        }
        // A drill waits for a backup, but a slow drill must not delay backups on other members.
        let is_busy = workers.iter().any(|it| it.backs_up || self.task == Task::Drill && it.runs_drill);
        if due_unix_ms.is_none() || is_busy {
            return None;
        }
        if let Some(id) = &self.running_on {
            let worker = workers.iter().find(|it| it.id == *id && self.task == Task::Backup);
            if worker.is_some_and(|it| it.backup_cancelled) {
                self.on_failure(now_ms, "the backup was cancelled");
                self.not_before_ms = now_ms + RETRY_MAX_MS;
            } else {
                let error = worker.and_then(|it| it.backup_error.as_deref());
                self.on_failure(now_ms, error.unwrap_or("the attempt left no usable result in the store"));
            }
        }
        if now_ms < self.not_before_ms {
            return None;
        }
        self.running_on = self.choose(now_ms, workers).map(|worker| worker.id.clone());
        self.running_on.clone()
    }

    /// Records that the chosen member has refused or failed the task.
    pub fn on_failure(&mut self, now_ms: u64, error: &str) {
        let Some(id) = self.running_on.take() else { return };
        self.error = Some(format!("{id}: {error}"));
        *self.failures.entry(id).or_default() += 1;
        self.not_before_ms = now_ms + pause_after(self.failures.values().sum()).as_secs() * 1000;
    }

    fn choose<'a>(&mut self, now_ms: u64, workers: &'a [Worker]) -> Option<&'a Worker> {
        let is_risky = |it: &Worker| self.task == Task::Backup && it.clone_may_deadlock;
        let is_wait_useless = workers.iter().all(|it| it.fitness == Fitness::Primary || is_risky(it));
        let replicas = workers.iter().filter(|it| it.fitness < Fitness::Primary && !is_risky(it));
        if let Some(best) = replicas.min_by_key(|it| (it.runs_drill, self.failures.get(&it.id), it.fitness)) {
            self.no_replica_since_ms = None;
            return Some(best).filter(|it| !it.runs_drill);
        }
        let has_waited = now_ms - *self.no_replica_since_ms.get_or_insert(now_ms) >= REPLICA_WAIT_MS;
        let primary = workers.iter().find(|it| it.fitness == Fitness::Primary);
        if has_waited && primary.is_none() {
            self.error = Some("no member is healthy and caught up".to_owned());
        }
        primary.filter(|it| !it.runs_drill && (has_waited || is_wait_useless))
    }
}

/// Returns the time at which the backup after one at `last_unix_ms` is due. With `at_ms`, a time of day in UTC, the
/// intervals count from a fixed time, so that neither the duration of backups nor an additional one shifts the schedule.
pub fn next_due(last_unix_ms: u64, every_ms: u64, at_ms: Option<u64>) -> u64 {
    let every_ms = every_ms.max(1);
    let into_interval = match at_ms {
        Some(at_ms) if every_ms.is_multiple_of(DAY_MS) => {
            (last_unix_ms % every_ms + every_ms - (FIRST_SUNDAY_MS + at_ms) % every_ms) % every_ms
        }
        Some(at_ms) => last_unix_ms.saturating_sub(at_ms % DAY_MS) % DAY_MS % every_ms,
        None => 0,
    };
    last_unix_ms.saturating_add(every_ms - into_interval)
}

/// Returns the time at which a history's next backup is due, or `None` if it needs one at once.
pub fn backup_due(catalog: &Catalog, every_ms: u64, at_ms: Option<u64>) -> Option<u64> {
    let last = catalog.usable_backups().next_back()?;
    catalog.is_current.then(|| next_due(last.info.unix_ms, every_ms, at_ms))
}

/// Returns the time at which the drill after one at `last_unix_ms` is due.
pub fn drill_due(last_unix_ms: u64, has_failed: bool, every_ms: u64) -> u64 {
    last_unix_ms.saturating_add(if has_failed { every_ms.min(RETRY_MAX_MS) } else { every_ms })
}
