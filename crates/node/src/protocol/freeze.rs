//! The steps that freeze a server for a vote, so that its GTID position no longer changes (V2, V3, V5).

use crate::OperationOutcome;
use std::time::Duration;
use xenon_gtid::Uuid;

/// A request to make the server accept and acknowledge nothing more, and then to read its position.
#[derive(Debug, Clone, Copy)]
pub struct Freeze {
    /// The remainder of D1's timeout for closing writes.
    pub drain: Duration,
    /// A receiver that is connected to this server keeps running (V3).
    pub spare: Option<Uuid>,
    /// The server may still act as the primary.
    pub is_primary: bool,
}

/// One statement of a freeze.
#[derive(Debug, Clone, Copy)]
pub enum FreezeStep {
    /// Disconnects the clients.
    GoOffline,
    /// Sets `super_read_only`, which waits for running commits.
    CloseWrites,
    /// Stops the receiver, and then reads the position.
    StopReceiver,
}

/// The reason why a step of a freeze failed.
#[derive(Debug, Clone)]
pub enum FreezeError {
    /// Commits did not finish within [`Freeze::drain`].
    NotDrained,
    /// The server did not answer in time.
    Timeout(String),
    /// Any other error.
    Failed(String),
}

impl Freeze {
    /// Returns the steps in order. Writes are always closed: the last observation may predate an opening.
    pub fn steps(&self) -> &'static [FreezeStep] {
        use FreezeStep::{CloseWrites, GoOffline, StopReceiver};
        if self.is_primary { &[GoOffline, CloseWrites, StopReceiver] } else { &[CloseWrites, StopReceiver] }
    }

    /// Returns the outcome of a freeze that ended with `error`.
    pub fn failed(&self, error: FreezeError) -> OperationOutcome {
        let (why, drain_timed_out) = match error {
            FreezeError::NotDrained => ("its commits do not drain".to_owned(), true),
            // D3: an abandoned commit, such as an unacknowledged marker, blocks every later statement of the agent.
            FreezeError::Timeout(why) => (why, self.is_primary),
            FreezeError::Failed(why) => (why, false),
        };
        OperationOutcome::Frozen { result: Err(why.into()), drain_timed_out }
    }
}
