//! The in-memory state of the local server: role, process, last observation and running operation.

use crate::{DRAIN_TIMEOUT, Mysqld};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use xenon_api::Warning;
use xenon_election::{LocalView, Ticket};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::account::AccountWatch;
use xenon_plan::health::{Health, Probe, Verdict};
use xenon_plan::observation::ServerState;
use xenon_plan::{DesiredRole, DuplicateUuid, HistoryWatch, Planned, RestartPolicy, Variables};

/// A node that crashed or hung as the primary within this window is not preferred, so that leadership does not flap.
const RECENT_FAILURE_WINDOW: Duration = Duration::from_secs(600);
const FAILURES_MAX: usize = 8;
/// The limit on extra waits for the marker. With the first wait, they total about a minute.
const MARKER_WAITS_MAX: u32 = 10;
/// T1: how long sessions may stay on the old primary while there is no new one.
pub(super) const SESSIONS_GRACE: Duration = Duration::from_secs(2);
/// How long background work yields to a new primary's first clients. Counted from when writes stop, this covers the
/// handover and the first commits.
pub(super) const CLIENTS_FIRST_WINDOW: Duration = Duration::from_millis(100);
/// D3: the time limit for making the server read-only, whatever prevents it.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Local {
    pub(super) role: DesiredRole,
    pub(super) server: Option<Arc<ServerState>>,
    pub(super) observe_error: String,
    /// The last observation failed because the server rejected the agent's account.
    pub(super) access_denied: bool,
    /// The view that was last reported to the election core.
    pub(super) published: Option<LocalView>,
    /// The time of the last observation.
    pub(super) observed_at: Option<Instant>,
    /// Withholds views from the election core until an observation confirms the fence or the new acknowledgement count.
    /// The position may grow until then (F2, C1).
    pub(super) view_withheld: bool,
    /// The last observation predates the last change. Only fencing is planned until the next one, because an outdated
    /// plan could discard relay logs (S3).
    pub(super) stale: bool,
    /// The time of the promotion's last progress.
    pub(super) stuck_since: Instant,
    /// The time of the last change. Observations that began earlier are outdated.
    pub(super) changed_at: Instant,
    pub(super) health: Health,
    pub(super) process: ProcessState,
    /// The ticket of the latest freeze request.
    pub(super) freeze_ticket: Ticket,
    /// The earliest time to search for the process again.
    pub(super) find_at: Option<Instant>,
    pub(super) started_at: Instant,
    /// mysqld has answered since it started.
    pub(super) has_answered: bool,
    pub(super) starts: u64,
    pub(super) monitor: bool,
    pub(super) start_at: Option<Instant>,
    /// The earlier start time that applies while the cluster has no writable primary.
    pub(super) start_if_needed_at: Option<Instant>,
    /// W2: mysqld is not started before this time, because its log is being read.
    pub(super) start_held: Option<Instant>,
    /// W2: until this time, each vote refused because of this server's transactions delays its start again.
    pub(super) hold_until: Option<Instant>,
    /// W2: a rescue may have left a replication channel that is still applying.
    pub(super) rescue_channel_left: bool,
    pub(super) restarts: RestartPolicy,
    pub(super) mysqld_error: String,
    /// How often mysqld has exited, within how many milliseconds, without an answer since.
    pub(super) crash_loop: Option<(usize, u64)>,
    /// The number of consecutive starts that InnoDB aborted because its files are corrupt.
    pub(super) corrupt_starts: u32,
    /// The number of consecutive runs that ended before the server answered.
    pub(super) failed_starts: u32,
    pub(super) op: Option<RunningOp>,
    pub(super) last_op: u64,
    pub(super) account: AccountWatch,
    pub(super) leader_history: HistoryWatch,
    pub(super) variables: Option<Variables>,
    pub(super) sessions_killed: bool,
    /// T1: the time when writes were stopped for a handover.
    pub(super) handing_over_since: Option<Instant>,
    /// Background work yields to a new primary's clients until this time.
    pub(super) clients_first_until: Option<Instant>,
    /// Requests an observation at the end of this turn, or after the running operation, which would invalidate it.
    pub(super) observe_soon: bool,
    /// The time of an extra observation. A connecting receiver is polled often because a handover may wait for it.
    pub(super) observe_at: Option<Instant>,
    pub(super) drain_timed_out: bool,
    /// D4: this agent enabled `offline_mode`. Assumed if the mode is already on when the agent starts.
    pub(super) offline_is_ours: bool,
    /// The number of failed steps since the last role change or promotion.
    pub(super) failed_steps: u32,
    /// D1: the time of the first attempt to make the server read-only.
    pub(super) closing_since: Option<Instant>,
    /// The stopping agent has killed mysqld to fence it, and has not started it again yet.
    pub(super) killed_while_stopping: bool,
    /// The times at which this server failed as the primary, newest first.
    failed_at: VecDeque<Instant>,
    /// No planned step starts before this time.
    pub(super) retry_at: Option<Instant>,
    /// A receiver or applier that stopped with an error is not restarted before this time.
    pub(super) threads_retry_at: Option<Instant>,
    /// The term and reason of the last failed promotion.
    pub(super) promotion_failure: Option<(u64, String)>,
    pub(super) marker: MarkerBackoff,
    /// The term for which this server was found promoted.
    pub(super) promoted: Option<u64>,
    /// mysqld died as the primary, and its exit status is not known yet.
    pub(super) primary_died: bool,
    /// This server was the primary since the agent started.
    pub(super) was_primary: bool,
    pub(super) stop: Option<Stop>,
    /// The pending steps, as the status shows them.
    pub(super) doing: Vec<String>,
    /// The warnings of the last plan, and of its running operation.
    pub(super) plan_warnings: Vec<Warning>,
    pub(super) warnings: Vec<Warning>,
    /// Another member's server has the `server_uuid` of this one.
    pub(super) duplicate_uuid: DuplicateUuid,
    /// When the server last answered as the primary.
    pub(super) served_at: Option<Instant>,
    /// The position that the last freeze read.
    pub(super) frozen: Option<GtidSet>,
}

/// The agent's knowledge of the mysqld process.
#[derive(PartialEq, Eq)]
pub(super) enum ProcessState {
    /// No process is known. A server that the agent cannot find may still answer.
    Absent,
    /// mysqld is starting, being located or exiting, and must not be started now.
    InTransit,
    Running(Mysqld),
}

/// An operator's request that has yet to end mysqld. The later of a shutdown and a restart counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    /// A shutdown waits until a starting mysqld answers.
    AfterStart,
    /// A shutdown waits for the handover, and for the end of the former primary's sessions.
    AfterHandover,
    /// mysqld has got the signal for a shutdown or a kill.
    Ending,
    /// A restart waits for the running operation.
    RestartWaits,
    /// mysqld has got the signal for a restart.
    Restarting,
}

/// The purpose of an operation, which decides whether a role change aborts it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OpKind {
    Plan,
    Freeze,
    Quiesce,
    CatchUp,
    Rescue,
}

/// The operation that is running on the server.
pub(crate) struct RunningOp {
    pub(super) id: u64,
    pub(super) kind: OpKind,
    /// V3: the server whose receivers a freeze leaves alone.
    pub(super) spare: Option<Uuid>,
    /// C6: the operation ends the replication delay.
    pub(super) ends_delay: bool,
}

/// L2: the back-off for marker acknowledgements. A leader steps down if its marker is not acknowledged. If it is
/// re-elected, it waits longer each time, because a replica may have much to receive before the marker.
#[derive(Debug, Default)]
pub(super) struct MarkerBackoff {
    /// The number of terms abandoned this way since a primary was last writable.
    failed_terms: u32,
    /// The extra waits left in this term.
    waits_left: u32,
}

impl MarkerBackoff {
    /// Sets the number of extra waits for a new term.
    pub(super) fn begin(&mut self) {
        self.waits_left = self.failed_terms.min(MARKER_WAITS_MAX);
    }

    /// Returns whether to wait again after the acknowledgement timed out.
    pub(super) fn wait_again(&mut self) -> bool {
        if self.waits_left == 0 {
            self.failed_terms += 1;
            return false;
        }
        self.waits_left -= 1;
        true
    }
}

impl Local {
    /// `primary` is set if the server was found as the primary of the last term.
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
            published: None,
            observed_at: None,
            view_withheld: false,
            stale: false,
            stuck_since: now,
            changed_at: now,
            health,
            process: ProcessState::Absent,
            freeze_ticket: Ticket::default(),
            find_at: None,
            started_at: now,
            starts: 0,
            monitor,
            start_at: Some(now),
            start_if_needed_at: None,
            has_answered: false,
            start_held: None,
            hold_until: None,
            rescue_channel_left: true,
            restarts: RestartPolicy::default(),
            mysqld_error: String::new(),
            crash_loop: None,
            corrupt_starts: 0,
            failed_starts: 0,
            op: None,
            last_op: 0,
            account: AccountWatch::default(),
            leader_history: HistoryWatch::default(),
            variables: None,
            sessions_killed: true,
            handing_over_since: None,
            clients_first_until: None,
            observe_soon: false,
            observe_at: None,
            drain_timed_out: false,
            offline_is_ours: true,
            failed_steps: 0,
            killed_while_stopping: false,
            failed_at: VecDeque::new(),
            closing_since: None,
            retry_at: None,
            threads_retry_at: None,
            promotion_failure: None,
            marker: MarkerBackoff::default(),
            promoted: None,
            primary_died: false,
            was_primary: primary,
            stop: None,
            doing: Vec::new(),
            plan_warnings: Vec::new(),
            warnings: Vec::new(),
            duplicate_uuid: DuplicateUuid::default(),
            served_at: None,
            frozen: None,
        }
    }

    /// D1: returns the remaining drain time, counted from the first attempt since the server was legitimately writable.
    pub(super) fn drain_left(&mut self, now: Instant) -> Duration {
        if self.server.as_ref().is_none_or(|server| server.super_read_only) || self.role_is_primary() {
            return DRAIN_TIMEOUT;
        }
        let since = *self.closing_since.get_or_insert(now);
        DRAIN_TIMEOUT.saturating_sub(now - since)
    }

    /// D1: returns whether commits did not drain or the agent could not make the server read-only in time.
    pub(super) fn cannot_be_closed(&self, now: Instant) -> bool {
        self.drain_timed_out || self.closing_since.is_some_and(|since| now - since >= CLOSE_TIMEOUT)
    }

    /// D1: forgets the attempts to make the server read-only, so that the next one gets the full time limit.
    pub(super) fn reset_closing(&mut self) {
        self.closing_since = None;
        self.drain_timed_out = false;
    }

    /// Returns how often this server has recently failed as the primary.
    pub(super) fn recent_failures(&self, now: Instant) -> u32 {
        let recent = self.failed_at.iter().filter(|at| now - **at < RECENT_FAILURE_WINDOW);
        u32::try_from(recent.count()).unwrap_or(u32::MAX)
    }

    /// Notes that the server has failed as the primary, or could not be promoted.
    pub(super) fn record_failure(&mut self, now: Instant) {
        self.failed_at.push_front(now);
        self.failed_at.truncate(FAILURES_MAX);
    }

    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let is_start_scheduled = self.start_at.is_some();
        let will_start = is_start_scheduled && self.process == ProcessState::Absent && self.monitor;
        let start = if will_start { self.start_at } else { None };
        let early_start = if will_start { self.start_if_needed_at } else { None };
        let hold_end = if is_start_scheduled { self.start_held } else { None };
        let grace_end = self.handing_over_since.map(|at| at + SESSIONS_GRACE);
        [start, early_start, hold_end, self.retry_at, grace_end, self.observe_at, self.clients_first_until]
            .into_iter()
            .flatten()
            .filter(|at| *at > now)
            .min()
    }

    /// Returns whether background work must still yield to a new primary's clients.
    pub(super) fn yields_to_clients(&self, now: Instant) -> bool {
        self.clients_first_until.is_some_and(|until| until > now)
    }

    pub(super) fn mysqld(&self) -> Option<&Mysqld> {
        if let ProcessState::Running(mysqld) = &self.process { Some(mysqld) } else { None }
    }

    pub(super) fn pid(&self) -> Option<i32> {
        self.mysqld().map(|mysqld| mysqld.pid)
    }

    pub(super) fn is_in_transit(&self) -> bool {
        self.process == ProcessState::InTransit
    }

    /// Returns whether a shutdown must wait. MariaDB can hang for good if SIGTERM arrives during its start (seen on 10.11).
    pub(super) fn may_be_starting(&self) -> bool {
        self.is_in_transit() || (self.mysqld().is_some() && self.health.verdict() == Verdict::Starting)
    }

    pub(super) fn end_transit(&mut self) {
        if self.is_in_transit() {
            self.process = ProcessState::Absent;
        }
    }

    /// Returns whether work is running or planned.
    pub(super) fn is_busy(&self) -> bool {
        self.op.is_some() || !self.doing.is_empty() || self.is_in_transit()
    }

    /// Returns whether the server is to be the primary and has not been promoted yet.
    pub(super) fn awaits_promotion(&self) -> bool {
        self.role_is_primary() && self.promoted.is_none()
    }

    /// As [`Self::awaits_promotion`], but false while writes are closed for a handover.
    pub(super) fn is_promoting(&self) -> bool {
        matches!(self.role, DesiredRole::Primary { closed: false, .. }) && self.promoted.is_none()
    }

    /// L3: returns the replicas that a promotion needs before its marker. A marker that no replica can fetch would put
    /// this node ahead of all others, so that only it could be elected again.
    pub(super) fn replicas_before_marker(&self) -> u32 {
        match self.role {
            DesiredRole::Primary { acknowledgements, only_while_connected: false, .. }
                if self.is_promoting() =>
            {
                acknowledgements
            }
            _ => 0,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.mysqld().is_some() || self.server.is_some()
    }

    /// Returns whether mysqld answers, but cannot be signalled because its process is not known.
    pub(super) fn is_out_of_reach(&self) -> bool {
        self.mysqld().is_none() && self.server.is_some()
    }

    /// Returns whether mysqld answers both observations and probes.
    pub(super) fn is_serving(&self) -> bool {
        self.server.is_some() && self.health.verdict() == Verdict::Serving
    }

    /// Lists the planned steps in the status, the running step first.
    pub(super) fn show_steps(&mut self, steps: &[Planned]) {
        self.doing = steps.iter().map(describe_step).collect();
    }

    /// Removes a finished step from the status.
    pub(super) fn show_done(&mut self, planned: &Planned) {
        if self.doing.first().is_some_and(|published| *published == describe_step(planned)) {
            self.doing.remove(0);
        }
    }

    /// Returns the last observation, or `None` if the server does not answer.
    pub(super) fn server(&self) -> Option<&ServerState> {
        self.server.as_deref()
    }

    /// Gives access to the last observation, to record a known change.
    pub(super) fn server_mut(&mut self) -> Option<&mut ServerState> {
        self.server.as_mut().map(Arc::make_mut)
    }

    /// Records in the last observation that an operation has set or cleared `read_only` and `super_read_only`.
    pub(super) fn record_read_only(&mut self, is_read_only: bool) {
        if let Some(server) = self.server_mut() {
            server.read_only = is_read_only;
            server.super_read_only = is_read_only;
        }
    }

    pub(super) fn role_is_primary(&self) -> bool {
        matches!(self.role, DesiredRole::Primary { .. })
    }
}

fn describe_step(planned: &Planned) -> String {
    format!("{} ({})", planned.step, planned.why)
}
