//! L6: decides when a leader gives up its leadership because its server cannot serve: mysqld is dead or hung, it has a
//! fault, or its promotion is stuck.
//!
//! A failed promotion step (L2) is judged in `steps.rs`, and a primary that accepts no connections (L7) in `logins.rs`.

use super::Server;
use super::donor::depends_on_copy;
use crate::{Out, ServerContext};
use std::time::Duration;
use xenon_api::CauseCode;
use xenon_election::Event;
use xenon_plan::xa::undecided_reason;

/// The leader steps down if its promotion makes no progress for this long.
const PROMOTION_STUCK_TIMEOUT: Duration = Duration::from_secs(60);

impl Server {
    /// Steps down if mysqld is dead or hung, so that the other members need not wait for the lease.
    #[must_use]
    pub(crate) fn hand_over_for_health(&self, cx: &ServerContext, out: &mut Out) -> Option<Event> {
        if self.donor.is_restarting() {
            return None;
        }
        let reason = self.local.health.cannot_serve()?;
        out.begin_trace(CauseCode::Mysqld, None, reason);
        Some(Event::CannotServe { term: cx.core.record().term, reason: reason.to_owned() })
    }

    /// Steps down because of a fault. Without a successor, the node keeps the lease so that reads continue.
    #[must_use]
    pub(crate) fn hand_over_for_faults(&mut self, cx: &ServerContext, out: &mut Out) -> Option<Event> {
        self.cannot_hand_over = None;
        let obstacle = self.promotion_obstacle(cx);
        // C6: an operator can allow a repair only while no node leads.
        let awaits_operator = obstacle.is_some() && self.needed_repair(cx).is_some();
        let reason = self.faults().cannot_serve().or(obstacle)?;
        if !cx.core.has_successor() && !awaits_operator {
            self.cannot_hand_over =
                Some(format!("{reason}; this node still leads, because no other member can take over"));
            return None;
        }
        let term = cx.core.record().term;
        self.local.record_failure(cx.now);
        out.begin_trace(CauseCode::Other, None, &reason);
        Some(Event::CannotServe { term, reason })
    }

    /// Ends the warning that this node leads in spite of a fault.
    pub(crate) fn on_not_leading(&mut self) {
        self.cannot_hand_over = None;
    }

    /// Returns why the server's data prevents the pending promotion. A repair (C6) removes such obstacles itself.
    fn promotion_obstacle(&self, cx: &ServerContext) -> Option<String> {
        if !self.local.awaits_promotion() || self.is_repairing(cx) {
            return None;
        }
        self.applier_obstacle(cx).or_else(|| self.xa_obstacle(cx))
    }

    /// Returns the applier's error if restarting the applier did not help.
    fn applier_obstacle(&self, cx: &ServerContext) -> Option<String> {
        let error = self.faults().applier.as_ref()?;
        // Restart the applier before judging it, because the cause of its error may be fixed.
        let was_restarted = self.local.threads_retry_at.is_some_and(|at| at > cx.now);
        let is_stopped = self.replication().is_some_and(|replication| !replication.applier_running);
        if !was_restarted || !is_stopped {
            return None;
        }
        // Harmless local transactions may be what blocks the applier, and the plan can remove those.
        if !self.harmless_here(cx).is_empty() {
            return None;
        }
        Some(format!("it cannot apply its relay log: {error}"))
    }

    /// Describes the undecided XA branches that prevent the first promotion in this term.
    fn xa_obstacle(&self, cx: &ServerContext) -> Option<String> {
        // A primary that was restarted for a copy stays, because the node that copies could not vote for it again.
        if self.history.was_promoted_in(cx.core.record().term) {
            return None;
        }
        undecided_reason(&self.local.server()?.undecided_xa)
    }

    /// Steps down if the promotion makes no progress.
    #[must_use]
    pub(crate) fn hand_over_if_stuck(&mut self, cx: &ServerContext) -> Option<Event> {
        let is_stuck =
            self.local.awaits_promotion() && cx.now - self.local.stuck_since > PROMOTION_STUCK_TIMEOUT;
        // T5: a leader with a backlog yields only to a node that can open sooner.
        if !is_stuck
            || cx.core.backlog().is_some()
            || !cx.core.has_successor()
            || cx.rebuild_prevents_election
            || depends_on_copy(cx, &self.local)
        {
            return None;
        }
        self.local.stuck_since = cx.now;
        let term = cx.core.record().term;
        let reason = format!("its promotion made no progress for {} s", PROMOTION_STUCK_TIMEOUT.as_secs());
        self.local.promotion_failure = Some((term, reason.clone()));
        self.local.record_failure(cx.now);
        Some(Event::CannotServe { term, reason })
    }
}
