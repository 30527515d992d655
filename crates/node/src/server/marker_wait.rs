//! L3: notices that the acknowledgement of a marker was lost. The server is not observed while a step waits, so only the
//! voters' reports show it.

use super::Server;
use super::local::OpKind;
use crate::{Out, ServerContext};
use std::time::{Duration, Instant};
use xenon_gtid::{Gtid, GtidSet};

/// The wait before each interruption. After the last one the step has its whole timeout, in which a slow commit can end, and
/// after which another node can try.
const WAITS_S: [u64; 5] = [1, 1, 1, 2, 2];

/// A marker that enough voters have, and whose commit has not ended.
struct HeldMarker {
    term: u64,
    since: Instant,
    interruptions: usize,
}

#[derive(Default)]
pub(super) struct MarkerWatch {
    held: Option<HeldMarker>,
}

impl MarkerWatch {
    /// Records that enough voters have the marker of `term`. Returns whether to interrupt the step that waits for it.
    fn interrupts(&mut self, now: Instant, term: u64, is_waiting: bool) -> bool {
        self.held.take_if(|marker| marker.term != term);
        let marker = self.held.get_or_insert(HeldMarker { term, since: now, interruptions: 0 });
        let wait = WAITS_S.get(marker.interruptions).copied().map(Duration::from_secs);
        let is_due = wait.is_some_and(|wait| now - marker.since >= wait);
        let interrupts = is_due && is_waiting;
        if interrupts {
            marker.interruptions += 1;
            marker.since = now;
        }
        interrupts
    }

    /// Returns whether the acknowledgement counts as lost.
    fn is_lost(&self) -> bool {
        self.held.as_ref().is_some_and(|marker| marker.interruptions > 0)
    }
}

impl Server {
    /// Interrupts a promotion that waits in vain. From then on, returns the transactions for the next plan to release.
    pub(super) fn watch_marker(&mut self, cx: &ServerContext, out: &mut Out) -> Option<GtidSet> {
        let waiting = self.held_marker_and_releases(cx)?;
        let is_waiting = self.local.op.as_ref().is_some_and(|op| op.kind == OpKind::Plan);
        if self.marker_watch.interrupts(cx.now, cx.core.record().term, is_waiting) {
            self.abort_op(cx, out);
        }
        // On MariaDB, repeating the marker's step releases it.
        (self.marker_watch.is_lost() && !self.local.server()?.waits_for_one).then_some(waiting)
    }

    /// Returns the marker of a promotion and the transactions behind it, if enough voters have them and they still wait.
    fn held_marker_and_releases(&self, cx: &ServerContext) -> Option<GtidSet> {
        let server = self.local.server().filter(|_| self.local.is_promoting())?;
        let marker = Gtid::untagged(cx.core.cluster()?, cx.core.record().term);
        // MariaDB shows a waiting marker as executed.
        if server.executed.contains(&marker) && server.unacknowledged_marker.is_none() {
            return None;
        }
        let held = cx.core.held_by_enough();
        let mut waiting = held.only_uuid(&server.server_uuid).subtract(&server.executed);
        waiting.insert(marker);
        held.contains(&marker).then_some(waiting)
    }
}
