//! The possible states of a log file's tail: closed, complete or torn.

use xenon_gtid::Gtid;

/// The state of a log file's tail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// The server closed the file with a Rotate or Stop event.
    Closed,
    /// The file ends between transactions without a closing event: it is in use, or its server was killed.
    Whole,
    /// The file ends inside an event or a transaction.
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
    /// Zeros replace all or part of the last event.
    Zeros,
    /// The last transaction has no end.
    Transaction,
}
