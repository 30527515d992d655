//! The parts of MariaDB's XA event groups that are needed to repeat them in the storage engine.

use crate::bytes::Bytes;
use crate::header::{EventKind, Header};

/// Flags of a GTID event.
const HAS_COMMIT_ID: u8 = 2;
const HAS_XID: u8 = 64 | 128;
/// The flag of the last row event of a statement.
const ENDS_STATEMENT: u16 = 1;

/// The identifier of an XA branch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Xid<'a> {
    /// The global transaction identifier.
    pub gtrid: &'a [u8],
    /// The branch qualifier.
    pub bqual: &'a [u8],
    /// The format of both.
    pub format_id: u32,
}

/// Takes one event, and returns its type, all its bytes, and its body.
pub(crate) fn take_event<'a>(bytes: &mut Bytes<'a>) -> Option<(EventKind, &'a [u8], Bytes<'a>)> {
    let header = Header::of(bytes.0.first_chunk()?)?;
    let event = bytes.take(header.event_bytes as usize)?;
    Some((header.kind, event, Bytes(event.get(crate::header::HEADER_BYTES..)?)))
}

/// Returns the format description event from the first bytes of a file.
#[must_use]
pub fn format_description(file: &[u8]) -> Option<&[u8]> {
    let (kind, event, _) = take_event(&mut Bytes(file.strip_prefix(&crate::scan::MAGIC)?))?;
    (kind == EventKind::FORMAT).then_some(event)
}

/// Returns the XID from the GTID event at the start of `group`.
#[must_use]
pub fn xid(group: &[u8]) -> Option<Xid<'_>> {
    let (kind, _, mut body) = take_event(&mut Bytes(group))?;
    // Sequence number and domain.
    body.take(12)?;
    let flags = body.u8().filter(|flags| kind == EventKind::MARIADB_GTID && flags & HAS_XID != 0)?;
    if flags & HAS_COMMIT_ID != 0 {
        body.u64()?;
    }
    let (format_id, gtrid_bytes, bqual_bytes) = (body.u32()?, body.u8()?, body.u8()?);
    Some(Xid { gtrid: body.take(gtrid_bytes.into())?, bqual: body.take(bqual_bytes.into())?, format_id })
}

/// Returns the table maps and row events of each statement in an `XA PREPARE` group.
///
/// Returns `None` if the group is malformed, or if a change is logged as SQL text.
#[must_use]
pub fn row_statements(group: &[u8]) -> Option<Vec<Vec<u8>>> {
    let (mut bytes, mut statements, mut statement) = (Bytes(group), Vec::new(), Vec::new());
    while !bytes.is_empty() {
        let (kind, event, mut body) = take_event(&mut bytes)?;
        match kind {
            EventKind::TABLE_MAP => statement.extend_from_slice(event),
            // Write, update and delete rows: plain, and compressed.
            EventKind(23..=25 | 166..=171) => {
                statement.extend_from_slice(event);
                // The table's number precedes the flags.
                body.take(6)?;
                if body.u16()? & ENDS_STATEMENT != 0 {
                    statements.push(std::mem::take(&mut statement));
                }
            }
            EventKind::QUERY if crate::query::changes_rows(body.0) => return None,
            EventKind::COMPRESSED_QUERY | EventKind::EXECUTE_LOAD => return None,
            _ => {}
        }
    }
    statement.is_empty().then_some(statements)
}
