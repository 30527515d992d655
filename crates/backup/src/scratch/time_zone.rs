//! Records the rules of a server's system time zone, and writes them as a zone file for a temporary server.
//!
//! The server reports only an abbreviation, and a spare host may have no zone files. The rules are therefore measured
//! with SQL.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use xenon_mysql::MysqlClient;
use xenon_mysql::link::{Link, Purpose, text, until};
use xenon_plan::SqlError;

const WHAT: &str = "recording the server's time zone";
const QUERY_TIMEOUT: Duration = Duration::from_secs(60);
/// No zone has changed its offset twice within this time.
const SAMPLE_INTERVAL_S: usize = 6 * 86_400;
/// The end of the widest range of TIMESTAMP, in 2106.
const LAST_SECOND: i64 = u32::MAX as i64;
const SAMPLES_PER_QUERY: usize = 500;
const ABBREVIATION: &[u8] = b"LOC\0";

/// The offsets of a time zone since 1970: each Unix time from which an offset applies, and that offset in seconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SystemZone(Vec<(i64, i32)>);

/// An interval in which the offset changes to `offset_s`.
struct Change {
    before: i64,
    from: i64,
    offset_s: i32,
}

impl SystemZone {
    pub(super) async fn read(client: &MysqlClient) -> Result<Self, SqlError> {
        let mut link = client.open(Purpose::Reading, until(QUERY_TIMEOUT)).await?;
        link.run(WHAT, "SET time_zone = 'SYSTEM'", until(QUERY_TIMEOUT)).await?;
        // The time 0 converts to NULL (seen on MariaDB 11.8).
        let times: Vec<i64> = (1..LAST_SECOND).step_by(SAMPLE_INTERVAL_S).collect();
        let offsets = offsets_at(&mut link, &times).await?;
        let first_s =
            *offsets.first().ok_or_else(|| SqlError::decode(WHAT, "the server converts no time"))?;
        let mut changes: Vec<_> = (1..offsets.len())
            .filter(|at| offsets[at - 1] != offsets[*at])
            .map(|at| Change { before: times[at - 1], from: times[at], offset_s: offsets[at] })
            .collect();
        while changes.iter().any(|change| change.from - change.before > 1) {
            let middles: Vec<_> =
                changes.iter().map(|change| i64::midpoint(change.before, change.from)).collect();
            let offsets = offsets_at(&mut link, &middles).await?;
            if offsets.len() < middles.len() {
                return Err(SqlError::decode(WHAT, "the server does not convert every time"));
            }
            for ((change, middle), offset_s) in changes.iter_mut().zip(middles).zip(offsets) {
                if offset_s == change.offset_s {
                    change.from = middle;
                } else {
                    change.before = middle;
                }
            }
        }
        let changes = changes.iter().map(|change| (change.from, change.offset_s));
        Ok(Self(std::iter::once((0, first_s)).chain(changes).collect()))
    }

    /// Returns the zone in the format TZif, version 2 (RFC 8536).
    pub(super) fn to_file(&self) -> Vec<u8> {
        let mut offsets: Vec<i32> = Vec::new();
        let mut indexes = Vec::new();
        for (_, offset_s) in &self.0 {
            let known = offsets.iter().position(|known| known == offset_s);
            indexes.push(known.unwrap_or(offsets.len()) as u8);
            offsets.extend(known.is_none().then_some(offset_s));
        }
        let block = |times: Vec<u8>, indexes: &[u8]| {
            let counts = [0, 0, 0, indexes.len(), offsets.len(), ABBREVIATION.len()];
            let counts = counts.map(|count| (count as u32).to_be_bytes()).concat();
            let types: Vec<u8> =
                offsets.iter().flat_map(|offset_s| [&offset_s.to_be_bytes()[..], &[0, 0]].concat()).collect();
            [b"TZif2", &[0; 15][..], &counts, &times, indexes, &types, ABBREVIATION].concat()
        };
        let times = self.0.iter().flat_map(|(from, _)| from.to_be_bytes()).collect();
        // Readers skip the first block, whose times have 32 bits. The last line has no rule for later times.
        [block(Vec::new(), &[]), block(times, &indexes), b"\n\n".to_vec()].concat()
    }
}

/// Returns the offset at each time, up to the first time that is beyond the server's range.
async fn offsets_at(link: &mut Link, times: &[i64]) -> Result<Vec<i32>, SqlError> {
    let mut offsets = Vec::new();
    for times in times.chunks(SAMPLES_PER_QUERY) {
        let offset =
            |time| format!("TIMESTAMPDIFF(SECOND, '1970-01-01', FROM_UNIXTIME({time})) - {time} AS s");
        let columns: Vec<_> = times.iter().map(offset).collect();
        let rows =
            link.query(WHAT, format!("SELECT {}", columns.join(",")), until(QUERY_TIMEOUT)).await?.concat();
        for column in 0..times.len() {
            match rows.first().and_then(|row| text(row, column)?.parse().ok()) {
                Some(offset_s) => offsets.push(offset_s),
                None => return Ok(offsets),
            }
        }
    }
    Ok(offsets)
}
