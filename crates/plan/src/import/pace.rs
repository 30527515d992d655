//! Estimates the end of a logical copy, and judges whether the source's binary logs last until then.

use super::reaches;
use std::time::Duration;
use xenon_gtid::GtidSet;

/// Reading the loaded rows back takes about this share of the time of their load.
const CHECK_SHARE: f64 = 0.15;
/// The first seconds go to the definitions and to filling buffers.
const SAMPLE_MIN: Duration = Duration::from_secs(3);

/// The bytes of a logical copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ImportProgress {
    /// The loaded bytes.
    pub done: u64,
    /// The expected bytes, which are corrected as rows are read. `None` before the snapshot.
    pub total: Option<u64>,
    /// The part of the loaded bytes whose rows have been read back and compared.
    pub checked: u64,
}

impl ImportProgress {
    /// Returns the time that the rest takes at the average speed since the snapshot, if there is a basis for it.
    pub fn time_left(self, elapsed: Duration) -> Option<Duration> {
        let total = self.total.filter(|total| self.done <= *total)?;
        if elapsed < SAMPLE_MIN {
            return None;
        }
        let all = total as f64 * (1.0 + CHECK_SHARE);
        let past = self.done as f64 + self.checked.min(total) as f64 * CHECK_SHARE;
        Duration::try_from_secs_f64(elapsed.as_secs_f64() * (all - past).max(0.0) / past).ok()
    }
}

/// The binary logs that a source has and keeps.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeptLogs {
    /// The transactions before its oldest file.
    pub purged: GtidSet,
    /// The age at which files expire, or 0 if they never do.
    pub retention_s: u64,
}

/// The prospects of a copy whose node must continue with the source's binary logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogOutlook {
    /// The logs exist, and are not expected to expire.
    Kept,
    /// The logs will expire before the copy ends.
    Expiring,
    /// The copy is in vain.
    Purged,
}

impl KeptLogs {
    /// Judges a copy at `position` that is expected to take `duration` in all.
    pub fn outlook(&self, position: &GtidSet, duration: Duration) -> LogOutlook {
        if !reaches(position, &self.purged) {
            LogOutlook::Purged
        } else if self.retention_s > 0 && duration.as_secs() > self.retention_s {
            LogOutlook::Expiring
        } else {
            LogOutlook::Kept
        }
    }
}

/// Returns the age at which binary logs expire by these two variables, or 0 if they never do.
pub fn retention_s(binlog_expire_logs_seconds: &str, expire_logs_days: &str) -> u64 {
    let seconds = binlog_expire_logs_seconds.parse().unwrap_or(0);
    let days: u64 = expire_logs_days.parse().unwrap_or(0);
    if seconds > 0 { seconds } else { days * 86_400 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_includes_the_check_and_needs_a_basis() {
        let left_s = |done, checked, elapsed_s| {
            let progress = ImportProgress { done, total: Some(1_000), checked };
            progress.time_left(Duration::from_secs(elapsed_s)).map(|left| left.as_secs_f64().round())
        };
        assert_eq!(left_s(500, 0, 50), Some(65.0));
        assert_eq!(left_s(1_000, 0, 100), Some(15.0));
        assert_eq!(left_s(1_000, 1_000, 115), Some(0.0));
        assert_eq!([left_s(0, 0, 50), left_s(500, 0, 1), left_s(1_001, 0, 50)], [None; 3]);
    }

    #[test]
    fn a_copy_needs_the_logs_after_its_position_until_it_ends() {
        let mysql =
            |numbers: &str| format!("3e11fa47-71ca-11e1-9e33-c80aa9429562:{numbers}").parse().expect("a set");
        let mariadb = |text| xenon_gtid::mariadb::set_of(text).expect("positions");
        for (purged, position, retention_s, expected) in [
            (mysql("1-5"), mysql("1-5"), 0, LogOutlook::Kept),
            (mysql("1-5"), mysql("1-9"), 7_200, LogOutlook::Kept),
            (mysql("1-5"), mysql("1-9"), 3_600, LogOutlook::Expiring),
            (mysql("1-6"), mysql("1-5"), 0, LogOutlook::Purged),
            (GtidSet::new(), mariadb("0-1-5"), 0, LogOutlook::Kept),
            (mariadb("0-1-6"), mariadb("0-1-5"), 0, LogOutlook::Purged),
        ] {
            let logs = KeptLogs { purged, retention_s };
            assert_eq!(logs.outlook(&position, Duration::from_secs(5_000)), expected, "{logs:?}");
        }
    }
}
