//! Formats times in the local time zone (`TZ`, else `/etc/localtime`).

use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};

fn zoned(unix_ms: u64) -> Zoned {
    let ms = i64::try_from(unix_ms).unwrap_or(i64::MAX);
    Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX).to_zoned(TimeZone::system())
}

/// `2026-11-28 10:43:12`.
pub(crate) fn second(unix_ms: u64) -> String {
    zoned(unix_ms).strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// `10:43`, or `2026-11-28 10:43` if that is not today.
pub(crate) fn minute(unix_ms: u64) -> String {
    let time = zoned(unix_ms);
    let format = if time.date() == zoned(xenon_host::unix_ms()).date() { "%H:%M" } else { "%Y-%m-%d %H:%M" };
    time.strftime(format).to_string()
}

/// `2026-11-28 10:43:12.345`.
pub(crate) fn millisecond(unix_ms: u64) -> String {
    zoned(unix_ms).strftime("%Y-%m-%d %H:%M:%S%.3f").to_string()
}

/// `10:43:12.345`.
pub(crate) fn of_day(unix_ms: u64) -> String {
    zoned(unix_ms).strftime("%H:%M:%S%.3f").to_string()
}

/// `2026-11-28 10:43:12.345 +01:00`.
pub(crate) fn with_zone(unix_ms: u64) -> String {
    zoned(unix_ms).strftime("%Y-%m-%d %H:%M:%S%.3f %:z").to_string()
}
