//! MariaDB: decides when the binary log may be reset to remove harmless transactions.
//!
//! A reset deletes every file, so a member that is behind could no longer catch up from this server (W6). The wait for
//! that member is bounded, because the applier is blocked meanwhile.

use super::Server;
use crate::ServerContext;
use std::time::{Duration, Instant};
use xenon_gtid::{GtidSet, NUMBER_MAX, mariadb};
use xenon_plan::observation::{ReceiverState, ServerState};
use xenon_plan::{BinlogReset, DesiredRole};

/// The longest time that a follower postpones a reset.
const FOLLOWER_WAIT: Duration = Duration::from_secs(60);
/// The longest time that a leader postpones a reset. It must be less than the timeout of a stuck promotion.
const LEADER_WAIT: Duration = Duration::from_secs(20);

/// A reset that is due.
#[derive(Clone)]
pub(super) struct PendingReset {
    term: u64,
    since: Instant,
    /// The transactions that other members may need from the log.
    logged: GtidSet,
    /// The log has been searched for the transactions that the leader lacks.
    is_scanned: bool,
}

impl Server {
    /// Notes when a reset became due. Each term starts a new wait.
    pub(super) fn track_binlog_reset(&mut self, cx: &ServerContext) {
        self.pending_reset = self.due_reset(cx);
    }

    /// Returns whether a scan must begin now, however recent the last one was. Each reset gets one such scan.
    pub(super) fn begin_scan_before_reset(&mut self, cx: &ServerContext) -> bool {
        let is_due = self.pending_reset.as_ref().is_some_and(|pending| self.needs_scan(cx, pending));
        if let Some(pending) = &mut self.pending_reset {
            pending.is_scanned |= is_due;
        }
        is_due
    }

    /// F2.10: after the reset, nothing could show that another server's FLUSH in this log is harmless.
    fn needs_scan(&self, cx: &ServerContext, pending: &PendingReset) -> bool {
        !pending.is_scanned && self.has_unclassified_transactions(cx)
    }

    pub(crate) fn awaits_binlog_reset(&self) -> bool {
        self.pending_reset.is_some()
    }

    fn due_reset(&self, cx: &ServerContext) -> Option<PendingReset> {
        let server = self.local.server().filter(|server| server.has_ordered_gtids)?;
        if !self.harmless_here(cx).intersects(&server.executed) {
            return None;
        }
        let term = cx.core.record().term;
        if let Some(pending) = &self.pending_reset
            && pending.term == term
        {
            return Some(pending.clone());
        }
        let logged = mariadb::without_terms(&server.executed).subtract(&self.harmless());
        Some(PendingReset { term, since: cx.now, logged, is_scanned: false })
    }

    pub(super) fn binlog_reset(&self, cx: &ServerContext) -> BinlogReset {
        if let Some(tail) = self.refused_tail(cx).filter(|tail| self.harmless().contains_set(tail)) {
            return BinlogReset::AfterLeader(intervals_containing_end(&self.harmless(), &tail));
        }
        match self.local.server().zip(self.due_reset(cx)) {
            Some((server, pending)) if self.is_log_needed(cx, server, &pending) => BinlogReset::Postponed,
            _ => BinlogReset::Allowed,
        }
    }

    fn is_log_needed(&self, cx: &ServerContext, server: &ServerState, pending: &PendingReset) -> bool {
        if self.is_repairing(cx) {
            // C6: the other members are rebuilt.
            return false;
        }
        let waited = cx.now.duration_since(pending.since);
        if let DesiredRole::Primary { acknowledgements: 1.., only_while_connected: false, .. } =
            self.local.role
        {
            return waited < LEADER_WAIT && !cx.core.held_by_enough().contains_set(&pending.logged);
        }
        let (Some((_, leader)), Some(replication)) = (cx.core.followed(), &server.replication) else {
            // There is no leader to replicate from. This node may be elected next, and then the others need its log.
            return !self.local.role_is_primary() && waited < FOLLOWER_WAIT;
        };
        if waited < FOLLOWER_WAIT && (self.needs_scan(cx, pending) || self.harmless.is_scanning_everything())
        {
            return true;
        }
        // A stopped receiver restarts only when the relay logs are applied, and the primary may need its acknowledgements.
        replication.receiver != ReceiverState::Stopped
            && waited < FOLLOWER_WAIT
            && leader.received_by_all.as_ref().is_some_and(|received| !received.contains_set(&pending.logged))
    }

    /// Returns the end of the binary log, if the leader wrote it as a replica under numbers that its primary used, too.
    /// The leader removes such transactions before it opens. It may then accept this position and send nothing, so the
    /// GTID sets decide and not a receiver error.
    pub(super) fn refused_tail(&self, cx: &ServerContext) -> Option<GtidSet> {
        let server =
            self.local.server().filter(|server| server.has_ordered_gtids && server.unapplied().is_empty())?;
        colliding_tail(cx, &server.executed)
    }

    /// Returns what [`Self::refused_tail`] will be when a pending reset has removed this server's own transactions.
    pub(super) fn refused_tail_after_reset(&self, cx: &ServerContext) -> Option<GtidSet> {
        let server = self.local.server().filter(|server| server.has_ordered_gtids)?;
        let removed = self.harmless_here(cx).intersect(&server.executed);
        if removed.is_empty() {
            return None;
        }
        colliding_tail(cx, &server.executed.subtract(&removed))
    }
}

/// Returns the leader's transactions at the end of `executed` whose numbers the primary of that term used, too.
fn colliding_tail(cx: &ServerContext, executed: &GtidSet) -> Option<GtidSet> {
    let (_, leader) = cx.core.followed()?;
    let leader_uuid = leader.server_uuid?;
    let others = mariadb::last_of_domains(&executed.without_uuid(&leader_uuid));
    let last_foreign = others.into_iter().max_by_key(|last| last.number)?;
    let last_at_leader =
        leader.received.last_number(&mariadb::uuid_of(last_foreign.domain, last_foreign.server_id))?;
    let mut later = GtidSet::new();
    later.insert_range(leader_uuid, None, last_foreign.number + 1, NUMBER_MAX);
    let tail = later.intersect(executed);
    let term = mariadb::term_of(last_foreign.number);
    let collides = last_at_leader > last_foreign.number && mariadb::term_of(last_at_leader) == term;
    (collides && mariadb::last_term(&tail)? == term).then_some(tail)
}

/// Returns the intervals of `harmless` that contain a server's last transaction in `tail`. A transaction also stands for
/// the unused numbers before it, back to its server's previous one.
fn intervals_containing_end(harmless: &GtidSet, tail: &GtidSet) -> GtidSet {
    let mut gtids = GtidSet::new();
    for interval in harmless.intervals() {
        let end = tail.last_number(&interval.uuid);
        if end.is_some_and(|end| (interval.first..=interval.last).contains(&end)) {
            gtids.insert_range(interval.uuid, None, interval.first, interval.last);
        }
    }
    gtids
}
