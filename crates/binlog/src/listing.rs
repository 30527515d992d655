//! Finds transactions in the output of `SHOW BINLOG EVENTS` and `SHOW RELAYLOG EVENTS`.
//!
//! Only its own server can read an encrypted log. The listing shows less than the bytes do: it has no commit times, and
//! does not say whether recovery can undo a transaction.

use xenon_dialect::lexer::{Lexer, Syntax};
use xenon_gtid::mariadb::{Position, set_of, uuid_of};
use xenon_gtid::{Gtid, GtidSet};

use crate::boundary::{Boundary, Event, EventClass};
use crate::gtid_event::GtidEvent;
use crate::header::{EventKind, Header};
use crate::statement::name;
use crate::{Damage, LogKind, ScanError, TableChange, Transaction, Unfinished, query};

/// One row of a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedEvent {
    /// The column `Pos`.
    pub start: u64,
    /// The offset where the event ends in this file, or 0 if that is unknown.
    pub end: u64,
    /// The column `Event_type`.
    pub kind: String,
    /// The column `Server_id`.
    pub server_id: u32,
    /// The column `Info`.
    pub info: String,
}

impl ListedEvent {
    /// Returns the GTIDs of all earlier files, if this event lists them.
    #[must_use]
    pub fn previous_gtids(&self) -> Option<GtidSet> {
        match self.kind.as_str() {
            "Previous_gtids" => self.info.parse().ok(),
            "Gtid_list" => set_of(self.info.strip_prefix('[')?.strip_suffix(']')?),
            _ => None,
        }
    }

    /// Returns the GTID of the transaction that this event begins.
    #[must_use]
    pub fn gtid(&self) -> Option<Gtid> {
        let (_, EventClass::Gtid(event)) = self.class()? else { return None };
        event.gtid
    }

    /// Returns the name that a `SAVEPOINT` statement sets. Its quotes depend on the session's settings.
    #[must_use]
    pub fn savepoint(&self) -> Option<&str> {
        if !matches!(self.kind.as_str(), "Query" | "Query_compressed") {
            return None;
        }
        let (_, name) = self.info.rsplit_once("SAVEPOINT ")?;
        Some(name.trim_matches(['`', '"']))
    }

    /// Returns the offset from which a listing continues without a gap. It repeats the last event, or the whole last
    /// compressed transaction, whose inner events have no offsets of their own.
    #[must_use]
    pub fn resume_at(page: &[ListedEvent]) -> Option<u64> {
        let mut last_transaction = page.iter().rev().take_while(|event| event.gtid().is_none());
        let payload = last_transaction.find(|event| event.kind == "Transaction_payload");
        payload.or(page.last()).map(|event| event.start)
    }

    pub(crate) fn table_changes(&self) -> Vec<TableChange> {
        if !matches!(self.class(), Some((EventKind::QUERY, _))) {
            return Vec::new();
        }
        let mut lexer = Lexer::new(self.info.as_bytes(), Syntax::default());
        let schema = if lexer.accept(&["use"]) { name(lexer.next_token()) } else { None };
        TableChange::parse(statement(&self.info).as_bytes(), &schema.unwrap_or_default())
    }

    fn class(&self) -> Option<(EventKind, EventClass)> {
        Some(match self.kind.as_str() {
            "Gtid" | "Gtid_tagged_log_event" | "Anonymous_Gtid" => {
                (EventKind::GTID, EventClass::Gtid(gtid_event(&self.info)?))
            }
            "Query" | "Query_compressed" => (
                EventKind::QUERY,
                EventClass::Query(query::of_statement(statement(&self.info).as_bytes(), &[])),
            ),
            "Xid" => (EventKind::XID, EventClass::Xid),
            "XA_prepare" => {
                (EventKind::XA_PREPARE, EventClass::XaPrepare { one_phase: self.info.ends_with("ONE PHASE") })
            }
            "Transaction_payload" => (EventKind::PAYLOAD, EventClass::Payload),
            "Incident" => (EventKind::INCIDENT, EventClass::Incident),
            "Intvar" | "RAND" | "User var" => (EventKind::INTVAR, EventClass::BeforeStatement),
            "Format_desc" | "Start_encryption" | "Previous_gtids" | "Gtid_list" | "Binlog_checkpoint"
            | "Rotate" | "Stop" => (EventKind::FORMAT, EventClass::FileMetadata),
            // Every other type, including an unknown one, counts as a change of rows.
            _ => (EventKind::TABLE_MAP, EventClass::Part),
        })
    }
}

/// Follows the listed events of one file.
#[derive(Debug)]
pub struct Listing {
    boundary: Boundary,
}

impl Listing {
    /// Starts a file. `unfinished` is the transaction that the previous relay log file ended in.
    #[must_use]
    pub fn new(log: LogKind, unfinished: Option<Unfinished>) -> Self {
        let mut boundary = Boundary::new(log);
        if let Some(Unfinished(open)) = unfinished {
            boundary.resume(open);
        }
        Self { boundary }
    }

    /// Takes the next event, and returns the transaction that it completes.
    ///
    /// # Errors
    /// A GTID cannot be parsed, or the event is out of place.
    pub fn step(&mut self, event: &ListedEvent) -> Result<Option<Transaction>, ScanError> {
        let corrupt = |damage| ScanError::Corrupt { offset: event.start, damage };
        let (kind, class) = event.class().ok_or(corrupt(Damage::Malformed { kind: EventKind::GTID }))?;
        if self.boundary.open().is_none() && !matches!(class, EventClass::Gtid(_)) {
            // The event belongs to the file, to a transaction that began before the listing, or to a compressed one,
            // whose contents MySQL lists after the payload event.
            let head = &mut self.boundary.head;
            head.is_partial |= head.first.is_none() && class != EventClass::FileMetadata;
            return Ok(None);
        }
        let event_bytes = u32::try_from(event.end.saturating_sub(event.start)).unwrap_or(0);
        let header =
            Header { written_s: 0, kind, server_id: event.server_id, event_bytes, end_position: 0, flags: 0 };
        self.boundary.step(&Event { header, start: event.start, class }).map_err(corrupt)
    }

    /// Returns the start of the listed transactions.
    #[must_use]
    pub fn head(&self) -> crate::Head {
        self.boundary.head
    }

    /// Returns the transaction that has begun and not ended.
    #[must_use]
    pub fn unfinished(&self) -> Option<Unfinished> {
        self.boundary.open().copied().map(Unfinished)
    }
}

/// Parses MySQL's `SET @@SESSION.GTID_NEXT= 'uuid:7'` or MariaDB's `BEGIN GTID 0-1-7 cid=12`.
fn gtid_event(info: &str) -> Option<GtidEvent> {
    let (gtid, begun) = if info.starts_with("SET ") {
        match info.split('\'').nth(1)? {
            "ANONYMOUS" => (None, false),
            gtid => (Some(gtid.parse().ok()?), false),
        }
    } else {
        let (opening, rest) = info.split_once("GTID ")?;
        let Position { domain, server_id, number } = Position::parse(rest.split(' ').next()?)?;
        (Some(Gtid::untagged(uuid_of(domain, server_id), number)), !opening.is_empty())
    };
    Some(GtidEvent { gtid, original_commit_us: 0, transaction_bytes: 0, begun, can_roll_back: false })
}

/// Removes the default database and MariaDB's session flags, which the server prints before a statement.
fn statement(info: &str) -> &str {
    let info = without_database(info).unwrap_or(info);
    let is_flag = |c: char| c.is_ascii_alphanumeric() || "_@=, ".contains(c);
    info.strip_prefix("set ")
        .and_then(|rest| rest.trim_start_matches(is_flag).strip_prefix("; "))
        .unwrap_or(info)
}

fn without_database(info: &str) -> Option<&str> {
    let mut rest = info.strip_prefix("use ")?;
    // A backtick in the name is doubled, which reads as another quoted part.
    while let Some(quoted) = rest.strip_prefix('`') {
        rest = quoted.split_once('`')?.1;
    }
    Some(rest.split_once("; ")?.1)
}
