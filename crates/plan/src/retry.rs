//! The retry policy of rebuilds, restores, scheduled backups and drills.

use std::time::Duration;

/// The pause after each consecutive failure, in seconds. The last one repeats.
const PAUSES_S: [u64; 6] = [5, 20, 60, 300, 900, PAUSE_MAX.as_secs()];

/// The longest pause between two attempts.
pub const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// Returns the pause after this many consecutive failures.
pub fn pause_after(failures: u32) -> Duration {
    let Some(index) = failures.checked_sub(1) else { return Duration::ZERO };
    PAUSES_S.get(index as usize).map_or(PAUSE_MAX, |seconds| Duration::from_secs(*seconds))
}

/// A failed attempt.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// Another attempt may succeed.
    #[error("{0}")]
    Temporary(String),
    /// Every attempt will fail until an operator has removed the cause.
    #[error("{0}")]
    Permanent(String),
}

impl Failure {
    /// Returns whether another attempt may succeed.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::Temporary(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_an_hour() {
        let pauses = [0, 1, 2, 5, 6, 7, u32::MAX].map(|failures| pause_after(failures).as_secs());
        assert_eq!(pauses, [0, 5, 20, 900, 3600, 3600, 3600]);
    }
}
