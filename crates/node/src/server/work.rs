//! What is to be done to the local server: its role, the next plan, and the one operation that may be under way.

use super::local::{Kind, Running, SESSIONS_GRACE};
use super::op::Op;
use crate::Node;
use crate::action::Action;
use std::time::{Duration, Instant};
use xenon_election::{Event, State};
use xenon_plan::health::Verdict;
use xenon_plan::{DesiredRole, Plan, Process, Seen, Step, plan};

/// How long a promotion may stand still (one huge transaction being applied looks like that) before this node gives
/// leadership away instead of sitting on the lease.
const PROMOTION_STUCK_TIMEOUT: Duration = Duration::from_secs(60);
/// From a new role, other than that of a primary, to an observation.
const OBSERVE_AFTER_ROLE_DELAY: Duration = Duration::from_millis(50);
/// There is a warning when a start of mysqld takes longer.
const LONG_START_TIMEOUT: Duration = Duration::from_secs(60);

impl Node {
    pub(crate) fn seen(&self) -> Seen {
        let local = &self.local;
        let now = self.now;
        let process = if local.is_running() {
            Process::Running
        } else if self.rebuild.holds_mysqld() {
            Process::Down
        } else if local.monitor
            && !local.in_transit
            && self.next_start().is_some_and(|at| at <= now)
            && self.crash_recovery.is_cleared()
            && !self.start_is_held(now)
        {
            Process::StartDue
        } else {
            Process::Down
        };
        let members = self.peers.account_members(&self.core);
        Seen {
            process,
            server: local.server.clone(),
            health: local.health.verdict(),
            address: self.seen_address(),
            replication_user: self.config.replication.user.clone(),
            replication_ssl: self.config.replication.ssl,
            account_checked: local.account.is_checked(self.now_ms(), &members),
            members,
            variables: local.variables,
            sessions_killed: local.sessions_killed,
            kept_closed: self.history.was_kept_closed(),
            term_stands: self.history.primary_in() == Some(self.core.record().term)
                || self.core.leader().is_none()
                    && self.core.record().config.as_ref().is_some_and(|config| config.id.term == 0),
            led_by_another: self.core.followed().is_some(),
            sessions_may_wait: local.handing_over.is_some_and(|at| now.duration_since(at) < SESSIONS_GRACE),
            clients_first: local.clients_first.is_some_and(|until| until > now),
            drain_timed_out: local.cannot_be_closed(now),
            offline_is_ours: local.offline_is_ours,
            harmless_elsewhere: self.core.harmless_elsewhere(),
            harmless_here: self.harmless_here(),
            retry_due: local.threads_retry.is_none_or(|at| at <= now),
            alone: self.core.has_the_only_data(),
            source_addresses: self.peers.source_addresses(&self.core, &self.local.role),
            non_members: self.non_members.extra(),
            faults: self.watch.faults.clone(),
        }
    }

    /// W2: not while a candidate reads its log, or may be about to ask for the vote that follows from it.
    pub(crate) fn start_is_held(&self, now: Instant) -> bool {
        self.core.leader().is_none() && self.local.start_held.is_some_and(|until| until > now)
    }

    pub(crate) fn take_role(&mut self, role: DesiredRole) {
        let local = &mut self.local;
        // Another number of acknowledgements, or closing for a handover, does not make steps under way wrong; anything
        // else does.
        let same_work = match (&local.role, &role) {
            (
                DesiredRole::Primary {
                    term: a,
                    closed: was,
                    acknowledgements: before,
                    only_while_connected: waited_only_while_connected,
                    ..
                },
                DesiredRole::Primary {
                    term: b, closed: is, acknowledgements: now, only_while_connected, ..
                },
            ) => {
                // C5: a marker that waits for a replica that is gone is let go by a step that must not wait behind it.
                // A new leader of a pair waits strictly until the other one has its config.
                a == b
                    && was == is
                    && now >= before
                    && (*waited_only_while_connected || !only_while_connected)
            }
            (old, new) => old == new,
        };
        if !same_work {
            // A handover that goes on behind a lost leadership would even open the server again at its bound.
            let leads = matches!(role, DesiredRole::Primary { .. });
            let undecided = matches!(role, DesiredRole::Hold | DesiredRole::Fenced { .. });
            let overtaken = |kind: Kind| match kind {
                Kind::Plan => true,
                Kind::Quiesce => !leads,
                Kind::Rescue => !undecided,
                Kind::Freeze | Kind::CatchUp => false,
            };
            if local.op.as_ref().is_some_and(|running| overtaken(running.kind)) {
                self.abort_op();
            }
            let local = &mut self.local;
            local.failures = 0;
            local.retry_at = None;
        }
        if !same_work {
            self.watch.closed.on_role();
        }
        let local = &mut self.local;
        if matches!(role, DesiredRole::Primary { .. } | DesiredRole::Fenced { .. }) {
            local.untold = true;
            local.changed = self.now;
        }
        if matches!(role, DesiredRole::Primary { .. }) {
            if !same_work {
                local.stuck_since = self.now;
                local.marker.begin();
                if !matches!(role, DesiredRole::Primary { handed_over: true, .. }) {
                    // Replicas that have been connected for months may not get in again.
                    local.account.forget();
                }
            }
            local.sessions_killed = false;
            if !matches!(role, DesiredRole::Primary { closed: true, .. }) {
                local.handing_over = None;
            }
            local.closing_since = None;
            local.drain_timed_out = false;
        } else {
            local.promoted = None;
        }
        local.role = role;
        self.watch_process();
        self.note_role();
        let deposed = matches!(
            self.local.role,
            DesiredRole::Fenced { .. }
                | DesiredRole::Suspended { .. }
                | DesiredRole::Replica { .. }
                | DesiredRole::Invalid { .. }
                | DesiredRole::Removed
        );
        if deposed {
            self.leave_address();
        }
        if matches!(self.local.role, DesiredRole::Primary { closed: false, .. })
            && self.local.promoted.is_none()
        {
            self.prepare_address();
        }
        let now = self.now;
        let clients_first = self.local.clients_first.filter(|until| *until > now);
        if matches!(self.local.role, DesiredRole::Primary { .. } | DesiredRole::Fenced { .. })
            && clients_first.is_none()
        {
            self.local.observe_soon = true;
        } else {
            // Nothing waits for what it shows, and a new primary on the same machine needs disk and processors more.
            self.local.observe_again = clients_first.or(Some(now + OBSERVE_AFTER_ROLE_DELAY));
        }
    }

    fn abort_op(&mut self) {
        if self.local.op.take().is_some() {
            self.out.act(Action::Abandon);
            // What the operation did until now is not in any observation that began before.
            self.local.on_change(self.now);
        }
    }

    /// Starts an operation; one that is under way is abandoned (the agent ends its statement first).
    pub(crate) fn start_op(&mut self, op: Op) {
        let kind = match &op {
            Op::Steps(steps, _) => {
                // An aborted one may take effect all the same: then it is known for ours, too.
                self.local.offline_is_ours |= steps.iter().any(|planned| planned.step == Step::GoOffline);
                Kind::Plan
            }
            Op::Freeze(ticket, _, is_primary, _) => {
                self.local.offline_is_ours |= is_primary;
                self.local.freeze_ticket = *ticket;
                Kind::Freeze
            }
            Op::FreezeDead(ticket, _) => {
                self.local.freeze_ticket = *ticket;
                Kind::Freeze
            }
            Op::Quiesce(_) => Kind::Quiesce,
            Op::CatchUp(..) => Kind::CatchUp,
            Op::RefetchRelayLogs => Kind::Plan,
            Op::Rescue(..) => Kind::Rescue,
        };
        let spare = if let Op::Freeze(_, _, _, spare) = &op { *spare } else { None };
        let holds =
            |running: &Running| running.kind == kind && (running.spare.is_none() || running.spare == spare);
        if kind == Kind::Freeze && self.local.op.as_ref().is_some_and(holds) {
            // The freeze under way holds for the newer term, too. Begun again with every term, it would never reach
            // its bound (D3).
            return;
        }
        self.abort_op();
        // The operation brings an observation, or changes nothing that is not known after it.
        self.local.observe_soon &= self.local.stale && matches!(kind, Kind::Quiesce | Kind::CatchUp);
        self.local.last_op += 1;
        let id = self.local.last_op;
        let clear = std::mem::take(&mut self.local.rescue_left) || kind == Kind::Rescue;
        // Until it is known that nothing is left.
        self.local.rescue_left = clear;
        self.out.act(Action::Operate { id, op: Box::new(op), clear });
        self.local.op = Some(Running { id, kind, spare });
    }

    /// Level-triggered: what is, what is wanted, what is next.
    pub(crate) fn replan(&mut self) {
        // W4: the server is about to be ended, or what it has is not verified yet.
        if self.local.op.is_some() || self.config.raft.witness || self.rebuild.holds_role() {
            return;
        }
        let now = self.now;
        let seen = self.seen();
        let mut plan = plan(&self.local.role, &seen);
        if self.local.stale {
            plan = plan.without_observation();
        }
        let Plan { steps, mut warnings } = plan;
        let is_starting =
            self.local.health.verdict() == Verdict::Starting && self.watch.faults.locked_out.is_none();
        if is_starting && self.now.duration_since(self.local.started) > LONG_START_TIMEOUT {
            let seconds = self.now.duration_since(self.local.started).as_secs();
            warnings.push(format!(
                "mysqld has not answered for {seconds} s: crash recovery may take long, see its error log; {}",
                self.local.observe_error
            ));
        }
        if self.local.health.verdict() == Verdict::Serving {
            warnings.extend(self.watch.blind(now, &self.local.observe_error));
        }
        warnings.extend(self.not_promoted());
        warnings.extend(self.local.account.warnings().iter().cloned());
        warnings.extend(self.watch.stays.clone());
        warnings.extend(self.crash_loop());
        warnings.extend(self.not_rewound());
        warnings.extend(self.watch.found_open(now));
        warnings.extend(self.startup.warning(&self.config));
        warnings.extend(self.non_members.warning());
        warnings.extend(self.history.room().and_then(|room| room.warning()));
        warnings.extend(self.locks.warning(&self.local));
        warnings.extend(self.outside.not_kept.clone());
        warnings.extend(self.gaps.warning());
        self.local.warnings = warnings;
        let waits_for_recovery = !self.local.is_running()
            && !self.local.in_transit
            && self.local.monitor
            && !self.crash_recovery.is_cleared();
        if !waits_for_recovery || !steps.is_empty() {
            self.local.show_steps(&steps);
        }
        if self.local.retry_at.is_some_and(|at| at > now) || steps.is_empty() {
            return;
        }
        self.local.retry_at = None;
        match steps.first().map(|planned| &planned.step) {
            // Nothing to do with the server's session: no worker needed.
            Some(Step::StartMysqld) => {
                // Noted before it can do anything: what was known of its last run says nothing of the next.
                self.history.is_over();
                self.save_history();
                self.start_mysqld();
            }
            Some(Step::KillMysqld) => {
                let why = steps.first().map(|planned| planned.why.clone()).unwrap_or_default();
                self.kill_mysqld(&why);
            }
            _ => {
                let around = self.surroundings();
                self.start_op(Op::Steps(steps, around));
            }
        }
    }

    /// L6: a leader that cannot serve gives leadership away instead of sitting on the lease.
    pub(crate) fn check_serving(&mut self) {
        if self.core.state() != State::Leader {
            return;
        }
        if let Some(reason) = self.local.health.cannot_serve() {
            let term = self.core.record().term;
            self.out.trace_begins(reason);
            self.step(Event::CannotServe { term, reason: reason.to_owned() });
        }
        self.hand_over_for_faults();
        let promoting = self.local.role_is_primary() && self.local.promoted.is_none();
        if promoting
            && self.now.duration_since(self.local.stuck_since) > PROMOTION_STUCK_TIMEOUT
            && self.core.has_successor()
        {
            self.local.stuck_since = self.now;
            let term = self.core.record().term;
            let reason =
                format!("its promotion made no progress for {} s", PROMOTION_STUCK_TIMEOUT.as_secs());
            self.local.not_promoted = Some((term, reason.clone()));
            self.step(Event::CannotServe { term, reason });
        }
    }
}
