//! W4: predicts and detects the deadlock between CLONE and a parallel applier of XA transactions.
//!
//! Before its last stage, CLONE blocks XA statements and waits for the commits that have begun. On a replica, such a
//! commit may be waiting for its turn behind a blocked XA statement. The applier then stalls for a minute, after which
//! the server ignores the block that keeps the copy's data and GTIDs consistent.

use super::local::Local;
use crate::{Action, Out, Query};
use std::time::{Duration, Instant};
use xenon_gtid::GtidSet;
use xenon_plan::{CloneCheck, CloneFindings, SqlError};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between checks while the applier is idle or makes progress.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A healthy CLONE also blocks XA statements, but only briefly.
const STALL_MIN: Duration = Duration::from_secs(3);
/// How long after an XA transaction further ones are expected.
const XA_MEMORY: Duration = Duration::from_secs(3_600);

/// Schedules the checks of one replica, and remembers its XA activity.
#[derive(Debug, Default)]
pub(crate) struct CloneWatch {
    sampled_at: Option<Instant>,
    checked_at: Option<Instant>,
    check_pending: bool,
    /// The executed set of an applier with a backlog, and the time when it was first seen.
    position: Option<(GtidSet, Instant)>,
    xa_count: u64,
    last_xa: Option<Instant>,
}

impl CloneWatch {
    /// Starts a check of a replica if one is due.
    pub(super) fn check(&mut self, now: Instant, local: &Local, out: &mut Out) {
        if let Some(server) = local.server()
            && let Some(replication) = &server.replication
            && let Some(check) = self.poll(now, &server.executed, &replication.retrieved)
        {
            out.act(Action::Query(Query::Clone(check)));
        }
    }

    /// Returns the check that is due, if any.
    fn poll(&mut self, now: Instant, executed: &GtidSet, retrieved: &GtidSet) -> Option<CloneCheck> {
        if self.sampled_at.is_some_and(|at| now - at < SAMPLE_INTERVAL) {
            return None;
        }
        self.sampled_at = Some(now);
        let since = self.position.take().filter(|(set, _)| set == executed).map_or(now, |(_, since)| since);
        self.position = (!executed.contains_set(retrieved)).then(|| (executed.clone(), since));
        let is_stalled = now - since >= STALL_MIN;
        let is_due = is_stalled || self.checked_at.is_none_or(|at| now - at >= CHECK_INTERVAL);
        if self.check_pending || !is_due {
            return None;
        }
        self.check_pending = true;
        self.checked_at = Some(now);
        Some(CloneCheck { is_stalled })
    }

    /// Records the result of a check.
    pub(crate) fn on_checked(
        &mut self,
        now: Instant,
        out: &mut Out,
        result: &Result<CloneFindings, SqlError>,
    ) {
        self.check_pending = false;
        let Ok(found) = result else { return };
        if found.xa_count != self.xa_count && found.xa_count > 0 {
            self.last_xa = Some(now);
        }
        self.xa_count = found.xa_count;
        if found.aborted {
            out.log_warning(
                "aborted a CLONE of this replica, because it deadlocked with an XA transaction in the applier: copy \
                 the primary instead".to_owned(),
            );
        }
    }

    /// Returns whether a CLONE of this replica risks the deadlock.
    pub(super) fn may_deadlock(&self, now: Instant, local: &Local) -> bool {
        local.server().is_some_and(|server| server.replication.is_some())
            && self.last_xa.is_some_and(|at| now - at < XA_MEMORY)
    }
}
