//! Changes the desired role, and abandons the work that the new role makes obsolete.

use super::Server;
use super::local::{Local, OpKind};
use super::observation::is_applier_running;
use crate::{Out, ServerContext};
use std::time::{Duration, Instant};
use xenon_election::Directive;
use xenon_gtid::Uuid;
use xenon_plan::DesiredRole;
use xenon_plan::observation::SourceAddress;

/// The delay before observing the server after a change to a non-primary role.
const OBSERVE_AFTER_ROLE_DELAY: Duration = Duration::from_millis(50);

impl Server {
    /// Takes the core's directive as the role that plans work towards.
    pub(crate) fn take_role(&mut self, cx: &ServerContext, out: &mut Out, directive: Directive) {
        let markers = cx.core.cluster().unwrap_or_default();
        let role = role_of(directive, markers);
        let needs_new_work = !needs_same_work(&self.local.role, &role);
        if needs_new_work {
            self.abandon_work(cx, out, &role);
        }
        let local = &mut self.local;
        if matches!(role, DesiredRole::Suspended { .. }) {
            // In a partition, commits have waited ever since a majority was last heard.
            let lease = Duration::from_millis(cx.config.timers().lease_ms);
            local.limit_served_at(cx.now.checked_sub(lease).unwrap_or(cx.now));
        }
        if must_be_confirmed(&role) {
            local.view_withheld = true;
            local.changed_at = cx.now;
        }
        if let DesiredRole::Primary { closed, handed_over, .. } = role {
            if needs_new_work {
                begin_promotion(local, cx.now, handed_over);
            }
            local.sessions_killed = false;
            if !closed {
                local.handing_over_since = None;
            }
            local.reset_closing();
        } else {
            local.promoted = None;
        }
        let is_replica = matches!(role, DesiredRole::Replica { .. });
        if needs_new_work && is_replica && local.server().is_some_and(is_applier_running) {
            // Retry the receiver at once. Its last error may come from a crash of this same source, whose marker now
            // waits for this replica.
            local.threads_retry_at = local.threads_retry_at.map(|at| at.min(cx.now));
        }
        local.role = role;
        self.watch_process(out);
        self.history.record_role(&self.local.role, cx.core.record().term);
        if let DesiredRole::Primary { term, .. } = self.local.role {
            self.position.on_leading(term);
        }
        schedule_observation(&mut self.local, cx.now);
    }

    /// Aborts an operation that conflicts with the new role, and forgets the failures under the old one.
    fn abandon_work(&mut self, cx: &ServerContext, out: &mut Out, new_role: &DesiredRole) {
        if self.local.op.as_ref().is_some_and(|running| is_obsolete(running.kind, new_role)) {
            self.abort_op(cx, out);
        }
        self.local.failed_steps = 0;
        self.local.retry_at = None;
        self.found_writable.on_role_change();
    }
}

/// Returns whether the steps that were planned for the `old` role are still valid for the `new` one.
fn needs_same_work(old: &DesiredRole, new: &DesiredRole) -> bool {
    let (
        DesiredRole::Primary {
            term: old_term,
            closed: old_closed,
            acknowledgements: old_acknowledgements,
            only_while_connected: old_only_while_connected,
            ..
        },
        DesiredRole::Primary { term, closed, acknowledgements, only_while_connected, .. },
    ) = (old, new)
    else {
        return old == new;
    };
    // C5: relaxing semi-sync releases a marker that waits for a lost replica, so that step must not queue behind the
    // marker. The new leader of a pair waits strictly until its peer has its config.
    let relaxes_semi_sync =
        acknowledgements < old_acknowledgements || (*only_while_connected && !old_only_while_connected);
    term == old_term && closed == old_closed && !relaxes_semi_sync
}

/// Returns whether a running operation must be aborted for the new role.
fn is_obsolete(operation: OpKind, new_role: &DesiredRole) -> bool {
    match operation {
        OpKind::Plan => true,
        // A handover that continued after leadership was lost would re-enable writes at its timeout.
        OpKind::Quiesce => !matches!(new_role, DesiredRole::Primary { .. }),
        OpKind::Rescue => !matches!(new_role, DesiredRole::Hold | DesiredRole::Fenced { .. }),
        OpKind::Freeze | OpKind::CatchUp => false,
    }
}

/// Returns whether the election core gets no view until an observation shows that the role is in effect.
fn must_be_confirmed(role: &DesiredRole) -> bool {
    matches!(role, DesiredRole::Primary { .. } | DesiredRole::Fenced { .. })
}

fn begin_promotion(local: &mut Local, now: Instant, handed_over: bool) {
    local.stuck_since = now;
    local.marker.begin();
    if !handed_over {
        // Recheck the account: replicas that were connected for months may be unable to log in again.
        local.account.forget();
    }
}

/// Schedules the first observation under a new role. Unless the election core waits for it, it is delayed, because a
/// new primary on the same host needs the disk and CPU more.
fn schedule_observation(local: &mut Local, now: Instant) {
    if local.yields_to_clients(now) {
        local.observe_at = local.clients_first_until;
    } else if must_be_confirmed(&local.role) {
        local.observe_soon = true;
    } else {
        local.observe_at = Some(now + OBSERVE_AFTER_ROLE_DELAY);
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
