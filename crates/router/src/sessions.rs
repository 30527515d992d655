//! The list of open sessions: which are busy, and which cannot move.

use std::fmt;
use std::net::SocketAddr;

/// Why a session cannot move to another server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PinReason {
    /// It has state that the port cannot copy.
    UnknownState,
}

impl fmt::Display for PinReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("it has session state that cannot be copied")
    }
}

/// A session of the write port that a switchover would close.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PinnedSession {
    /// The connection id that the client knows.
    pub id: u32,
    /// The name with which it logged in.
    pub user: String,
    /// The client's address.
    pub client: SocketAddr,
    /// Why it cannot move.
    pub reason: PinReason,
}

/// What a session publishes about itself.
pub(crate) struct Entry {
    pub(crate) user: String,
    pub(crate) client: SocketAddr,
    pub(crate) busy: bool,
    pub(crate) pin: Option<PinReason>,
}
