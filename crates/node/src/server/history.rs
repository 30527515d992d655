//! Records the facts that a rewind (W1) needs and mysqld's files do not show: whether the server was the primary, and
//! whether it may have acknowledged a commit to a client before a replica had it.
//!
//! The history is persisted because the agent may crash with mysqld. A fact that forbids a rewind is saved before it
//! can become true. A fact that permits one may be saved late.

use super::local::Local;
use super::observation::{is_applier_running, is_semi_sync_source};
use crate::{Action, Out, Query, StateFile, StateWrite};
use serde::{Deserialize, Serialize};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::disk::{DiskReport, WriteResult};
use xenon_plan::observation::{ReceiverState, ServerState};
use xenon_plan::rewind::RunHistory;
use xenon_plan::{
    ConnectionLimit, DesiredRole, LogPaths, NO_TIMEOUT_MS, UnsafeSetting, lacks_rows, lost_rows,
};

/// D2: the reason that forbids a rewind after an orderly shutdown of a primary has begun.
pub(crate) const SHUT_DOWN: &str =
    "its orderly shutdown had begun, which acknowledges waiting commits by itself";

#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
struct SavedHistory {
    /// Identifies the start of mysqld (`Mysqld::start_id`).
    start: String,
    #[serde(rename = "life")]
    history: RunHistory,
    /// The last term in which this server was promoted, in this run or an earlier one.
    #[serde(default)]
    promoted_in: u64,
    /// The first term in which this server is known to have followed. `promoted_in` is reliable from then on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    first_followed: Option<u64>,
    /// An agent has started the server read-only, or has seen it so.
    #[serde(default)]
    kept_closed: bool,
    /// The run of mysqld before the current one.
    #[serde(default)]
    before: Option<PreviousRun>,
    /// The agent has raised `max_connections`, and must restore it.
    #[serde(default, rename = "room")]
    connection_limit: Option<ConnectionLimit>,
    /// Kept across runs, because removing the unsafe setting does not restore the missing rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    holes: Option<Holes>,
    /// C9: the server has neither served clients nor replicated since this node was outside any cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_new: bool,
    /// W1: the server has been a primary, in this run or an earlier one, and no leader has accepted its data since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    may_have_tail: bool,
    /// W1.9: a start of mysqld has committed a tail that the cluster may have rejected.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    started_with_tail: bool,
    /// W3: the last tail whose commits all waited for a replica, although it could not be rewound.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    unacknowledged: GtidSet,
    /// D2, MariaDB: a client's `KILL` has released waiting commits since the last promotion in this run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_released_commits: bool,
    /// S5: why the tables that are not crash-safe may differ from the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    table_doubt: Option<TableDoubt>,
    /// S5: identifies the last time that a leader's unverified tables became the cluster's, as far as this node has heard.
    #[serde(default)]
    tables_accepted: u64,
}

/// S5: a reason to verify the tables that are not crash-safe.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum TableDoubt {
    /// The previous run has ended, perhaps by a shutdown.
    RunEnded,
    /// A run has ended without a shutdown.
    Crashed,
    /// A leader has accepted its own unverified tables, so these may be the better ones.
    LeaderCrashed,
}

/// Data that was applied with filters, or with errors skipped.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Holes {
    server_uuid: Uuid,
    #[serde(rename = "folder")]
    dir: Option<Uuid>,
    why: String,
}

/// S3: a finished run of mysqld.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct PreviousRun {
    #[serde(rename = "life")]
    history: RunHistory,
    /// The run ended by a shutdown; `None` while that is not known.
    #[serde(default)]
    has_shut_down: Option<bool>,
}

/// The current history and the version last submitted for saving.
pub(crate) struct HistoryFile {
    current: SavedHistory,
    submitted: SavedHistory,
}

impl HistoryFile {
    /// Loads the saved history. A corrupt or incompatible file counts as empty.
    pub(super) fn new(saved: Option<Vec<u8>>) -> HistoryFile {
        let current: SavedHistory =
            saved.and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
        HistoryFile { submitted: current.clone(), current }
    }

    /// Returns the history of the current run, or of the run that has just ended, if one is recorded.
    pub(crate) fn known(&self) -> Option<&RunHistory> {
        (!self.current.start.is_empty()).then_some(&self.current.history)
    }

    /// Returns whether this server is known not to have opened as the primary of this term, or of a later one.
    pub(crate) fn was_replica_in(&self, term: u64) -> bool {
        self.current.first_followed.is_some_and(|first| first <= term) && self.current.promoted_in < term
    }

    pub(crate) fn was_promoted_in(&self, term: u64) -> bool {
        self.current.promoted_in == term
    }

    pub(super) fn is_new(&self) -> bool {
        self.current.is_new
    }

    pub(super) fn set_new(&mut self, is_new: bool) {
        self.current.is_new = is_new;
    }

    pub(crate) fn primary_in(&self) -> Option<u64> {
        self.known().and_then(|history| history.primary_in)
    }

    pub(super) fn may_have_tail(&self) -> bool {
        self.current.may_have_tail
    }

    pub(super) fn on_data_accepted(&mut self) {
        self.current.may_have_tail = false;
        self.current.started_with_tail = false;
    }

    pub(super) fn started_with_tail(&self) -> bool {
        self.current.started_with_tail
    }

    pub(super) fn set_started_with_tail(&mut self, started_with_tail: bool) {
        self.current.started_with_tail = started_with_tail;
    }

    /// W3: returns the commits of this server that are known to have had no OK.
    pub(crate) fn unacknowledged(&self) -> &GtidSet {
        &self.current.unacknowledged
    }

    pub(crate) fn set_unacknowledged(&mut self, tail: GtidSet) {
        self.current.unacknowledged = tail;
    }

    pub(crate) fn has_released_commits(&self) -> bool {
        self.current.has_released_commits
    }

    pub(super) fn table_doubt(&self) -> Option<TableDoubt> {
        self.current.table_doubt
    }

    pub(super) fn set_table_doubt(&mut self, doubt: Option<TableDoubt>) {
        self.current.table_doubt = doubt;
    }

    pub(crate) fn tables_accepted(&self) -> u64 {
        self.current.tables_accepted
    }

    pub(super) fn set_tables_accepted(&mut self, accepted: u64) {
        self.current.tables_accepted = accepted;
    }

    /// Returns the agent's change to `max_connections`, if there is one.
    pub(super) fn connection_limit(&self) -> Option<ConnectionLimit> {
        self.current.connection_limit
    }

    pub(super) fn set_connection_limit(&mut self, connection_limit: Option<ConnectionLimit>) {
        self.current.connection_limit = connection_limit;
    }

    /// Returns whether any agent has observed the server in this run.
    pub(super) fn has_answered(&self) -> bool {
        self.known().is_some_and(|history| history.commits.is_some())
    }

    /// L5: returns whether the server has been read-only in this run. If it is writable now, an agent has promoted it.
    pub(super) fn was_kept_closed(&self) -> bool {
        self.current.kept_closed
    }

    /// Begins a new run if the process has changed. `is_ours` is set if this agent started it.
    pub(super) fn begin_run(&mut self, start: String, boot: Option<String>, is_ours: bool) {
        if self.current.start == start {
            return;
        }
        self.end_run();
        self.current.start = start;
        self.current.history.boot = boot;
        self.current.kept_closed = is_ours;
    }

    /// Ends the current run, because mysqld is about to start or may have been started externally.
    pub(super) fn end_run(&mut self) {
        let table_doubt = match self.current.table_doubt {
            None if self.has_answered() => Some(TableDoubt::RunEnded),
            // The end of the run before this one is never checked now.
            Some(TableDoubt::RunEnded) if self.has_answered() => Some(TableDoubt::Crashed),
            doubt => doubt,
        };
        self.current = SavedHistory {
            table_doubt,
            tables_accepted: self.current.tables_accepted,
            before: self.run_before(),
            holes: self.current.holes.take(),
            is_new: self.current.is_new,
            may_have_tail: self.current.may_have_tail,
            started_with_tail: self.current.started_with_tail,
            unacknowledged: std::mem::take(&mut self.current.unacknowledged),
            promoted_in: self.current.promoted_in,
            first_followed: self.current.first_followed,
            ..SavedHistory::default()
        };
    }

    /// Returns the last run of mysqld that was observed.
    pub(crate) fn last_run(&self) -> Option<RunHistory> {
        self.run_before().map(|before| before.history)
    }

    /// Returns the predecessor of the next run. A run that was never observed did nothing and is skipped.
    fn run_before(&self) -> Option<PreviousRun> {
        let SavedHistory { start, history, before, .. } = &self.current;
        let was_observed = !start.is_empty() && (history.commits.is_some() || history.synced);
        if was_observed {
            Some(PreviousRun { history: history.clone(), has_shut_down: None })
        } else {
            before.clone()
        }
    }

    /// S3: returns the previous run if its binary log must still be checked for a clean shutdown.
    fn unchecked_previous_run(&self) -> Option<&RunHistory> {
        let previous = self.current.before.as_ref()?;
        let is_unchecked = previous.has_shut_down.is_none();
        let crash_loses_rows = lost_rows(&previous.history, self.current.history.boot.as_deref()).is_some();
        (is_unchecked && crash_loses_rows).then_some(&previous.history)
    }

    /// Returns a reason not to campaign while the server may lack rows despite a complete GTID set.
    pub(super) fn shutdown_check_pending(&self) -> Option<String> {
        let is_unknown = self.unchecked_previous_run().is_some();
        is_unknown.then(|| "it is not known yet how its mysqld ended".to_owned())
    }

    /// Asks whether the previous run ended with a clean shutdown.
    pub(super) fn check_last_shutdown(&self, out: &mut Out, paths: Option<&LogPaths>) {
        let matters_for_tables = self.current.table_doubt == Some(TableDoubt::RunEnded) && paths.is_some();
        if !matters_for_tables && self.unchecked_previous_run().is_none() {
            return;
        }
        let Some(previous) = &self.current.before else { return };
        out.act(Action::Query(Query::LastShutdown {
            start: self.current.start.clone(),
            binlog: previous.history.binlog_file.clone(),
            paths: paths.cloned().map(Box::new),
        }));
    }

    /// S3: returns whether the host has restarted since the previous run, and that run synced its logs.
    pub(super) fn survived_host_restart(&self) -> bool {
        let Some(previous) = &self.current.before else { return false };
        previous.history.synced && previous.history.boot != self.current.history.boot
    }

    /// S3: returns why a crash may have lost rows that the server's GTID set includes. A rebuilt server has a new
    /// `server_uuid` or directory ID, and lacks nothing.
    pub(super) fn rows_lost_in_crash(&self, server_uuid: Uuid, dir: Option<Uuid>) -> Option<String> {
        let previous = self.current.before.as_ref()?;
        let has_crashed = previous.has_shut_down == Some(false);
        // The nil ID stands for one that could not be read.
        let known = |dir: Option<Uuid>| dir.filter(|id| *id != Uuid::default());
        let has_new_dir =
            known(previous.history.dir).zip(known(dir)).is_some_and(|(before, now)| before != now);
        if !has_crashed || has_new_dir || previous.history.server_uuid != Some(server_uuid) {
            return None;
        }
        lost_rows(&previous.history, self.current.history.boot.as_deref())
    }

    /// S3.25: records a failed file system in the last run that was observed. mysqld often crashes and is started again
    /// before a probe sees the failure. Returns whether the failure is new.
    fn on_disk_failed(&mut self, dir: &str) -> bool {
        let run = if self.has_answered() {
            &mut self.current.history
        } else if let Some(previous) = &mut self.current.before {
            &mut previous.history
        } else {
            return false;
        };
        let is_new = run.failed_disk.is_none();
        run.failed_disk.get_or_insert_with(|| dir.to_owned());
        is_new
    }

    /// Forgets a failure that the running process has outlived, so that a later crash causes no rebuild.
    fn on_disk_recovered(&mut self, dir: &str) {
        self.current.history.failed_disk.take_if(|failed| failed == dir);
    }

    /// S3: returns why the data lacks rows, but only after the unsafe setting is removed. An earlier rebuild would lose
    /// rows again.
    pub(super) fn holes(&self, server: &ServerState) -> Option<String> {
        let holes = self.current.holes.as_ref()?;
        let is_same_data = holes.server_uuid == server.server_uuid && holes.dir == server.dir;
        if !is_same_data || lacks_rows(server).is_some() {
            return None;
        }
        Some(format!("it ran with an unsafe setting earlier: {}", holes.why))
    }

    /// Records that the server is to be the primary of `term`.
    fn on_leading(&mut self, term: u64) {
        self.current.history.primary_in = Some(term);
        self.current.may_have_tail = true;
        // C6: an elected node's data is the cluster's. A loss that is still reported would put the primary in doubt again.
        let boot = self.current.history.boot.as_deref();
        self.current.before.take_if(|before| {
            before.has_shut_down == Some(false) && lost_rows(&before.history, boot).is_some()
        });
        self.current.holes = None;
    }

    /// Records that a commit may have been acknowledged to a client without a replica. The first reason is kept.
    fn degrade(&mut self, why: &str) {
        self.current.history.degraded.get_or_insert_with(|| why.to_owned());
    }

    /// D2: records that an orderly shutdown has begun. This is saved before the plan kills the server.
    pub(super) fn on_shutdown(&mut self) {
        if self.current.history.primary_in.is_some() {
            self.degrade(SHUT_DOWN);
        }
    }

    /// Updates the history from an observation. `local` still has the previous one.
    pub(super) fn on_observation(&mut self, local: &Local, state: &ServerState, may_repair_data: bool) {
        let run = &mut self.current.history;
        run.synced = state.synced;
        run.commits = Some(state.commits);
        run.server_uuid = Some(state.server_uuid);
        run.dir = state.dir;
        run.binlog_file.clone_from(&state.binlog_file);
        self.current.kept_closed |= state.super_read_only;
        let previous = local.server().filter(|previous| previous.server_uuid == state.server_uuid);
        // An operator who allows a repair has accepted the loss of rows.
        if !may_repair_data && let Some(setting) = applied_unsafely(previous, state) {
            self.current.holes =
                Some(Holes { server_uuid: state.server_uuid, dir: state.dir, why: setting.what });
        }
        if previous.is_some_and(|previous| has_committed_as_replica(previous, state)) {
            // W1: such a transaction is committed, and is in the tail if this node is elected and crashes before it opens.
            self.degrade("it committed a transaction of its own as a replica");
        }
        // The agent releases its own marker before the server opens, so a rise on a closed server is no client's.
        self.current.has_released_commits |= previous.is_some_and(|previous| {
            previous.is_writable() && previous.unacknowledged_commits < state.unacknowledged_commits
        });
        match local.role {
            DesiredRole::Primary { .. } if state.is_writable() && !has_strict_semi_sync(state) => {
                self.degrade("semi-sync was seen off, or with a timeout, while clients could write");
            }
            DesiredRole::Replica { .. } => self.on_replica_observed(state, local.sessions_killed),
            _ => {}
        }
    }

    fn on_replica_observed(&mut self, state: &ServerState, sessions_killed: bool) {
        let Some(replication) = &state.replication else { return };
        if replication.receiver == ReceiverState::Running {
            self.set_new(false);
        }
        // F2: a server replicates only if it has nothing that its leader lacks. Wait until the former primary's
        // sessions are killed, or a restarted agent would leave them connected.
        if sessions_killed {
            self.current.history.primary_in = None;
        }
    }

    /// L2: records a promotion. Everything before the marker is now acknowledged, and later commits wait as the role
    /// requires. That does not hold when a term is resumed (T3).
    pub(super) fn on_promoted(&mut self, role: &DesiredRole, term: u64) {
        let is_new_term = self.current.promoted_in < term;
        self.current.promoted_in = term;
        self.set_new(false);
        let commits_always_wait =
            matches!(role, DesiredRole::Primary { only_while_connected: false, acknowledgements: 1.., .. });
        if is_new_term && commits_always_wait {
            self.current.history.degraded = None;
            self.current.has_released_commits = false;
        }
    }

    /// Saves the history if it has changed.
    pub(crate) fn save(&mut self, out: &mut Out) {
        if self.current == self.submitted {
            return;
        }
        let is_urgent = self.is_urgent();
        let Ok(text) = serde_json::to_vec(&self.current) else { return };
        self.submitted = self.current.clone();
        let write = StateWrite::new(StateFile::RunHistory, text);
        // An urgent save delays the remaining actions of this turn until it is on disk or times out.
        out.act(Action::WriteState(if is_urgent { write.awaited() } else { write }));
    }

    /// Returns whether an accepted loss, the end of C9's wait, the original connection limit, the first observation of a
    /// run or a reason against a rewind is not on disk yet.
    fn is_urgent(&self) -> bool {
        let HistoryFile { current, submitted } = self;
        let accepts_crash_loss = submitted.before.is_some() && current.before.is_none();
        let accepts_holes = submitted.holes.is_some() && current.holes.is_none();
        let ends_first_wait = submitted.is_new && !current.is_new;
        let forbids_rewind = current.history.degraded.is_some() || current.start.is_empty();
        let raises_limit = submitted.connection_limit.is_none() && current.connection_limit.is_some();
        // S5: a run that was never observed counts as one that wrote nothing.
        let is_first_observed = submitted.history.commits.is_none() && current.history.commits.is_some();
        accepts_crash_loss
            || is_first_observed
            || accepts_holes
            || ends_first_wait
            || raises_limit
            || (forbids_rewind && current != submitted)
    }

    /// Records how the run before `start` ended. Returns whether the election core needs a new view.
    #[must_use]
    pub(crate) fn on_last_shutdown(&mut self, start: &str, has_shut_down: bool) -> bool {
        let current = &mut self.current;
        if current.start != start {
            return false;
        }
        let Some(previous) = &mut current.before else { return false };
        previous.has_shut_down = Some(has_shut_down);
        if current.table_doubt == Some(TableDoubt::RunEnded) {
            current.table_doubt = if has_shut_down { None } else { Some(TableDoubt::Crashed) };
        }
        true
    }

    /// S3.25: records a probe of one of the server's several file systems.
    pub(super) fn record_disk_state(
        &mut self,
        local: &Local,
        paths: Option<&LogPaths>,
        out: &mut Out,
        dir: &str,
        report: &DiskReport,
    ) {
        let is_running = local.mysqld().is_some();
        if report.has_failed() {
            let is_new = self.on_disk_failed(dir);
            if is_new {
                // The history cannot be saved if the agent's own directory is on that file system.
                out.log_warning(format!(
                    "the file system of {dir} has failed, and the server has files on another one. If mysqld crashes \
                     before the repair, its tables may lack rows. Unless the agent then rebuilds this node, run: \
                     xenoncli rebuild"
                ));
            }
            if is_new && is_running {
                // The start of this process had no reason to check the previous run.
                self.check_last_shutdown(out, paths);
            }
        } else if report.written == WriteResult::Done && is_running {
            self.on_disk_recovered(dir);
        }
    }

    /// Records a role change before any step for the new role runs.
    pub(super) fn record_role(&mut self, role: &DesiredRole, current_term: u64) {
        if matches!(role, DesiredRole::Replica { .. }) {
            self.current.first_followed.get_or_insert(current_term);
        }
        if let DesiredRole::Primary { term, acknowledgements, only_while_connected, .. } = *role {
            self.on_leading(term);
            if only_while_connected || acknowledgements == 0 {
                self.degrade("commits waited for a replica only while one was connected (too few voters)");
            }
        }
    }
}

/// Returns the unsafe setting under which transactions were applied since the `previous` observation. Without applied
/// transactions, such a setting loses no rows.
fn applied_unsafely(previous: Option<&ServerState>, state: &ServerState) -> Option<UnsafeSetting> {
    if previous.is_some_and(|previous| previous.executed == state.executed) {
        return None;
    }
    let setting_in_use =
        |server: &ServerState| if is_applier_running(server) { lacks_rows(server) } else { None };
    setting_in_use(state).or_else(|| setting_in_use(previous?))
}

/// Returns whether a read-only server has committed a transaction of its own without semi-sync.
fn has_committed_as_replica(previous: &ServerState, state: &ServerState) -> bool {
    let last_own = |server: &ServerState| server.executed.last_number(&server.server_uuid);
    previous.read_only
        && !is_semi_sync_source(previous)
        && !is_semi_sync_source(state)
        && last_own(previous) < last_own(state)
}

/// Returns whether every commit waits for its acknowledgement, however long that takes.
fn has_strict_semi_sync(state: &ServerState) -> bool {
    state.semi_sync_source.is_some_and(|source| {
        source.enabled
            && source.operational
            && source.after_sync
            && source.wait_no_replica
            && source.timeout_ms >= NO_TIMEOUT_MS
    })
}

#[cfg(test)]
mod tests;
