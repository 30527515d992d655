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

const FOLLOWER_WAIT: Duration = Duration::from_secs(60);
/// Shorter than the time after which a promotion counts as stuck.
const LEADER_WAIT: Duration = Duration::from_secs(20);
/// The source cannot serve the replica's position (`ER_MASTER_FATAL_ERROR_READING_BINLOG`).
const POSITION_REFUSED: u32 = 1236;

/// A reset that is due.
pub(super) struct PendingReset {
    term: u64,
    since: Instant,
    /// The transactions that other members may need from the log.
    logged: GtidSet,
}

impl Server {
    /// Notes when a reset became due. Each term starts a new wait.
    pub(super) fn track_binlog_reset(&mut self, cx: &ServerContext) {
        self.pending_reset = self.due_reset(cx);
    }

    fn due_reset(&self, cx: &ServerContext) -> Option<PendingReset> {
        let server = self.local.server().filter(|server| server.takes_in_order)?;
        if !self.harmless_here(cx).intersects(&server.executed) {
            return None;
        }
        let term = cx.core.record().term;
        let (since, logged) = match self.pending_reset.as_ref().filter(|pending| pending.term == term) {
            Some(pending) => (pending.since, pending.logged.clone()),
            None => (cx.now, mariadb::without_terms(&server.executed).subtract(&self.harmless())),
        };
        Some(PendingReset { term, since, logged })
    }

    pub(super) fn binlog_reset(&self, cx: &ServerContext) -> BinlogReset {
        if let Some(tail) = self.refused_tail(cx).filter(|tail| self.harmless().contains_set(tail)) {
            // A transaction also stands for the unused numbers before it, back to its server's previous one.
            let mut gtids = GtidSet::new();
            for interval in self.harmless().intervals() {
                if tail
                    .last_number(&interval.uuid)
                    .is_some_and(|last| (interval.first..=interval.last).contains(&last))
                {
                    gtids.insert_range(interval.uuid, None, interval.first, interval.last);
                }
            }
            return BinlogReset::AfterLeader(gtids);
        }
        match self.local.server().zip(self.due_reset(cx)) {
            Some((server, pending)) if self.is_log_needed(cx, server, &pending) => BinlogReset::Postponed,
            _ => BinlogReset::Allowed,
        }
    }

    fn is_log_needed(&self, cx: &ServerContext, server: &ServerState, pending: &PendingReset) -> bool {
        let waited = cx.now.duration_since(pending.since);
        if let DesiredRole::Primary { acknowledgements: 1.., only_while_connected: false, .. } =
            self.local.role
        {
            return waited < LEADER_WAIT && !cx.core.held_by_enough().contains_set(&pending.logged);
        }
        let (Some((_, leader)), Some(replication)) = (cx.core.followed(), &server.replication) else {
            return false;
        };
        // A stopped receiver restarts only when the relay logs are applied, and the primary may need its acknowledgements.
        replication.receiver != ReceiverState::Stopped
            && waited < FOLLOWER_WAIT
            && leader.received_by_all.as_ref().is_some_and(|received| !received.contains_set(&pending.logged))
    }

    /// Returns the end of the binary log, if the leader wrote it in another primary's term and now refuses it as a
    /// position. This happens to a replica that fetched the leader's log before the leader reset it.
    pub(super) fn refused_tail(&self, cx: &ServerContext) -> Option<GtidSet> {
        let server = self.local.server().filter(|server| server.takes_in_order)?;
        let replication = server.replication.as_ref()?;
        if replication.receiver_errno != POSITION_REFUSED
            || replication.receiver != ReceiverState::Stopped
            || !server.unapplied().is_empty()
        {
            return None;
        }
        let leader = cx.core.followed()?.1.server_uuid?;
        let others = mariadb::last_of_domains(&server.executed.without_uuid(&leader));
        let before = others.iter().map(|last| last.number).max()?;
        let mut later = GtidSet::new();
        later.insert_range(leader, None, before + 1, NUMBER_MAX);
        let tail = later.intersect(&server.executed);
        (mariadb::last_term(&tail)? == mariadb::term_of(before)).then_some(tail)
    }
}
