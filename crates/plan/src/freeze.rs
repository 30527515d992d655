//! V2, V3, V5: the precondition for freezing a server, which fixes its position for an election.

use crate::health::Verdict;
use crate::role::{Process, Seen};

/// The reason why a server's position cannot be fixed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotFreezable {
    /// There is no process.
    #[error("mysqld does not run")]
    Down,
    /// The process does not answer.
    #[error("mysqld hangs")]
    Hung,
    /// A rewind is changing the logs.
    #[error("the tail of its binlog is being cut off")]
    Truncating,
}

/// Checks that the local server can be made to stop receiving and acknowledging transactions.
///
/// A freeze always sets `super_read_only=1` (V5; half a millisecond if already set), stops the receiver, confirms that,
/// and reads the position. No step may be skipped for a server that was *observed* read-only, because it may have been
/// opened since.
pub fn freezable(seen: &Seen) -> Result<(), NotFreezable> {
    if seen.process != Process::Running {
        return Err(NotFreezable::Down);
    }
    match seen.health {
        Verdict::Hung => Err(NotFreezable::Hung),
        _ => Ok(()),
    }
}
