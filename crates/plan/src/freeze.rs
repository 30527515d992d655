//! V2, V3, V5: the precondition for freezing a server, which fixes its position for an election.

use crate::health::Verdict;
use crate::role::{Process, Seen};

/// Checks that the local server can be made to stop receiving and acknowledging transactions.
///
/// A freeze always sets `super_read_only=1` (V5; half a millisecond if already set), stops the receiver, confirms that,
/// and reads the position. No step may be skipped for a server that was *observed* read-only, because it may have been
/// opened since.
pub fn freezable(seen: &Seen) -> Result<(), String> {
    if seen.process != Process::Running {
        return Err("mysqld does not run".to_owned());
    }
    match seen.health {
        Verdict::Hung => Err("mysqld hangs".to_owned()),
        _ => Ok(()),
    }
}
