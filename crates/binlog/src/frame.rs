//! Assembles events from chunks of any size: the header, the needed part of the body, and the checksum.

use crate::header::{HEADER_BYTES, Header};

/// The size of a CRC32.
pub(crate) const CHECKSUM_BYTES: u32 = 4;

/// A header that is being collected.
#[derive(Debug, Default)]
pub(crate) struct HeaderBytes {
    raw: [u8; HEADER_BYTES],
    filled: usize,
}

impl HeaderBytes {
    /// Consumes missing bytes from the front of `bytes`. Returns the header once it is complete.
    pub(crate) fn fill(&mut self, bytes: &mut &[u8]) -> Option<[u8; HEADER_BYTES]> {
        let missing = self.raw.get_mut(self.filled..).unwrap_or_default();
        let (taken, rest) = bytes.split_at(missing.len().min(bytes.len()));
        if let Some(place) = missing.get_mut(..taken.len()) {
            place.copy_from_slice(taken);
        }
        self.filled += taken.len();
        *bytes = rest;
        (self.filled == HEADER_BYTES).then_some(self.raw)
    }

    pub(crate) fn filled(&self) -> usize {
        self.filled
    }
}

/// An event whose header is known and whose rest is being read.
#[derive(Debug)]
pub(crate) struct Frame {
    pub(crate) header: Header,
    /// The event's offset in the file.
    pub(crate) start: u64,
    /// The bytes of body and checksum that are still to come.
    missing_bytes: u32,
    checksummed: bool,
    crc: crc32fast::Hasher,
    /// The prefix of the body that the parser needs.
    pub(crate) buffered: Vec<u8>,
    buffered_max: usize,
    checksum: [u8; 4],
    checksum_filled: usize,
    pub(crate) trailing_zeros: u64,
}

impl Frame {
    /// `raw` is the header as it was checksummed; `buffered_max` bytes of the body are kept. The length in the header must
    /// have been checked: at least that of a header, with the checksum if there is one.
    pub(crate) fn new(
        header: Header,
        raw: &[u8; HEADER_BYTES],
        start: u64,
        checksummed: bool,
        buffered_max: usize,
    ) -> Self {
        let mut crc = crc32fast::Hasher::new();
        if checksummed {
            crc.update(raw);
        }
        Self {
            header,
            start,
            missing_bytes: header.event_bytes.saturating_sub(HEADER_BYTES as u32),
            checksummed,
            crc,
            buffered: Vec::new(),
            buffered_max,
            checksum: [0; 4],
            checksum_filled: 0,
            trailing_zeros: trailing_zeros(raw),
        }
    }

    /// Returns the event's end offset in the file.
    pub(crate) fn end(&self) -> u64 {
        self.start + u64::from(self.header.event_bytes)
    }

    /// Consumes the event's bytes from the input. Returns whether the event is complete.
    pub(crate) fn fill(&mut self, bytes: &mut &[u8]) -> bool {
        let checksum_bytes = if self.checksummed { CHECKSUM_BYTES } else { 0 };
        let body = take(bytes, self.missing_bytes.saturating_sub(checksum_bytes), &mut self.missing_bytes);
        if self.checksummed {
            self.crc.update(body);
        }
        let wanted = self.buffered_max.saturating_sub(self.buffered.len()).min(body.len());
        self.buffered.extend_from_slice(body.get(..wanted).unwrap_or_default());
        self.count_zeros(body);
        if self.missing_bytes <= checksum_bytes {
            let rest = take(bytes, self.missing_bytes, &mut self.missing_bytes);
            self.count_zeros(rest);
            for byte in rest {
                if let Some(place) = self.checksum.get_mut(self.checksum_filled) {
                    *place = *byte;
                }
                self.checksum_filled += 1;
            }
        }
        self.missing_bytes == 0
    }

    /// Whether the checksum matches. The frame must be complete.
    pub(crate) fn is_intact(&self) -> bool {
        !self.checksummed || self.crc.clone().finalize() == u32::from_le_bytes(self.checksum)
    }

    fn count_zeros(&mut self, bytes: &[u8]) {
        self.trailing_zeros = match bytes.iter().rposition(|byte| *byte != 0) {
            Some(last) => (bytes.len() - last - 1) as u64,
            None => self.trailing_zeros + bytes.len() as u64,
        };
    }
}

pub(crate) fn trailing_zeros(bytes: &[u8]) -> u64 {
    bytes.iter().rev().take_while(|byte| **byte == 0).count() as u64
}

/// Takes up to `most` bytes from the front and counts them off `missing`.
fn take<'a>(bytes: &mut &'a [u8], most: u32, missing: &mut u32) -> &'a [u8] {
    let count = bytes.len().min(usize::try_from(most).unwrap_or(usize::MAX));
    let (taken, rest) = bytes.split_at(count);
    *bytes = rest;
    *missing = missing.saturating_sub(u32::try_from(count).unwrap_or(u32::MAX));
    taken
}
