//! Processes observations of the local server and derives the election core's view from them.

use super::Server;
use super::local::ProcessState;
use super::rejection::Rejection;
use crate::{Action, Out, ServerContext};
use std::sync::Arc;
use std::time::{Duration, Instant};
use xenon_config::Config;
use xenon_election::{Event, LeaderInfo, LocalView, Series, ServerView, Wish};
use xenon_plan::health::Verdict;
use xenon_plan::observation::{ReceiverState, ServerState};
use xenon_plan::{DesiredRole, SqlError, Step, cannot_apply, is_ahead_of_source, is_promoted, plan, unfit};

/// The polling interval while the receiver is connecting.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long fast polling lasts after an operation.
const FAST_POLL_WINDOW: Duration = Duration::from_secs(1);

/// The retry interval for replicating from a leader that is still applying.
const LAGGING_LEADER_INTERVAL: Duration = Duration::from_millis(250);

/// Extracts the fields that elections use.
pub(crate) fn server_view(state: &ServerState) -> ServerView {
    let replication = state.replication.as_ref();
    ServerView {
        server_uuid: state.server_uuid,
        dir: state.dir,
        received: state.received(),
        purged: state.purged.clone(),
        unapplied: state.unapplied().count(),
        behind_ms: replication.and_then(|replication| replication.lag_us).map_or(0, |us| us / 1000),
        // `Server::view` sets these two, which one observation does not show.
        cannot_apply: false,
        history_pending: true,
        // Enabled is sufficient, because a reconnecting receiver soon acknowledges again.
        acknowledging: state.semi_sync_replica.is_some_and(|replica| replica.enabled || replica.operational),
        acknowledging_clients: state.semi_sync_source.map_or(0, |source| source.clients),
        waiting_commits: state.semi_sync_source.map_or(0, |source| source.waiting_sessions),
        waits_for: state
            .semi_sync_source
            .filter(|_| !state.waits_for_one)
            .map(|source| source.wait_for_replicas),
        waits_for_one: state.waits_for_one,
        semi_sync_on: state.semi_sync_source.is_some_and(|source| source.enabled && source.operational),
        start: None,
        drops_relay_logs: state.relay_log_recovery,
        // `Server::view` sets these three from what the agent has recorded.
        synced: false,
        has_shrunk: false,
        lost_rows: None,
        receives_from: replication
            .filter(|replication| replication.receiver == ReceiverState::Running)
            .and_then(|replication| replication.source_uuid),
        receiver_errno: replication.map_or(0, |replication| replication.receiver_errno),
        series: Series::of(&state.version),
    }
}

/// Returns this node's configured membership settings.
pub fn wish(config: &Config) -> Wish {
    // A permanent follower hands leadership over if it has it.
    let priority = if config.raft.super_idle { 0 } else { config.raft.priority };
    let name = config.server.name.as_deref().map(Box::from);
    Wish {
        priority,
        idle: config.raft.super_idle,
        witness: config.raft.witness,
        name,
        knows_sites: true,
        site: config.server.site.as_deref().map(Box::from),
        zone: config.server.zone.as_deref().map(Box::from),
    }
}

/// Why this node may not lead, by its config.
pub fn configured_unfit(config: &Config) -> Option<String> {
    if config.raft.witness {
        return Some("its config says that it is a witness (raft.witness)".to_owned());
    }
    if config.raft.super_idle {
        return Some("it is configured as an idle node (raft.super-idle)".to_owned());
    }
    None
}

impl Server {
    /// Returns whether an observation that started at `began` is still valid. An overlapping operation invalidates it
    /// and supplies its own.
    pub(crate) fn is_current(&self, began: Instant) -> bool {
        began >= self.local.changed_at && self.local.op.is_none()
    }

    pub(crate) fn on_observation_ok(&mut self, cx: &ServerContext, out: &mut Out) {
        self.local.observe_error.clear();
        self.local.access_denied = false;
        let due = self.local.find_at.is_none_or(|at| at <= cx.now);
        if self.local.process == ProcessState::Absent && due {
            self.find_mysqld(out);
        }
    }

    pub(crate) fn on_observation_error(&mut self, cx: &ServerContext, out: &mut Out, error: &SqlError) {
        self.local.observe_error = error.to_string();
        self.local.access_denied = matches!(error, SqlError::AccessDenied { .. });
        self.watch_error(cx, out, error);
        if !self.keeps_last_observation(error) {
            self.local.server = None;
        }
    }

    /// Returns whether the last observation stays valid after this error.
    fn keeps_last_observation(&self, error: &SqlError) -> bool {
        // A slow server is still the server that was seen, and so is one with too many clients.
        if matches!(error, SqlError::Timeout { .. } | SqlError::TooManyConnections { .. }) {
            return true;
        }
        // A primary serves clients even if it rejects the agent, so only a process exit or probes declare it dead. A
        // leader without a server view would make every follower appear errant (F2).
        let answers = !matches!(error, SqlError::Unreachable { .. } | SqlError::Lost { .. });
        let serves = matches!(self.local.role, DesiredRole::Primary { .. } | DesiredRole::Suspended { .. });
        serves && (answers || self.local.mysqld().is_some())
    }

    /// Completes an observation and passes it to the monitors while the previous one is still available.
    pub(crate) fn examine(&mut self, cx: &ServerContext, out: &mut Out, state: &mut ServerState) {
        self.find_harmless(cx, out, state);
        if let Some(before) = self.local.server().filter(|_| state.binlog_file.is_empty()) {
            // A short observation has no position.
            state.binlog_file.clone_from(&before.binlog_file);
            state.binlog_position = before.binlog_position;
            state.unlogged.clone_from(&before.unlogged);
        }
        if let Some(before) = &self.local.server
            && before.server_uuid != state.server_uuid
        {
            self.local.account.forget();
            self.local.variables = None;
        }
        self.fault_watch.on_observation(cx, out, state);
        self.watch_stall(cx, state);
        self.until.observe(cx, state);
        self.non_members.on_observation(cx, &self.local, out, state);
        self.rejection = Rejection::after(self.rejection.take(), cx, state);
        self.record_position(cx, out, state);
        self.history.on_observation(&self.local, state, cx.core.may_repair_data());
    }

    /// Stores an examined observation. Returns the term in which it shows the server as promoted.
    #[must_use]
    pub(crate) fn take_state(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        state: ServerState,
    ) -> Option<u64> {
        self.found_writable.on_observation(cx.now, out, &self.local.role, &state);
        let promoted = match &self.local.role {
            DesiredRole::Primary { term, markers, .. } if is_promoted(&state, *term, markers) => Some(*term),
            _ => None,
        };
        let leader = cx.core.followed();
        let leader = leader.and_then(|(id, info)| Some((id.as_str(), info.server_uuid?)));
        self.local.duplicate_uuid.note(state.server_uuid, leader);
        if state.super_read_only {
            self.local.reset_closing();
        }
        let before = self.local.server().map(|server| server.unapplied().count());
        if before != Some(state.unapplied().count()) {
            self.local.stuck_since = cx.now;
        }
        if !state.offline_mode {
            self.local.offline_is_ours = false;
        }
        let connecting = state.replication.as_ref().is_some_and(|replication| {
            replication.receiver == ReceiverState::Connecting && replication.receiver_error.is_empty()
        });
        let is_on_trial = self.fault_watch.applier.is_unproven() && is_applier_running(&state);
        let soon = (connecting || is_on_trial) && cx.now - self.local.changed_at < FAST_POLL_WINDOW;
        self.local.observe_at = soon.then(|| cx.now + FAST_POLL_INTERVAL);
        self.await_lagging_leader(cx, &state);
        let leader = cx.core.followed().filter(|(_, leader)| leader.observation > 0);
        let history = leader.map(|(_, leader)| (cx.core.record().term, &leader.received));
        self.local.leader_history.on_observation(&state, history);
        self.local.stale = false;
        self.local.server = Some(Arc::new(state));
        self.local.observed_at = Some(cx.now);
        if self.local.view_withheld {
            // This observation began after the role change. Check that the fence or semi-sync setting is in effect.
            let is_pending = |step: &Step| {
                matches!(step, Step::CloseWrites | Step::KillMysqld | Step::SemiSyncSourceOn { .. })
            };
            let steps = plan(&self.planned_role(cx), &self.seen(cx)).steps;
            // S3.21: the core must end this leadership before the server is promoted again.
            let must_resign = matches!(self.local.role, DesiredRole::Primary { .. }) && self.has_shrunk();
            self.local.view_withheld = !must_resign && steps.iter().any(|planned| is_pending(&planned.step));
        }
        promoted
    }

    /// MariaDB: a leader that is still applying turns away a replica that is further on, and then needs it for its marker.
    /// With the usual pause after a receiver's error clients would wait up to five seconds longer. A new relay (G6) turns a
    /// standby member away in the same way.
    fn await_lagging_leader(&mut self, cx: &ServerContext, state: &ServerState) {
        let is_remote = cx.core.config().is_some_and(|config| config.is_remote(cx.core.id()));
        let may_lag = |leader: &LeaderInfo| !leader.open || is_remote && leader.primary.is_some();
        if !state.has_ordered_gtids || cx.core.followed().is_none_or(|(_, leader)| !may_lag(leader)) {
            return;
        }
        let retry_at = self.local.changed_at + LAGGING_LEADER_INTERVAL;
        if state.replication.as_ref().is_some_and(|it| is_ahead_of_source(&it.receiver_error)) {
            self.local.threads_retry_at = Some(retry_at);
        }
        self.local.observe_at = self.local.observe_at.or(Some(retry_at).filter(|at| *at > cx.now));
    }

    /// Returns the event that reports a view to the election core, unless the view must be withheld.
    #[must_use]
    pub(crate) fn publish(&mut self, view: LocalView) -> Option<Event> {
        if self.local.view_withheld && self.local.server.is_some() || self.harmless.is_scanning_recent() {
            return None;
        }
        self.local.published = Some(view.clone());
        Some(Event::Observed(Box::new(view)))
    }

    pub(crate) fn has_published(&self, view: &LocalView) -> bool {
        self.local.published.as_ref() == Some(view)
    }

    /// Builds the election core's view of the server.
    pub(crate) fn view(&self, cx: &ServerContext) -> LocalView {
        let mut server = self.local.server().map(server_view);
        let seen = self.seen(cx);
        if let Some(server) = &mut server {
            server.cannot_apply = cannot_apply(&seen);
            server.history_pending = !seen.history_applied;
            server.has_shrunk = self.has_shrunk();
            server.lost_rows = self.rejection.as_ref().and_then(|rejection| rejection.lost_rows(cx));
        }
        if let (Some(server), Some(mysqld)) = (&mut server, self.local.mysqld()) {
            server.start = Some(mysqld.start_id.clone());
            // Non-members do not count where members are counted.
            let non_members = self.non_members.extra();
            server.acknowledging_clients = server.acknowledging_clients.saturating_sub(non_members);
            server.waits_for = server.waits_for.map(|count| count.saturating_sub(non_members));
            server.synced = self.history.survived_host_restart();
            let lost_in_crash = self.history.rows_lost_in_crash(server.server_uuid);
            let holes = self.local.server().and_then(|state| self.history.holes(state));
            server.lost_rows = lost_in_crash.or(server.lost_rows.take()).or(holes);
        }
        LocalView {
            server,
            unfit: configured_unfit(cx.config)
                .or_else(|| self.history.shutdown_check_pending())
                .or_else(|| self.local.duplicate_uuid.unfit())
                .or_else(|| unfit(&seen))
                .or_else(|| self.lets_its_source_lead(cx)),
            source_host: cx.config.replication_host().to_owned(),
            source_port: cx.config.mysql.port,
            wish: Some(Box::new(wish(cx.config))),
            stuck: self.local.health.verdict() == Verdict::Hung,
            failures: self.local.recent_failures(cx.now),
            harmless: self.harmless.known(),
            has_unlogged_writes: false,
        }
    }

    /// Requests the scheduled observation if it is due.
    pub(crate) fn on_time(&mut self, cx: &ServerContext) {
        self.local.observe_soon |= self.local.observe_at.take_if(|at| *at <= cx.now).is_some();
    }

    /// Marks the last observation as outdated and requests a new one.
    pub(crate) fn on_change(&mut self, cx: &ServerContext) {
        self.local.changed_at = cx.now;
        self.local.stale = true;
        self.local.observe_soon = true;
    }

    /// Asks for the observation that is wanted. Called at the end of every turn.
    pub(crate) fn observe_if_wanted(&mut self, out: &mut Out) {
        if self.local.op.is_none() && std::mem::take(&mut self.local.observe_soon) {
            out.act(Action::Observe);
        }
    }
}

pub(super) fn is_applier_running(state: &ServerState) -> bool {
    state.replication.as_ref().is_some_and(|replication| replication.applier_running)
}

/// Returns whether the source side of semi-sync is enabled.
pub(super) fn is_semi_sync_source(state: &ServerState) -> bool {
    state.semi_sync_source.is_some_and(|source| source.enabled)
}

/// Returns whether any commit is waiting for a replica's acknowledgement.
pub(super) fn has_waiting_commits(state: &ServerState) -> bool {
    state.semi_sync_source.is_some_and(|source| source.waiting_sessions > 0)
}
