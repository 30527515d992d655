//! Warnings about the archive, scheduled backups and drills.

use xenon_api::{ArchiveStatus, Code, StoreStatus, Warning};

/// The tolerated lag after an error, on top of the archive's interval. One failed request is not worth a warning.
const FAILING_AFTER_MS: u64 = 10_000;
/// The tolerated lag without an error, on top of the archive's interval.
const SLOW_AFTER_MS: u64 = 60_000;
/// A due backup may take this long, because a large one takes hours.
const OVERDUE_AFTER_MS: u64 = 12 * 3_600_000;

pub(super) fn about_archive(archive: &ArchiveStatus, interval_ms: u64) -> Vec<Warning> {
    let mut all = Vec::new();
    let (tolerance_ms, cause) = match &archive.problem {
        Some(problem) => (FAILING_AFTER_MS, problem.detail.as_str()),
        None => (SLOW_AFTER_MS, "the store is slow, or the replicas do not confirm the commits"),
    };
    if let Some(lag_ms) = archive.lag_ms.filter(|lag| *lag > interval_ms.saturating_add(tolerance_ms)) {
        all.push(Code::ArchiveFailing.warning(format!(
            "the archive is {} s behind, so the latest commits cannot be restored: {cause}",
            lag_ms / 1000
        )));
    }
    if archive.released {
        let message = "this node purges binary logs that the archive lacks, because its disk is short of space or \
                       raft.purge-binlog-wait has passed; repair the backup store";
        all.push(Code::ArchiveGap.warning(message).about("released"));
    }
    all
}

pub(super) fn about_store(store: &StoreStatus, unix_ms: u64) -> Vec<Warning> {
    let mut all = Vec::new();
    if store.gaps > 0 && !store.current {
        all.push(Code::ArchiveGap.warning(
            "the archive has a gap, and later times cannot be restored until the next backup is complete. That backup \
             starts automatically",
        ));
    }
    if store.follows_upgrade && store.backups == 0 {
        let message = "the server was upgraded, and later times cannot be restored until a backup of the new series is \
                       complete. That backup starts automatically";
        all.push(Code::ArchiveGap.warning(message).about("upgrade"));
    }
    if let Some(error) = &store.retention_error {
        all.push(
            Code::BackupFailing.warning(format!("no expired backup is deleted: {error}")).about("retention"),
        );
    }
    let overdue_ms = store.next_backup_unix_ms.map_or(0, |due| unix_ms.saturating_sub(due));
    if let Some(error) = &store.backup_error {
        all.push(
            Code::BackupFailing.warning(format!("scheduled backups fail and are being retried: {error}")),
        );
    } else if overdue_ms > OVERDUE_AFTER_MS {
        all.push(Code::BackupFailing.warning(format!(
            "the scheduled backup is {} hours overdue; check the running jobs in xenoncli status",
            overdue_ms / 3_600_000
        )));
    }
    let failed =
        store.last_drill.as_ref().and_then(|it| Some(format!("{}: {}", it.node, it.error.as_ref()?)));
    if let Some(error) = store.drill_error.as_ref().or(failed.as_ref()) {
        all.push(Code::DrillFailed.warning(format!(
            "the last restore drill failed ({error}); to investigate, run: xenoncli backup drill"
        )));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_api::{ArchiveCause, ArchiveProblem, DrillResult};

    #[test]
    fn tolerates_a_short_lag() {
        for (lag_s, fails, count) in [(12, true, 0), (16, true, 1), (60, false, 0), (66, false, 1)] {
            let problem = fails.then(|| ArchiveProblem { cause: ArchiveCause::Store, detail: String::new() });
            let archive = ArchiveStatus { lag_ms: Some(lag_s * 1000), problem, ..ArchiveStatus::default() };
            assert_eq!(about_archive(&archive, 5_000).len(), count, "{archive:?}");
        }
    }

    #[test]
    fn reports_open_gaps_overdue_backups_and_failed_drills() {
        let codes =
            |store: &StoreStatus, now| about_store(store, now).iter().map(|it| it.code).collect::<Vec<_>>();
        let mut store =
            StoreStatus { current: true, gaps: 1, next_backup_unix_ms: Some(0), ..Default::default() };
        assert_eq!(codes(&store, OVERDUE_AFTER_MS), []);
        store.current = false;
        store.last_drill = Some(DrillResult { error: Some("damaged".to_owned()), ..DrillResult::default() });
        assert_eq!(
            codes(&store, OVERDUE_AFTER_MS + 1),
            [Code::ArchiveGap, Code::BackupFailing, Code::DrillFailed]
        );
    }
}
