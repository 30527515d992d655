//! Detects a closing Stop or Rotate event from the last bytes of a binary log.

use crate::header::{EventKind, HEADER_BYTES, Header};

/// The maximum size of a closing event: header, position, a file name of 511 bytes and checksum.
pub const CLOSING_EVENT_BYTES_MAX: usize = HEADER_BYTES + 8 + 511 + 4;

/// The event that closed a binary log file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClosedBy {
    /// A Stop event: the server shut down cleanly.
    Shutdown,
    /// A Rotate event: the server continued in the next file.
    NextFile,
    /// No closing event: the server was killed or still has the file open.
    Nothing,
}

/// Identifies the closing event. `end` holds at least the last [`CLOSING_EVENT_BYTES_MAX`] of the file, or all of it.
pub fn closed_by(end: &[u8], file_bytes: u64) -> ClosedBy {
    let is_last = |header: &Header, length: usize| {
        // The header's length and end position must both match the end of the file.
        usize::try_from(header.event_bytes) == Ok(length)
            && u64::from(header.end_position) == file_bytes & 0xffff_ffff
    };
    let kind = |(at, raw): (usize, &[u8])| {
        let header = Header::of(raw.try_into().ok()?)?;
        is_last(&header, end.len() - at).then_some(header.kind)
    };
    let closing = end.windows(HEADER_BYTES).enumerate().filter_map(kind).filter_map(|kind| match kind {
        EventKind::STOP => Some(ClosedBy::Shutdown),
        EventKind::ROTATE => Some(ClosedBy::NextFile),
        _ => None,
    });
    closing.fold(ClosedBy::Nothing, |_, found| found)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds an event with a zero checksum.
    fn event(kind: u8, body: &[u8], begins_at: u32) -> Vec<u8> {
        let length = u32::try_from(HEADER_BYTES + body.len() + 4).expect("short");
        let mut bytes = vec![0; 4];
        bytes.push(kind);
        bytes.extend(7_u32.to_le_bytes());
        bytes.extend(length.to_le_bytes());
        bytes.extend((begins_at + length).to_le_bytes());
        bytes.extend([0; 2]);
        bytes.extend(body);
        bytes.extend([0; 4]);
        bytes
    }

    #[test]
    fn detects_closing_event() {
        let commit = event(16, &[1; 8], 100);
        let end = |last: Vec<u8>| [commit.clone(), last].concat();
        let at = 100 + u32::try_from(commit.len()).expect("short");
        for (bytes, expected) in [
            (end(event(3, &[], at)), ClosedBy::Shutdown),
            (end(event(4, b"\x04\0\0\0\0\0\0\0binlog.000002", at)), ClosedBy::NextFile),
            (end(Vec::new()), ClosedBy::Nothing),
            (end(event(3, &[], at)[..20].to_vec()), ClosedBy::Nothing),
            (Vec::new(), ClosedBy::Nothing),
        ] {
            assert_eq!(closed_by(&bytes, 100 + bytes.len() as u64), expected);
        }
    }
}
