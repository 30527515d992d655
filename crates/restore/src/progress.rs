//! The progress of a restore.

/// The phases of a restore, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Phase {
    /// The backup is downloaded and verified.
    #[default]
    Download,
    /// A server starts on the backup.
    Start,
    /// The server applies the archived transactions.
    Replay,
}

/// The current phase, and its progress in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Progress {
    /// The current phase.
    pub phase: Phase,
    /// The bytes that are done.
    pub done: u64,
    /// The bytes of the whole phase.
    pub total: u64,
}
