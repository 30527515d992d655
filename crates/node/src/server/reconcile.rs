//! Reconciles the server with its desired role: decides which operation to start, and when no work remains.

use super::Server;
use super::local::OpKind;
use crate::{Freeze, Op, Out, ServerContext};
use xenon_api::Warning;
use xenon_election::Ticket;
use xenon_gtid::Uuid;
use xenon_plan::{DesiredRole, Plan, Planned, Step, freezable, looks_like_primary, plan};

impl Server {
    /// V2, V3: begins to read the position, of a server that runs or from the files of a dead one; or says why not.
    pub(crate) fn freeze(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        ticket: Ticket,
        spare: Option<Uuid>,
    ) -> Result<(), xenon_plan::NotFreezable> {
        if cx.is_truncating {
            return Err(xenon_plan::NotFreezable::Truncating);
        }
        let op = match freezable(&self.seen(cx)) {
            Ok(()) => {
                let is_primary = self.local.server().is_some_and(looks_like_primary);
                // A second restart must not be needed, or alternating candidates would keep the freeze from timing out.
                let is_restart =
                    self.local.op.as_ref().is_some_and(|op| op.kind == OpKind::Freeze && op.spare != spare);
                let spare = spare.filter(|_| !is_restart);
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

    /// S3: returns whether the server can follow its leader only by discarding relay logs that it cannot apply.
    pub(crate) fn relay_logs_block_following(&self, cx: &ServerContext) -> bool {
        let DesiredRole::Replica { source, .. } = &*self.planned_role(cx) else { return false };
        let Some(replication) = self.replication() else {
            return false;
        };
        // The cause of an error may be gone if this agent has yet to start the applier.
        let has_failed = !replication.applier_running && self.local.threads_retry_at.is_some();
        (has_failed || replication.delay_s > 0 || self.until.is_applier_held())
            && xenon_plan::relay_logs_block_following(source, &self.seen(cx))
    }

    /// Returns whether a plan may be made now.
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
        let seen = self.seen(cx);
        let mut plan = plan(&self.planned_role(cx), &seen);
        self.replication_watch.plan_for_silence(cx, &self.local, &self.logins, &mut plan);
        if self.local.stale {
            plan = plan.without_observation();
        }
        let Plan { mut steps, mut warnings } = plan;
        self.plan_for_tables(cx, &mut steps);
        if self.donor.postpones_opening() {
            stop_before_opening(&mut steps);
        }
        let replica_warning = self.first_opening_warning(cx);
        self.withhold_opening(cx, &mut steps, replica_warning.is_some());
        warnings.extend(replica_warning);
        warnings.extend(self.donor_warning(cx));
        warnings.extend(self.replication_watch.stall_warning(cx, &self.local, &seen));
        self.local.plan_warnings = warnings;
        self.refresh_warnings(cx, others);
        // An empty plan must not hide the recovery work that the status shows.
        if !steps.is_empty() || !self.awaits_recovery(cx) {
            self.local.show_steps(&steps);
        }
        self.start_plan(cx, out, steps);
    }

    /// Removes the opening from a plan while the server waits for a former leader (D5, L8) or for its first replica (C9), or is
    /// closed by an import (M6).
    fn withhold_opening(&mut self, cx: &ServerContext, steps: &mut Vec<Planned>, awaits_replica: bool) {
        let is_closed_by_import = cx.core.is_closed_by_import();
        let must_wait = cx.awaits_former_leader || awaits_replica || is_closed_by_import;
        if !must_wait {
            return;
        }
        let had_opening = stop_before_opening(steps);
        let only_opening_remains = had_opening && steps.is_empty();
        let stays_closed = is_closed_by_import && cx.core.is_open_leader();
        if only_opening_remains || stays_closed {
            // The promotion does not count as stuck, because another leader would have to wait too.
            self.local.stuck_since = cx.now;
        }
    }

    /// W1: returns whether mysqld is down, and is started only after its recovery has finished.
    fn awaits_recovery(&self, cx: &ServerContext) -> bool {
        !self.local.is_running() && !self.local.is_in_transit() && self.local.monitor && !cx.is_recovered
    }

    /// Starts the steps of a plan, unless the delay after a failure is still running.
    fn start_plan(&mut self, cx: &ServerContext, out: &mut Out, steps: Vec<Planned>) {
        if self.local.retry_at.is_some_and(|at| at > cx.now) {
            return;
        }
        let Some(first) = steps.first() else { return };
        self.local.retry_at = None;
        match first.step {
            // Process steps need no SQL session.
            Step::StartMysqld => {
                // Save before mysqld starts, because the last run's history does not apply to the next.
                self.history.end_run();
                self.history.save(out);
                self.start_mysqld(cx, out);
            }
            Step::KillMysqld => self.kill_mysqld(cx, out, &first.why),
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
            let no_election_is_possible = cx.core.is_paused() || cx.core.has_the_only_data();
            return no_election_is_possible && !self.local.is_running() && !self.restarts_mysqld(cx);
        }
        if !self.local.is_running() {
            let is_delayed = self.local.crash_loop.is_some() || self.fault_watch.disks.prevent_start();
            let will_restart = self.restarts_mysqld(cx) && self.local.start_at.is_some() && !is_delayed;
            return !will_restart || cx.rebuild_holds_mysqld;
        }
        let is_role_undecided = matches!(
            self.local.role,
            DesiredRole::Hold | DesiredRole::Fenced { .. } | DesiredRole::Suspended { .. }
        );
        self.local.sessions_killed
            && !self.local.stale
            && !self.local.yields_to_clients(cx.now)
            && !is_role_undecided
    }
}

/// Removes the step that opens the server, and those after it. Returns whether the plan had that step.
pub(super) fn stop_before_opening(steps: &mut Vec<Planned>) -> bool {
    // The counters are raised in every plan that opens, so a plan without the opening would repeat that without end.
    let opens = |planned: &Planned| matches!(planned.step, Step::RaiseAutoIncrements | Step::Open);
    let Some(open) = steps.iter().position(opens) else { return false };
    steps.truncate(open);
    // Only these steps need `AllowOwnWrites`, which also lets clients with SUPER write. Their commits could block a copy (W4.20).
    if !steps
        .iter()
        .any(|planned| matches!(planned.step, Step::WriteMarker { .. } | Step::RepairTables { .. }))
    {
        steps.retain(|planned| planned.step != Step::AllowOwnWrites);
    }
    true
}
