//! Reconciles the server with its desired role: makes plans and runs one operation at a time.

use super::Server;
use super::local::{OpKind, RunningOp, SESSIONS_GRACE};
use crate::{Action, Freeze, Op, Out, ServerContext};
use std::time::{Duration, Instant};
use xenon_api::Warning;
use xenon_election::{Directive, Election, Ticket};
use xenon_gtid::Uuid;
use xenon_plan::observation::SourceAddress;
use xenon_plan::{
    DesiredRole, OldSessions, Opening, OtherLeader, Plan, Planned, Process, ReplicationTls, Seen, Step,
    freezable, looks_like_primary, plan,
};

/// The delay before observing the server after a change to a non-primary role.
const OBSERVE_AFTER_ROLE_DELAY: Duration = Duration::from_millis(50);

impl Server {
    pub(crate) fn seen(&self, cx: &ServerContext) -> Seen {
        let local = &self.local;
        let now = cx.now;
        let process = if local.is_running() {
            Process::Running
        } else if cx.rebuild_holds_mysqld {
            Process::Down
        } else if self.restarts_mysqld(cx)
            && !local.is_in_transit()
            && self.next_start(cx.core).is_some_and(|at| at <= now)
            && cx.is_recovered
            && !self.start_is_held(now, cx.core)
        {
            Process::StartDue
        } else {
            Process::Down
        };
        let members = cx.peers.account_members(cx.core);
        Seen {
            process,
            server: local.server.clone(),
            health: local.health.verdict(),
            address: cx.address,
            replication_user: cx.config.replication.user.clone(),
            tls: match (cx.config.replication.ssl, cx.config.replication.ssl_fallback) {
                (false, _) => ReplicationTls::Off,
                (true, true) => ReplicationTls::Preferred,
                (true, false) => ReplicationTls::Required,
            },
            replication_ca: cx.config.replication.ssl_ca.as_ref().map(|ca| ca.display().to_string()),
            account_checked: local.account.is_checked(cx.now_ms(), &members),
            members,
            history_applied: local.leader_history.is_applied(),
            variables: local.variables,
            sessions: match local.handing_over_since {
                _ if local.sessions_killed => OldSessions::Gone,
                Some(at) if now - at < SESSIONS_GRACE => OldSessions::InGracePeriod,
                _ => OldSessions::Connected,
            },
            kept_closed: self.history.was_kept_closed(),
            may_be_primary: self.history.primary_in() == Some(cx.core.record().term)
                || cx.core.leader().is_none() && cx.core.config().is_some_and(|config| config.id.term == 0),
            other_leader: match cx.core.followed() {
                None => OtherLeader::None,
                Some((_, leader)) if leader.applying.is_some() => OtherLeader::Applying,
                Some(_) => OtherLeader::Present,
            },
            clients_first: local.yields_to_clients(now),
            drain_timed_out: local.cannot_be_closed(now),
            offline_is_ours: local.offline_is_ours,
            reads_without_primary: cx.config.client.read_without_primary,
            harmless_elsewhere: cx.core.harmless_elsewhere(),
            harmless_here: self.harmless_here(cx),
            binlog_reset: self.binlog_reset(cx),
            may_repair_data: cx.core.may_repair_data(),
            applier_hold: self.until.watch.hold(),
            restart_obstacle: self.restart_obstacle(cx),
            retry_due: local.threads_retry_at.is_none_or(|at| at <= now),
            opening: match cx.core.opens_at_once() {
                false => Opening::AfterMarker,
                true if local.promoted == Some(cx.core.record().term) => Opening::PrecededMarker,
                true => Opening::MayPrecedeMarker,
            },
            alone: cx.core.has_the_only_data(),
            source_addresses: cx.peers.source_addresses(cx.core, &self.local.role),
            non_members: self.non_members.extra(),
            faults: self.watch.faults.clone(),
        }
    }

    /// W2: returns whether the start must wait for a candidate to read the logs and request its vote.
    pub(crate) fn start_is_held(&self, now: Instant, core: &Election) -> bool {
        core.leader().is_none() && self.local.start_held.is_some_and(|until| until > now)
    }

    /// Takes the core's directive as the role that plans work towards.
    pub(crate) fn take_role(&mut self, cx: &ServerContext, out: &mut Out, directive: Directive) {
        let markers = cx.core.cluster().unwrap_or_default();
        let role = role_of(directive, markers);
        let local = &mut self.local;
        // Decide whether the running steps are still valid for the new role.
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
                // C5: relaxing semi-sync releases a marker that waits for a lost replica, so that step must not queue
                // behind the marker. The new leader of a pair waits strictly until its peer has its config.
                a == b
                    && was == is
                    && now >= before
                    && (*waited_only_while_connected || !only_while_connected)
            }
            (old, new) => old == new,
        };
        if !same_work {
            // A handover that continued after leadership was lost would re-enable writes at its timeout.
            let leads = matches!(role, DesiredRole::Primary { .. });
            let undecided = matches!(role, DesiredRole::Hold | DesiredRole::Fenced { .. });
            let overtaken = |kind: OpKind| match kind {
                OpKind::Plan => true,
                OpKind::Quiesce => !leads,
                OpKind::Rescue => !undecided,
                OpKind::Freeze | OpKind::CatchUp => false,
            };
            if local.op.as_ref().is_some_and(|running| overtaken(running.kind)) {
                self.abort_op(cx, out);
            }
            let local = &mut self.local;
            local.failed_steps = 0;
            local.retry_at = None;
            self.watch.closed.on_role();
        }
        let local = &mut self.local;
        if matches!(role, DesiredRole::Primary { .. } | DesiredRole::Fenced { .. }) {
            local.view_withheld = true;
            local.changed_at = cx.now;
        }
        if matches!(role, DesiredRole::Primary { .. }) {
            if !same_work {
                local.stuck_since = cx.now;
                local.marker.begin();
                if !matches!(role, DesiredRole::Primary { handed_over: true, .. }) {
                    // Recheck the account: replicas that were connected for months may be unable to log in again.
                    local.account.forget();
                }
            }
            local.sessions_killed = false;
            if !matches!(role, DesiredRole::Primary { closed: true, .. }) {
                local.handing_over_since = None;
            }
            local.reset_closing();
        } else {
            local.promoted = None;
        }
        let applier_runs =
            local.server().and_then(|it| it.replication.as_ref()).is_some_and(|it| it.applier_running);
        if !same_work && applier_runs && matches!(role, DesiredRole::Replica { .. }) {
            // The receiver's last error may be the crash of this same source, whose marker now waits for it.
            local.threads_retry_at = local.threads_retry_at.map(|at| at.min(cx.now));
        }
        local.role = role;
        self.watch_process(out);
        self.record_role(cx.core.record().term);
        let now = cx.now;
        let clients_first = self.local.clients_first_until.filter(|until| *until > now);
        if matches!(self.local.role, DesiredRole::Primary { .. } | DesiredRole::Fenced { .. })
            && clients_first.is_none()
        {
            self.local.observe_soon = true;
        } else {
            // This observation is not urgent, and a new primary on the same host needs the disk and CPU more.
            self.local.observe_at = clients_first.or(Some(now + OBSERVE_AFTER_ROLE_DELAY));
        }
    }

    fn abort_op(&mut self, cx: &ServerContext, out: &mut Out) {
        if self.local.op.take().is_some() {
            out.act(Action::AbortOperation);
            // Earlier observations do not show the partial effects of the operation.
            self.on_change(cx);
        }
    }

    /// Starts an operation; one that is under way is abandoned (the agent ends its statement first).
    pub(crate) fn start_op(&mut self, cx: &ServerContext, out: &mut Out, op: Op) {
        self.until.on_operation(&op);
        let kind = match &op {
            Op::Steps(steps, _) => {
                // Claim `offline_mode` now, because an aborted step may still take effect.
                self.local.offline_is_ours |= steps.iter().any(|planned| planned.step == Step::GoOffline);
                for planned in steps {
                    if let Step::ForgetOwn { gtids } = &planned.step {
                        self.harmless.expect_removal(gtids);
                        self.position.is_agent_resetting = true;
                    }
                }
                OpKind::Plan
            }
            Op::Freeze(ticket, Freeze { is_primary, .. }) => {
                self.local.offline_is_ours |= is_primary;
                self.local.freeze_ticket = *ticket;
                OpKind::Freeze
            }
            Op::FreezeDead(ticket, _) => {
                self.local.freeze_ticket = *ticket;
                OpKind::Freeze
            }
            Op::Quiesce(_) => {
                // Closing may take a MariaDB server offline. The next observation that finds it online clears this.
                self.local.offline_is_ours = true;
                OpKind::Quiesce
            }
            Op::CatchUp(..) => OpKind::CatchUp,
            Op::RefetchRelayLogs => OpKind::Plan,
            Op::Rescue(..) => OpKind::Rescue,
        };
        let spare = if let Op::Freeze(_, Freeze { spare, .. }) = &op { *spare } else { None };
        let holds =
            |running: &RunningOp| running.kind == kind && (running.spare.is_none() || running.spare == spare);
        if kind == OpKind::Freeze && self.local.op.as_ref().is_some_and(holds) {
            // The running freeze also serves the newer term. If every term restarted it, it would never time out (D3).
            return;
        }
        self.abort_op(cx, out);
        // The operation brings an observation, or changes nothing that is not known after it.
        self.local.observe_soon &= self.local.stale && matches!(kind, OpKind::Quiesce | OpKind::CatchUp);
        self.local.last_op += 1;
        let id = self.local.last_op;
        self.local.rescue_channel_left |= kind == OpKind::Rescue;
        let clear = self.local.rescue_channel_left && op.conflicts_with_rescue();
        out.act(Action::Operate { id, op: Box::new(op), clear });
        self.local.op = Some(RunningOp { id, kind, spare });
    }

    /// V2, V3: begins to read the position, of a server that runs or from the files of a dead one; or says why not.
    pub(crate) fn freeze(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        ticket: Ticket,
        spare: Option<Uuid>,
    ) -> Result<(), String> {
        if cx.is_truncating {
            return Err("the tail of its binlog is being cut off".to_owned());
        }
        let op = match freezable(&self.seen(cx)) {
            Ok(()) => {
                let is_primary = self.local.server().is_some_and(looks_like_primary);
                Op::Freeze(ticket, Freeze { drain: self.local.drain_left(cx.now), spare, is_primary })
            }
            // V4: no process runs, and where its files are is known.
            Err(reason) => match self.logs.paths().filter(|_| !self.local.is_running()) {
                Some(paths) => Op::FreezeDead(ticket, Box::new(paths.clone())),
                None => return Err(reason),
            },
        };
        self.start_op(cx, out, op);
        Ok(())
    }

    /// Runs steps outside a plan.
    pub(crate) fn start_steps(&mut self, cx: &ServerContext, out: &mut Out, steps: Vec<Planned>) {
        let context = self.step_context(cx);
        self.start_op(cx, out, Op::Steps(steps, context));
    }

    /// S3: returns whether the server can follow its leader only by discarding relay logs that it cannot apply.
    pub(crate) fn relay_logs_block_following(&self, cx: &ServerContext) -> bool {
        let DesiredRole::Replica { source, .. } = &*self.planned_role(cx) else { return false };
        let Some(replication) = self.replication() else {
            return false;
        };
        // The cause of an error may be gone if this agent has yet to start the applier.
        let has_failed = !replication.applier_running && self.local.threads_retry_at.is_some();
        (has_failed || replication.delay_s > 0 || self.is_applier_held())
            && xenon_plan::relay_logs_block_following(source, &self.seen(cx))
    }

    /// Whether a plan may be made now.
    pub(crate) fn may_plan_now(&self, cx: &ServerContext) -> bool {
        // S3: starting replication deletes unreadable relay logs, so the possible loss must be on disk first.
        let drops_relay_logs =
            self.local.server().is_some_and(|server| server.relay_log_recovery && server.read_only);
        if drops_relay_logs && matches!(self.local.role, DesiredRole::Replica { .. }) && !cx.core.is_saved() {
            return false;
        }
        // W4: during a rebuild, the server is about to stop or its data is not verified yet.
        self.local.op.is_none() && !cx.config.raft.witness && !cx.rebuild_holds_role
    }

    /// Plans from the observed state and the desired role (level-triggered), and starts the steps. `others` are
    /// warnings from other components, which are shown and logged with the server's.
    pub(crate) fn replan(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        others: impl IntoIterator<Item = Warning>,
    ) {
        let now = cx.now;
        let seen = self.seen(cx);
        let mut plan = plan(&self.planned_role(cx), &seen);
        if self.local.stale {
            plan = plan.without_observation();
        }
        let Plan { mut steps, mut warnings } = plan;
        self.postpone_opening(&mut steps);
        let awaits_replica = self.first_opening_warning(cx);
        let must_wait = cx.awaits_fencing || awaits_replica.is_some() || cx.core.is_closed_by_import();
        let stays_closed = cx.core.is_closed_by_import() && cx.core.is_open_leader();
        if must_wait && stop_before_opening(&mut steps) && steps.is_empty() || stays_closed {
            // Another leader would have to wait too, and both waits have their own remedies.
            self.local.stuck_since = now;
        }
        warnings.extend(awaits_replica);
        warnings.extend(self.donor_warning(cx));
        warnings.extend(self.stall_warning(cx, &seen));
        self.local.plan_warnings = warnings;
        self.refresh_warnings(cx, others);
        let waits_for_recovery =
            !self.local.is_running() && !self.local.is_in_transit() && self.local.monitor && !cx.is_recovered;
        if !waits_for_recovery || !steps.is_empty() {
            self.local.show_steps(&steps);
        }
        if self.local.retry_at.is_some_and(|at| at > now) || steps.is_empty() {
            return;
        }
        self.local.retry_at = None;
        match steps.first().map(|planned| &planned.step) {
            // Process steps need no SQL session.
            Some(Step::StartMysqld) => {
                // Save before mysqld starts, because the last run's history does not apply to the next.
                self.history.end_run();
                self.save_history(out);
                self.start_mysqld(cx, out);
            }
            Some(Step::KillMysqld) => {
                let why = steps.first().map(|planned| planned.why.clone()).unwrap_or_default();
                self.kill_mysqld(cx, out, &why);
            }
            _ => self.start_steps(cx, out, steps),
        }
    }

    /// Shows recovery work on a dead server in the status.
    pub(crate) fn show_activity(&mut self, what: impl Into<String>) {
        self.local.doing = vec![what.into()];
    }

    /// Returns whether no work remains, including the demotion of a former primary.
    pub(crate) fn is_settled(&self, cx: &ServerContext) -> bool {
        if self.local.is_busy() {
            return false;
        }
        if !self.local.was_primary {
            return true;
        }
        if cx.core.leader().is_none() {
            // An election may need this agent's vote.
            let nobody_is_elected = cx.core.is_paused() || cx.core.has_the_only_data();
            return nobody_is_elected && !self.local.is_running() && !self.restarts_mysqld(cx);
        }
        if !self.local.is_running() {
            let is_started_again =
                self.restarts_mysqld(cx) && self.local.start_at.is_some() && self.local.crash_loop.is_none();
            return !is_started_again || cx.rebuild_holds_mysqld;
        }
        let waits = self.local.yields_to_clients(cx.now);
        let undecided = matches!(
            self.local.role,
            DesiredRole::Hold | DesiredRole::Fenced { .. } | DesiredRole::Suspended { .. }
        );
        self.local.sessions_killed && !self.local.stale && !waits && !undecided
    }
}

/// Converts between the election and plan crates' types, so that neither crate depends on the other. A replica's term
/// and leader are omitted, so work continues while its source stays the same. `markers` is the cluster's UUID.
fn role_of(directive: Directive, markers: Uuid) -> DesiredRole {
    match directive {
        Directive::Unmanaged => DesiredRole::Unmanaged,
        Directive::Hold => DesiredRole::Hold,
        Directive::Stopped => DesiredRole::Stopped,
        Directive::Removed => DesiredRole::Removed,
        Directive::Lead { term, acknowledgements, only_while_connected, closed, handed_over } => {
            DesiredRole::Primary {
                term,
                markers,
                acknowledgements,
                only_while_connected,
                closed,
                handed_over,
            }
        }
        Directive::Fence { reason } => DesiredRole::Fenced { reason },
        Directive::Suspend { reason } => DesiredRole::Suspended { reason },
        Directive::Follow { source_host: host, source_port: port, acknowledge, .. } => {
            DesiredRole::Replica { source: SourceAddress { host, port }, acknowledge }
        }
        Directive::Invalid { errant } => DesiredRole::Invalid { errant },
    }
}

/// Removes the step that opens the server, and those after it. Returns whether the plan had that step.
pub(super) fn stop_before_opening(steps: &mut Vec<Planned>) -> bool {
    let Some(open) = steps.iter().position(|planned| planned.step == Step::Open) else { return false };
    steps.truncate(open);
    // No write follows this step. It changes nothing on MariaDB, so it would be repeated without a pause.
    steps.pop_if(|planned| planned.step == Step::AllowOwnWrites);
    true
}
