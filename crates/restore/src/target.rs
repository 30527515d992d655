//! The point at which a restore stops.

use jiff::civil::DateTime;
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{Disambiguation, TimeZone};
use jiff::{Timestamp, Zoned};
use xenon_gtid::Gtid;
use xenon_gtid::mariadb::{Position, uuid_of};

/// The point at which a restore stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The end of the archive.
    Latest,
    /// Before the first transaction that was committed at or after this time.
    Until(Timestamp),
    /// Before this transaction.
    Before(Gtid),
}

/// Parses a time with an offset or a zone.
///
/// # Errors
/// The text has no zone, or names a local time that a clock change skips or repeats.
pub fn parse_time(text: &str) -> Result<Zoned, String> {
    const FORMS: &str =
        "2026-11-28T09:30:00Z, 2026-11-28T10:30:00+01:00 or '2026-11-28 10:30:00[Europe/Berlin]'";
    let parser = DateTimeParser::new().disambiguation(Disambiguation::Reject);
    if let Some(time) = parse_unix_time(text.trim()).or_else(|| parse_with_zone_word(text.trim())) {
        return time;
    }
    let text = text.trim().replace(" +", "+").replace(" -", "-").replace(" [", "[").replace(" UTC", "Z");
    let pieces = parser.parse_pieces(&text).map_err(|_| format!("expected a time such as {FORMS}"))?;
    if pieces.time_zone_annotation().is_some() {
        return parser
            .parse_zoned(&text)
            .map_err(|error| format!("{error}; give the time with its offset from UTC"));
    }
    let offset = pieces
        .to_numeric_offset()
        .ok_or_else(|| format!("a time without a zone is ambiguous; write {FORMS}"))?;
    Ok(parser.parse_timestamp(&text).map_err(|error| error.to_string())?.to_zoned(TimeZone::fixed(offset)))
}

/// Parses seconds since 1970. A shorter number is more likely a mistake.
fn parse_unix_time(text: &str) -> Option<Result<Zoned, String>> {
    let digits = text.strip_prefix('@').unwrap_or(text);
    let seconds = digits.parse().ok().filter(|_| digits.len() == 10)?;
    Some(Ok(Timestamp::from_second(seconds).ok()?.to_zoned(TimeZone::UTC)))
}

/// Parses a time that ends with the name of a zone, and the output of `date`.
fn parse_with_zone_word(text: &str) -> Option<Result<Zoned, String>> {
    let (time, word) = match text.split_whitespace().collect::<Vec<_>>()[..] {
        [_weekday, month, day, clock, word, year] => {
            (DateTime::strptime("%b %d %H:%M:%S %Y", format!("{month} {day} {clock} {year}")).ok()?, word)
        }
        [date, clock, word] => (format!("{date} {clock}").parse::<DateTime>().ok()?, word),
        _ => return None,
    };
    // An abbreviation such as CST has several meanings, so only this host's own is accepted.
    let system = TimeZone::system();
    for local in
        [system.to_ambiguous_zoned(time).earlier().ok()?, system.to_ambiguous_zoned(time).later().ok()?]
    {
        if local.datetime() == time && system.to_offset_info(local.timestamp()).abbreviation() == word {
            return Some(Ok(local));
        }
    }
    let zone = if word == "UTC" { TimeZone::UTC } else { TimeZone::get(word).ok()? };
    let zoned = zone.to_ambiguous_zoned(time).unambiguous().ok();
    // The zone CET has summer time, which its abbreviation excludes.
    let is_meant =
        |it: &Zoned| word.contains('/') || zone.to_offset_info(it.timestamp()).abbreviation() == word;
    Some(
        zoned
            .filter(is_meant)
            .ok_or_else(|| format!("{time} is not one instant in {word}; give its offset from UTC")),
    )
}

/// Parses one GTID of MySQL or MariaDB.
pub fn parse_gtid(text: &str) -> Result<Gtid, String> {
    let mariadb = Position::parse(text).map(|it| Gtid::untagged(uuid_of(it.domain, it.server_id), it.number));
    let gtid = mariadb.or_else(|| text.parse().ok());
    gtid.ok_or_else(|| {
        "expected one GTID as xenoncli backup log shows it: UUID:NUMBER, or 0-1-250 on MariaDB".to_owned()
    })
}

/// Converts a time of the catalog.
pub fn timestamp_of_ms(unix_ms: u64) -> Timestamp {
    timestamp_of(unix_ms.saturating_mul(1_000))
}

pub(crate) fn timestamp_of(unix_us: u64) -> Timestamp {
    i64::try_from(unix_us).ok().and_then(|us| Timestamp::from_microsecond(us).ok()).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_must_name_one_instant() {
        let utc = |text| parse_time(text).map(|time| time.timestamp().to_string());
        for text in [
            "2026-11-28T09:30:00Z",
            "2026-11-28 09:30 UTC",
            "2026-11-28 10:30:00 +01:00",
            "2026-11-28 04:30-05",
            "Sat Nov 28 09:30:00 UTC 2026",
            "1795858200",
        ] {
            assert_eq!(utc(text).unwrap(), "2026-11-28T09:30:00Z", "{text}");
        }
        for text in ["2026-11-28 09:30:00", "2026-11-28", "09:30Z", "", "2026-11-28 09:30[No/Where]"] {
            assert!(utc(text).is_err(), "{text}");
        }
        // The first time occurs twice, and the second one never.
        for text in ["2026-10-25 02:30[Europe/Berlin]", "2026-03-29 02:30[Europe/Berlin]"] {
            assert!(utc(text).is_err(), "{text}");
        }
        if TimeZone::get("Europe/Berlin").is_ok() {
            assert_eq!(utc("2026-11-28 10:30:00 Europe/Berlin").unwrap(), "2026-11-28T09:30:00Z");
            assert!(utc("2026-10-25 02:30:00 Europe/Berlin").is_err());
            assert_eq!(utc("2026-10-25 02:30+01:00[Europe/Berlin]").unwrap(), "2026-10-25T01:30:00Z");
        }
    }

    #[test]
    fn a_target_is_one_gtid() {
        assert_eq!(parse_gtid("0-3-250"), Ok(Gtid::untagged(uuid_of(0, 3), 250)));
        assert_eq!(parse_gtid("3e11fa47-71ca-11e1-9e33-c80aa9429562:7").unwrap().number, 7);
        assert!(parse_gtid("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-7").is_err());
    }
}
