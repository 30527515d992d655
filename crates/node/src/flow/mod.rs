//! Flow control: a replica measures and reports its backlog, and the leader throttles commits by those reports.
//! `xenon_plan::flow` has the calculations.

pub(crate) mod throttle;
mod voters;

use crate::{Action, Check, Context, Out, ThrottleOutcome};
use std::time::{Duration, Instant};
use throttle::Throttle;
use voters::Voters;
use xenon_api::{Envelope, EventKind, FlowStatus};
use xenon_election::{Message, NodeId};
use xenon_plan::flow::{Backlog, Controller, Goal, Mechanism, Meter, Pace, Pacemaker, Replica, bottleneck};
use xenon_plan::observation::ServerState;

/// The longest time between two updates of the controller, given a turn of the node.
const UPDATE_INTERVAL: Duration = Duration::from_millis(300);
/// An older measurement no longer shows that the applier makes progress.
const MEASUREMENT_MAX_AGE: Duration = Duration::from_secs(3);
/// Throttling that resumes within this time causes no new event.
const EVENT_INTERVAL: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(crate) struct Flow {
    meter: Meter,
    observe_at: Option<Instant>,
    /// The headroom that the leader announced with its last heartbeat.
    announced_headroom: Option<bool>,
    leading: Option<Leading>,
    throttle: Throttle,
}

/// The state of an open leader. It is dropped with that role, and the delay with it.
#[derive(Default)]
struct Leading {
    voters: Voters,
    pacemaker: Pacemaker,
    controller: Controller,
    /// The replica that the controller follows. Each of its reports causes an update.
    followed: Option<NodeId>,
    update_at: Option<Instant>,
    throttled_at: Option<Instant>,
    /// The replica that a failover would wait for.
    needed: Option<(NodeId, Backlog)>,
}

impl Flow {
    /// Takes the change of variables that an earlier agent has saved.
    pub(crate) fn new(saved: Option<Vec<u8>>) -> Flow {
        Flow { throttle: Throttle::new(saved), ..Flow::default() }
    }

    pub(crate) fn wake_at(&self) -> Option<Instant> {
        self.observe_at.into_iter().chain(self.throttle.wake_at()).min()
    }

    pub(crate) fn on_observation(&mut self, cx: &Context, state: &ServerState) {
        self.meter.observe(cx.now_ms(), state.received().count(), state.executed.count());
        let is_useful = cx.core.followed().is_some_and(|(_, leader)| leader.open) && !is_delayed(state);
        self.observe_at =
            self.meter.next_sample_in_ms().filter(|_| is_useful).map(|ms| cx.now + Duration::from_millis(ms));
    }

    /// Returns the backlog and the headroom that accompany a message.
    pub(crate) fn attachments(&self, cx: &Context, message: &Message) -> (Option<Backlog>, Option<bool>) {
        match message {
            Message::Heartbeat { .. } => (None, self.leading.as_ref().map(|it| it.has_headroom(cx))),
            Message::HeartbeatReply { .. } => {
                let mut backlog = self.meter.backlog();
                let is_old = cx.server.observed_at().is_none_or(|at| cx.now > at + MEASUREMENT_MAX_AGE);
                if is_old || cx.server.observed().is_some_and(is_delayed) {
                    backlog.pace = Pace::Stalled;
                }
                (Some(backlog), None)
            }
            _ => (None, None),
        }
    }

    pub(crate) fn on_message(&mut self, cx: &Context, envelope: &Envelope) {
        match (&envelope.message, &mut self.leading) {
            (Message::Heartbeat { term, .. }, _) if *term >= cx.core.record().term => {
                self.announced_headroom = envelope.headroom
            }
            (Message::HeartbeatReply { report, .. }, Some(leading)) => {
                leading.voters.on_report(cx, &envelope.from, report, envelope.backlog);
                leading.update_at.take_if(|_| leading.followed.as_ref() == Some(&envelope.from));
            }
            _ => {}
        }
    }

    pub(crate) fn on_throttled(&mut self, now: Instant, outcome: ThrottleOutcome) {
        self.throttle.on_outcome(now, outcome);
    }

    /// Runs in every turn. `target` is the node that a switchover waits for, and `exits` says that the agent is about to
    /// end.
    pub(crate) fn check(&mut self, cx: &Context, out: &mut Out, target: Option<&NodeId>, exits: bool) {
        if self.observe_at.take_if(|at| *at <= cx.now).is_some() {
            out.act(Action::Observe);
        }
        let is_closing = cx.core.is_handing_over() && cx.core.preparing_for().is_none();
        if cx.core.is_open_leader() && !is_closing && !exits {
            self.leading.get_or_insert_default().update(cx, out, cx.core.preparing_for().or(target));
        } else {
            self.leading = None;
        }
        self.throttle.drive(cx.now, out, mechanism(cx), self.delay());
    }

    /// Returns the delay that commits should have now.
    pub(crate) fn delay(&self) -> Duration {
        self.leading.as_ref().map_or(Duration::ZERO, |leading| leading.controller.delay())
    }

    /// Returns whether the agent can end without abandoning a delay that it could remove.
    pub(crate) fn is_settled(&self) -> bool {
        self.throttle.is_settled()
    }

    /// Returns a switchover's target (by default the best successor) and the backlog that delays the switchover, if
    /// throttling can reduce that backlog.
    pub(crate) fn switchover_backlog(
        &self,
        cx: &Context,
        target: Option<&NodeId>,
    ) -> Option<(NodeId, Backlog)> {
        let replicas = self.leading.as_ref().filter(|_| cx.config.flow_control.enabled)?.voters.replicas(cx);
        let target = target.or_else(|| bottleneck(&replicas, false).map(|best| best.id))?;
        let backlog = switchover_bottleneck(cx, &replicas, target)?.backlog;
        Some((target.clone(), backlog))
    }

    /// Checks whether batch jobs may write now.
    pub(crate) fn headroom(&self, cx: &Context) -> Check {
        let announced = || cx.core.followed().and(self.announced_headroom);
        match self.leading.as_ref().map(|leading| leading.has_headroom(cx)).or_else(announced) {
            Some(true) => Ok(()),
            Some(false) => Err("the replicas are behind: pause bulk writes"),
            None => Err("no primary reports the backlog of its replicas"),
        }
    }

    pub(crate) fn status(&self, cx: &Context) -> Option<FlowStatus> {
        let needed = self.leading.as_ref()?.needed.as_ref();
        let error = self.throttle.error().cloned();
        Some(FlowStatus {
            enabled: cx.config.flow_control.enabled,
            target_ms: cx.config.flow_control.target_ms,
            expected_failover_ms: needed.map(|(_, backlog)| backlog.apply_ms),
            replica: needed.map(|(id, _)| id.clone()),
            stalled: needed.is_some_and(|(_, backlog)| backlog.pace == Pace::Stalled),
            delay_us: if error.is_some() { 0 } else { self.delay().as_micros() as u64 },
            error,
        })
    }
}

impl Leading {
    fn update(&mut self, cx: &Context, out: &mut Out, target: Option<&NodeId>) {
        if self.update_at.is_some_and(|at| cx.now < at) {
            return;
        }
        self.update_at = Some(cx.now + UPDATE_INTERVAL);
        let (settings, replicas) = (&cx.config.flow_control, self.voters.replicas(cx));
        let needed = bottleneck(&replicas, acknowledger_applies(cx));
        self.needed = needed.map(|replica| (replica.id.clone(), replica.backlog));
        let Some(needed) = needed.filter(|_| settings.enabled) else {
            self.controller = Controller::default();
            return;
        };
        let is_throttling = !self.controller.delay().is_zero();
        let (replica, goal) = match target.and_then(|target| switchover_bottleneck(cx, &replicas, target)) {
            Some(replica) => (replica, Goal::Drain),
            None => (
                *self.pacemaker.select(cx.now_ms(), needed, &replicas, is_throttling),
                Goal::Below(settings.target_ms),
            ),
        };
        self.followed = Some(replica.id.clone());
        self.controller.update(cx.now_ms(), replica.backlog, goal, mechanism(cx));
        if is_throttling && self.throttled_at.replace(cx.now).is_none_or(|at| cx.now > at + EVENT_INTERVAL) {
            let Replica { id, backlog: Backlog { apply_ms, .. }, .. } = replica;
            out.log(
                EventKind::Mysqld,
                format!("flow control delays commits: {id} needs {apply_ms} ms to apply its backlog"),
            );
        }
    }

    /// Batch jobs pause at half the target, before the controller delays everybody's commits.
    fn has_headroom(&self, cx: &Context) -> bool {
        let limit = cx.config.flow_control.target_ms / 2;
        self.controller.delay().is_zero()
            && self.needed.as_ref().is_none_or(|(_, backlog)| backlog.apply_ms < limit)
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

fn mechanism(cx: &Context) -> Mechanism {
    let is_mariadb = cx.server.observed().is_some_and(|server| server.has_ordered_gtids);
    if is_mariadb { Mechanism::Hold } else { Mechanism::GroupDelay }
}

fn is_delayed(state: &ServerState) -> bool {
    state.replication.as_ref().is_some_and(|replication| replication.delay_s > 0)
}
