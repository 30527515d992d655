//! The syntax of durations and points in time, for the command line, the configuration and the HTTP API.

mod time;

pub use time::{Direction, Moment, TimeError, parse_instant, parse_time};

use jiff::SignedDuration;
use std::time::Duration;

/// Parses a non-negative duration with a unit, such as `500ms`, `1.5s`, `1h 30m` or `2d`. A day has 24 hours, even
/// across a daylight saving change.
pub fn parse(text: &str) -> Option<Duration> {
    let text = text.trim();
    match text.strip_suffix('d').and_then(|days| days.trim().parse::<u64>().ok()) {
        Some(days) => days.checked_mul(86_400).map(Duration::from_secs),
        None => text.parse::<SignedDuration>().ok()?.try_into().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_unit() {
        for (text, ms) in [
            ("500ms", 500),
            ("0s", 0),
            ("1.5s", 1500),
            ("+090s", 90_000),
            ("2min", 120_000),
            ("0.5m", 30_000),
            ("1h 30m", 5_400_000),
            ("PT1H", 3_600_000),
            ("1 second", 1000),
            ("2d", 172_800_000),
            (" 2 d ", 172_800_000),
            ("999999.999h", 3_599_999_996_400),
        ] {
            assert_eq!(parse(text), Some(Duration::from_millis(ms)), "{text}");
        }
    }

    #[test]
    fn rejects_negative_unitless_and_overflowing_values() {
        for text in ["", "1", "d", "-1h", "-1d", "1h ago", "soon", "99999999999999999d"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
