//! L8: the lease under which the write port uses a primary.

use crate::routes::Target;
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// The promise that no primary of a later term accepts writes before a deadline. The default lease has expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Lease {
    /// The term of the primary.
    pub term: u64,
    /// The deadline, as a reading of [`lease_clock`].
    pub until: Duration,
}

impl Lease {
    /// Returns whether the deadline is still ahead.
    pub fn is_valid(&self) -> bool {
        lease_clock() < self.until
    }

    pub(crate) fn covers(&self, target: &Target) -> bool {
        target.term >= self.term && self.is_valid()
    }
}

/// Returns the time since the host's boot. Unlike `Instant`, this clock counts while the host is suspended.
pub fn lease_clock() -> Duration {
    // The kernel never reports a negative time. If it did, every lease would count as expired.
    Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or(Duration::MAX)
}
