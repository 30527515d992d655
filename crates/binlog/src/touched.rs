//! Lists the tables that a sequence of events changes.

use std::collections::BTreeSet;

use crate::bytes::Bytes;
use crate::frame::HeaderBytes;
use crate::header::{EventKind, HEADER_BYTES, Header};
use crate::query;

/// The needed prefix of a table map: ID, flags, and two names of up to 255 bytes, each with a length and a NUL.
const TABLE_MAP_BYTES: usize = 6 + 2 + 2 * 257;
/// The header of a compressed transaction: four type-length-value fields, with up to 9 bytes per part.
const PAYLOAD_HEAD_BYTES: usize = 4 * 27;
/// Further tables only mark the result as incomplete.
const TABLES_MAX: usize = 1000;

/// The location of a compressed transaction, which the caller must decompress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompressedPayload {
    /// The start offset of the compressed bytes in the input.
    pub start: u64,
    /// The end offset of the compressed bytes.
    pub end: u64,
    /// The payload uses zstd, the only supported algorithm. Otherwise it is uncompressed.
    pub zstd: bool,
}

/// Collects the tables that events change. Foreign key cascades appear in no event, so they are missed.
///
/// [`Scan`](crate::Scan) has already verified the checksums.
#[derive(Debug, Default)]
pub struct ChangedTables {
    header: HeaderBytes,
    event: Option<Event>,
    seen_bytes: u64,
    tables: BTreeSet<(String, String)>,
    packed: Vec<CompressedPayload>,
    last_savepoint: Vec<u8>,
    incomplete: bool,
}

#[derive(Debug)]
struct Event {
    kind: EventKind,
    /// The body's offset in the input.
    body_start: u64,
    missing_bytes: usize,
    buffered: Vec<u8>,
}

impl Event {
    fn buffered_max(&self) -> usize {
        match self.kind {
            EventKind::TABLE_MAP => TABLE_MAP_BYTES,
            EventKind::PAYLOAD => PAYLOAD_HEAD_BYTES,
            EventKind::QUERY => query::BUFFERED_BYTES,
            _ => 0,
        }
    }
}

impl ChangedTables {
    /// Consumes a chunk of any size. Invalid data marks the result as incomplete.
    pub fn feed(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let before = bytes.len();
            match self.event.take() {
                None => self.begin(&mut bytes),
                Some(event) => self.resume(event, &mut bytes),
            }
            self.seen_bytes += (before - bytes.len()) as u64;
        }
    }

    fn begin(&mut self, bytes: &mut &[u8]) {
        let before = bytes.len();
        let Some(raw) = self.header.fill(bytes) else { return };
        self.header = HeaderBytes::default();
        let body_start = self.seen_bytes + (before - bytes.len()) as u64;
        let length = Header::of(&raw).map(|header| (header.kind, header.event_bytes as usize));
        match length.and_then(|(kind, length)| Some((kind, length.checked_sub(HEADER_BYTES)?))) {
            Some((_, 0)) => {}
            Some((kind, missing_bytes)) => {
                self.event = Some(Event { kind, body_start, missing_bytes, buffered: Vec::new() });
            }
            None => {
                self.incomplete = true;
                *bytes = &[];
            }
        }
    }

    fn resume(&mut self, mut event: Event, bytes: &mut &[u8]) {
        let (taken, rest) = bytes.split_at(event.missing_bytes.min(bytes.len()));
        let wanted = event.buffered_max().saturating_sub(event.buffered.len()).min(taken.len());
        event.buffered.extend_from_slice(taken.get(..wanted).unwrap_or_default());
        event.missing_bytes -= taken.len();
        *bytes = rest;
        if event.missing_bytes > 0 {
            self.event = Some(event);
            return;
        }
        if event.kind == EventKind::QUERY
            && let Some(name) = query::savepoint(&event.buffered)
        {
            self.last_savepoint = name.to_vec();
        }
        let understood = match event.kind {
            EventKind::TABLE_MAP => table(&event.buffered).map(|table| self.add(table)),
            EventKind::PAYLOAD => {
                packed(&event.buffered, event.body_start).map(|packed| self.packed.push(packed))
            }
            // The text of a statement is not searched for tables.
            EventKind::COMPRESSED_QUERY => None,
            EventKind::QUERY => (!query::changes_rows(&event.buffered)).then_some(()),
            _ => Some(()),
        };
        self.incomplete |= understood.is_none();
    }

    fn add(&mut self, table: (String, String)) {
        if self.tables.len() < TABLES_MAX {
            self.tables.insert(table);
        } else {
            self.incomplete |= !self.tables.contains(&table);
        }
    }

    /// Returns the schema and name of each table.
    #[must_use]
    pub fn tables(&self) -> &BTreeSet<(String, String)> {
        &self.tables
    }

    /// Returns the bytes that begin with the last savepoint's name. A quote and a checksum may follow the name.
    #[must_use]
    pub fn last_savepoint(&self) -> &[u8] {
        &self.last_savepoint
    }

    /// Returns the payloads to decompress and feed to another collector. They contain events without checksums.
    #[must_use]
    pub fn packed(&self) -> &[CompressedPayload] {
        &self.packed
    }

    /// Returns whether the events may change further tables.
    #[must_use]
    pub fn is_incomplete(&self) -> bool {
        self.incomplete || self.event.is_some() || self.header.filled() > 0
    }
}

/// Parses a table map: ID (6 bytes), flags (2), and then schema and name, each with a length byte and a NUL.
fn table(body: &[u8]) -> Option<(String, String)> {
    let mut bytes = Bytes(body);
    bytes.take(8)?;
    let schema = text(&mut bytes)?;
    Some((schema, text(&mut bytes)?))
}

fn text(bytes: &mut Bytes<'_>) -> Option<String> {
    let length = usize::from(bytes.u8()?);
    let text = String::from_utf8(bytes.take(length)?.to_vec()).ok()?;
    (bytes.u8()? == 0).then_some(text)
}

/// Fields of type, length and value, up to type 0; the compressed bytes reach from there to the end of the event.
///
/// Source: `Transaction_payload_event` of MySQL's binlog library: 1 the length of the compressed bytes, 2 how they are
/// compressed (0 zstd, 255 not at all), 3 their length when unpacked.
fn packed(body: &[u8], body_start: u64) -> Option<CompressedPayload> {
    let mut bytes = Bytes(body);
    let (mut length, mut zstd) = (None, true);
    loop {
        let kind = bytes.packed()?;
        if kind == 0 {
            break;
        }
        let value = usize::try_from(bytes.packed()?).ok().and_then(|length| bytes.take(length))?;
        match kind {
            1 => length = Bytes(value).packed(),
            2 => zstd = Bytes(value).packed()? == 0,
            _ => {}
        }
    }
    let start = body_start + (body.len() - bytes.0.len()) as u64;
    Some(CompressedPayload { start, end: start.checked_add(length?)?, zstd })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(kind: u8, body: &[u8]) -> Vec<u8> {
        let mut bytes = vec![0; 4];
        bytes.push(kind);
        bytes.extend([1, 0, 0, 0]);
        bytes.extend(u32::try_from(HEADER_BYTES + body.len()).unwrap().to_le_bytes());
        bytes.extend([0; 6]);
        bytes.extend(body);
        bytes
    }

    fn map(schema: &str, name: &str) -> Vec<u8> {
        let mut body = vec![7, 0, 0, 0, 0, 0, 1, 0];
        for text in [schema, name] {
            body.push(u8::try_from(text.len()).unwrap());
            body.extend(text.bytes());
            body.push(0);
        }
        // The column definitions and the checksum are not parsed.
        body.extend([2, 3, 15, 1, 9, 9, 9, 9]);
        event(19, &body)
    }

    fn named(touched: &ChangedTables) -> Vec<String> {
        touched.tables().iter().map(|(schema, name)| format!("{schema}/{name}")).collect()
    }

    #[test]
    fn lists_tables_once_for_any_chunk_size() {
        let parts =
            [map("app", "a.b"), event(30, &[0; 900]), map("app", "a.b"), event(16, &[0; 8]), map("b", "c")];
        let bytes = parts.concat();
        for size in [1, 7, 600, bytes.len()] {
            let mut touched = ChangedTables::default();
            bytes.chunks(size).for_each(|chunk| touched.feed(chunk));
            assert_eq!(named(&touched), ["app/a.b", "b/c"], "{size} bytes at once");
            assert!(!touched.is_incomplete());
        }
    }

    #[test]
    fn locates_compressed_payload() {
        let body = [1, 3, 252, 44, 1, 2, 1, 0, 3, 1, 99, 0];
        let mut bytes = map("a", "b");
        let before = bytes.len();
        bytes.extend(event(40, &[&body[..], &[5; 304]].concat()));
        let mut touched = ChangedTables::default();
        touched.feed(&bytes);
        let start = (before + HEADER_BYTES + body.len()) as u64;
        assert_eq!(touched.packed(), [CompressedPayload { start, end: start + 300, zstd: true }]);
    }

    #[test]
    fn sql_statement_makes_result_incomplete() {
        let query = |words: &str| event(2, &[&[0; 13][..], &[0], words.as_bytes()].concat());
        for (words, changes) in [
            ("BEGIN", false),
            ("SAVEPOINT `a`", false),
            ("XA END X'61',X'',1", false),
            ("COMMIT", false),
            ("BEGIN\x01\x02\x03\x04", false),
            ("INSERT INTO t VALUES (1)", true),
        ] {
            let mut touched = ChangedTables::default();
            touched.feed(&[query("BEGIN"), map("a", "b"), query(words)].concat());
            assert_eq!(touched.is_incomplete(), changes, "{words}");
        }
    }

    #[test]
    fn truncated_or_invalid_input_is_incomplete() {
        let whole = map("a", "b");
        for bytes in
            [&whole[..whole.len() - 1], &whole[..5], &[0; 40], &event(19, &[1, 2, 3]), &event(40, &[1])]
        {
            let mut touched = ChangedTables::default();
            touched.feed(bytes);
            assert!(touched.is_incomplete(), "{bytes:?}");
        }
    }
}
