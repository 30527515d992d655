//! The syntax of points in time.

use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{Disambiguation, TimeZone};
use jiff::{SignedDuration, Timestamp, Zoned};

/// The side of the present on which a duration, or a time without a day, lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// `10m` is ten minutes ago, and `04:00` the last such time.
    Past,
    /// `10m` is in ten minutes, and `04:00` the next such time.
    Future,
}

/// A point in time as it was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Moment {
    /// The text means the same on every host.
    Absolute(Zoned),
    /// The text has no zone, and was read in the zone of `now`.
    Local(Zoned),
}

impl Moment {
    /// Returns the point in time.
    pub fn time(self) -> Zoned {
        let (Moment::Absolute(time) | Moment::Local(time)) = self;
        time
    }

    /// Returns the point in time if it means the same on every host.
    ///
    /// # Errors
    /// The text had no zone.
    pub fn absolute(self) -> Result<Zoned, TimeError> {
        match self {
            Moment::Absolute(time) => Ok(time),
            Moment::Local(time) => Err(TimeError::NoZone(time)),
        }
    }
}

/// The reason why a text names no point in time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    /// The text has none of the forms.
    #[error(
        "not understood; write 04:00, 'yesterday 04:00', 'tomorrow 04:00', 2026-11-29T04:00:00+01:00, or a duration \
         such as 10m"
    )]
    Unknown,
    /// The time needs a zone. The value is its meaning in this host's zone.
    #[error(
        "a time without a zone is ambiguous here; in this host's zone, it is {}",
        .0.strftime("%Y-%m-%dT%H:%M:%S%.f%:z")
    )]
    NoZone(Zoned),
    /// A clock change skips or repeats the time. The value is its usual reading.
    #[error("the clocks are changed then: give the offset from UTC, as in 2026-10-25T02:30:00+01:00")]
    ClockChange(Zoned),
    /// The zone does not exist, or has another name or offset at that time.
    #[error("{0} is no zone, or that time is not one instant there; give the time with its offset from UTC")]
    Zone(String),
    /// The time cannot be represented.
    #[error("that is too far away")]
    OutOfRange,
}

/// Parses a point in time in any of the forms that the manual lists.
///
/// # Errors
/// The text names no time, or more than one.
pub fn parse_time(text: &str, direction: Direction, now: &Zoned) -> Result<Moment, TimeError> {
    let text = text.trim();
    // `10:30:00` is a valid duration too, but an operator means the time of day.
    if let Some(time) = parse_day_and_clock(text, direction, now) {
        return time;
    }
    let age = text.strip_suffix(" ago").filter(|_| direction == Direction::Past);
    if let Some(duration) = crate::parse(age.unwrap_or(text)) {
        let time = match direction {
            Direction::Future => now.checked_add(duration).map_err(|_| TimeError::OutOfRange)?,
            Direction::Past => now
                .checked_sub(duration)
                .unwrap_or_else(|_| Timestamp::UNIX_EPOCH.to_zoned(now.time_zone().clone())),
        };
        return Ok(Moment::Absolute(time));
    }
    parse_with_date(text, now.time_zone())
}

/// Parses a time with a date and a zone, which means the same on every host and on every day.
///
/// # Errors
/// The text has no date or no zone, or names more than one time.
pub fn parse_instant(text: &str) -> Result<Zoned, TimeError> {
    parse_with_date(text.trim(), &TimeZone::system())?.absolute()
}

/// Parses `04:00`, with an optional `yesterday`, `today` or `tomorrow` before it and an optional zone after it.
fn parse_day_and_clock(text: &str, direction: Direction, now: &Zoned) -> Option<Result<Moment, TimeError>> {
    let (days, rest) = match text.split_once(char::is_whitespace) {
        Some((day, rest)) if day.eq_ignore_ascii_case("yesterday") => (Some(-1), rest.trim()),
        Some((day, rest)) if day.eq_ignore_ascii_case("today") => (Some(0), rest.trim()),
        Some((day, rest)) if day.eq_ignore_ascii_case("tomorrow") => (Some(1), rest.trim()),
        _ => (None, text),
    };
    let end =
        rest.find(|letter: char| !letter.is_ascii_digit() && !":.".contains(letter)).unwrap_or(rest.len());
    let (clock, zone) = rest.split_at(end);
    let clock = parse_clock(clock)?;
    Some(match zone.trim() {
        "" => on_day(days, clock, direction, now).map(Moment::Local),
        zone => parse_zone(zone)
            .and_then(|zone| on_day(days, clock, direction, &now.with_time_zone(zone)))
            .map(Moment::Absolute),
    })
}

/// Parses `4:00`, `04:00` or `04:00:30.5`.
fn parse_clock(text: &str) -> Option<Time> {
    let (hour, rest) = text.split_once(':')?;
    if hour.is_empty() {
        return None;
    }
    format!("{hour:0>2}:{rest}").parse().ok()
}

/// Parses `Z`, `UTC`, an offset, or a name such as `Europe/Berlin`. An abbreviation can have several meanings.
fn parse_zone(text: &str) -> Result<TimeZone, TimeError> {
    if text == "Z" || text == "UTC" {
        return Ok(TimeZone::UTC);
    }
    let zone = DateTimeParser::new().parse_time_zone(text).ok();
    match zone {
        Some(zone) if text.starts_with(['+', '-']) || text.contains('/') => Ok(zone),
        _ => Err(TimeError::Zone(text.to_owned())),
    }
}

/// Returns `clock` on the day that is `days` from today. Without `days`, returns its nearest occurrence.
fn on_day(days: Option<i64>, clock: Time, direction: Direction, now: &Zoned) -> Result<Zoned, TimeError> {
    let days = days.unwrap_or(match direction {
        Direction::Future if clock < now.time() => 1,
        Direction::Past if clock > now.time() => -1,
        _ => 0,
    });
    let date: Date =
        now.date().checked_add(SignedDuration::from_hours(24 * days)).map_err(|_| TimeError::OutOfRange)?;
    in_zone(date.to_datetime(clock), now.time_zone())
}

fn in_zone(time: DateTime, zone: &TimeZone) -> Result<Zoned, TimeError> {
    let candidates = zone.to_ambiguous_zoned(time);
    let is_ambiguous = candidates.is_ambiguous();
    let usual = candidates.compatible().map_err(|_| TimeError::OutOfRange)?;
    if is_ambiguous { Err(TimeError::ClockChange(usual)) } else { Ok(usual) }
}

fn parse_with_date(text: &str, local: &TimeZone) -> Result<Moment, TimeError> {
    if let Some(time) = parse_unix_time(text) {
        return Ok(Moment::Absolute(time));
    }
    if let Some(time) = parse_with_zone_word(text, local) {
        return time.map(Moment::Absolute);
    }
    let parser = DateTimeParser::new().disambiguation(Disambiguation::Reject);
    let text = normalized(text);
    let pieces = parser.parse_pieces(&text).map_err(|_| TimeError::Unknown)?;
    if pieces.time_zone_annotation().is_some() {
        let zone = text.rsplit('[').next().unwrap_or_default().trim_end_matches(']');
        return parser.parse_zoned(&text).map(Moment::Absolute).map_err(|_| TimeError::Zone(zone.to_owned()));
    }
    let Some(offset) = pieces.to_numeric_offset() else {
        let time = pieces.date().to_datetime(pieces.time().unwrap_or(Time::midnight()));
        return in_zone(time, local).map(Moment::Local);
    };
    let timestamp = parser.parse_timestamp(&text).map_err(|_| TimeError::OutOfRange)?;
    Ok(Moment::Absolute(timestamp.to_zoned(TimeZone::fixed(offset))))
}

/// Converts common spellings to ISO 8601: the Go tool's `2020/01/01`, an hour of one digit, and spaces before a zone.
fn normalized(text: &str) -> String {
    let Some((date, rest)) = text.split_once(char::is_whitespace) else {
        return if text.contains('[') { text.to_owned() } else { text.replace('/', "-") };
    };
    let rest = rest.trim();
    if date.contains(':') {
        return format!("{date}{}", rest.replace("UTC", "Z"));
    }
    let zero = if rest.find(':') == Some(1) { "0" } else { "" };
    let rest = rest.replace(" +", "+").replace(" -", "-").replace(" [", "[").replace(" UTC", "Z");
    format!("{} {zero}{rest}", date.replace('/', "-"))
}

/// Parses seconds since 1970. A shorter number is more likely a mistake.
fn parse_unix_time(text: &str) -> Option<Zoned> {
    let digits = text.strip_prefix('@').unwrap_or(text);
    if digits.len() != 10 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(Timestamp::from_second(digits.parse().ok()?).ok()?.to_zoned(TimeZone::UTC))
}

/// Parses a time that ends with the name of a zone, and the output of `date`.
fn parse_with_zone_word(text: &str, local: &TimeZone) -> Option<Result<Zoned, TimeError>> {
    let (time, word) = match text.split_whitespace().collect::<Vec<_>>()[..] {
        [_weekday, month, day, clock, word, year] => {
            (DateTime::strptime("%b %d %H:%M:%S %Y", format!("{month} {day} {clock} {year}")).ok()?, word)
        }
        [date, clock, word] => (format!("{date} {clock}").parse::<DateTime>().ok()?, word),
        _ => return None,
    };
    // An abbreviation such as CST has several meanings, so only this host's own is accepted.
    for candidate in
        [local.to_ambiguous_zoned(time).earlier().ok()?, local.to_ambiguous_zoned(time).later().ok()?]
    {
        if candidate.datetime() == time && local.to_offset_info(candidate.timestamp()).abbreviation() == word
        {
            return Some(Ok(candidate));
        }
    }
    let zone = if word == "UTC" { TimeZone::UTC } else { TimeZone::get(word).ok()? };
    Some(in_zone(time, &zone).and_then(|zoned| {
        // The zone CET has summer time, which its abbreviation excludes.
        let is_meant = word.contains('/') || zone.to_offset_info(zoned.timestamp()).abbreviation() == word;
        if is_meant { Ok(zoned) } else { Err(TimeError::Zone(word.to_owned())) }
    }))
}

#[cfg(test)]
mod tests {
    use super::Direction::{Future, Past};
    use super::*;

    /// Central European time by its rule: not every machine that runs tests has a database of time zones.
    fn at(time: &str) -> Zoned {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").expect("a rule");
        time.parse::<Timestamp>().expect("a time").to_zoned(zone)
    }

    fn now() -> Zoned {
        at("2026-11-28T08:30:00+01:00")
    }

    fn seconds_from(now: &Zoned, text: &str, direction: Direction) -> i64 {
        let time = parse_time(text, direction, now).expect(text).time();
        time.timestamp().duration_since(now.timestamp()).as_secs()
    }

    #[test]
    fn every_form_works_in_both_directions() {
        const DAY: i64 = 86_400;
        for (text, past, future) in [
            ("10m", -600, 600),
            ("+90s", -90, 90),
            ("+1h 30m", -5400, 5400),
            ("1d", -DAY, DAY),
            ("09:00", 1800 - DAY, 1800),
            ("9:00:05", 1805 - DAY, 1805),
            ("08:29", -60, DAY - 60),
            ("08:00:00", -1800, DAY - 1800),
            ("07:00Z", -1800, DAY - 1800),
            ("07:00 UTC", -1800, DAY - 1800),
            ("09:00+02:00", -1800, DAY - 1800),
            ("today 10:00", 5400, 5400),
            ("Tomorrow 08:30", DAY, DAY),
            ("yesterday 07:30 UTC", -DAY, -DAY),
            ("2026-11-29 8:30", DAY, DAY),
            ("2026/11/29 08:30:00", DAY, DAY),
            ("2026-11-28", -30_600, -30_600),
            ("2026-11-28T07:30:00Z", 0, 0),
            ("2026-11-28 08:30:00 CET", 0, 0),
        ] {
            assert_eq!(seconds_from(&now(), text, Past), past, "{text}");
            assert_eq!(seconds_from(&now(), text, Future), future, "{text}");
        }
        assert_eq!(seconds_from(&now(), "10m ago", Past), -600);
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            "+",
            "+10",
            "+x",
            "+-1m",
            "+99999999999h",
            "10m ago",
            "25:00",
            "8",
            "08:60",
            "today",
            "08:00 CST",
            "2026-11-28T08:00:00Z0",
            "2026-13-01 10:00:00",
            "::",
            "1:2:3:4",
            "tomorrow tomorrow",
            "+1µ",
        ] {
            assert!(parse_time(text, Future, &now()).is_err(), "{text}");
        }
    }

    #[test]
    fn a_time_in_a_clock_change_is_refused() {
        for now in ["2026-10-24T12:00:00+02:00", "2026-03-28T12:00:00+01:00"] {
            let result = parse_time("tomorrow 02:30", Future, &at(now));
            assert!(matches!(result, Err(TimeError::ClockChange(_))), "{result:?}");
        }
        assert_eq!(seconds_from(&at("2026-10-24T12:00:00+02:00"), "tomorrow 12:00", Future), 25 * 3600);
    }

    #[test]
    fn a_refused_local_time_is_shown_with_its_zone() {
        let error =
            parse_time("yesterday 10:30", Past, &now()).and_then(Moment::absolute).expect_err("no zone");
        assert!(error.to_string().ends_with(" 2026-11-27T10:30:00+01:00"), "{error}");
    }

    #[test]
    fn an_instant_has_a_date_and_a_zone() {
        let utc = |text| parse_instant(text).map(|time| time.timestamp().to_string());
        for text in [
            "2026-11-28T09:30:00Z",
            "2026-11-28 09:30 UTC",
            "2026-11-28T09:30 UTC",
            "2026-11-28 10:30:00 +01:00",
            "2026-11-28 04:30-05",
            "Sat Nov 28 09:30:00 UTC 2026",
            "1795858200",
        ] {
            assert_eq!(utc(text).as_deref(), Ok("2026-11-28T09:30:00Z"), "{text}");
        }
        for text in ["2026-11-28 09:30:00", "2026-11-28", "09:30Z", "10m", "", "2026-11-28 09:30[No/Where]"] {
            assert!(utc(text).is_err(), "{text}");
        }
        // The first time occurs twice, and the second one never.
        for text in ["2026-10-25 02:30[Europe/Berlin]", "2026-03-29 02:30[Europe/Berlin]"] {
            assert!(utc(text).is_err(), "{text}");
        }
        if TimeZone::get("Europe/Berlin").is_ok() {
            assert_eq!(utc("2026-11-28 10:30:00 Europe/Berlin").as_deref(), Ok("2026-11-28T09:30:00Z"));
            assert!(utc("2026-10-25 02:30:00 Europe/Berlin").is_err());
            assert_eq!(utc("2026-10-25 02:30+01:00[Europe/Berlin]").as_deref(), Ok("2026-10-25T01:30:00Z"));
        }
    }
}
