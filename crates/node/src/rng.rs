//! The node's seeded random number generator, which gives the same sequence on every machine.

use std::ops::Range;
use xenon_gtid::Uuid;

/// SplitMix64 (Steele, Lea, Flood 2014): small, and good enough for timeouts and names.
#[derive(Debug, Clone)]
pub(crate) struct Rng(u64);

impl Rng {
    pub(crate) fn new(seed: u64) -> Rng {
        Rng(seed)
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number out of `range`.
    pub(crate) fn between(&mut self, range: Range<f64>) -> f64 {
        let share = (self.next() >> 11) as f64 / (1_u64 << 53) as f64;
        range.start + share * (range.end - range.start)
    }

    /// Returns a random `server_id` above the range that operators usually choose from.
    pub(crate) fn server_id(&mut self) -> u32 {
        const GENERATED_ID_MIN: u32 = 1 << 24;
        GENERATED_ID_MIN + (self.next() >> 33) as u32
    }

    pub(crate) fn uuid(&mut self) -> Uuid {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&self.next().to_be_bytes());
        bytes[8..].copy_from_slice(&self.next().to_be_bytes());
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        Uuid::from_bytes(bytes)
    }
}
