//! Parses the Format_description event, which defines the encoding of the following events.

use crate::bytes::Bytes;
use crate::header::{FLAG_IN_USE, HEADER_BYTES};
use xenon_dialect::ServerVersion;

/// The size limit for this event. MySQL's have about 120 bytes.
pub(crate) const FORMAT_BYTES_MAX: u32 = 1024;

/// The version of the format, since MySQL 5.0.
const BINLOG_VERSION: u16 = 4;

const SERVER_VERSION_BYTES: usize = 50;

/// The event lists a post-header length for each event type. MySQL has about 40 types; MariaDB's begin at 160.
const MARIADB_TYPES_MIN: usize = 160;

/// The fields of the event that the scanner needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Format {
    /// The following events end in a CRC32.
    pub(crate) checksummed: bool,
    /// MariaDB wrote the event.
    pub(crate) mariadb: bool,
    /// The `@@version` of the server that wrote the event.
    pub(crate) server_version: String,
}

impl Format {
    /// Whether crash recovery rolls back a prepared XA transaction that is missing from the log. True since MySQL
    /// 8.0.30, according to the manual's restrictions on XA transactions.
    pub(crate) fn recovers_xa(&self) -> bool {
        ServerVersion::parse(&self.server_version) >= Some(ServerVersion::new(8, 0, 30))
    }
}

/// Reads the body without its checksum. `None` when it is malformed or another format.
pub(crate) fn read(body: &[u8]) -> Option<Format> {
    let (algorithm, rest) = body.split_last()?;
    let mut bytes = Bytes(rest);
    if bytes.u16()? != BINLOG_VERSION {
        return None;
    }
    let version = bytes.take(SERVER_VERSION_BYTES)?;
    let version = version.split(|byte| *byte == 0).next()?;
    let _created_s = bytes.u32()?;
    if usize::from(bytes.u8()?) != HEADER_BYTES {
        return None;
    }
    let checksummed = match algorithm {
        0 => false,
        1 => true,
        _ => return None,
    };
    let mariadb = bytes.0.len() >= MARIADB_TYPES_MIN;
    Some(Format { checksummed, mariadb, server_version: String::from_utf8_lossy(version).into_owned() })
}

/// Clears the in-use flag, which the server changes without updating the checksum.
pub(crate) fn header_as_checksummed(raw: &[u8; HEADER_BYTES]) -> [u8; HEADER_BYTES] {
    let mut raw = *raw;
    let [.., low, _high] = &mut raw;
    *low &= !FLAG_IN_USE.to_le_bytes()[0];
    raw
}
