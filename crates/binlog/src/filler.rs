//! Builds the events that overwrite a removed MariaDB transaction, so that every offset in its file stays valid.

use crate::header::{EventKind, HEADER_BYTES, Header};

/// The length of a checkpoint's file name, and of a checksum.
const FIELD_BYTES: usize = 4;

/// Returns an event without effect that is as long as the one with this header at `offset`, or `None` if that is too
/// short. It is a checkpoint with an empty name: every reader expects checkpoints between transactions, and crash recovery
/// reads only those of the last file.
#[must_use]
pub fn filler(header: &[u8; HEADER_BYTES], offset: u64, has_checksum: bool) -> Option<Vec<u8>> {
    let Header { written_s, server_id, event_bytes, .. } = Header::of(header)?;
    let checksum_bytes = if has_checksum { FIELD_BYTES } else { 0 };
    let checked_bytes = usize::try_from(event_bytes).ok()?.checked_sub(checksum_bytes)?;
    if checked_bytes < HEADER_BYTES + FIELD_BYTES {
        return None;
    }
    let end = (offset + u64::from(event_bytes)).to_le_bytes();
    let mut event = written_s.to_le_bytes().to_vec();
    event.push(EventKind::CHECKPOINT.0);
    event.extend(server_id.to_le_bytes());
    event.extend(event_bytes.to_le_bytes());
    event.extend(end.first_chunk::<FIELD_BYTES>()?);
    event.resize(checked_bytes, 0);
    if has_checksum {
        event.extend(crc32fast::hash(&event).to_le_bytes());
    }
    Some(event)
}
