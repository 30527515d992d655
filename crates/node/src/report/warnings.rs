//! Lasting warnings, logged once when they begin and once when they are over.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::Warning;

/// A warning clears after being absent for this long. This prevents flapping when a failing applier is restarted every
/// few seconds.
const CLEAR_DELAY: Duration = Duration::from_secs(15);
/// The limit on tracked warnings.
const WARNINGS_MAX: usize = 100;

/// A change to log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum WarningChange {
    /// A warning has begun.
    Begins { topic: String, text: String },
    /// A warning has not been seen any more for a while.
    Over { topic: String, text: String },
}

/// The active warnings that have been logged.
#[derive(Debug, Default)]
pub(crate) struct ActiveWarnings {
    /// The latest message and when it was seen, by topic.
    active: BTreeMap<String, (String, Instant)>,
}

impl ActiveWarnings {
    /// Updates the active set and returns the warnings that appeared or cleared.
    pub(crate) fn update(&mut self, now: Instant, warnings: &[Warning]) -> Vec<WarningChange> {
        let (known, new): (Vec<_>, Vec<_>) =
            warnings.iter().partition(|it| self.active.contains_key(&topic(it)));
        let new = &new[..new.len().min(WARNINGS_MAX.saturating_sub(self.active.len()))];
        let mut changes: Vec<_> = new
            .iter()
            .map(|it| WarningChange::Begins { topic: topic(it), text: it.message.clone() })
            .collect();
        self.active.extend(known.iter().chain(new).map(|it| (topic(it), (it.message.clone(), now))));
        self.active.retain(|topic, (text, seen)| {
            let lasts = now.saturating_duration_since(*seen) < CLEAR_DELAY;
            if !lasts {
                changes.push(WarningChange::Over { topic: topic.clone(), text: text.clone() });
            }
            lasts
        });
        changes
    }
}

fn topic(warning: &Warning) -> String {
    match warning.subject.as_str() {
        "" => warning.code.name().to_owned(),
        subject => format!("{}/{subject}", warning.code.name()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_api::Code;

    fn begins(topic: &str, text: &str) -> WarningChange {
        WarningChange::Begins { topic: topic.to_owned(), text: text.to_owned() }
    }

    #[test]
    fn announces_another_subject_with_the_same_code() {
        let mut lasting = ActiveWarnings::default();
        let now = Instant::now();
        for client in ["dump@db1", "dump@db2"] {
            let warning = Code::WritesLocked.warning(client).about(client);
            assert_eq!(lasting.update(now, &[warning]), [begins(&format!("writes-locked/{client}"), client)]);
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
        assert_eq!(at(0, &["hangs for 3 s"]), [begins("server-unresponsive", "hangs for 3 s")]);
        assert_eq!(at(1, &["hangs for 4 s"]), []);
        // A retry clears the warning only briefly.
        assert_eq!(at(2, &[]), []);
        assert_eq!(at(6, &["hangs for 9 s", "is full"]), [begins("disk-failing", "is full")], "another one");
        assert_eq!(at(20, &["is full"]), []);
        assert_eq!(
            at(21, &["is full"]),
            [WarningChange::Over {
                topic: "server-unresponsive".to_owned(),
                text: "hangs for 9 s".to_owned()
            }]
        );
    }
}
