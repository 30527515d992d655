//! Flow control: a replica measures and reports its backlog, and the leader throttles writes by those reports.
//! `xenon_plan::flow` has the calculations.

mod leading;
mod ports;
pub(crate) mod throttle;
mod voters;

use crate::{Action, Check, Context, Out, ThrottleOutcome};
use leading::Leading;
use std::time::{Duration, Instant};
use throttle::{Mechanism, Throttle};
use xenon_api::{Envelope, FlowStatus, Pacing, PortLoad, Warning};
use xenon_election::{Message, NodeId};
use xenon_plan::flow::{Backlog, Meter, Pace};
use xenon_plan::observation::{ServerState, SourceAddress};

/// An older measurement no longer shows that the applier makes progress.
const MEASUREMENT_MAX_AGE: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct Flow {
    meter: Meter,
    source: Option<SourceAddress>,
    observe_at: Option<Instant>,
    /// The headroom and the pacing that the leader announced with its last heartbeat.
    announced_headroom: Option<bool>,
    announced_pacing: Option<Pacing>,
    /// The writers at this node's client port, unless all are light.
    port_load: Option<PortLoad>,
    leading: Option<Leading>,
    throttle: Throttle,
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
        let source = state.replication.as_ref().map(|replication| &replication.source);
        if source != self.source.as_ref() {
            self.source = source.cloned();
            self.meter.on_new_source();
        }
        let offset = state.replication.as_ref().map_or(0, |replication| replication.read_source_log_pos);
        self.meter.observe(cx.now_ms(), state.received().count(), state.executed.count(), offset);
        let is_useful = cx.core.followed().is_some_and(|(_, leader)| leader.open) && !is_delayed(state);
        let next_ms =
            if is_useful { self.meter.next_sample_in_ms(self.announced_pacing.is_some()) } else { None };
        self.observe_at = next_ms.map(|ms| cx.now + Duration::from_millis(ms));
    }

    pub(crate) fn set_port_load(&mut self, load: PortLoad) {
        self.port_load = (load != PortLoad::default()).then_some(load);
    }

    /// Adds this node's measurements or orders to a message for `to`.
    pub(crate) fn attach(&self, cx: &Context, to: &NodeId, envelope: &mut Envelope) {
        match (&envelope.message, &self.leading) {
            (Message::Heartbeat { .. }, Some(leading)) => {
                envelope.headroom = Some(leading.has_headroom(cx));
                envelope.pacing = leading.pacing_for(to);
            }
            (Message::HeartbeatReply { .. }, _) => {
                let mut backlog = self.meter.backlog();
                let is_old = cx.server.observed_at().is_none_or(|at| cx.now > at + MEASUREMENT_MAX_AGE);
                // Local writes would count as progress of an applier that they have stopped.
                let is_invalid = !cx.core.record().errant.is_empty();
                if is_old || is_invalid || cx.server.observed().is_some_and(is_delayed) {
                    backlog.pace = Pace::Stalled;
                }
                envelope.backlog = Some(backlog);
                envelope.port_load = self.port_load.clone().map(Box::new);
            }
            _ => {}
        }
    }

    pub(crate) fn on_message(&mut self, cx: &Context, envelope: &Envelope) {
        match (&envelope.message, &mut self.leading) {
            (Message::Heartbeat { term, .. }, _) if *term >= cx.core.record().term => {
                self.announced_headroom = envelope.headroom;
                self.announced_pacing.clone_from(&envelope.pacing);
            }
            (Message::HeartbeatReply { report, .. }, Some(leading)) => leading.on_reply(cx, envelope, report),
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
            let leading = self.leading.get_or_insert_default();
            leading.ports.on_report(cx, cx.core.id(), self.port_load.as_ref());
            leading.update(cx, out, cx.core.preparing_for().or(target));
        } else {
            self.leading = None;
        }
        let hold = self.leading.as_ref().and_then(|leading| leading.controller.hold());
        self.throttle.drive(cx.now, out, mechanism(cx), hold);
    }

    pub(crate) fn is_throttling(&self) -> bool {
        self.leading.as_ref().is_some_and(|leading| leading.controller.is_throttling())
    }

    /// Returns the order for this node's client port. An order ends with the leader that gave it.
    pub(crate) fn pacing(&self, cx: &Context) -> Pacing {
        let pacing = match &self.leading {
            Some(leading) => leading.pacing_for(cx.core.id()),
            None => cx.core.followed().and_then(|_| self.announced_pacing.clone()),
        };
        pacing.unwrap_or_default()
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
        if !cx.config.flow_control.enabled {
            return None;
        }
        self.leading.as_ref()?.switchover_backlog(cx, target)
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
        Some(self.leading.as_ref()?.status(cx, self.throttle.error().cloned()))
    }

    pub(crate) fn warning(&self) -> Option<Warning> {
        self.leading.as_ref()?.warning()
    }
}

fn mechanism(cx: &Context) -> Mechanism {
    let has_ordered_gtids = cx.server.observed().is_some_and(|server| server.has_ordered_gtids);
    if has_ordered_gtids { Mechanism::BackupLock } else { Mechanism::GroupDelay }
}

fn is_delayed(state: &ServerState) -> bool {
    state.replication.as_ref().is_some_and(|replication| replication.delay_s > 0)
}
