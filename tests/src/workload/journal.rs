//! The record of every operation that a client attempted. It is also the transaction manager's decision log.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The way in which a client runs a transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Plain,
    Xa,
    XaOnePhase,
    Procedure,
    /// The procedure's definer has all privileges.
    PrivilegedProcedure,
    /// The transaction also rewrites every document.
    Large,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Transfer {
    pub(super) method: Method,
    pub(super) payer: u32,
    pub(super) payee: u32,
    pub(super) amount: i64,
}

impl Transfer {
    /// Returns the two ledger entries as account and amount, in the order in which they are written.
    pub(super) fn entries(self) -> [(u32, i64); 2] {
        [(self.payer, -self.amount), (self.payee, self.amount)]
    }
}

/// A schema object that a migration creates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Object {
    Table,
    ColumnOf(&'static str),
}

/// Returns the name of the table or column that the operation `id` creates.
pub(super) fn object_name(id: usize) -> String {
    format!("migration_{id}")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Transfer(Transfer),
    Create(Object),
    /// Drops the object that the operation with this id created.
    Drop(Object, usize),
    /// Renames the table that the operation with this id created. It then counts as created by this operation.
    Rename(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Running,
    /// The server acknowledged the commit.
    Acknowledged,
    /// The server acknowledged `XA PREPARE` but not `XA COMMIT`. Recovery must be able to commit the branch.
    CommitDecided,
    /// The server refused the commit, or the client never asked for it.
    Refused,
    /// The client asked for the commit and got no definite answer.
    Unknown,
}

#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) operation: Operation,
    pub(super) outcome: Outcome,
    pub(super) error: Option<String>,
    node: usize,
    begun: SystemTime,
    ended: Option<SystemTime>,
}

impl Entry {
    /// Describes the entry, with the node and the time at which to look in the logs.
    pub(super) fn describe(&self, id: usize) -> String {
        let Self { operation, outcome, error, node, begun, .. } = self;
        let time = begun.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        let error = error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
        format!("#{id} {operation:?} on node{} at Unix time {time:.3}: {outcome:?}{error}", node + 1)
    }
}

/// The id of an operation is the index of its entry.
#[derive(Debug, Default)]
pub(super) struct Journal {
    pub(super) entries: Vec<Entry>,
    /// The number of prepared branches that recovery has committed or rolled back.
    pub(super) recovered: usize,
}

impl Journal {
    pub(super) fn next_id(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn begin(&mut self, operation: Operation, node: usize) -> usize {
        let id = self.next_id();
        self.entries.push(Entry {
            operation,
            outcome: Outcome::Running,
            error: None,
            node,
            begun: SystemTime::now(),
            ended: None,
        });
        id
    }

    pub(super) fn finish(&mut self, id: usize, outcome: Outcome, error: Option<String>) {
        if let Some(entry) = self.entries.get_mut(id) {
            entry.outcome = outcome;
            entry.ended = Some(SystemTime::now());
            entry.error = error.or(entry.error.take());
        }
    }

    /// Returns the journal that data restored to `time` must match. Operations that began later count as refused, and
    /// so do unanswered transfers that the cluster did not keep. Operations in flight at that time count as unknown.
    pub(super) fn as_of(&self, time: SystemTime, was_kept: impl Fn(usize) -> bool) -> Self {
        let mut entries = self.entries.clone();
        for (id, entry) in entries.iter_mut().enumerate() {
            let was_discarded = matches!(entry.operation, Operation::Transfer(_)) && !was_kept(id);
            entry.outcome = match entry.outcome {
                _ if entry.begun >= time || was_discarded => Outcome::Refused,
                Outcome::Refused => Outcome::Refused,
                Outcome::Acknowledged if entry.ended.is_some_and(|ended| ended < time) => {
                    Outcome::Acknowledged
                }
                _ => Outcome::Unknown,
            };
        }
        Self { entries, recovered: 0 }
    }

    /// Stops requiring the commits since `time`, and returns the ids of the acknowledged transfers among them.
    pub(super) fn write_off(&mut self, time: SystemTime) -> Vec<usize> {
        let mut transfers = Vec::new();
        for (id, entry) in self.entries.iter_mut().enumerate() {
            let is_required = matches!(entry.outcome, Outcome::Acknowledged | Outcome::CommitDecided);
            if !is_required || entry.ended.is_some_and(|ended| ended < time) {
                continue;
            }
            if entry.outcome == Outcome::Acknowledged && matches!(entry.operation, Operation::Transfer(_)) {
                transfers.push(id);
            }
            entry.outcome = Outcome::Unknown;
        }
        transfers
    }

    pub(super) fn count(&self, outcome: Outcome) -> usize {
        self.entries.iter().filter(|entry| entry.outcome == outcome).count()
    }

    pub(super) fn has_acknowledged(&self, method: Method, first_id: usize) -> bool {
        self.entries.iter().skip(first_id).any(|entry| {
            entry.outcome == Outcome::Acknowledged
                && matches!(entry.operation, Operation::Transfer(transfer) if transfer.method == method)
        })
    }

    /// Returns the objects that must exist, oldest first: their creation was acknowledged, and no drop or rename
    /// can have succeeded.
    pub(super) fn live_objects(&self) -> Vec<(Object, usize)> {
        let mut live = Vec::new();
        for (id, entry) in self.entries.iter().enumerate() {
            match (entry.operation, entry.outcome) {
                (Operation::Create(object), Outcome::Acknowledged) => live.push((object, id)),
                (Operation::Rename(created), Outcome::Acknowledged) => {
                    live.retain(|(_, id)| *id != created);
                    live.push((Object::Table, id));
                }
                (Operation::Drop(_, created) | Operation::Rename(created), outcome)
                    if outcome != Outcome::Refused =>
                {
                    live.retain(|(_, id)| *id != created);
                }
                _ => {}
            }
        }
        live
    }

    pub(super) fn last_errors(&self) -> String {
        let failed = self.entries.iter().enumerate().rev().filter(|(_, entry)| entry.error.is_some());
        let lines: Vec<String> = failed.take(5).map(|(id, entry)| entry.describe(id)).collect();
        format!("the workload's last errors:\n{}\n", lines.join("\n"))
    }

    /// Returns the length and the start of the longest time without an acknowledged commit since `time`.
    pub(super) fn longest_pause_since(&self, time: SystemTime) -> (Duration, SystemTime) {
        let acknowledged = self.entries.iter().filter(|entry| entry.outcome == Outcome::Acknowledged);
        let ends = acknowledged.filter_map(|entry| entry.ended.filter(|end| *end > time));
        let mut commits: Vec<SystemTime> = ends.chain([time]).collect();
        commits.sort();
        let pauses =
            commits.windows(2).filter_map(|pair| Some((pair[1].duration_since(pair[0]).ok()?, pair[0])));
        pauses.max().unwrap_or((time.elapsed().unwrap_or_default(), time))
    }

    pub(super) fn disruption_since(&self, time: SystemTime) -> String {
        let ended =
            || self.entries.iter().filter_map(|entry| Some((entry, entry.ended.filter(|end| *end > time)?)));
        let (pause, start) = self.longest_pause_since(time);
        let slowest = ended().filter_map(|(entry, end)| end.duration_since(entry.begun).ok()).max();
        format!(
            "longest write pause {:.2} s (from {:.1}), slowest operation {:.2} s, {} of {} operations got an error",
            pause.as_secs_f64(),
            jiff::Timestamp::try_from(start).unwrap_or_default(),
            slowest.unwrap_or_default().as_secs_f64(),
            ended().filter(|(entry, _)| entry.error.is_some()).count(),
            ended().count(),
        )
    }

    pub(super) fn summary(&self) -> String {
        let with = |outcome| self.entries.iter().filter(move |entry| entry.outcome == outcome);
        let acknowledged = |wanted: Option<Method>| {
            let method = |entry: &Entry| match entry.operation {
                Operation::Transfer(transfer) => Some(transfer.method),
                Operation::Create(_) | Operation::Drop(..) | Operation::Rename(_) => None,
            };
            with(Outcome::Acknowledged).filter(|entry| method(entry) == wanted).count()
        };
        format!(
            "{} transactions acknowledged ({} two-phase, {} large, {} DDL), {} refused, {} unknown; {} XA branches recovered",
            self.count(Outcome::Acknowledged),
            acknowledged(Some(Method::Xa)),
            acknowledged(Some(Method::Large)),
            acknowledged(None),
            self.count(Outcome::Refused),
            self.count(Outcome::Unknown),
            self.recovered,
        )
    }
}
