//! Requests between agents about their client ports.

use crate::CommitQuestion;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use xenon_election::Term;

/// Identifies the drain of one handover attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainId {
    /// The term of the leader that hands over.
    pub term: Term,
    /// The number of the attempt.
    pub attempt: u64,
}

/// The clients whose held statements run during one round of a drain, because their open work may be waiting for them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainPass {
    /// The client hosts.
    pub hosts: Vec<IpAddr>,
    /// There is enough time left for statements that begin a transaction or take a lock.
    pub may_begin: bool,
}

/// A client host that may hold a lock on the primary of a term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LockUser {
    /// The client's address.
    pub host: IpAddr,
    /// The primary's term.
    pub term: Term,
}

/// The named locks and table locks at one client port. The other ports close the sessions that depend on a lost lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockReport {
    /// Identifies the port until its agent restarts.
    pub port: u64,
    /// Grows with every change.
    pub version: u64,
    /// The hosts that hold a lock, or have held one a moment ago.
    pub users: Vec<LockUser>,
    /// The hosts that have recently lost a lock, each with the first version that reported it.
    pub lost: Vec<(LockUser, u64)>,
}

/// The threads of one client port on the primary. The primary's agent ends them when the reports stop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadReport {
    /// Identifies the port until its agent restarts.
    pub port: u64,
    /// The primary's host, as replicas reach it, and its port.
    pub server: (String, u16),
    /// The server's connection IDs.
    pub threads: Vec<u32>,
    /// The list replaces the earlier ones instead of adding to them.
    pub is_complete: bool,
}

/// The number of sessions that a client port has closed for one reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedSessions {
    /// The reason's name, as in the metric.
    pub reason: String,
    /// The reason, for display.
    pub description: String,
    /// The number of sessions.
    pub count: u64,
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

/// A message about the sessions of client ports. An agent that it does not concern refuses it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionQuestion {
    /// Asks for the thread behind a connection ID of the agent's client port.
    Locate(u32),
    /// Asks for the names of the user variables of a thread on the agent's server.
    UserVariables(ServerThread),
    /// Reports the locks at another agent's port.
    Locks(LockReport),
    /// Reports the threads of another agent's port on the agent's server.
    Threads(ThreadReport),
    /// Asks for the sessions that the agent's port has closed when the primary of this term was replaced.
    Closed(Term),
    /// L9: asks the leader for the outcome of a commit.
    Commit {
        /// The host and port of the leader's server, as far as the port knows.
        server: (String, u16),
        /// The commit.
        commit: CommitQuestion,
    },
    /// Asks the agent of the server with this host and port what a statement must avoid to be sent again.
    Hazards(String, u16),
    /// Asks what has become of the port's transactions on the last primary before this term.
    Transactions(Term),
    /// D6: asks the leader of this term for the age of the newest position that a majority has.
    ReplicationAge(Term),
}
