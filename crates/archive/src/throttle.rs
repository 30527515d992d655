//! Limits the rate of a blocking reader.

use std::io::{self, Read};
use std::time::{Duration, Instant};

/// A reader may make up for a pause of this length. A longer one, such as an outage of the store, causes no burst.
const BURST: Duration = Duration::from_secs(1);

pub(crate) struct Throttled<R> {
    reader: R,
    bytes_per_s: u64,
    /// The time at which the bytes that have been read are paid for.
    due: Instant,
}

impl<R> Throttled<R> {
    /// A rate of 0 means no limit.
    pub(crate) fn new(reader: R, mib_per_s: u32) -> Self {
        Self { reader, bytes_per_s: u64::from(mib_per_s) << 20, due: Instant::now() }
    }
}

impl<R: Read> Read for Throttled<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        if let Some(nanos) = (count as u64 * 1_000_000_000).checked_div(self.bytes_per_s) {
            let now = Instant::now();
            self.due = self.due.max(now.checked_sub(BURST).unwrap_or(now)) + Duration::from_nanos(nanos);
            std::thread::sleep(self.due.saturating_duration_since(now));
        }
        Ok(count)
    }
}
