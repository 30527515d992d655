//! The wall clock. It can jump, so deadlines and leases must not use it.

/// Returns the Unix time in milliseconds, or 0 if the clock is set before 1970.
pub fn unix_ms() -> u64 {
    let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
