//! A state machine that finds transaction boundaries in a sequence of events.

use xenon_gtid::Gtid;

use crate::gtid_event::GtidEvent;
use crate::header::{EventKind, Header};
use crate::mariadb;
use crate::query::Query;
use crate::transaction::{Transaction, TransactionKind};
use crate::{Damage, LogKind};

/// The role of an event in its transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EventClass {
    /// A transaction begins.
    Gtid(GtidEvent),
    Query(Query),
    /// The engine's commit.
    Xid,
    /// `XA PREPARE`, or with `one_phase`, `XA COMMIT … ONE PHASE`.
    XaPrepare {
        one_phase: bool,
    },
    /// A whole transaction in one compressed event.
    Payload,
    /// An event that sets values for the next statement, such as Intvar.
    BeforeStatement,
    /// Part of a transaction that has begun.
    Part,
    Incident,
    /// An event that describes the file and belongs to no transaction.
    FileMetadata,
    /// An event that is skipped wherever it occurs.
    Skipped,
}

/// A classified event with its offset.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Event {
    pub(crate) header: Header,
    pub(crate) start: u64,
    pub(crate) class: EventClass,
}

/// Follows the events of one file.
#[derive(Debug)]
pub(crate) struct Boundary {
    log: LogKind,
    open: Option<OpenTransaction>,
    pub(crate) head: Head,
}

/// The start of a file's transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Head {
    /// The file starts inside a transaction whose beginning was not read.
    pub is_partial: bool,
    /// The first transaction that begins in the file, complete or not.
    pub first: Option<Gtid>,
}

/// A transaction that has begun and not ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OpenTransaction {
    gtid: GtidEvent,
    pub(crate) start: u64,
    server_id: u32,
    /// The total size of its events so far.
    seen_bytes: u64,
    /// End of its last event in the source's file, lower 32 bits.
    end_position: u32,
    /// BEGIN or XA START was read.
    begun: bool,
    /// At least one event has followed BEGIN.
    has_content: bool,
    /// An event so far may have changed rows.
    has_changes: bool,
    /// At least one event is compressed.
    compressed: bool,
}

impl OpenTransaction {
    pub(crate) fn gtid(&self) -> Option<Gtid> {
        self.gtid.gtid
    }

    /// Whether an event with this header directly follows the transaction's last event in the source's log.
    pub(crate) fn is_continued_by(&self, header: &Header, mariadb: bool) -> bool {
        let seen_bytes = self.seen_bytes + u64::from(header.event_bytes);
        let source_bytes = header.end_position.wrapping_sub(self.end_position);
        // MariaDB leaves out positions within a transaction, and its receivers unpack what the source has compressed.
        let fits = source_bytes == header.event_bytes
            || mariadb
                && (header.end_position == 0 || self.end_position == 0 || source_bytes < header.event_bytes);
        fits && (self.gtid.transaction_bytes == 0 || seen_bytes <= self.gtid.transaction_bytes)
    }
}

impl Boundary {
    pub(crate) fn new(log: LogKind) -> Self {
        Self { log, open: None, head: Head::default() }
    }

    /// Resumes a transaction that began in the previous file.
    pub(crate) fn resume(&mut self, open: OpenTransaction) {
        self.open = Some(OpenTransaction { start: 0, ..open });
    }

    /// The transaction that has begun and not ended.
    pub(crate) fn open(&self) -> Option<&OpenTransaction> {
        self.open.as_ref()
    }

    /// Processes the next event, and returns the transaction that it completes.
    pub(crate) fn step(&mut self, event: &Event) -> Result<Option<Transaction>, Damage> {
        if let EventClass::Gtid(gtid) = event.class {
            self.begin(event, gtid)?;
            self.head.first = self.head.first.or(gtid.gtid);
            return Ok(None);
        }
        if matches!(event.class, EventClass::FileMetadata | EventClass::Skipped) {
            return self.skip_event(event).map(|()| None);
        }
        let out_of_place = Err(Damage::OutOfPlace { kind: event.header.kind });
        let Some(mut open) = self.open else { return out_of_place };
        open.seen_bytes += u64::from(event.header.event_bytes);
        open.end_position = event.header.end_position;
        open.compressed |= event.class == EventClass::Payload || mariadb::is_compressed(event.header.kind);

        let ended = match (open.begun, event.class) {
            (false, EventClass::Query(Query::Begin | Query::XaStart)) => {
                open.begun = true;
                None
            }
            (false, EventClass::Query(Query::XaCommit)) => Some(TransactionKind::XaCommit),
            (_, EventClass::Query(Query::XaRollback)) => Some(TransactionKind::XaRollback),
            (false, EventClass::Query(Query::Marker)) => Some(TransactionKind::Empty),
            (false, EventClass::Query(Query::Statement { .. })) => Some(TransactionKind::Ddl),
            (false, EventClass::Payload) => Some(TransactionKind::Dml),
            (true, EventClass::Query(Query::Commit | Query::Rollback)) if !open.has_content => {
                Some(TransactionKind::Empty)
            }
            (true, EventClass::Query(Query::Commit | Query::Rollback) | EventClass::Xid) => {
                Some(TransactionKind::Dml)
            }
            (true, EventClass::XaPrepare { one_phase: true }) => Some(TransactionKind::Dml),
            (true, EventClass::XaPrepare { one_phase: false }) => Some(TransactionKind::XaPrepare),
            (true, EventClass::Query(Query::Statement { changes_nothing, .. })) => {
                open.has_content = true;
                open.has_changes |= !changes_nothing;
                None
            }
            (true, EventClass::Part | EventClass::BeforeStatement) => {
                open.has_content = true;
                open.has_changes |= event.class == EventClass::Part;
                None
            }
            (false, EventClass::BeforeStatement) => None,
            (_, EventClass::Incident) => Some(TransactionKind::Incident),
            _ => return out_of_place,
        };
        match ended {
            None => {
                self.open = Some(open);
                Ok(None)
            }
            Some(kind) => self.end(event, open, kind).map(Some),
        }
    }

    fn begin(&mut self, event: &Event, gtid: GtidEvent) -> Result<(), Damage> {
        // A receiver that disconnects in mid-transaction fetches the transaction again, and the partial copy stays in
        // the relay log. This never happens in a binary log.
        if self.open.is_some() && self.log == LogKind::Binlog {
            return Err(Damage::OutOfPlace { kind: event.header.kind });
        }
        self.open = Some(OpenTransaction {
            gtid,
            start: event.start,
            server_id: event.header.server_id,
            seen_bytes: u64::from(event.header.event_bytes),
            end_position: event.header.end_position,
            begun: gtid.begun,
            has_content: false,
            has_changes: false,
            compressed: false,
        });
        Ok(())
    }

    /// Handles an event that may occur inside a transaction without being part of it.
    fn skip_event(&mut self, event: &Event) -> Result<(), Damage> {
        let Some(open) = &mut self.open else { return Ok(()) };
        match (event.class, self.log) {
            (EventClass::Skipped, _) => {
                open.seen_bytes += u64::from(event.header.event_bytes);
                open.end_position = event.header.end_position;
                Ok(())
            }
            // The receiver writes these events when it reconnects. The transaction then starts over.
            (_, LogKind::Relay) => Ok(()),
            (_, LogKind::Binlog) => Err(Damage::OutOfPlace { kind: event.header.kind }),
        }
    }

    fn end(
        &mut self,
        event: &Event,
        open: OpenTransaction,
        kind: TransactionKind,
    ) -> Result<Transaction, Damage> {
        let stated_bytes = open.gtid.transaction_bytes;
        if stated_bytes != 0 && stated_bytes != open.seen_bytes {
            return Err(Damage::TransactionLength { stated_bytes, seen_bytes: open.seen_bytes });
        }
        self.open = None;
        Ok(Transaction {
            gtid: open.gtid.gtid,
            kind,
            is_two_phase: uses_two_phase_commit(kind, event.class, open.gtid.can_roll_back),
            changes_nothing: changes_nothing(kind, event.class, &open),
            is_rolled_back: event.class == EventClass::Query(Query::Rollback),
            is_account_statement: kind == TransactionKind::Ddl
                && matches!(
                    event.class,
                    EventClass::Query(Query::Statement { is_account_statement: true, .. })
                ),
            compressed: open.compressed,
            start: open.start,
            end: event.start + u64::from(event.header.event_bytes),
            server_id: open.server_id,
            original_commit_us: match open.gtid.original_commit_us {
                // MySQL 5.7 records only the second in which the committing statement began.
                0 => u64::from(event.header.written_s) * 1_000_000,
                known => known,
            },
        })
    }
}

/// See [`Transaction::changes_nothing`].
fn changes_nothing(kind: TransactionKind, last: EventClass, open: &OpenTransaction) -> bool {
    match kind {
        TransactionKind::Empty => true,
        TransactionKind::Ddl => {
            matches!(last, EventClass::Query(Query::Statement { changes_nothing: true, .. }))
        }
        TransactionKind::Dml => open.has_content && !open.has_changes,
        _ => false,
    }
}

/// Derives [`Transaction::is_two_phase`] from the last event and the GTID event's flag.
fn uses_two_phase_commit(kind: TransactionKind, last: EventClass, can_roll_back: bool) -> bool {
    match kind {
        // Nothing was done in the engine.
        TransactionKind::Empty => true,
        TransactionKind::Ddl => {
            matches!(last, EventClass::Query(Query::Statement { can_roll_back: true, .. }))
        }
        // Without an XID, the engine takes no part in the COMMIT. The server never compresses a transaction that
        // involves non-transactional tables.
        TransactionKind::Dml => {
            can_roll_back
                && matches!(
                    last,
                    EventClass::Xid | EventClass::Payload | EventClass::XaPrepare { one_phase: true }
                )
        }
        // Recovery rolls back XA PREPARE completely. Without its XA COMMIT or ROLLBACK, a transaction stays prepared,
        // as on a server that never received them (seen on 9.7.4).
        TransactionKind::XaPrepare | TransactionKind::XaCommit | TransactionKind::XaRollback => can_roll_back,
        TransactionKind::Incident => false,
    }
}

/// Classifies an event by its type alone.
pub(crate) fn class_of(kind: EventKind) -> EventClass {
    match kind {
        EventKind::STOP
        | EventKind::ROTATE
        | EventKind::FORMAT
        | EventKind::PREVIOUS_GTIDS
        | EventKind::GTID_LIST => EventClass::FileMetadata,
        EventKind::INTVAR | EventKind::RAND | EventKind::USER_VAR => EventClass::BeforeStatement,
        EventKind::XID => EventClass::Xid,
        EventKind::PAYLOAD => EventClass::Payload,
        EventKind::INCIDENT => EventClass::Incident,
        EventKind::APPEND_BLOCK
        | EventKind::BEGIN_LOAD
        | EventKind::EXECUTE_LOAD
        | EventKind::VIEW_CHANGE
        | EventKind::PARTIAL_UPDATE_ROWS => EventClass::Part,
        EventKind(code) if (EventKind::TABLE_MAP.0..=EventKind::DELETE_ROWS_OLD.0).contains(&code) => {
            EventClass::Part
        }
        EventKind(code) if (EventKind::WRITE_ROWS.0..=EventKind::DELETE_ROWS.0).contains(&code) => {
            EventClass::Part
        }
        // Classifying the statement would require decompression.
        EventKind::COMPRESSED_QUERY => EventClass::Query(Query::Statement {
            can_roll_back: false,
            changes_nothing: false,
            is_account_statement: false,
        }),
        EventKind(code)
            if (EventKind::COMPRESSED_ROWS.0..=EventKind::COMPRESSED_ROWS_LAST.0).contains(&code) =>
        {
            EventClass::Part
        }
        _ => EventClass::Skipped,
    }
}
