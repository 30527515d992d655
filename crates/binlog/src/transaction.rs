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
    /// The transaction ends with `ROLLBACK`. MariaDB logs that after `CREATE TEMPORARY TABLE`, and its replicas do not.
    pub is_rolled_back: bool,
    /// The transaction is one statement that manages accounts, roles or privileges.
    pub is_account_statement: bool,
    /// Some events are compressed (`binlog_transaction_compression`, `log_bin_compress`), so their effect is unknown.
    pub compressed: bool,
    /// The file offset of the first event, or 0 if that is in the previous relay log file.
    pub start: u64,
    /// The file offset after the last event.
    pub end: u64,
    /// The ID of the originating server.
    pub server_id: u32,
    /// The commit time on the originating server, in Unix microseconds; 0 if unknown.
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
    /// An Incident event: the log lacks some changes, and replicas stop here.
    Incident,
}
