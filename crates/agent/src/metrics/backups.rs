//! Metrics about the archive, the backups in the store and restore drills.

use super::page::Page;
use super::{flag, names};
use xenon_api::NodeStatus;

pub(super) fn put(page: &mut Page, status: &NodeStatus) {
    let seconds = |ms: u64| ms as f64 / 1e3;
    page.put_known(&names::ARCHIVE_LAG, status.archive.as_ref().and_then(|it| it.lag_ms).map(seconds));
    let Some(store) = &status.backups else { return };
    page.put(&names::ARCHIVE_GAPS, &[], store.gaps);
    page.put(&names::RESTORABLE, &[], flag(store.current));
    if let Some(window) = store.windows.last() {
        page.put(&names::RESTORABLE_FROM, &[], seconds(window.from_unix_ms));
        page.put(&names::RESTORABLE_UNTIL, &[], seconds(window.until_unix_ms));
    }
    page.put(&names::BACKUPS, &[], store.backups);
    if let Some(backup) = &store.last_backup {
        page.put(&names::BACKUP_TIME, &[], seconds(backup.unix_ms));
        page.put(&names::BACKUP_BYTES, &[], backup.bytes);
    }
    page.put_known(&names::BACKUP_DUE, store.next_backup_unix_ms.map(seconds));
    if let Some(drill) = &store.last_drill {
        page.put(&names::DRILL_TIME, &[], seconds(drill.unix_ms));
        page.put(&names::DRILL_DURATION, &[], seconds(drill.duration_ms));
        page.put(&names::DRILL_OK, &[], flag(drill.error.is_none()));
    }
}
