//! The open leader's side of flow control: it feeds the controller, and explains the result.

use super::ports::Ports;
use super::voters::Voters;
use crate::{Context, Out, printable};
use std::time::{Duration, Instant};
use xenon_api::{Envelope, EventKind, FlowStatus, PacedAccount, Pacing, Warning};
use xenon_election::{NodeId, Report};
use xenon_plan::Code;
use xenon_plan::flow::{Backlog, Controller, Goal, Pace, Pacemaker, Replica, bottleneck};

/// The longest time between two updates of the controller, given a turn of the node.
const UPDATE_INTERVAL: Duration = Duration::from_millis(300);
/// A kind of throttling that resumes within this time causes no new event.
const EVENT_INTERVAL: Duration = Duration::from_secs(300);

/// The state of an open leader. It is dropped with that role, and the throttle with it.
#[derive(Default)]
pub(super) struct Leading {
    pub(super) controller: Controller,
    pub(super) ports: Ports,
    voters: Voters,
    pacemaker: Pacemaker,
    /// The replica that the controller follows. Each of its reports causes an update.
    followed: Option<NodeId>,
    update_at: Option<Instant>,
    paced_at: Option<Instant>,
    held_at: Option<Instant>,
    /// The replica that a failover would wait for.
    needed: Option<(NodeId, Backlog)>,
}

impl Leading {
    pub(super) fn on_reply(&mut self, cx: &Context, envelope: &Envelope, report: &Report) {
        self.voters.on_report(cx, &envelope.from, report, envelope.backlog);
        self.ports.on_report(cx, &envelope.from, envelope.port_load.as_deref());
        self.update_at.take_if(|_| self.followed.as_ref() == Some(&envelope.from));
    }

    /// `target` is the node that a switchover waits for.
    pub(super) fn update(&mut self, cx: &Context, out: &mut Out, target: Option<&NodeId>) {
        if self.update_at.is_some_and(|at| cx.now < at) {
            return;
        }
        self.update_at = Some(cx.now + UPDATE_INTERVAL);
        self.ports.forget_silent(cx);
        let (settings, replicas) = (&cx.config.flow_control, self.voters.replicas(cx));
        let needed = bottleneck(&replicas, acknowledger_applies(cx));
        self.needed = needed.map(|replica| (replica.id.clone(), replica.backlog));
        let Some(needed) = needed.filter(|_| settings.enabled) else {
            self.controller = Controller::default();
            return;
        };
        let (replica, goal) = match target.and_then(|target| switchover_bottleneck(cx, &replicas, target)) {
            Some(replica) => (replica, Goal::Drain),
            None => (
                *self.pacemaker.select(cx.now_ms(), needed, &replicas, self.controller.is_throttling()),
                Goal::Below(settings.target_ms),
            ),
        };
        self.followed = Some(replica.id.clone());
        let missed_target = self.controller.misses_target();
        self.controller.update(cx.now_ms(), replica.backlog, goal, self.ports.peak_rate());
        let cause = format!("{} needs {} ms to apply its backlog", replica.id, replica.backlog.apply_ms);
        self.log_throttling(cx, out, &cause);
        if self.controller.misses_target() && !missed_target {
            out.log_warning(format!("flow control cannot hold its target: {cause}"));
        }
    }

    fn log_throttling(&mut self, cx: &Context, out: &mut Out, cause: &str) {
        let begins =
            |last: &mut Option<Instant>| last.replace(cx.now).is_none_or(|at| cx.now > at + EVENT_INTERVAL);
        let paced = self.ports.paced();
        if self.controller.is_throttling() && !paced.is_empty() && begins(&mut self.paced_at) {
            let describe = |it: &PacedAccount| format!("{} from {}", printable(&it.user), it.client);
            let accounts: Vec<_> = paced.iter().map(describe).collect();
            out.log(EventKind::Mysqld, format!("flow control paces {}: {cause}", accounts.join(", ")));
        }
        if self.controller.hold().is_some() && begins(&mut self.held_at) {
            out.log(EventKind::Mysqld, format!("flow control delays commits: {cause}"));
        }
    }

    /// Returns the order for a node's client port, unless nobody is paced.
    pub(super) fn pacing_for(&self, node: &NodeId) -> Option<Pacing> {
        self.controller.is_throttling().then(|| Pacing {
            row_wait_ns: self.controller.row_wait().as_nanos() as u64,
            stalled_hosts: self.ports.stalled_hosts_for(node),
        })
    }

    /// Batch jobs pause at half the target, where the controller would begin to throttle.
    pub(super) fn has_headroom(&self, cx: &Context) -> bool {
        let limit = cx.config.flow_control.target_ms / 2;
        !self.controller.is_throttling()
            && self.needed.as_ref().is_none_or(|(_, backlog)| backlog.apply_ms < limit)
    }

    pub(super) fn switchover_backlog(
        &self,
        cx: &Context,
        target: Option<&NodeId>,
    ) -> Option<(NodeId, Backlog)> {
        let replicas = self.voters.replicas(cx);
        let target = target.or_else(|| bottleneck(&replicas, false).map(|best| best.id))?;
        let backlog = switchover_bottleneck(cx, &replicas, target)?.backlog;
        Some((target.clone(), backlog))
    }

    /// `error` says why the server does not hold commits.
    pub(super) fn status(&self, cx: &Context, error: Option<String>) -> FlowStatus {
        let needed = self.needed.as_ref();
        let hold = if error.is_some() { None } else { self.controller.hold() };
        FlowStatus {
            enabled: cx.config.flow_control.enabled,
            target_ms: cx.config.flow_control.target_ms,
            expected_failover_ms: needed.map(|(_, backlog)| backlog.apply_ms),
            replica: needed.map(|(id, _)| id.clone()),
            stalled: needed.is_some_and(|(_, backlog)| backlog.pace == Pace::Stalled),
            delay_us: hold.map_or(0, |hold| hold.length.as_micros() as u64),
            held_percent: hold.map_or(0, |hold| hold.percent()),
            paced: self.ports.paced(),
            misses_target: self.controller.misses_target(),
            error,
        }
    }

    pub(super) fn warning(&self) -> Option<Warning> {
        let (replica, _) = self.needed.as_ref()?;
        if !self.controller.misses_target() {
            return None;
        }
        let reaction = if self.controller.is_throttling() {
            "Flow control slows the clients as much as it may"
        } else {
            "Flow control does not slow the clients at present"
        };
        Some(Code::BacklogAboveTarget.warning(format!(
            "the replica {replica} applies transactions too slowly, so a failover would wait for its backlog. \
             {reaction}. If the backlog does not shrink, give that server more processor time or faster disks, take \
             readers off it, or connect batch jobs through a client port"
        )))
    }
}

/// Returns the replica that a switchover to `target` waits for, unless the target is unfit or stalled.
fn switchover_bottleneck<'a>(
    cx: &Context,
    replicas: &[Replica<&'a NodeId>],
    target: &NodeId,
) -> Option<Replica<&'a NodeId>> {
    let moving = replicas.iter().filter(|it| it.backlog.pace != Pace::Stalled);
    let replicas: Vec<_> =
        moving.map(|it| Replica { may_lead: it.may_lead && it.id == target, ..*it }).collect();
    bottleneck(&replicas, acknowledger_applies(cx)).copied()
}

fn acknowledger_applies(cx: &Context) -> bool {
    cx.server.observed().is_some_and(|server| server.repoint_drops_relay_logs)
}
