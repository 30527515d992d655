//! A keyed 64-bit digest of everything that a client can see in a reply.

use super::recording::REPLY_BYTES_MAX;
use crate::reply::OkPacket;
use std::hash::{BuildHasher, DefaultHasher, Hasher, RandomState};

pub(crate) struct Digest {
    hasher: DefaultHasher,
    bytes: usize,
}

impl Digest {
    pub(super) fn new(key: &RandomState) -> Digest {
        Digest { hasher: key.build_hasher(), bytes: 0 }
    }

    /// Takes a part of a packet with its header. The division into parts does not matter.
    pub(crate) fn add(&mut self, part: &[u8]) {
        self.bytes = self.bytes.saturating_add(part.len());
        if self.bytes <= REPLY_BYTES_MAX {
            self.hasher.write(part);
        }
    }

    /// Takes a status packet, without its flags and tracker entries. Those describe the server and its plans.
    pub(crate) fn add_status(&mut self, ok: &OkPacket<'_>) {
        self.add(ok.counts());
        self.add(&ok.warnings.to_le_bytes());
        self.add(ok.message);
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns `None` if the reply was too long.
    pub(crate) fn finish(&self) -> Option<u64> {
        (self.bytes <= REPLY_BYTES_MAX).then(|| self.hasher.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn covers_what_the_client_sees() {
        let key = RandomState::new();
        let of = |parts: &[&[u8]], status: &[u8]| {
            let mut digest = Digest::new(&key);
            parts.iter().for_each(|part| digest.add(part));
            digest.add_status(&OkPacket::parse(status).unwrap());
            digest.finish()
        };
        let ok = [0, 1, 5, 3, 0, 0, 0];
        let first = of(&[b"some rows of a result"], &ok);
        assert_eq!(first, of(&[b"some r", b"ows of a res", b"ult"], &ok));
        assert_eq!(first, of(&[b"some rows of a result"], &[0, 1, 5, 0x23, 0x40, 0, 0, 0, 2, 2, 0]));
        assert_ne!(first, of(&[b"some rows of a resulT"], &ok));
        for other in [
            &[0, 2, 5, 3, 0, 0, 0][..],
            &[0, 1, 6, 3, 0, 0, 0],
            &[0, 1, 5, 3, 0, 1, 0],
            &[0, 1, 5, 3, 0, 0, 0, 1, 9],
        ] {
            assert_ne!(first, of(&[b"some rows of a result"], other), "{other:?}");
        }
        assert_eq!(of(&[&vec![0; REPLY_BYTES_MAX]], &ok), None);
    }
}
