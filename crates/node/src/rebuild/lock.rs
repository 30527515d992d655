//! The rebuild lock: the leader allows one rebuild at a time in a cluster.

use super::Rebuild;
use crate::{Action, Context, Out};
use std::time::{Duration, Instant};
use xenon_api::{Reply, Request};
use xenon_election::{Election, NodeId};
use xenon_plan::rebuild::Phase;

/// A lock that is not renewed expires after this.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the lock is renewed.
const RENEW_INTERVAL: Duration = Duration::from_secs(5);

impl Rebuild {
    /// Grants or releases the rebuild lock, as the leader.
    pub(crate) fn may_rebuild(&mut self, cx: &Context, node: &NodeId, over: bool) -> Reply {
        if let Some(refused) = cx.must_lead() {
            return refused;
        }
        let now = cx.now;
        self.recipients.retain(|_, until| *until > now);
        self.recipients.insert(node.clone(), now + LOCK_TIMEOUT);
        let lock_holder = self.lock_holder.as_ref().filter(|(_, until)| *until > now);
        if let Some((other, _)) = lock_holder.filter(|(other, _)| other != node) {
            let what = format!("{other} is being rebuilt, one node at a time");
            return Reply::retry_later(what);
        }
        self.lock_holder = (!over).then(|| (node.clone(), now + LOCK_TIMEOUT));
        Reply::done("noted")
    }

    /// W4.22: returns whether the next election would need the vote of a node that its rebuild puts in doubt.
    pub(crate) fn prevents_election(&self, core: &Election, now: Instant) -> bool {
        let is_rebuilt = |id: &NodeId| self.recipients.get(id).is_some_and(|until| *until > now);
        self.recipients.keys().any(is_rebuilt) && core.election_depends_on(is_rebuilt)
    }

    /// Renews the lock while a rebuild needs it.
    pub(super) fn renew_lock(&mut self, cx: &Context, out: &mut Out) {
        let now = cx.now;
        let leader_is_closed = cx.core.followed().is_some_and(|(_, leader)| !leader.open);
        let Some(job) = self.job.as_mut().filter(|job| job.holds_lock()) else { return };
        // W4: catching up needs a writable leader, which may be waiting for a voter that needs the lock.
        let over = leader_is_closed && job.journal.phase == Phase::Follow;
        if job.lock_asked.is_some_and(|at| now - at < RENEW_INTERVAL) {
            return;
        }
        job.lock_asked = Some(now);
        report_lock(cx, out, over);
    }

    /// Releases the lock when the rebuild is over, and also while it waits for its next attempt.
    pub(super) fn release_idle_lock(&self, cx: &Context, out: &mut Out) {
        if self.job.as_ref().is_some_and(|job| !job.holds_lock()) {
            report_lock(cx, out, true);
        }
    }
}

pub(super) fn report_lock(cx: &Context, out: &mut Out, over: bool) {
    let Some(leader) = cx.core.leader().cloned() else { return };
    // If this request is lost, the lock expires.
    let request = Request::MayRebuild { node: cx.core.id().clone(), over };
    out.act(Action::Notify { node: leader, request });
}
