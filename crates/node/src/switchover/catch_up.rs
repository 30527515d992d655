//! Under load, a switchover first throttles commits until its target has caught up. Writes then close only briefly.

use super::{RETRY_INTERVAL, Switchover, SwitchoverRequest};
use crate::Context;
use crate::flow::Flow;
use std::time::Duration;
use xenon_api::SWITCHOVER_CATCH_UP;
use xenon_election::NodeId;
use xenon_plan::flow::Pace;

impl Switchover {
    /// Returns the node for which flow control should drain the backlog.
    pub(crate) fn catching_up(&self) -> Option<&NodeId> {
        self.pending.as_ref()?.catching_up.as_ref()
    }
}

impl SwitchoverRequest {
    /// Starts or continues the catch-up where throttling helps. Returns whether the switchover should wait for it.
    pub(super) fn catch_up(&mut self, cx: &Context, flow: &Flow) -> bool {
        let has_begun = self.catching_up.take().is_some();
        let Some((target, pace)) = self.drainable(cx, flow, has_begun) else { return false };
        self.catching_up = Some(target);
        self.until = self.until.max(self.asked + SWITCHOVER_CATCH_UP);
        pace != Pace::KeepingUp && cx.now + RETRY_INTERVAL < self.until
    }

    /// Returns the target and the pace of its backlog, if the load causes that backlog and it can go in time.
    pub(super) fn drainable(&self, cx: &Context, flow: &Flow, has_begun: bool) -> Option<(NodeId, Pace)> {
        let plan = cx.core.plan_handover(self.target.as_ref()).ok();
        if plan.as_ref().is_some_and(|plan| plan.too_old.is_some()) {
            return None;
        }
        let target = plan.as_ref().map(|plan| &plan.target).or(self.target.as_ref());
        let (target, backlog) = flow.switchover_backlog(cx, target)?;
        let is_loaded = matches!(backlog.pace, Pace::Applying { .. }) || flow.is_throttling();
        // Clients keep half of the applier's rate, so the backlog takes twice its own time to go.
        let fits =
            self.until > self.asked || Duration::from_millis(backlog.apply_ms) < SWITCHOVER_CATCH_UP / 2;
        (has_begun || is_loaded && fits).then_some((target, backlog.pace))
    }
}
