//! Requests between agents about their client ports.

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

/// A thread on a member's server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerThread {
    /// The server's host, as replicas reach it.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// The server's connection ID.
    pub thread: u32,
}

/// A client port's question to all agents. An agent that it does not concern refuses it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionQuestion {
    /// Asks for the thread behind a connection ID of the agent's client port.
    Locate(u32),
    /// Asks for the names of the user variables of a thread on the agent's server.
    UserVariables(ServerThread),
}
