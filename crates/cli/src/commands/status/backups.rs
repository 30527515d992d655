//! Describes the restorable window for `xenoncli status`.

use crate::local_time::{second, with_zone};
use xenon_api::StoreStatus;

pub(super) fn describe(store: &StoreStatus) -> Vec<String> {
    let mut lines = vec![match store.windows.last() {
        Some(window) => {
            format!("Restorable: {} to {}.", with_zone(window.from_unix_ms), with_zone(window.until_unix_ms))
        }
        None => "Restorable: nothing until a backup is complete.".to_owned(),
    }];
    if store.gaps > 0 {
        lines.push(format!("Gaps in the archive: {}. For all windows: xenoncli backup list", store.gaps));
    }
    if let Some(backup) = &store.last_backup {
        let drill = match &store.last_drill {
            None => "No scheduled drill has proved a restore.".to_owned(),
            Some(drill) if drill.error.is_none() => format!("Last drill: passed {}.", second(drill.unix_ms)),
            Some(drill) => {
                let passed = drill.passed_unix_ms.map_or("never".to_owned(), second);
                format!("Last drill: FAILED {}. Last proved restore: {passed}.", second(drill.unix_ms))
            }
        };
        lines.push(format!("Last backup: {}. {drill}", second(backup.unix_ms)));
    }
    lines
}
