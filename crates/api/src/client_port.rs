//! Requests of the leader to the client ports of all members, for a planned switchover.

use serde::{Deserialize, Serialize};
use xenon_election::Term;

/// Identifies the drain of one handover attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainId {
    /// The term of the leader that hands over.
    pub term: Term,
    /// The number of the attempt.
    pub attempt: u64,
}

/// A session at a client port that cannot move to another primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinnedSession {
    /// The connection ID that the client was given.
    pub id: u32,
    /// The account name.
    pub user: String,
    /// The client's address.
    pub client: String,
    /// The reason, for display.
    pub reason: String,
}
