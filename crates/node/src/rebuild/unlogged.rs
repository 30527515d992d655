//! W5: GTIDs that are in no binary log. A default `mysqldump` file adds its GTIDs to `gtid_purged` and loads its rows
//! with `sql_log_bin=0`, so only a copy can bring them to another node. A connected replica reports no error.

use crate::Context;
use std::time::{Duration, Instant};
use xenon_gtid::GtidSet;
use xenon_plan::brief;
use xenon_plan::rebuild::RebuildReason;

/// How long GTIDs must be missing before the leader is asked whether it can send them.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Tracks unlogged GTIDs in both directions: those that only this server has, and those that it lacks.
#[derive(Default)]
pub(super) struct Unlogged {
    /// The last observed `gtid_purged`, remembered while mysqld is down.
    purged: GtidSet,
    /// GTIDs that the leader had at the last check, did not write itself, and has not sent.
    awaited: GtidSet,
    /// The part of the leader's `gtid_purged` that this server lacks.
    lacked: GtidSet,
    next_check: Option<Instant>,
}

impl Unlogged {
    /// Takes the latest observation. Returns whether the leader should be asked for its `gtid_purged`.
    pub(super) fn observe(&mut self, cx: &Context) -> bool {
        let (Some(server), Some(config)) = (cx.server.observed(), cx.core.config()) else {
            return false;
        };
        // Data without a marker was never part of this cluster: the operator who added the node chose to replace it.
        if self.purged != server.purged && server.executed.last_number(&config.cluster).is_some() {
            self.purged.clone_from(&server.purged);
        }
        // MariaDB has no gtid_purged.
        if server.has_ordered_gtids || self.next_check.is_some_and(|at| at > cx.now) {
            return false;
        }
        self.next_check = Some(cx.now + CHECK_INTERVAL);
        let missing = cx.core.followed().and_then(|(_, leader)| {
            Some(leader.received.subtract(&server.received()).without_uuid(&leader.server_uuid?))
        });
        let missing = missing.unwrap_or_default().without_uuid(&config.cluster);
        let is_overdue = missing.intersects(&self.awaited);
        self.lacked = self.lacked.intersect(&missing);
        self.awaited = missing;
        is_overdue && self.lacked.is_empty()
    }

    pub(super) fn on_leader_purged(&mut self, purged: &GtidSet) {
        self.lacked = self.awaited.intersect(purged);
    }

    /// Returns the need for a rebuild if the leader has GTIDs that it cannot send.
    pub(super) fn need(&self) -> Option<RebuildReason> {
        (!self.lacked.is_empty()).then(|| RebuildReason::CannotFollow {
            error: format!(
                "the primary has {} in no binary log (a dump was imported there, or the logs were purged)",
                brief(&self.lacked)
            ),
        })
    }

    /// Returns why only an operator may replace this node's data, if it has errant GTIDs that are in no binary log.
    pub(super) fn only_copy(&self, cx: &Context) -> Option<String> {
        let record = cx.core.record();
        let gtids = record.errant.intersect(&self.purged).without_uuid(&record.config.as_ref()?.cluster);
        (!gtids.is_empty() && !cx.server.faults().dir.is_lost()).then(|| {
            format!(
                "it is not rebuilt automatically, because it may have the only copy of {}, which no binary log \
                 contains (an imported dump, for example). Copy the data that you need to the primary (mysqldump \
                 --set-gtid-purged=OFF), then run: xenoncli rebuild {}",
                brief(&gtids),
                cx.core.id()
            )
        })
    }
}
