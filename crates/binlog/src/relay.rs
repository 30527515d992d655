//! Builds the events that join parts of several binary logs into one relay log.

use crate::frame::CHECKSUM_BYTES;
use crate::header::{EventKind, HEADER_BYTES, Header};
use crate::xa::format_description;
use crate::{FIRST_EVENT, format};

/// Marks an event that is not in the source's log.
const FLAG_ARTIFICIAL: u16 = 0x20;

/// Returns whether the events of a log file end in a checksum, given the file's first bytes.
#[must_use]
pub fn has_checksums(preamble: &[u8]) -> Option<bool> {
    let event = format_description(preamble)?;
    let body = event.get(HEADER_BYTES..event.len().checked_sub(CHECKSUM_BYTES as usize)?)?;
    Some(format::read(body)?.checksummed)
}

/// Returns the events that must precede the transactions of a binary log in a relay log. Returns `None` if the
/// preamble is malformed. The last event is a Rotate, because parallel appliers need the name of a source log.
#[must_use]
pub fn relay_preamble(preamble: &[u8]) -> Option<Vec<u8>> {
    let description = format_description(preamble)?;
    let server_id = Header::of(description.first_chunk()?)?.server_id;
    let checksummed = has_checksums(preamble)?;
    let body = [&FIRST_EVENT.to_le_bytes(), "xenon-replay.000001".as_bytes()].concat();
    let length =
        u32::try_from(HEADER_BYTES + body.len()).ok()? + if checksummed { CHECKSUM_BYTES } else { 0 };
    let (timestamp, end_position) = ([0; 4], [0; 4]);
    let mut rotate = [
        &timestamp[..],
        &[EventKind::ROTATE.0],
        &server_id.to_le_bytes(),
        &length.to_le_bytes(),
        &end_position,
        &FLAG_ARTIFICIAL.to_le_bytes(),
        &body,
    ]
    .concat();
    if checksummed {
        rotate.extend(crc32fast::hash(&rotate).to_le_bytes());
    }
    Some([preamble, &rotate].concat())
}
