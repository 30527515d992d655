//! What is known of the local server, and the one operation that may be under way at it.

use super::op::DRAIN_TIMEOUT;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use xenon_api::Warning;
use xenon_election::{LocalView, Ticket};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::account::AccountWatch;
use xenon_plan::health::{Health, Probe};
use xenon_plan::observation::ServerState;
use xenon_plan::{DesiredRole, HistoryWatch, Planned, RestartPolicy, Twin, Variables};

/// A node whose primary died or hung within this time is not preferred to one that did not: leadership would go to and
/// fro.
const RECENT_FAILURE_WINDOW: Duration = Duration::from_secs(600);
const FAILURES_MAX: usize = 8;
/// How often a leader waits once more for its marker, at most: for a minute, with the first time.
const WAITS_MAX: u32 = 10;
/// T1: clients of an old primary are left alone for so long, until there is a new one to go to.
pub(super) const SESSIONS_GRACE: Duration = Duration::from_secs(2);
/// How long the first clients of a new primary come before what can wait; counted from the closing of writes, that is
/// the handover and its first commits.
pub(super) const CLIENTS_FIRST_WINDOW: Duration = Duration::from_millis(100);
/// D3: a server that has taken no change for so long, for whatever reason, cannot be closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// What is known of the local server and done to it.
pub(crate) struct Local {
    pub(super) role: DesiredRole,
    pub(super) server: Option<Arc<ServerState>>,
    pub(super) observe_error: String,
    /// The last observation failed because the server rejected the agent's account.
    pub(super) access_denied: bool,
    /// The view that the core got last.
    pub(super) shown: Option<LocalView>,
    /// When the server was observed last.
    pub(super) observed_at: Option<Instant>,
    /// The core must not be told of the server before an observation shows that the fence stands, or that the new
    /// number of acknowledgements is in force: what was seen before may have grown until then (F2, C1).
    pub(super) untold: bool,
    /// The last observation does not have what was done last: nothing but a fence is planned before the next one (S3:
    /// a plan made for what was before could throw relay logs away).
    pub(super) stale: bool,
    /// Since when a promotion makes no progress.
    pub(super) stuck_since: Instant,
    /// Observations that began earlier do not show what was changed since.
    pub(super) changed: Instant,
    pub(super) health: Health,
    pub(super) mysqld: Option<Mysqld>,
    /// mysqld is being started, found, or on its way out: not to be started now.
    pub(super) in_transit: bool,
    /// The ticket of the freeze that was asked for last.
    pub(super) freeze_ticket: Ticket,
    /// A process that was not found is not looked for before.
    pub(super) find_again: Option<Instant>,
    pub(super) started: Instant,
    /// It has answered since.
    pub(super) has_answered: bool,
    pub(super) starts: u64,
    pub(super) monitor: bool,
    pub(super) start_at: Option<Instant>,
    /// The same while nobody takes writes.
    pub(super) start_if_needed_at: Option<Instant>,
    /// W2: until then mysqld is not started, for its log is being read.
    pub(super) start_held: Option<Instant>,
    /// W2: until then mysqld is held again for whoever is refused a vote because of what this server has.
    pub(super) hold_until: Option<Instant>,
    /// W2: a channel may be left over that goes on applying what a rescue fetched.
    pub(super) rescue_left: bool,
    pub(super) restarts: RestartPolicy,
    pub(super) mysqld_error: String,
    /// How often mysqld has exited, within how many milliseconds, without an answer since.
    pub(super) crash_loop: Option<(usize, u64)>,
    /// The number of consecutive starts that InnoDB aborted because its files are corrupt.
    pub(super) corrupt_starts: u32,
    pub(super) op: Option<Running>,
    pub(super) last_op: u64,
    pub(super) account: AccountWatch,
    pub(super) leader_history: HistoryWatch,
    pub(super) variables: Option<Variables>,
    pub(super) sessions_killed: bool,
    /// T1: since when writes are closed for a handover.
    pub(super) handing_over: Option<Instant>,
    /// Until then the first clients of a new primary come before all that can wait.
    pub(super) clients_first: Option<Instant>,
    /// An observation is asked for at the end of this turn, or of the operation that runs: its result would be dropped
    /// before.
    pub(super) observe_soon: bool,
    /// An observation is asked for then. A receiver that is connecting is observed often: a handover may wait for it.
    pub(super) observe_again: Option<Instant>,
    pub(super) drain_timed_out: bool,
    /// D4: `offline_mode` is this agent's doing. Found on at the start, it is taken for that.
    pub(super) offline_is_ours: bool,
    pub(super) failures: u32,
    /// D1: since when writes are being closed.
    pub(super) closing_since: Option<Instant>,
    /// The stopping agent has killed mysqld to fence it, and has not started it again yet.
    pub(super) killed_while_stopping: bool,
    /// When the primary here died or hung.
    failed_at: VecDeque<Instant>,
    pub(super) retry_at: Option<Instant>,
    /// A receiver or applier that stopped with an error is left alone until then.
    pub(super) threads_retry: Option<Instant>,
    /// The term for which it could not be promoted last, and why.
    pub(super) not_promoted: Option<(u64, String)>,
    pub(super) marker: MarkerPatience,
    /// The term for which this server was found promoted.
    pub(super) promoted: Option<u64>,
    /// The primary here has died, and how is not known yet.
    pub(super) primary_died: bool,
    /// This server was the primary since the agent started.
    pub(super) was_primary: bool,
    /// An operator asked for a shutdown of the primary's mysqld: after the handover.
    pub(super) shutdown_after_handover: bool,
    /// An operator asked for a restart of mysqld, which has not ended yet.
    pub(super) restart: Option<Restart>,
    pub(super) doing: Vec<String>,
    pub(super) warnings: Vec<Warning>,
    /// Another member's server has the `server_uuid` of this one.
    pub(super) twin: Twin,
    /// When the server last answered as the primary.
    pub(super) served: Option<Instant>,
    /// The position that the last freeze has read.
    pub(super) frozen: Option<GtidSet>,
}

/// The process of the local server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mysqld {
    /// Its process ID.
    pub pid: i32,
    /// Tells this process from every other.
    pub start_id: String,
    /// This agent has started the process.
    pub is_child: bool,
}

/// How far a restart of mysqld has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Restart {
    /// It waits until nothing is being done at the server.
    Asked,
    /// mysqld is shutting down.
    ShutsDown,
}

/// What an operation is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Plan,
    Freeze,
    Quiesce,
    CatchUp,
    Rescue,
}

/// An operation under way.
pub(crate) struct Running {
    pub(super) id: u64,
    pub(super) kind: Kind,
    /// V3: the server whose receivers a freeze leaves alone.
    pub(super) spare: Option<Uuid>,
}

/// L2: a leader whose marker nobody acknowledges gives leadership away. When nobody else could do better, and it is elected
/// again, it waits longer each time: a replica may have much to receive before the marker.
#[derive(Debug, Default)]
pub(super) struct MarkerPatience {
    /// Terms that ended so since somebody was open.
    given_up: u32,
    /// How often it waits once more in this term.
    left: u32,
}

impl MarkerPatience {
    /// Elected in a new term.
    pub(super) fn begin(&mut self) {
        self.left = self.given_up.min(WAITS_MAX);
    }

    /// Whether to wait once more for an acknowledgement that has not come within its bound.
    pub(super) fn waits_on(&mut self) -> bool {
        if self.left == 0 {
            self.given_up += 1;
            return false;
        }
        self.left -= 1;
        true
    }
}

impl Local {
    /// `primary`: the server was found as the primary of the last term.
    pub(super) fn new(
        now: Instant,
        misses_to_hang: u32,
        monitor: bool,
        server: Option<ServerState>,
        primary: bool,
    ) -> Local {
        let mut health = Health::new(misses_to_hang);
        if server.is_some() {
            health.on_start();
            health.on_probe(Probe::Answered);
        }
        Local {
            role: DesiredRole::Hold,
            server: server.map(Arc::new),
            observe_error: String::new(),
            access_denied: false,
            shown: None,
            observed_at: None,
            untold: false,
            stale: false,
            stuck_since: now,
            changed: now,
            health,
            mysqld: None,
            in_transit: false,
            freeze_ticket: Ticket::default(),
            find_again: None,
            started: now,
            starts: 0,
            monitor,
            start_at: Some(now),
            start_if_needed_at: None,
            has_answered: false,
            start_held: None,
            hold_until: None,
            rescue_left: true,
            restarts: RestartPolicy::default(),
            mysqld_error: String::new(),
            crash_loop: None,
            corrupt_starts: 0,
            op: None,
            last_op: 0,
            account: AccountWatch::default(),
            leader_history: HistoryWatch::default(),
            variables: None,
            sessions_killed: true,
            handing_over: None,
            clients_first: None,
            observe_soon: false,
            observe_again: None,
            drain_timed_out: false,
            offline_is_ours: true,
            failures: 0,
            killed_while_stopping: false,
            failed_at: VecDeque::new(),
            closing_since: None,
            retry_at: None,
            threads_retry: None,
            not_promoted: None,
            marker: MarkerPatience::default(),
            promoted: None,
            primary_died: false,
            was_primary: primary,
            shutdown_after_handover: false,
            restart: None,
            doing: Vec::new(),
            warnings: Vec::new(),
            twin: Twin::default(),
            served: None,
            frozen: None,
        }
    }

    /// D1: what is left of the bound for closing writes, which began with the first attempt since the server was open
    /// by right.
    pub(super) fn drain_left(&mut self, now: Instant) -> Duration {
        if self.server.as_ref().is_none_or(|server| server.super_read_only) || self.role_is_primary() {
            return DRAIN_TIMEOUT;
        }
        let since = *self.closing_since.get_or_insert(now);
        DRAIN_TIMEOUT.saturating_sub(now.duration_since(since))
    }

    /// D1: the server's commits do not drain, or it lets nobody in who could close it, though it may still be
    /// observed.
    pub(super) fn cannot_be_closed(&self, now: Instant) -> bool {
        self.drain_timed_out
            || self.closing_since.is_some_and(|since| now.duration_since(since) >= CLOSE_TIMEOUT)
    }

    /// How often this server failed as the primary lately.
    pub(super) fn recent_failures(&self, now: Instant) -> u32 {
        let recent = self.failed_at.iter().filter(|at| now.duration_since(**at) < RECENT_FAILURE_WINDOW);
        u32::try_from(recent.count()).unwrap_or(u32::MAX)
    }

    /// Notes that the server died or hung as the primary.
    pub(super) fn note_failure(&mut self, now: Instant) {
        self.failed_at.push_front(now);
        self.failed_at.truncate(FAILURES_MAX);
    }

    /// When the next turn is due though nothing has come in.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let start = self.start_at.filter(|_| self.mysqld.is_none() && !self.in_transit && self.monitor);
        let held = self.start_held.filter(|_| start.is_some_and(|at| at <= now) || self.start_at.is_some());
        let needed = self.start_if_needed_at.filter(|_| start.is_some());
        let sessions = self.handing_over.map(|at| at + SESSIONS_GRACE);
        [start, needed, held, self.retry_at, sessions, self.observe_again, self.clients_first]
            .into_iter()
            .flatten()
            .filter(|at| *at > now)
            .min()
    }

    /// Something is under way, or about to be.
    pub(super) fn is_busy(&self) -> bool {
        self.op.is_some() || !self.doing.is_empty() || self.in_transit
    }

    /// It is to be opened as the primary, and is not yet.
    pub(super) fn is_promoting(&self) -> bool {
        matches!(self.role, DesiredRole::Primary { closed: false, .. }) && self.promoted.is_none()
    }

    pub(super) fn is_running(&self) -> bool {
        self.mysqld.is_some() || self.server.is_some()
    }

    /// What is to be done with the server, for the status: the step under way comes first.
    pub(super) fn show_steps(&mut self, steps: &[Planned]) {
        self.doing = steps.iter().map(sentence).collect();
    }

    /// A step of those that are shown has ended.
    pub(super) fn show_done(&mut self, planned: &Planned) {
        if self.doing.first().is_some_and(|shown| *shown == sentence(planned)) {
            self.doing.remove(0);
        }
    }

    /// The server as it was observed last, if it answers.
    pub(super) fn server(&self) -> Option<&ServerState> {
        self.server.as_deref()
    }

    /// What is known to have changed since.
    pub(super) fn server_mut(&mut self) -> Option<&mut ServerState> {
        self.server.as_mut().map(Arc::make_mut)
    }

    pub(super) fn role_is_primary(&self) -> bool {
        matches!(self.role, DesiredRole::Primary { .. })
    }
}

fn sentence(planned: &Planned) -> String {
    format!("{} ({})", planned.step, planned.why)
}
