//! The streaming scanner: validates the events of a log file, reports its transactions and detects a torn tail.

use xenon_gtid::GtidSet;

use crate::LogKind;
use crate::boundary::{Boundary, Event, EventClass, OpenTransaction, class_of};
use crate::end::{End, Tear, TearKind};
use crate::error::{Damage, ScanError};
use crate::format::{self, FORMAT_BYTES_MAX, Format};
use crate::frame::{CHECKSUM_BYTES, Frame, HeaderBytes, trailing_zeros};
use crate::gtid_event::{self, GTID_BYTES_MAX};
use crate::header::{EventKind, FLAG_IGNORABLE, FLAG_IN_USE, HEADER_BYTES, Header};
use crate::lookahead::Lookahead;
use crate::mariadb::{self, add_received};
use crate::previous_gtids::{self, PREVIOUS_BYTES_MAX};
use crate::query;
use crate::transaction::{Transaction, TransactionKind};

/// The first bytes of a log file.
pub(crate) const MAGIC: [u8; 4] = [0xfe, b'b', b'i', b'n'];

/// The first bytes of an encrypted log file.
const MAGIC_ENCRYPTED: [u8; 4] = [0xfd, b'b', b'i', b'n'];

/// The smallest unit that a disk writes atomically.
const SECTOR_BYTES: u64 = 512;

/// The size limit for a torn relay log event outside a transaction. The largest is Rotate, with a file name. The limit
/// is tight because a corrupt length that points past the end of the file looks like a tear.
const SMALL_EVENT_BYTES_MAX: u32 = 640;

/// Scans one file, in chunks of any size.
///
/// Memory is bounded by the GTID sets and one buffered event. The largest is Previous_gtids, with up to 32 MiB, and the
/// buffer grows only as data arrives.
#[derive(Debug)]
pub struct Scan {
    log: LogKind,
    file_bytes: u64,
    /// Offset of the next byte to come.
    at: u64,
    magic: Vec<u8>,
    state: State,
    format: Option<Format>,
    in_use: bool,
    previous: Option<GtidSet>,
    complete: GtidSet,
    transactions: u64,
    /// The first transaction has begun.
    begun: bool,
    boundary: Boundary,
    /// The end offset of the last event that left no transaction open.
    complete_until: u64,
    /// The last event was a closing Stop or Rotate event.
    closed: bool,
}

#[derive(Debug)]
enum State {
    Header(HeaderBytes),
    Body(Box<Frame>),
    /// The tail is torn at the event that begins here; what follows does not matter.
    Torn(u64),
    /// The tail is torn, unless a later event proves that this event's length is corrupt.
    PossiblyTorn(Lookahead),
    /// A zero-filled torn tail, which becomes corruption if a non-zero byte follows.
    Zeros(u64, Damage),
}

/// The result of scanning a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The start of its transactions.
    pub head: crate::Head,
    /// The GTIDs of all earlier files; `None` if a newly created file ends before that event. In a MariaDB relay log,
    /// the event is optional and describes the source's earlier files.
    pub previous: Option<GtidSet>,
    /// The GTIDs of its complete transactions.
    pub complete: GtidSet,
    /// The number of its complete transactions, with and without GTID.
    pub transactions: u64,
    /// The server has the file open, or died with it open (`LOG_EVENT_BINLOG_IN_USE_F`). Never set in relay logs.
    pub in_use: bool,
    /// The version of the server that wrote the file; `None` if the file ends before its format description.
    pub server_version: Option<String>,
    /// The state of the file's tail.
    pub end: End,
    /// The offset at which to truncate a torn tail: the end of the last complete transaction or later file-level event.
    /// It is 0 if even the magic number is incomplete.
    pub complete_until: u64,
    /// MariaDB wrote the file.
    pub mariadb: bool,
    /// The transaction that has begun and not ended: the next relay log file of MariaDB may have its end.
    pub unfinished: Option<Unfinished>,
}

/// A transaction without its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unfinished(pub(crate) OpenTransaction);

impl Unfinished {
    /// Returns the offset of the first event, or 0 if that is in an earlier file.
    #[must_use]
    pub fn start(&self) -> u64 {
        self.0.start
    }
}

impl Summary {
    /// Returns the GTIDs of this file and all earlier ones.
    #[must_use]
    pub fn all(&self) -> GtidSet {
        match &self.previous {
            Some(previous) => previous.union(&self.complete),
            None => self.complete.clone(),
        }
    }
}

/// Scans a whole file in memory, and passes each complete transaction to `each`.
///
/// # Errors
/// The data is corrupt or not a log. A torn tail is not an error.
pub fn scan(log: LogKind, bytes: &[u8], each: impl FnMut(&Transaction)) -> Result<Summary, ScanError> {
    let mut scan = Scan::new(log, bytes.len() as u64);
    scan.feed(bytes, each)?;
    scan.finish()
}

impl Scan {
    /// Starts a scan. `file_bytes` must be the length of the whole file, because it is used to detect a torn tail.
    #[must_use]
    pub fn new(log: LogKind, file_bytes: u64) -> Self {
        Self {
            log,
            file_bytes,
            at: 0,
            magic: Vec::new(),
            state: State::Header(HeaderBytes::default()),
            format: None,
            in_use: false,
            previous: None,
            complete: GtidSet::new(),
            transactions: 0,
            begun: false,
            boundary: Boundary::new(log),
            complete_until: 0,
            closed: false,
        }
    }

    /// Resumes the previous file's unfinished transaction. MariaDB rotates a relay log when it is full or on a
    /// reconnect, even in mid-transaction.
    #[must_use]
    pub fn resume_transaction(mut self, unfinished: Option<Unfinished>) -> Self {
        if let Some(Unfinished(open)) = unfinished {
            self.boundary.resume(open);
            self.begun = true;
        }
        self
    }

    /// Returns the GTIDs of all earlier files, once the preamble has been read.
    #[must_use]
    pub fn previous(&self) -> Option<&GtidSet> {
        self.previous.as_ref()
    }

    /// Continues at `offset`, which must be the start of an event with no transaction open. Returns `false` unless the
    /// scan is past the preamble and between transactions, and `offset` lies in the rest of the file.
    pub fn skip_to(&mut self, offset: u64) -> bool {
        let between = matches!(&self.state, State::Header(partial) if partial.filled() == 0);
        let can = between && self.boundary.open().is_none() && self.previous.is_some();
        let can = can && (self.at..=self.file_bytes).contains(&offset);
        if can {
            self.at = offset;
        }
        can
    }

    /// Consumes the next chunk, and passes each transaction that it completes to `each`.
    ///
    /// # Errors
    /// The data is corrupt or not a log. The scan cannot continue.
    pub fn feed(&mut self, bytes: &[u8], mut each: impl FnMut(&Transaction)) -> Result<(), ScanError> {
        let end = self.at.saturating_add(bytes.len() as u64);
        if end > self.file_bytes {
            return Err(ScanError::Grew { expected_bytes: self.file_bytes, seen_bytes: end });
        }
        let mut left = bytes;
        self.take_magic(&mut left)?;
        while !left.is_empty() {
            self.at = end - left.len() as u64;
            match &mut self.state {
                State::Torn(_) => break,
                State::PossiblyTorn(later) => {
                    if later.finds_event(left) {
                        let damage = Damage::Length { event_bytes: later.event_bytes };
                        return Err(ScanError::Corrupt { offset: later.start, damage });
                    }
                    break;
                }
                State::Zeros(offset, damage) => {
                    if left.iter().any(|byte| *byte != 0) {
                        return Err(ScanError::Corrupt { offset: *offset, damage: *damage });
                    }
                    break;
                }
                State::Header(partial) => {
                    let start = self.at - partial.filled() as u64;
                    if let Some(raw) = partial.fill(&mut left) {
                        self.state = self.on_header(start, &raw)?;
                    }
                }
                State::Body(frame) => {
                    if frame.fill(&mut left) {
                        self.take_frame(&mut each)?;
                    }
                }
            }
            // An event without a body is complete with its header.
            if let State::Body(frame) = &mut self.state
                && frame.fill(&mut &[][..])
            {
                self.take_frame(&mut each)?;
            }
        }
        self.at = end;
        Ok(())
    }

    /// Ends the scan and returns the file's summary.
    ///
    /// # Errors
    /// The file was shorter than its declared length.
    pub fn finish(self) -> Result<Summary, ScanError> {
        if self.at < self.file_bytes {
            return Err(ScanError::Shrank { expected_bytes: self.file_bytes, seen_bytes: self.at });
        }
        let open = self.boundary.open();
        let torn = |at, kind| End::Torn(Tear { at, kind, incomplete: open.and_then(|open| open.gtid()) });
        let end = match &self.state {
            _ if self.magic.len() < MAGIC.len() => torn(0, TearKind::Event),
            State::Torn(at) => torn(*at, TearKind::Event),
            State::PossiblyTorn(later) => torn(later.start, TearKind::Event),
            State::Zeros(at, _) => torn(*at, TearKind::Zeros),
            State::Body(frame) => torn(frame.start, TearKind::Event),
            State::Header(partial) if partial.filled() > 0 => {
                torn(self.at - partial.filled() as u64, TearKind::Event)
            }
            State::Header(_) if open.is_some() => torn(self.at, TearKind::Transaction),
            State::Header(_) if self.closed => End::Closed,
            State::Header(_) => End::Whole,
        };
        Ok(Summary {
            head: self.boundary.head,
            mariadb: self.is_mariadb(),
            unfinished: open.copied().map(Unfinished),
            previous: self.previous,
            complete: self.complete,
            transactions: self.transactions,
            in_use: self.in_use,
            server_version: self.format.map(|format| format.server_version),
            end,
            complete_until: self.complete_until,
        })
    }

    fn take_magic(&mut self, left: &mut &[u8]) -> Result<(), ScanError> {
        while self.magic.len() < MAGIC.len() {
            let Some((byte, rest)) = left.split_first() else { return Ok(()) };
            self.magic.push(*byte);
            *left = rest;
            let begins = |magic: &[u8]| magic.starts_with(&self.magic);
            if self.magic == MAGIC_ENCRYPTED {
                return Err(ScanError::Encrypted);
            }
            // A file of zeros is one whose creation never reached the disk.
            if self.magic == [0; 4] {
                self.state = State::Zeros(0, Damage::UnknownFormat);
                return Ok(());
            }
            if !begins(&MAGIC) && !begins(&MAGIC_ENCRYPTED) && !begins(&[0; 4]) {
                let mut found = [0; 4];
                found.iter_mut().zip(self.magic.iter().chain(left.iter())).for_each(|(to, from)| *to = *from);
                return Err(ScanError::NotALog { found });
            }
        }
        if self.magic == MAGIC {
            self.complete_until = self.complete_until.max(MAGIC.len() as u64);
        }
        Ok(())
    }

    /// Validates a header and returns the next state.
    fn on_header(&mut self, start: u64, raw: &[u8; HEADER_BYTES]) -> Result<State, ScanError> {
        let header_end = start + HEADER_BYTES as u64;
        let zeros = trailing_zeros(raw);
        let Some(header) = Header::of(raw) else {
            return on_invalid_event(start, header_end, zeros, Damage::UnknownFormat);
        };
        let kind = header.kind;
        let checksummed =
            kind == EventKind::FORMAT || self.format.as_ref().is_some_and(|format| format.checksummed);
        let least_bytes = HEADER_BYTES as u32 + if checksummed { CHECKSUM_BYTES } else { 0 };
        let end = start + u64::from(header.event_bytes);
        // The header holds only the lower 32 bits, even in files above 4 GiB.
        let by_length = (end & u64::from(u32::MAX)) as u32;
        let damage = if header.event_bytes < least_bytes {
            Some(Damage::Length { event_bytes: header.event_bytes })
        } else if self.log == LogKind::Binlog
            && header.end_position != by_length
            && !(header.end_position == 0 && self.is_mariadb() && self.boundary.open().is_some())
        {
            Some(Damage::EndPosition { by_length, stated: header.end_position })
        } else if self.format.is_none() && kind != EventKind::FORMAT {
            Some(Damage::NoFormat { kind })
        } else {
            None
        };
        if let Some(damage) = damage {
            return on_invalid_event(start, header_end, zeros, damage);
        }
        if header.event_bytes > bytes_max(kind) {
            let damage = Damage::TooLong { kind, event_bytes: header.event_bytes };
            return on_invalid_event(start, header_end, zeros, damage);
        }
        if end > self.file_bytes {
            // A corrupt length in mid-file looks the same, but then the rest of the header is inconsistent.
            if self.log == LogKind::Relay && !self.fits_a_torn_relay_log(&header, by_length) {
                return on_invalid_event(
                    start,
                    header_end,
                    zeros,
                    Damage::Length { event_bytes: header.event_bytes },
                );
            }
            // Without an end position, nothing confirms the length.
            return Ok(match self.log == LogKind::Binlog && header.end_position != by_length {
                true => State::PossiblyTorn(Lookahead::after(&header, start, self.file_bytes)),
                false => State::Torn(start),
            });
        }
        let raw = if kind == EventKind::FORMAT { format::header_as_checksummed(raw) } else { *raw };
        Ok(State::Body(Box::new(Frame::new(header, &raw, start, checksummed, buffered_max(kind)))))
    }

    /// Whether the header can belong to the event that was being written. Its positions refer to the source's file, but
    /// are contiguous within a transaction.
    fn fits_a_torn_relay_log(&self, header: &Header, by_length: u32) -> bool {
        match self.boundary.open() {
            Some(open) if open.is_continued_by(header, self.is_mariadb()) => true,
            // The event belongs to a transaction whose start was not read.
            None if self.is_mariadb() && !self.begun => true,
            _ if header.kind == EventKind::PREVIOUS_GTIDS => header.end_position == by_length,
            _ if header.kind == EventKind::GTID_LIST => true,
            _ => header.event_bytes <= SMALL_EVENT_BYTES_MAX && may_be_outside_transaction(header.kind),
        }
    }

    /// Processes the frame that has just been completed.
    fn take_frame(&mut self, each: &mut impl FnMut(&Transaction)) -> Result<(), ScanError> {
        let State::Body(frame) = std::mem::replace(&mut self.state, State::Header(HeaderBytes::default()))
        else {
            return Ok(());
        };
        let kind = frame.header.kind;
        let wrong = |damage| on_invalid_event(frame.start, frame.end(), frame.trailing_zeros, damage);
        if !frame.is_intact() {
            self.state = wrong(Damage::Checksum { kind })?;
            return Ok(());
        }
        if kind == EventKind::START_ENCRYPTION && frame.header.flags & FLAG_IGNORABLE == 0 {
            return Err(ScanError::Encrypted);
        }
        let Some(class) = self.read_body(&frame) else {
            let damage =
                if kind == EventKind::FORMAT { Damage::UnknownFormat } else { Damage::Malformed { kind } };
            self.state = wrong(damage)?;
            return Ok(());
        };
        let corrupt = |damage| ScanError::Corrupt { offset: frame.start, damage };
        if !self.is_allowed_here(&frame, class) {
            return Err(corrupt(Damage::OutOfPlace { kind }));
        }
        let event = Event { header: frame.header, start: frame.start, class };
        if self.continues_unread_transaction(class) {
            self.boundary.head.is_partial = true;
            self.complete_until = frame.end();
            return Ok(());
        }
        self.begun |= matches!(class, EventClass::Gtid(_));
        if let Some(mut transaction) = self.boundary.step(&event).map_err(corrupt)? {
            let is_xa_phase = matches!(
                transaction.kind,
                TransactionKind::XaPrepare | TransactionKind::XaCommit | TransactionKind::XaRollback
            );
            transaction.is_two_phase &= !is_xa_phase || self.format.as_ref().is_some_and(Format::recovers_xa);
            if let Some(gtid) = transaction.gtid {
                add_received(&mut self.complete, gtid);
            }
            self.transactions += 1;
            each(&transaction);
        }
        self.closed = kind == EventKind::STOP
            || kind == EventKind::ROTATE
                && u64::from(frame.header.end_position) == frame.end() & u64::from(u32::MAX);
        if self.boundary.open().is_none() {
            self.complete_until = frame.end();
        }
        Ok(())
    }

    /// Classifies an event and records any file metadata in it.
    fn read_body(&mut self, frame: &Frame) -> Option<EventClass> {
        let body = frame.buffered.as_slice();
        let kind = frame.header.kind;
        match kind {
            EventKind::FORMAT => {
                let format = format::read(body)?;
                if self.format.is_none() {
                    self.in_use = frame.header.flags & FLAG_IN_USE != 0;
                    self.format = Some(format);
                } else if let Some(ours) = &mut self.format {
                    // This is the source's description in a relay log. It governs checksums but does not describe this
                    // server.
                    ours.checksummed = format.checksummed;
                }
            }
            // A later one in a relay log would be the source's.
            EventKind::PREVIOUS_GTIDS if self.previous.is_none() => {
                self.previous = Some(previous_gtids::read(body)?)
            }
            EventKind::GTID_LIST => {
                let list = mariadb::read_list(body)?;
                self.previous.get_or_insert(list);
            }
            EventKind::MARIADB_GTID => return mariadb::read_gtid(&frame.header, body).map(EventClass::Gtid),
            EventKind::GTID => return gtid_event::read(body, false).map(EventClass::Gtid),
            EventKind::ANONYMOUS_GTID => return gtid_event::read(body, true).map(EventClass::Gtid),
            EventKind::TAGGED_GTID => return gtid_event::read_tagged(body).map(EventClass::Gtid),
            EventKind::QUERY => return query::read(body).map(EventClass::Query),
            EventKind::XA_PREPARE => return Some(EventClass::XaPrepare { one_phase: *body.first()? != 0 }),
            _ => {}
        }
        Some(class_of(kind))
    }

    fn is_mariadb(&self) -> bool {
        self.format.as_ref().is_some_and(|format| format.mariadb)
    }

    /// Whether the event belongs to a relay log transaction that began in a file that was not read.
    fn continues_unread_transaction(&self, class: EventClass) -> bool {
        let is_part = !matches!(class, EventClass::Gtid(_) | EventClass::FileMetadata | EventClass::Skipped);
        let may_be = self.log == LogKind::Relay && self.is_mariadb() && !self.begun;
        is_part && may_be && self.boundary.open().is_none()
    }

    /// Checks the event order: the previous GTID set precedes all transactions, and a binary log has one format
    /// description and one such set.
    fn is_allowed_here(&self, frame: &Frame, class: EventClass) -> bool {
        let is_first = frame.start == MAGIC.len() as u64;
        match class {
            EventClass::FileMetadata if self.log == LogKind::Relay => true,
            EventClass::FileMetadata if frame.header.kind == EventKind::FORMAT => is_first,
            EventClass::FileMetadata
                if matches!(frame.header.kind, EventKind::PREVIOUS_GTIDS | EventKind::GTID_LIST) =>
            {
                self.transactions == 0
            }
            EventClass::FileMetadata | EventClass::Skipped => true,
            _ if self.log == LogKind::Relay && self.is_mariadb() => true,
            _ => self.previous.is_some(),
        }
    }
}

/// Handles an invalid event at `start`. If its bytes up to `checked_until` end in zeros that look like unwritten
/// sectors, the rest of the file decides. Otherwise the file is corrupt.
fn on_invalid_event(start: u64, checked_until: u64, zeros: u64, damage: Damage) -> Result<State, ScanError> {
    let zeros_from = checked_until.saturating_sub(zeros);
    let unwritten = zeros_from <= start || zeros_from.next_multiple_of(SECTOR_BYTES) < checked_until;
    match unwritten {
        true => Ok(State::Zeros(start, damage)),
        false => Err(ScanError::Corrupt { offset: start, damage }),
    }
}

/// Returns the size limit for an event type.
fn bytes_max(kind: EventKind) -> u32 {
    match kind {
        EventKind::FORMAT => FORMAT_BYTES_MAX,
        EventKind::PREVIOUS_GTIDS | EventKind::GTID_LIST => PREVIOUS_BYTES_MAX,
        EventKind::GTID | EventKind::ANONYMOUS_GTID | EventKind::TAGGED_GTID => GTID_BYTES_MAX,
        EventKind::MARIADB_GTID => GTID_BYTES_MAX,
        _ => u32::MAX,
    }
}

/// Returns the length of the body prefix to buffer.
fn buffered_max(kind: EventKind) -> usize {
    match kind {
        EventKind::QUERY => query::BUFFERED_BYTES,
        EventKind::XA_PREPARE => 1,
        EventKind::FORMAT | EventKind::PREVIOUS_GTIDS | EventKind::GTID_LIST => bytes_max(kind) as usize,
        EventKind::GTID | EventKind::ANONYMOUS_GTID | EventKind::TAGGED_GTID => bytes_max(kind) as usize,
        EventKind::MARIADB_GTID => bytes_max(kind) as usize,
        _ => 0,
    }
}

/// Whether this event type may occur outside a transaction in a relay log.
fn may_be_outside_transaction(kind: EventKind) -> bool {
    matches!(kind, EventKind::GTID | EventKind::ANONYMOUS_GTID | EventKind::TAGGED_GTID | EventKind::ROTATE)
        || matches!(kind, EventKind::FORMAT | EventKind::STOP)
        || matches!(kind, EventKind::MARIADB_GTID | EventKind::CHECKPOINT)
}
