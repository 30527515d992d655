//! The stream format: each frame is a kind (1 byte), a length (4 bytes, big-endian) and a payload.

use super::WHAT;
use crate::CopyError;

/// The largest statement that a server accepts.
const PAYLOAD_MAX: usize = 1 << 30;
const HEADER_BYTES: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The quoted name of the object that the following frames belong to.
    Name = 1,
    /// Statements to run.
    Sql = 2,
    /// The definition of a system table. If the new server has the table already, the table is emptied instead.
    SystemTable = 3,
    /// The session settings for the next `Program` or `View`.
    Settings = 4,
    /// The definition of a routine, trigger or event.
    Program = 5,
    /// The definition of a view, which may depend on later views.
    View = 6,
    /// A `TableCheck` as JSON.
    Check = 7,
    /// The last frame.
    End = 8,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) kind: Kind,
    pub(super) payload: Vec<u8>,
}

impl Frame {
    pub(super) fn new(kind: Kind, payload: impl Into<Vec<u8>>) -> Self {
        Self { kind, payload: payload.into() }
    }

    pub(super) fn header(&self) -> Result<[u8; HEADER_BYTES], CopyError> {
        let length = u32::try_from(self.payload.len()).ok().filter(|length| *length as usize <= PAYLOAD_MAX);
        let length =
            length.ok_or_else(|| CopyError::impossible(WHAT, "a row takes more than 1 GiB as SQL text"))?;
        let [a, b, c, d] = length.to_be_bytes();
        Ok([self.kind as u8, a, b, c, d])
    }

    /// Removes the first frame from `buffer`, if it has arrived completely.
    pub(super) fn take(buffer: &mut Vec<u8>) -> Result<Option<Self>, CopyError> {
        use Kind::{Check, End, Name, Program, Settings, Sql, SystemTable, View};
        let Some((&[code, length @ ..], rest)) = buffer.split_first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(length) as usize;
        let kinds = [Name, Sql, SystemTable, Settings, Program, View, Check, End];
        let kind = kinds
            .into_iter()
            .find(|kind| *kind as u8 == code && length <= PAYLOAD_MAX)
            .ok_or_else(malformed)?;
        let Some(payload) = rest.get(..length) else { return Ok(None) };
        let frame = Self::new(kind, payload);
        buffer.drain(..HEADER_BYTES + length);
        Ok(Some(frame))
    }
}

pub(super) fn malformed() -> CopyError {
    CopyError::impossible(
        WHAT,
        "the donor's stream is invalid; install the same version of xenon on both hosts",
    )
}
