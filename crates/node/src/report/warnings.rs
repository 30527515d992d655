//! Lasting warnings, logged once when they begin and once when they are over.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A warning that was not seen for so long is over. One that comes back sooner (an applier that is tried again every
/// few seconds) was never gone.
const OVER_GRACE: Duration = Duration::from_secs(15);
/// The most warnings that are told apart.
const WARNINGS_MAX: usize = 100;

/// What is to be logged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum WarningChange {
    /// A warning has begun.
    Begins(String),
    /// A warning has not been seen any more for a while.
    Over(String),
}

/// Warnings that were logged, and last.
#[derive(Debug, Default)]
pub(crate) struct LastingWarnings {
    told: BTreeMap<String, (String, Instant)>,
}

impl LastingWarnings {
    /// Takes the warnings as they are at this moment; gives what has changed.
    pub(crate) fn update(&mut self, now: Instant, warnings: &[String]) -> Vec<WarningChange> {
        let mut news = Vec::new();
        for text in warnings {
            if self.told.len() >= WARNINGS_MAX {
                break;
            }
            let told = self.told.insert(without_numbers(text), (text.clone(), now));
            if told.is_none() {
                news.push(WarningChange::Begins(text.clone()));
            }
        }
        self.told.retain(|_, (text, seen)| {
            let lasts = now.saturating_duration_since(*seen) < OVER_GRACE;
            if !lasts {
                news.push(WarningChange::Over(text.clone()));
            }
            lasts
        });
        news
    }
}

/// Seconds that go up, and transactions that become more, do not make it another warning.
pub(crate) fn without_numbers(text: &str) -> String {
    text.chars().filter(|letter| !letter.is_ascii_digit()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn told_when_it_begins_and_when_it_is_over_not_in_between() {
        let mut lasting = LastingWarnings::default();
        let begin = Instant::now();
        let mut at = |seconds: u64, warnings: &[&str]| {
            let warnings: Vec<String> = warnings.iter().map(|&text| text.to_owned()).collect();
            lasting.update(begin + Duration::from_secs(seconds), &warnings)
        };
        assert_eq!(at(0, &["hangs for 3 s"]), [WarningChange::Begins("hangs for 3 s".to_owned())]);
        assert_eq!(at(1, &["hangs for 4 s"]), []);
        // Tried again, and back a moment later.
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
