//! Predicts the length of a stream, which differs from the size of the tables' files.

use super::catalog::Table;

/// The pages of smaller tables are mostly empty, so they say nothing about large ones.
const SAMPLE_BYTES_MIN: u64 = 8 << 20;

/// The sizes that the server's statistics give for a table.
#[derive(Debug, Clone, Copy, Default)]
struct Estimate {
    bytes: u64,
    rows: u64,
}

#[derive(Debug, Default)]
pub(super) struct Forecast {
    /// The stored bytes of the tables that have not begun.
    unread_bytes: u64,
    current: Estimate,
    /// The length of the stream when the current table began.
    began_at: u64,
    /// The stored and the streamed bytes of the large tables that are finished.
    sampled: (u64, u64),
}

impl Forecast {
    pub(super) fn new(stored_bytes: u64) -> Self {
        Self { unread_bytes: stored_bytes, ..Self::default() }
    }

    /// Notes that a table begins when the stream has `written` bytes, and returns the expected length.
    pub(super) fn begin(&mut self, table: &Table, written: u64) -> u64 {
        self.next(Estimate { bytes: table.bytes, rows: table.rows }, written)
    }

    fn next(&mut self, table: Estimate, written: u64) -> u64 {
        self.sampled = self.samples_with(written - self.began_at);
        let expected = written + scale(self.unread_bytes, self.sampled);
        self.unread_bytes = self.unread_bytes.saturating_sub(table.bytes);
        self.current = table;
        self.began_at = written;
        expected
    }

    /// Returns the expected length after `rows` of the current table, unless it has more than the statistics said.
    pub(super) fn after(&self, rows: u64, written: u64) -> Option<u64> {
        if rows > self.current.rows {
            return None;
        }
        let table_bytes = scale(self.current.rows, (rows, written - self.began_at));
        Some(self.began_at + table_bytes + scale(self.unread_bytes, self.samples_with(table_bytes)))
    }

    fn samples_with(&self, streamed_bytes: u64) -> (u64, u64) {
        if self.current.bytes < SAMPLE_BYTES_MIN {
            return self.sampled;
        }
        (self.sampled.0 + self.current.bytes, self.sampled.1 + streamed_bytes)
    }
}

/// Multiplies by `to / from`, or by one if nothing has been measured.
fn scale(amount: u64, (from, to): (u64, u64)) -> u64 {
    let scaled = (u128::from(amount) * u128::from(to)).checked_div(u128::from(from));
    scaled.map_or(amount, |scaled| u64::try_from(scaled).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rows_correct_the_estimate_of_all_tables() {
        const MIB: u64 = 1 << 20;
        let mut forecast = Forecast::new(301 * MIB);
        assert_eq!(forecast.next(Estimate { bytes: MIB, rows: 1 }, 0), 301 * MIB);
        assert_eq!(forecast.next(Estimate { bytes: 100 * MIB, rows: 1_000 }, 0), 300 * MIB);
        // The rows take half as much as their pages.
        assert_eq!(forecast.after(100, 5 * MIB), Some(150 * MIB));
        assert_eq!(forecast.after(1_200, 60 * MIB), None);
        assert_eq!(forecast.next(Estimate { bytes: 200 * MIB, rows: 10 }, 60 * MIB), 180 * MIB);
    }
}
