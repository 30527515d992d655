//! The value parsers of all options that take a time or a duration.

use jiff::{SignedDuration, Timestamp, Zoned};
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;
use xenon_duration::{Direction, TimeError, parse_time};

/// The longest delay that agents accept.
const DELAY_MAX: SignedDuration = SignedDuration::from_hours(30 * 24);

/// The reason why an option's value is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Invalid {
    #[error(transparent)]
    Time(#[from] TimeError),
    #[error("{0} has passed")]
    Passed(When),
    #[error("that is more than 30 days away; schedule it later")]
    TooLate,
    #[error("expected a duration such as 90s, 30m, 1h or 2d")]
    NoDuration,
    #[error("expected a period above 0 with its unit, such as 14d")]
    NoPeriod,
    #[error("expected {} to {} seconds", .0.start(), .0.end())]
    OutOfRange(RangeInclusive<u64>),
}

/// A moment in the future.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct When {
    at: Zoned,
}

impl When {
    /// Milliseconds since 1970.
    pub(crate) fn unix_ms(&self) -> u64 {
        unix_ms(self.at.timestamp())
    }
}

impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.at.strftime("%Y-%m-%d %H:%M:%S %:z"))
    }
}

fn unix_ms(time: Timestamp) -> u64 {
    u64::try_from(time.as_millisecond()).unwrap_or_default()
}

/// Parses a time within the next 30 days.
pub(crate) fn future(text: &str) -> Result<When, Invalid> {
    let now = Zoned::now();
    let at = parse_time(text, Direction::Future, &now)?.time().with_time_zone(now.time_zone().clone());
    let left = at.timestamp().duration_since(now.timestamp());
    if left < SignedDuration::ZERO {
        return Err(Invalid::Passed(When { at }));
    }
    if left > DELAY_MAX {
        return Err(Invalid::TooLate);
    }
    Ok(When { at })
}

/// Parses a bound of a search. An hour's difference at a clock change does no harm there.
pub(crate) fn past(text: &str) -> Result<Timestamp, Invalid> {
    match parse_time(text, Direction::Past, &Zoned::now()) {
        Ok(moment) => Ok(moment.time().timestamp()),
        Err(TimeError::ClockChange(usual)) => Ok(usual.timestamp()),
        Err(error) => Err(error.into()),
    }
}

/// Like [`past`], in milliseconds since 1970.
pub(crate) fn past_ms(text: &str) -> Result<u64, Invalid> {
    past(text).map(unix_ms)
}

/// Parses a restore point. A time in the wrong zone would restore other data without an error, so it needs its zone.
pub(crate) fn restore_point(text: &str) -> Result<Zoned, Invalid> {
    Ok(parse_time(text, Direction::Past, &Zoned::now())?.absolute()?)
}

/// Parses a duration with its unit.
pub(crate) fn duration(text: &str) -> Result<Duration, Invalid> {
    xenon_duration::parse(text).ok_or(Invalid::NoDuration)
}

/// Parses a duration above zero.
pub(crate) fn period(text: &str) -> Result<Duration, Invalid> {
    xenon_duration::parse(text).filter(|period| !period.is_zero()).ok_or(Invalid::NoPeriod)
}

/// Returns a parser for seconds, as a bare number or as a duration. A fraction is rounded up.
pub(crate) fn seconds(range: RangeInclusive<u64>) -> impl Fn(&str) -> Result<u64, Invalid> + Clone {
    move |text| {
        let seconds = whole_seconds(text)?;
        if range.contains(&seconds) { Ok(seconds) } else { Err(Invalid::OutOfRange(range.clone())) }
    }
}

/// Parses a timeout in seconds, like [`seconds`].
pub(crate) fn timeout(text: &str) -> Result<u32, Invalid> {
    whole_seconds(text)?.try_into().map_err(|_| Invalid::OutOfRange(0..=u32::MAX.into()))
}

fn whole_seconds(text: &str) -> Result<u64, Invalid> {
    if let Ok(seconds) = text.trim().parse() {
        return Ok(seconds);
    }
    let duration = duration(text)?;
    Ok(duration.as_secs().saturating_add(u64::from(duration.subsec_nanos() > 0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_are_a_number_or_a_duration() {
        for (text, expected) in [("60", 60), ("1m", 60), ("1h", 3600), ("1.5s", 2), ("0", 0)] {
            assert_eq!(seconds(0..=3600)(text).expect(text), expected);
        }
        for text in ["3601", "2h", "-1", "soon", ""] {
            assert!(seconds(0..=3600)(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_scheduled_time_lies_within_thirty_days() {
        assert!(future("+719h").is_ok());
        assert!(matches!(future("+721h"), Err(Invalid::TooLate)));
        assert!(matches!(future("yesterday 10:00Z"), Err(Invalid::Passed(_))));
    }

    #[test]
    fn only_a_restore_point_needs_its_zone() {
        for text in ["2020-01-01 10:00:00", "2020/01/01 10:00:00", "2020-01-01"] {
            assert!(past(text).is_ok(), "{text}");
            assert!(matches!(restore_point(text), Err(Invalid::Time(TimeError::NoZone(_)))), "{text}");
        }
        // The time of day must not be read as an age of ten and a half hours.
        assert!(restore_point("10:30:00").is_err());
        assert!(restore_point("10m").is_ok() && restore_point("10:30 UTC").is_ok());
        assert_eq!(past_ms("1970-01-02T01:00:00+01:00").expect("a time"), 86_400_000);
    }
}
