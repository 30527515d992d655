//! W6: applies and saves the newest backup's hold on the binary logs.

use crate::{Action, Context, Out, StateFile, StateWrite};
use std::collections::BTreeMap;
use xenon_gtid::GtidSet;
use xenon_plan::backup_hold::{BackupHold, has_room};
use xenon_plan::disk::Disk;
use xenon_plan::purge::PurgeAnswer;

/// Updates the hold for one purge round, and returns the transactions to which it limits the purge.
pub(crate) fn update(
    hold: &mut BackupHold,
    cx: &Context,
    out: &mut Out,
    answers: &BTreeMap<String, PurgeAnswer>,
    log_bytes: u64,
) -> Option<GtidSet> {
    let (cluster, purged) = (cx.core.cluster()?, &cx.server.observed()?.purged);
    let before = hold.clone();
    hold.on_reports(cluster, answers.values().filter_map(|answer| answer.backup.as_ref()));
    if hold.limit(purged).is_some() && !has_room_for(cx, log_bytes) {
        hold.release();
        out.log_warning(
            "this node has no room to keep the binary logs since the newest backup, so they can no longer roll that \
             backup forward; make a new backup",
        );
    }
    if *hold != before {
        save(hold, out);
    }
    hold.limit(purged).cloned()
}

/// Returns whether the disk has room for binary logs that no member needs.
pub(crate) fn has_room_for(cx: &Context, log_bytes: u64) -> bool {
    !matches!(cx.server.faults().disk, Disk::Low { .. } | Disk::Full)
        && has_room(log_bytes, cx.server.free_bytes())
}

pub(crate) fn save(hold: &BackupHold, out: &mut Out) {
    if let Ok(text) = serde_json::to_vec(hold) {
        out.act(Action::WriteState(StateWrite::new(StateFile::BackupHold, text).awaited()));
    }
}
