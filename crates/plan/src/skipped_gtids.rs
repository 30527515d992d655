//! S3.26: finds replicated transactions that a restarted MySQL server counts as executed, although it never logged them.
//!
//! When a worker of a parallel applier fails, the workers behind it roll back. InnoDB saves the GTID of a rolled-back
//! `XA COMMIT … ONE PHASE` all the same. The next start adds it to `gtid_executed` and `gtid_purged`, and the applier
//! skips the transaction.

use crate::brief;
use crate::observation::ServerState;
use xenon_gtid::{Gtid, GtidSet};

/// Returns the skipped transactions. `executed` and `received` are the sets of the last observation before the restart.
pub fn skipped_gtids(executed: &GtidSet, received: &GtidSet, server: &ServerState) -> GtidSet {
    if server.has_ordered_gtids {
        return GtidSet::new();
    }
    let mut replicated = received.clone();
    if let Some(replication) = &server.replication {
        replicated.union_with(&replication.retrieved);
    }
    let unlogged = server.purged.subtract(executed).intersect(&replicated);

    // The server may also have applied and purged them since that observation. But a purge removes the oldest first.
    let logged = server.executed.subtract(&server.purged);
    if logged.intersects(executed) {
        return unlogged;
    }
    let not_purged = server.executed.union(&replicated).subtract(&server.purged);
    let mut skipped = GtidSet::new();
    for interval in unlogged.intervals().filter(|interval| interval.first > 1) {
        let previous = Gtid { uuid: interval.uuid, tag: interval.tag, number: interval.first - 1 };
        if not_purged.contains(&previous) {
            skipped.insert_range(interval.uuid, interval.tag, interval.first, interval.last);
        }
    }
    skipped
}

/// Explains why a server with `skipped` transactions lacks rows. Returns `None` if there are none.
pub fn skipped_gtids_reason(skipped: &GtidSet) -> Option<String> {
    (!skipped.is_empty()).then(|| {
        format!(
            "mysqld counts {} as executed without having applied it, as after a rolled-back one-phase XA commit and a \
             restart",
            brief(skipped)
        )
    })
}
