//! The point at which a restore stops.

use jiff::Timestamp;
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

/// A text that is not exactly one GTID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected one GTID as xenoncli backup log shows it: UUID:NUMBER, or 0-1-250 on MariaDB")]
pub struct NotOneGtid;

/// Parses one GTID of MySQL or MariaDB.
pub fn parse_gtid(text: &str) -> Result<Gtid, NotOneGtid> {
    let mariadb = Position::parse(text).map(|it| Gtid::untagged(uuid_of(it.domain, it.server_id), it.number));
    let gtid = mariadb.or_else(|| text.parse().ok());
    gtid.ok_or(NotOneGtid)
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
    fn a_target_is_one_gtid() {
        assert_eq!(parse_gtid("0-3-250"), Ok(Gtid::untagged(uuid_of(0, 3), 250)));
        assert_eq!(parse_gtid("3e11fa47-71ca-11e1-9e33-c80aa9429562:7").unwrap().number, 7);
        assert!(parse_gtid("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-7").is_err());
    }
}
