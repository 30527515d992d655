//! Reads the events that precede the first transaction of a log file.

use crate::FIRST_EVENT;
use crate::header::{EventKind, HEADER_BYTES, Header};
use crate::scan::MAGIC;

/// The length of the file prefix that [`written_by`] needs.
pub const WRITTEN_BY_BYTES: usize = 4 + HEADER_BYTES;

/// Returns the `server_id` in a log file's first event, or `None` if the prefix is too short or not a log.
pub fn written_by(beginning: &[u8]) -> Option<u32> {
    let raw = beginning.strip_prefix(&MAGIC)?.first_chunk()?;
    Header::of(raw).filter(|header| header.kind == EventKind::FORMAT).map(|header| header.server_id)
}

/// The end of a file's preamble, bytes from its start: Format_description and Previous_gtids, or Gtid_list on MariaDB. A part of a log that begins
/// with it can be read as a log of its own.
///
/// `read` gives the header of the event at an offset. `None` when the file does not begin with these two.
pub fn preamble_end(mut read: impl FnMut(u64) -> Option<[u8; 19]>) -> Option<u64> {
    let mut at = FIRST_EVENT;
    for wanted in [&[EventKind::FORMAT][..], &[EventKind::PREVIOUS_GTIDS, EventKind::GTID_LIST]] {
        let raw: [u8; HEADER_BYTES] = read(at)?;
        let header = Header::of(&raw).filter(|header| wanted.contains(&header.kind))?;
        at += u64::from(header.event_bytes).max(HEADER_BYTES as u64);
    }
    Some(at)
}

/// The meaning of an event for a reader that copies transactions into another log file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventRole {
    /// The event describes the file, and a copy needs it in front of its transactions.
    Description,
    /// The event names a position in the log or ends the file. It would be wrong in a copy.
    Position,
    /// Any other event.
    Content,
}

/// Returns the role of the event with this header, and its length in bytes.
pub fn event_role(header: &[u8; HEADER_BYTES]) -> Option<(EventRole, u64)> {
    let header = Header::of(header)?;
    let role = match header.kind {
        EventKind::FORMAT | EventKind::PREVIOUS_GTIDS => EventRole::Description,
        EventKind::ROTATE | EventKind::STOP | EventKind::GTID_LIST | EventKind::CHECKPOINT => {
            EventRole::Position
        }
        _ => EventRole::Content,
    };
    Some((role, u64::from(header.event_bytes).max(HEADER_BYTES as u64)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(kind: u8, bytes: u32) -> [u8; 19] {
        let mut raw = [0; 19];
        raw[4] = kind;
        raw[9..13].copy_from_slice(&bytes.to_le_bytes());
        raw
    }

    #[test]
    fn preamble_ends_after_second_event() {
        let events = [(4, header(15, 122)), (126, header(35, 71))];
        let read = |at| events.iter().find(|(offset, _)| *offset == at).map(|(_, header)| *header);
        assert_eq!(preamble_end(read), Some(197));
    }

    #[test]
    fn other_events_are_no_preamble() {
        assert_eq!(preamble_end(|at| Some(header(if at == 4 { 15 } else { 33 }, 50))), None);
        assert_eq!(preamble_end(|_| None), None);
    }
}
