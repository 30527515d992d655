//! The outage clock: for how long no primary has taken writes, as far as this node knows.

use super::Reports;
use crate::clock::millis;
use crate::{Context, Out};
use std::time::{Duration, Instant};
use xenon_api::Outage;
use xenon_election::{NodeId, State};

/// An outage is reported after this many missed heartbeats.
const HEARTBEATS_MISSED_MAX: u32 = 3;

/// When a primary was last known to take writes.
#[derive(Debug, Clone, Copy)]
struct LastWrites {
    /// The server here was the primary, and answered.
    here: Option<Instant>,
    /// The last heartbeat from another writable primary.
    elsewhere: Option<Instant>,
    /// The start of this agent, before which it knows of nothing.
    began: Instant,
}

impl LastWrites {
    /// Returns the start of the outage, and whether that is merely the agent's start time. Returns `None` if a
    /// primary's last heartbeat is within `timeout`.
    fn outage_start(self, now: Instant, timeout: Duration) -> Option<(Instant, bool)> {
        let is_late = |at: &Instant| now.saturating_duration_since(*at) > timeout;
        match (self.here, self.elsewhere) {
            // A local failure is known immediately.
            (Some(here), elsewhere) if elsewhere.is_none_or(|at| at <= here) => Some((here, false)),
            (_, Some(elsewhere)) => Some((elsewhere, false)).filter(|(at, _)| is_late(at)),
            (_, None) => Some((self.began, true)).filter(|(at, _)| is_late(at)),
        }
    }
}

impl Reports {
    /// The outage, as this node knows it.
    pub(crate) fn outage(&self, cx: &Context) -> Option<Outage> {
        if cx.core.record().config.is_none() || serves_clients(cx) {
            return None;
        }
        let heartbeat = Duration::from_millis(cx.config.timers().heartbeat_ms);
        let last = LastWrites {
            here: cx.server.served_at(),
            elsewhere: self.context.heard_open,
            began: cx.agent.began,
        };
        let (since, at_least) = last.outage_start(cx.now, heartbeat * HEARTBEATS_MISSED_MAX)?;
        let hung_for = if last.elsewhere == Some(since) { self.context.hung_for } else { Duration::ZERO };
        let for_ms = millis((cx.now - since).saturating_add(hung_for));
        Some(Outage {
            since_unix_ms: cx.unix_ms.saturating_sub(for_ms),
            for_ms,
            at_least,
            old_primary: self.primary().cloned(),
        })
    }

    /// Returns when a primary was last known to serve. `old` is the primary that a report names.
    pub(super) fn last_good_unix_ms(&self, cx: &Context, old: Option<&NodeId>) -> Option<u64> {
        let here = cx.server.served_at();
        // A successor that was never heard leaves this node's own service as the last that is known.
        let ago = if old == Some(cx.core.id()) || here > self.context.heard_open {
            cx.now - here?
        } else {
            (cx.now - self.context.heard_open?).saturating_add(self.context.hung_for)
        };
        Some(cx.unix_ms.saturating_sub(millis(ago)))
    }

    /// T1: clients wait from now on, at the client ports and then behind the commits that drain.
    pub(crate) fn on_closing(&mut self, now: Instant) {
        self.context.closing_since = Some(now);
    }

    /// Stores the report of a resumed leader when its commits finish again, or when it loses its role.
    pub(crate) fn finish_resumption(&mut self, cx: &Context, out: &mut Out) {
        let clients_wait = !serves_clients(cx) || cx.server.commits_hung_since_ms().is_some();
        if cx.server.promoted().is_some() && clients_wait {
            return;
        }
        let Some(mut report) = self.context.resumption.take() else { return };
        let last_good = report.head.last_good_unix_ms;
        report.head.outage_at_most_ms = last_good.map(|at| cx.unix_ms.saturating_sub(at) as f64);
        self.store_report(out, report);
    }
}

/// Clients may write to the server here, as the primary.
fn serves_clients(cx: &Context) -> bool {
    cx.core.state() == State::Leader
        && cx.server.promoted().is_some()
        && cx.server.health().cannot_serve().is_none()
        && cx.server.observed().is_some_and(|server| cx.server.takes_writes(server))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(600);

    #[test]
    fn outage_starts_at_last_sign_of_primary() {
        let began = Instant::now();
        let at = |ms| began + Duration::from_millis(ms);
        let over = |here: Option<u64>, elsewhere: Option<u64>, now| {
            let last = LastWrites { here: here.map(at), elsewhere: elsewhere.map(at), began };
            last.outage_start(at(now), TIMEOUT).map(|(since, least)| (millis(since - began), least))
        };
        // A primary's own agent knows at once that its server is dead, another one when heartbeats are missing.
        assert_eq!(over(Some(5_000), Some(1_000), 5_001), Some((5_000, false)));
        assert_eq!(over(None, Some(5_000), 5_600), None);
        assert_eq!(over(None, Some(5_000), 5_601), Some((5_000, false)));
        // Another one has taken over from the server here.
        assert_eq!(over(Some(5_000), Some(5_400), 5_800), None);
        assert_eq!(over(Some(5_000), Some(5_400), 7_000), Some((5_400, false)));
        // A restarted agent can only count from its own start.
        assert_eq!(over(None, None, 600), None);
        assert_eq!(over(None, None, 9_000), Some((0, true)));
    }
}
