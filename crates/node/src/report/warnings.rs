//! Lasting warnings, logged once when they begin and once when they are over.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::{Code, Warning};

/// A warning clears after being absent for this long. This prevents flapping when a failing applier is restarted every
/// few seconds.
const CLEAR_DELAY: Duration = Duration::from_secs(15);
/// The limit on tracked warnings.
const WARNINGS_MAX: usize = 100;

/// A change to log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum WarningChange {
    /// A warning has begun.
    Begins(String),
    /// A warning has not been seen any more for a while.
    Over(String),
}

/// The active warnings that have been logged.
#[derive(Debug, Default)]
pub(crate) struct ActiveWarnings {
    /// The latest message and when it was seen, by code and subject.
    active: BTreeMap<(Code, String), (String, Instant)>,
}

impl ActiveWarnings {
    /// Updates the active set and returns the warnings that appeared or cleared.
    pub(crate) fn update(&mut self, now: Instant, warnings: &[Warning]) -> Vec<WarningChange> {
        let key = |warning: &Warning| (warning.code, warning.subject.clone());
        let (known, new): (Vec<_>, Vec<_>) =
            warnings.iter().partition(|it| self.active.contains_key(&key(it)));
        let new = &new[..new.len().min(WARNINGS_MAX.saturating_sub(self.active.len()))];
        let mut changes: Vec<_> = new.iter().map(|it| WarningChange::Begins(it.message.clone())).collect();
        self.active.extend(known.iter().chain(new).map(|it| (key(it), (it.message.clone(), now))));
        self.active.retain(|_, (text, seen)| {
            let lasts = now.saturating_duration_since(*seen) < CLEAR_DELAY;
            if !lasts {
                changes.push(WarningChange::Over(text.clone()));
            }
            lasts
        });
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announces_another_subject_with_the_same_code() {
        let mut lasting = ActiveWarnings::default();
        let now = Instant::now();
        for client in ["dump@db1", "dump@db2"] {
            let warning = Code::WritesLocked.warning(client).about(client);
            assert_eq!(lasting.update(now, &[warning]), [WarningChange::Begins(client.to_owned())]);
        }
    }

    #[test]
    fn logs_only_start_and_end() {
        let mut lasting = ActiveWarnings::default();
        let begin = Instant::now();
        let mut at = |seconds: u64, warnings: &[&str]| {
            let code = |text| if text == "is full" { Code::DiskFailing } else { Code::ServerUnresponsive };
            let warnings: Vec<_> = warnings.iter().map(|&text| code(text).warning(text)).collect();
            lasting.update(begin + Duration::from_secs(seconds), &warnings)
        };
        assert_eq!(at(0, &["hangs for 3 s"]), [WarningChange::Begins("hangs for 3 s".to_owned())]);
        assert_eq!(at(1, &["hangs for 4 s"]), []);
        // A retry clears the warning only briefly.
        assert_eq!(at(2, &[]), []);
        assert_eq!(
            at(6, &["hangs for 9 s", "is full"]),
            [WarningChange::Begins("is full".to_owned())],
            "another one"
        );
        assert_eq!(at(20, &["is full"]), []);
        assert_eq!(at(21, &["is full"]), [WarningChange::Over("hangs for 9 s".to_owned())]);
    }
}
