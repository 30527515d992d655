//! Distinguishes a truncated last event from a corrupt length that points past the end of a binary log.
//!
//! The header's end position normally exposes a corrupt length, but since MariaDB 11.4, events within a transaction
//! have none. A valid later event then proves the corruption.

use crate::header::{EventKind, HEADER_BYTES, Header};

/// The size limit for the later event. A transaction's first and last events have under 100 bytes.
const EVENT_BYTES_MAX: u32 = 640;

/// Searches for a later event with a correct end position.
#[derive(Debug)]
pub(crate) struct Lookahead {
    /// The offset of the suspect event.
    pub(crate) start: u64,
    /// The length that the suspect event declares.
    pub(crate) event_bytes: u32,
    file_bytes: u64,
    /// Offset of the next byte to come.
    at: u64,
    /// The end of the previous chunk, which is shorter than a header.
    buffered: Vec<u8>,
}

impl Lookahead {
    /// Starts the search after the header of the event at `start`.
    pub(crate) fn after(header: &Header, start: u64, file_bytes: u64) -> Self {
        let at = start + HEADER_BYTES as u64;
        Self { start, event_bytes: header.event_bytes, file_bytes, at, buffered: Vec::new() }
    }

    /// Consumes the next bytes, and returns whether they reveal a later event.
    pub(crate) fn finds_event(&mut self, bytes: &[u8]) -> bool {
        let kept_from = self.at - self.buffered.len() as u64;
        self.buffered.extend(bytes.iter().take(HEADER_BYTES - 1));
        let found = self.begins_in(&self.buffered, kept_from) || self.begins_in(bytes, self.at);
        self.buffered = header_candidate(if bytes.len() < HEADER_BYTES { &self.buffered } else { bytes });
        self.at += bytes.len() as u64;
        found
    }

    fn begins_in(&self, bytes: &[u8], from: u64) -> bool {
        let is_one = |(offset, raw): (u64, &[u8])| {
            let Some(header) = raw.try_into().ok().and_then(Header::of) else { return false };
            let end = offset + u64::from(header.event_bytes);
            matches!(header.kind, EventKind::XID | EventKind::QUERY | EventKind::MARIADB_GTID)
                && (HEADER_BYTES as u32..=EVENT_BYTES_MAX).contains(&header.event_bytes)
                && end <= self.file_bytes
                && u64::from(header.end_position) == end & u64::from(u32::MAX)
        };
        (from..).zip(bytes.windows(HEADER_BYTES)).any(is_one)
    }
}

/// Returns the suffix that could be the start of a header.
fn header_candidate(bytes: &[u8]) -> Vec<u8> {
    bytes.get(bytes.len().saturating_sub(HEADER_BYTES - 1)..).unwrap_or_default().to_vec()
}
