//! Parses binary logs and relay logs, to find their complete transactions and the offsets where they can be truncated.
//!
//! When mysqld is down, only its files show which transactions it has. This crate reads any input without IO, clock or
//! panics, in bounded memory. [`Scan::feed`] takes bytes and passes each complete transaction to a callback.
//! [`Scan::finish`] returns a [`Summary`].
//!
//! # Torn tails and corruption
//!
//! A killed server leaves a file that ends inside an event or a transaction; after a power cut, the last blocks can be
//! zeros. This is a *torn tail*: [`Summary::end`] gives its offset, and everything before it is valid. A wrong
//! checksum, an inconsistent header or a misplaced event with more data after it is *corruption*. The rest of the file
//! is then unknown, so the result is a [`ScanError`]. The difference matters for votes (V4): a GTID set that lacks a
//! transaction could let a candidate win that lacks it too. Hence:
//!
//! - The file may end inside an event only if that event's header is consistent with the preceding events.
//! - Zeros count as a tear only if they reach the end of the file and cover the event from its start or from a sector
//!   boundary, as unwritten blocks do.
//!
//! With `binlog_checksum=NONE`, only the framing can be checked.
//!
//! # Parsed events
//!
//! The crate supports MySQL 8.0 to 9.7 and MariaDB 10.6 and later. It checks every header, and every checksum according
//! to the current format description (a relay log has its own, followed by the source's). It parses Format_description,
//! Previous_gtids, all Gtid events, Rotate, and the start of Query and XA_prepare, and skips other types. It
//! decompresses nothing; a compressed transaction is one event. [`ChangedTables`] lists the tables that a transaction
//! changes.
//!
//! # MariaDB
//!
//! [`xenon_gtid::mariadb`] maps its GTIDs to sets, where one GTID implies all earlier ones of the same server. A
//! transaction may span relay log files: see [`Scan::resume_transaction`].

mod boundary;
mod bytes;
mod closing_event;
mod columns;
mod end;
mod error;
mod filler;
mod format;
mod frame;
mod gtid_event;
mod header;
mod listing;
mod lookahead;
mod mariadb;
mod missing_tables;
mod preamble;
mod previous_gtids;
mod query;
mod relay;
pub mod rows;
mod scan;
mod statement;
mod table_change;
mod tail;
mod touched;
mod transaction;
pub mod xa;

pub use boundary::Head;
pub use closing_event::{CLOSING_EVENT_BYTES_MAX, ClosedBy, closed_by};
pub use end::{End, Tear, TearKind};
pub use error::{Damage, ScanError};
pub use filler::filler;
pub use header::EventKind;
pub use listing::{ListedEvent, Listing};
pub use mariadb::add_received;
pub use missing_tables::{LaterChanges, MissingTables};
pub use preamble::{EventRole, WRITTEN_BY_BYTES, event_role, preamble_end, written_by};
pub use relay::{has_checksums, relay_preamble};
pub use scan::{Scan, Summary, Unfinished, scan};
pub use statement::{Statement, row_changes};
pub use table_change::TableChange;
pub use tail::Outside;
pub use touched::{ChangedTables, CompressedPayload};
pub use transaction::{Transaction, TransactionKind};

/// The offset of a file's first event, behind the magic bytes.
pub const FIRST_EVENT: u64 = 4;
/// The GTIDs of earlier files are among this many events at the start of a file.
pub const PREAMBLE_EVENTS: usize = 3;

/// The kind of log file, which cannot be detected reliably from its contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogKind {
    /// A binary log: what the server has committed, without gaps.
    Binlog,
    /// A relay log: the events received from a source. A partial transaction may be followed by a complete copy.
    Relay,
}
