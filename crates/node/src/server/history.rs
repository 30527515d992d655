//! Records the facts that a rewind (W1) needs and mysqld's files do not show: whether the server was the primary, and
//! whether it may have acknowledged a commit to a client before a replica had it.
//!
//! The history is persisted because the agent may crash with mysqld. A fact that forbids a rewind is saved before it
//! can become true. A fact that permits one may be saved late.

use super::Server;
use crate::{Action, Out, Query, StateFile, StateWrite};
use serde::{Deserialize, Serialize};
use xenon_gtid::Uuid;
use xenon_plan::observation::{ReceiverState, ServerState};
use xenon_plan::rewind::RunHistory;
use xenon_plan::{ConnectionLimit, DesiredRole, NO_TIMEOUT_MS, lacks_rows, lost_rows};

/// D2: why some of the tail may be committed.
pub(crate) const SHUT_DOWN: &str =
    "its orderly shutdown had begun, which acknowledges waiting commits by itself";

#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
struct SavedHistory {
    /// Identifies the start of mysqld (`Mysqld::start_id`).
    start: String,
    #[serde(rename = "life")]
    history: RunHistory,
    /// The term whose marker was acknowledged here last, in this run or an earlier one.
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
    /// `max_connections` was raised, and is to be put back.
    #[serde(default, rename = "room")]
    connection_limit: Option<ConnectionLimit>,
    /// Kept across runs, because removing the unsafe setting does not restore the missing rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    holes: Option<Holes>,
    /// C9: the server has neither served clients nor replicated since this node was outside any cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_new: bool,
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
    note: SavedHistory,
    sent: SavedHistory,
}

impl HistoryFile {
    /// Loads the saved history. A corrupt or incompatible file counts as empty.
    pub(super) fn new(saved: Option<Vec<u8>>) -> HistoryFile {
        let note: SavedHistory =
            saved.and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
        HistoryFile { sent: note.clone(), note }
    }

    /// `None` when nothing is known of the mysqld that died last.
    pub(crate) fn known(&self) -> Option<&RunHistory> {
        (!self.note.start.is_empty()).then_some(&self.note.history)
    }

    /// Returns whether this server is known not to have opened as the primary of this term, or of a later one.
    pub(crate) fn was_replica_in(&self, term: u64) -> bool {
        self.note.first_followed.is_some_and(|first| first <= term) && self.note.promoted_in < term
    }

    pub(crate) fn was_promoted_in(&self, term: u64) -> bool {
        self.note.promoted_in == term
    }

    pub(super) fn is_new(&self) -> bool {
        self.note.is_new
    }

    pub(super) fn set_new(&mut self, is_new: bool) {
        self.note.is_new = is_new;
    }

    pub(crate) fn primary_in(&self) -> Option<u64> {
        self.known().and_then(|history| history.primary_in)
    }

    /// The `max_connections` that the agent has set, if it has.
    pub(super) fn connection_limit(&self) -> Option<ConnectionLimit> {
        self.note.connection_limit
    }

    pub(super) fn set_connection_limit(&mut self, connection_limit: Option<ConnectionLimit>) {
        self.note.connection_limit = connection_limit;
    }

    /// An agent has observed this server.
    pub(super) fn has_answered(&self) -> bool {
        self.known().is_some_and(|history| history.commits.is_some())
    }

    /// L5: the server was read-only once since its start, so only an agent has opened it since, as the primary.
    pub(super) fn was_kept_closed(&self) -> bool {
        self.note.kept_closed
    }

    /// Begins a new run if the process has changed. `is_ours` is set if this agent started it.
    pub(super) fn begin_run(&mut self, start: String, boot: Option<String>, is_ours: bool) {
        if self.note.start != start {
            let history = RunHistory { boot, ..RunHistory::default() };
            let before = self.run_before();
            let holes = self.note.holes.take();
            self.note = SavedHistory {
                start,
                history,
                kept_closed: is_ours,
                before,
                holes,
                is_new: self.note.is_new,
                promoted_in: self.note.promoted_in,
                first_followed: self.note.first_followed,
                ..SavedHistory::default()
            };
        }
    }

    /// Ends the current run, because mysqld is about to start or may have been started externally.
    pub(super) fn end_run(&mut self) {
        self.note = SavedHistory {
            before: self.run_before(),
            holes: self.note.holes.take(),
            is_new: self.note.is_new,
            promoted_in: self.note.promoted_in,
            first_followed: self.note.first_followed,
            ..SavedHistory::default()
        };
    }

    /// The run of mysqld that was observed last.
    pub(crate) fn last_run(&self) -> Option<RunHistory> {
        self.run_before().map(|before| before.history)
    }

    /// Returns the predecessor of the next run. A run that was never observed did nothing and is skipped.
    fn run_before(&self) -> Option<PreviousRun> {
        let SavedHistory { start, history, before, .. } = &self.note;
        let is_known = !start.is_empty() && (history.commits.is_some() || history.synced);
        let last = || PreviousRun { history: history.clone(), has_shut_down: None };
        if is_known { Some(last()) } else { before.clone() }
    }

    /// S3: returns the previous run if its binary log must still be checked for a clean shutdown.
    fn unchecked_previous_run(&self) -> Option<&RunHistory> {
        let before = self.note.before.as_ref().filter(|before| before.has_shut_down.is_none())?;
        lost_rows(&before.history, self.note.history.boot.as_deref()).map(|_| &before.history)
    }

    /// S3: returns whether the server survived a host restart without loss, and why its tables may lack rows that its
    /// GTID set includes. A rebuilt server has a new `server_uuid` and lacks nothing.
    pub(super) fn crash_losses(&self, server_uuid: Uuid) -> (bool, Option<String>) {
        let Some(PreviousRun { history, has_shut_down }) = &self.note.before else { return (false, None) };
        let boot = self.note.history.boot.as_deref();
        let is_crash = *has_shut_down == Some(false) && history.server_uuid == Some(server_uuid);
        (history.synced && history.boot.as_deref() != boot, lost_rows(history, boot).filter(|_| is_crash))
    }

    /// S3: returns why the data lacks rows, but only after the unsafe setting is removed. An earlier rebuild would lose
    /// rows again.
    pub(super) fn holes(&self, server: &ServerState) -> Option<String> {
        let is_it = |holes: &&Holes| (holes.server_uuid, holes.dir) == (server.server_uuid, server.dir);
        let holes = self.note.holes.as_ref().filter(is_it).filter(|_| lacks_rows(server).is_none())?;
        Some(format!("it ran with an unsafe setting earlier: {}", holes.why))
    }

    /// The server is to be a primary.
    fn leads(&mut self, term: u64) {
        self.note.history.primary_in = Some(term);
        // C6: an elected node's data is the cluster's. A loss that is still reported would put the primary in doubt again.
        self.note.before.take_if(|before| before.has_shut_down == Some(false));
        self.note.holes = None;
    }

    fn degrade(&mut self, why: &str) {
        self.note.history.degraded.get_or_insert_with(|| why.to_owned());
    }

    /// D2: records that an orderly shutdown has begun. This is saved before the plan kills the server.
    pub(super) fn shuts_down(&mut self) {
        if self.note.history.primary_in.is_some() {
            self.degrade(SHUT_DOWN);
        }
    }

    fn follows(&mut self) {
        self.note.history.primary_in = None;
    }

    /// Returns whether an accepted loss, the end of C9's wait or a reason against a rewind is not on disk yet.
    fn is_urgent(&self) -> bool {
        let accepts_loss = self.sent.before.is_some() && self.note.before.is_none()
            || self.sent.holes.is_some() && self.note.holes.is_none();
        accepts_loss
            || self.sent.is_new && !self.note.is_new
            || (self.note.history.degraded.is_some() || self.note.start.is_empty()) && self.note != self.sent
    }
}

impl Server {
    /// Returns a reason not to campaign while the server may lack rows despite a complete GTID set.
    pub(super) fn shutdown_check_pending(&self) -> Option<String> {
        let is_unknown = self.history.unchecked_previous_run().is_some();
        is_unknown.then(|| "it is not known yet how its mysqld ended".to_owned())
    }

    /// Asks whether the previous run ended with a clean shutdown.
    pub(super) fn check_last_shutdown(&self, out: &mut Out) {
        let Some(history) = self.history.unchecked_previous_run() else { return };
        let (binlog, paths) = (history.binlog_file.clone(), self.logs.paths().cloned().map(Box::new));
        let start = self.history.note.start.clone();
        out.act(Action::Query(Query::LastShutdown { start, binlog, paths }));
    }

    /// Returns whether the election core needs a new view.
    #[must_use]
    pub(crate) fn on_last_shutdown(&mut self, start: &str, has_shut_down: bool) -> bool {
        let before = self.history.note.before.as_mut().filter(|_| self.history.note.start == start);
        before.map(|before| before.has_shut_down = Some(has_shut_down)).is_some()
    }

    /// Records a role change before any step for the new role runs.
    pub(super) fn record_role(&mut self, current_term: u64) {
        if matches!(self.local.role, DesiredRole::Replica { .. }) {
            self.history.note.first_followed.get_or_insert(current_term);
        }
        if let DesiredRole::Primary { term, acknowledgements, only_while_connected, .. } = self.local.role {
            self.history.leads(term);
            self.position.on_leading(term);
            if only_while_connected || acknowledgements == 0 {
                self.history
                    .degrade("commits waited for a replica only while one was connected (too few voters)");
            }
        }
    }

    /// Updates the history from an observation.
    pub(super) fn record_observation(&mut self, state: &ServerState, may_repair_data: bool) {
        let history = &mut self.history.note.history;
        history.synced = state.synced;
        history.commits = Some(state.commits);
        history.server_uuid = Some(state.server_uuid);
        history.binlog_file.clone_from(&state.binlog_file);
        self.history.note.kept_closed |= state.super_read_only;
        // An unsafe setting loses rows only if transactions were applied under it. The operator has accepted that for a repair.
        let before = self.local.server().filter(|before| before.server_uuid == state.server_uuid);
        let applies = |server: &ServerState| server.replication.as_ref().is_some_and(|it| it.applier_running);
        let danger =
            |server: &ServerState| lacks_rows(server).filter(|_| applies(server) && !may_repair_data);
        if let Some(danger) = danger(state).or_else(|| danger(before?))
            && before.is_none_or(|before| before.executed != state.executed)
        {
            let (server_uuid, dir) = (state.server_uuid, state.dir);
            self.history.note.holes = Some(Holes { server_uuid, dir, why: danger.what });
        }
        // W1: such a transaction is committed, and is in the tail if this node is elected and crashes before it opens.
        let own = |server: &ServerState| server.executed.last_number(&server.server_uuid);
        let waits = |server: &ServerState| server.semi_sync_source.is_some_and(|source| source.enabled);
        if before.is_some_and(|before| {
            before.read_only && !waits(before) && !waits(state) && own(before) < own(state)
        }) {
            self.history.degrade("it committed a transaction of its own as a replica");
        }
        let is_receiving = state.replication.as_ref().is_some_and(|it| it.receiver == ReceiverState::Running);
        if is_receiving && matches!(self.local.role, DesiredRole::Replica { .. }) {
            self.history.set_new(false);
        }
        match &self.local.role {
            DesiredRole::Primary { .. } if state.is_writable() => {
                let strict = state.semi_sync_source.is_some_and(|source| {
                    source.enabled
                        && source.operational
                        && source.after_sync
                        && source.wait_no_replica
                        && source.timeout_ms >= NO_TIMEOUT_MS
                });
                if !strict {
                    self.history
                        .degrade("semi-sync was seen off, or with a timeout, while clients could write");
                }
            }
            // F2: a server replicates only if it has nothing that its leader lacks. Wait until the former primary's
            // sessions are killed, or a restarted agent would leave them connected.
            DesiredRole::Replica { .. } if state.replication.is_some() && self.local.sessions_killed => {
                self.history.follows();
            }
            _ => {}
        }
    }

    /// L2: records a promotion. Everything before the marker is now acknowledged, and later commits wait as the role
    /// requires. That does not hold when a term is resumed (T3).
    pub(super) fn record_promotion(&mut self, promoted: u64) {
        let first = self.history.note.promoted_in < promoted;
        self.history.note.promoted_in = promoted;
        self.history.set_new(false);
        if let DesiredRole::Primary { only_while_connected: false, acknowledgements: 1.., .. } =
            self.local.role
            && first
        {
            self.history.note.history.degraded = None;
        }
    }

    /// Called in every turn, before new work is begun.
    pub(crate) fn save_history(&mut self, out: &mut Out) {
        if self.history.note == self.history.sent {
            return;
        }
        let urgent = self.history.is_urgent();
        let Ok(text) = serde_json::to_vec(&self.history.note) else { return };
        self.history.sent = self.history.note.clone();
        let note = StateWrite::new(StateFile::RunHistory, text);
        // An urgent save delays the remaining actions of this turn until it is on disk or times out.
        out.act(Action::WriteState(if urgent { note.awaited() } else { note }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_counts_as_a_replica_only_with_evidence() {
        let mut history = HistoryFile::new(None);
        assert!(!history.was_replica_in(3));
        history.note.first_followed = Some(4);
        history.end_run();
        assert_eq!([3, 4].map(|term| history.was_replica_in(term)), [false, true]);
        history.note.promoted_in = 5;
        history.begin_run("2".to_owned(), None, true);
        assert_eq!([5, 6].map(|term| history.was_replica_in(term)), [false, true]);
    }

    #[test]
    fn new_process_or_corrupt_file_resets_history() {
        let mut note = HistoryFile::new(None);
        assert!(note.known().is_none(), "nothing was noted");
        note.begin_run("1".to_owned(), None, true);
        note.leads(7);
        note.degrade("the first reason");
        note.degrade("a later one");
        note.set_connection_limit(Some(ConnectionLimit { usual: 151, limit: 155, was: 151 }));
        assert!(note.is_urgent(), "it speaks against a rewind");
        note.begin_run("1".to_owned(), None, false);
        assert_eq!(note.primary_in(), Some(7), "the same process");
        assert_eq!(note.known().and_then(|history| history.degraded.as_deref()), Some("the first reason"));

        let again = HistoryFile::new(Some(serde_json::to_vec(&note.note).expect("text")));
        assert!(again.note == note.note && !again.is_urgent(), "as the next agent finds it");

        note.begin_run("2".to_owned(), None, false);
        assert!(note.primary_in().is_none() && !note.was_kept_closed() && note.connection_limit().is_none());
        assert!(note.known().is_some_and(|history| history.degraded.is_none()));
        assert!(
            HistoryFile::new(Some(b"{\"start\":\"1\",".to_vec())).known().is_none(),
            "half a note is none"
        );
    }

    #[test]
    fn stored_field_names_match_released_agents() {
        assert!(serde_json::json!(SavedHistory::default()).get("room").is_some());
        assert!(serde_json::json!(xenon_plan::rebuild::Journal::default()).get("way").is_some());
        let known = crate::KnownTasks::new(xenon_election::NodeId::new("db1:8801"), Default::default());
        assert!(serde_json::json!(known).get("duties").is_some());
    }
}
