//! W6: applies and saves the newest backup's hold on the binary logs.

use crate::{Action, Context, Out, StateFile, StateWrite};
use std::collections::BTreeMap;
use xenon_gtid::GtidSet;
use xenon_plan::backup_hold::{BackupHold, has_room};
use xenon_plan::disk::Disk;
use xenon_plan::purge::PurgeAnswer;

/// The free space must be this multiple of the logs. The hold is routine, so it must leave room for a rebuild or the next
/// backup.
const FREE_SPACE_FACTOR: u64 = 4;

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
    let is_old =
        hold.newest().is_some_and(|it| cx.unix_ms.saturating_sub(it.unix_ms) > cx.config.backup.keep.ms);
    if hold.limit(purged).is_some()
        && (is_old || !has_room_for(cx, log_bytes.saturating_mul(FREE_SPACE_FACTOR)))
    {
        hold.release();
        let cause = if is_old { "it is older than backup.keep" } else { "they need too much disk space" };
        out.log_warning(format!(
            "this node no longer keeps the binary logs that roll the newest backup forward, because {cause}; make a \
             new backup"
        ));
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
