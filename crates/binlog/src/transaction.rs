//! The metadata of a complete transaction.

use xenon_gtid::Gtid;

/// A complete transaction of a binary log or relay log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transaction {
    /// The GTID; `None` if `gtid_mode` was not ON.
    pub gtid: Option<Gtid>,
    /// The kind of transaction.
    pub kind: TransactionKind,
    /// The transaction used two-phase commit, so crash recovery rolls it back if it is prepared but missing from the
    /// log (W1). False for changes to non-transactional tables.
    pub is_two_phase: bool,
    /// The transaction changes no visible rows: it is empty, or a statement such as FLUSH.
    pub changes_nothing: bool,
    /// The transaction is one statement that manages accounts, roles or privileges.
    pub is_account_statement: bool,
    /// Events of it are compressed (`binlog_transaction_compression`, `log_bin_compress`), so what they do was not read.
    pub compressed: bool,
    /// Where its first event begins, bytes from the start of the file; 0 when that is in the relay log file before
    /// ([`Scan::resume_transaction`](crate::Scan::goes_on_from)).
    pub start: u64,
    /// Where its last event ends, bytes from the start of the file.
    pub end: u64,
    /// `server_id` of the server where it was first committed.
    pub server_id: u32,
    /// When it was first committed, microseconds since 1970 by that server's clock; 0 if the log does not say.
    pub original_commit_us: u64,
}

/// The kind of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransactionKind {
    /// A term marker (L3), or what a replica writes for a transaction that its filters leave out: BEGIN and COMMIT with
    /// nothing in between. On MariaDB, which doesn't write these, a marker is a statement that does nothing.
    Empty,
    /// One statement that commits by itself: DDL, accounts, ANALYZE.
    Ddl,
    /// Changes of rows, committed (or, in tables without transactions, rolled back as far as possible). A compressed
    /// `XA PREPARE` shows as this, too.
    Dml,
    /// `XA PREPARE`: the rows are not visible yet.
    XaPrepare,
    /// `XA COMMIT` of a prepared transaction.
    XaCommit,
    /// `XA ROLLBACK`.
    XaRollback,
    /// The server says that its log lacks something: replicas stop there.
    Incident,
}
