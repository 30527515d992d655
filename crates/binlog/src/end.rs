//! The possible states of a log file's tail: closed, complete or torn.

use xenon_gtid::Gtid;

/// How a file ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// With a Rotate or Stop event: the server has closed it, and writes nothing more there.
    Closed,
    /// Behind a complete transaction (or before any), as a file does that is in use or whose server was killed.
    Whole,
    /// Inside an event or a transaction.
    Torn(Tear),
}

/// A torn tail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tear {
    /// The offset of the incomplete event, or the file's length if only the transaction is incomplete.
    pub at: u64,
    /// The kind of truncation.
    pub kind: TearKind,
    /// The transaction that had begun and is not complete, if it is known and has a GTID.
    pub incomplete: Option<Gtid>,
}

/// The kind of truncation at the end of a torn file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TearKind {
    /// The file ends inside an event.
    Event,
    /// The file ends in zeros, where an event should be or the rest of one.
    Zeros,
    /// The last transaction has no end.
    Transaction,
}
