//! F2: forwards a replica's `XA COMMIT` or `XA ROLLBACK` to the primary. `super_read_only` refuses neither, so a client has
//! heard OK, and a rebuild would undo the decision.

use crate::{Action, Out, ServerContext};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_gtid::GtidSet;
use xenon_plan::observation::ServerState;
use xenon_plan::xa::LoggedDecision;

/// How long a decision holds back the automatic rebuild.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// An older position of the leader proves nothing about its XA branches.
const CHECKPOINT_AGE_MAX: Duration = Duration::from_secs(3);
/// Further decisions remain errant.
const PENDING_MAX: usize = 1_000;

/// The decisions that only this server has.
#[derive(Default)]
pub(crate) struct XaDecisions {
    /// Each decision, with the time when it was found.
    pending: BTreeMap<LoggedDecision, Instant>,
    /// The leader's position, and the time at which it was noted.
    checkpoint: Option<(GtidSet, Instant)>,
    retry_at: Option<Instant>,
}

impl XaDecisions {
    pub(super) fn add(&mut self, now: Instant, found: Vec<LoggedDecision>) {
        let room = PENDING_MAX.saturating_sub(self.pending.len());
        for decision in found.into_iter().take(room) {
            self.pending.entry(decision).or_insert(now);
        }
    }

    /// Returns whether the errant transactions may vanish without a rebuild.
    pub(crate) fn is_forwarding(&self) -> bool {
        self.checkpoint.is_some()
    }

    /// `changes` holds the transactions of this server's binary log that are not harmless.
    pub(super) fn check(
        &mut self,
        cx: &ServerContext,
        out: &mut Out,
        server: Option<&ServerState>,
        changes: &GtidSet,
    ) {
        let checkpoint = self.checkpoint.take();
        self.pending.retain(|_, found| cx.now - *found < FORWARD_TIMEOUT);
        let (Some((leader, info)), Some(server)) = (cx.core.followed(), server) else { return };
        self.pending.retain(|it, _| server.executed.contains(&it.gtid) && !info.received.contains(&it.gtid));
        let applies = server.replication.as_ref().is_some_and(|replication| replication.applier_running);
        if self.pending.is_empty() || !info.open || !applies {
            return;
        }
        // After a local XA PREPARE, the primary's branch with that XID would be another one.
        let decided: GtidSet = self.pending.keys().map(|decision| decision.gtid).collect();
        if !decided.contains_set(&changes.only_uuid(&server.server_uuid).subtract(&info.received)) {
            return;
        }
        // If the primary has ended the branch itself, its XID may name a new one by now. That end stops this applier.
        let recent = checkpoint.filter(|(_, at)| cx.now - *at < CHECKPOINT_AGE_MAX);
        let (had, at) = recent.unwrap_or_else(|| (info.received.clone(), cx.now));
        if server.executed.contains_set(&had) && self.retry_at.is_none_or(|due| due <= cx.now) {
            self.retry_at = Some(cx.now + RETRY_INTERVAL);
            let decisions = self.pending.keys().cloned().collect();
            out.act(Action::ForwardXaDecisions { leader: leader.clone(), decisions });
        }
        self.checkpoint = Some((had, at));
    }
}
