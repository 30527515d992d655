//! Follows a server's reply to its end, and parses the packets that carry the session's status.

use crate::link::{Head, PAYLOAD_MAX};
use mysql_common::constants::{CapabilityFlags, StatusFlags};
use mysql_common::io::{BufMutExt, ParseBuf};
use std::io;

pub(crate) const OK: u8 = 0x00;
pub(crate) const ERR: u8 = 0xFF;
const EOF: u8 = 0xFE;
const LOCAL_INFILE: u8 = 0xFB;
/// The length limit that distinguishes an EOF packet from a row with the same first byte.
const EOF_LEN_MAX: usize = 8;

/// The shape of a command's answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// OK, an error, or result sets.
    Results,
    /// Rows without column definitions: COM_STMT_FETCH, COM_FIELD_LIST.
    Rows,
    /// COM_STMT_PREPARE.
    Prepared,
    /// A single packet of any type: COM_STATISTICS.
    One,
    /// The server sends no reply.
    Nothing,
}

/// The expected type of the next packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    First,
    Columns(u64),
    ColumnsEnd,
    Rows,
    Prepared,
    Definitions(u32),
    One,
    /// The client sends a file, then the server answers.
    File,
    Done,
}

/// The type of the session tracker's entry that `session_track_state_change` adds.
const STATE_CHANGE: u8 = 2;
/// The types of the entries with a transaction's characteristics and its state.
const TRANSACTION_TRACKERS: [u8; 2] = [4, 5];

/// An OK or EOF packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OkPacket<'a> {
    affected_rows: u64,
    pub(crate) status: StatusFlags,
    pub(crate) warnings: u16,
    pub(crate) message: &'a [u8],
    /// The bytes before the status.
    prefix: &'a [u8],
    /// The session tracker's entries; `None` in an EOF packet, which has no room for them.
    tracked: Option<&'a [u8]>,
}

/// The tracker entries that a client would get on a direct connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tracking {
    Nothing,
    WithoutStateChange,
    All,
}

impl<'a> OkPacket<'a> {
    pub(crate) fn parse(content: &'a [u8]) -> Option<OkPacket<'a>> {
        if let [EOF, a, b, c, d] = *content {
            let status = StatusFlags::from_bits_retain(u16::from_le_bytes([c, d]));
            let warnings = u16::from_le_bytes([a, b]);
            return Some(OkPacket {
                affected_rows: 0,
                status,
                warnings,
                message: &[],
                prefix: &content[..3],
                tracked: None,
            });
        }
        let mut rest = ParseBuf(content.get(1..)?);
        let affected_rows = rest.checked_eat_lenenc_int()?;
        rest.checked_eat_lenenc_int()?;
        let prefix = &content[..content.len() - rest.len()];
        let status = StatusFlags::from_bits_retain(rest.checked_eat_u16_le()?);
        let warnings = rest.checked_eat_u16_le()?;
        let mut optional = || if rest.is_empty() { Some(&[][..]) } else { rest.checked_eat_lenenc_str() };
        Some(OkPacket {
            affected_rows,
            status,
            warnings,
            prefix,
            message: optional()?,
            tracked: Some(optional()?),
        })
    }

    /// Returns the bytes with the number of rows and the insert id.
    pub(crate) fn counts(&self) -> &'a [u8] {
        self.prefix
    }

    /// Turns the reply to a write in a transaction into the one that autocommit gives. `commit` adds its tracker entries.
    pub(crate) fn with_autocommit(&self, commit: Option<&OkPacket<'_>>) -> Vec<u8> {
        let mut tracked = Vec::new();
        let entries = self.entries().chain(commit.into_iter().flat_map(OkPacket::entries));
        for (kind, data) in entries.filter(|(kind, _)| !TRANSACTION_TRACKERS.contains(kind)) {
            tracked.push(kind);
            tracked.put_lenenc_str(data);
        }
        let status = self.status.difference(StatusFlags::SERVER_STATUS_IN_TRANS);
        let warnings = self.warnings.saturating_add(commit.map_or(0, |commit| commit.warnings));
        OkPacket { status, warnings, tracked: Some(&tracked), ..*self }.for_client(Tracking::All)
    }

    fn entries(&self) -> impl Iterator<Item = (u8, &'a [u8])> {
        let mut rest = ParseBuf(self.tracked.unwrap_or_default());
        std::iter::from_fn(move || Some((rest.checked_eat_u8()?, rest.checked_eat_lenenc_str()?)))
    }

    /// Returns whether the server reports that the session's state may have changed.
    pub(crate) fn reports_change(&self) -> bool {
        self.status.contains(StatusFlags::SERVER_SESSION_STATE_CHANGED)
            && (self.tracked.is_none() || self.entries().any(|(kind, _)| kind == STATE_CHANGE))
    }

    /// Serializes the packet without the tracker entries that only the port has asked for.
    pub(crate) fn for_client(&self, tracking: Tracking) -> Vec<u8> {
        let mut tracked = Vec::new();
        for (kind, data) in self.entries() {
            if tracking == Tracking::All || tracking == Tracking::WithoutStateChange && kind != STATE_CHANGE {
                tracked.push(kind);
                tracked.put_lenenc_str(data);
            }
        }
        let mut status = self.status;
        status.set(StatusFlags::SERVER_SESSION_STATE_CHANGED, !tracked.is_empty());
        let mut content = [self.prefix, &status.bits().to_le_bytes()].concat();
        if self.tracked.is_some() {
            content.extend(self.warnings.to_le_bytes());
        }
        if !self.message.is_empty() || !tracked.is_empty() {
            content.put_lenenc_str(self.message);
        }
        if !tracked.is_empty() {
            content.put_lenenc_str(&tracked);
        }
        content
    }
}

/// The facts that a whole reply gives about the session.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Summary {
    /// The last status.
    pub(crate) status: Option<StatusFlags>,
    pub(crate) failed: bool,
    /// The number of the error, if the reply ends with one.
    pub(crate) error_code: u16,
    /// The sum over all statements.
    pub(crate) affected_rows: u64,
    pub(crate) has_warnings: bool,
    pub(crate) reports_change: bool,
    pub(crate) has_several_results: bool,
    /// The result of a statement that only asks for a lock is 0 or NULL.
    pub(crate) refuses_lock: bool,
    pub(crate) followed_by: FollowedBy,
}

/// A command that the port has run after the client's, and that has changed its diagnostics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum FollowedBy {
    #[default]
    Nothing,
    /// COM_SET_OPTION, after a COMMIT.
    SetOption,
    /// COMMIT or ROLLBACK, after an autocommit write.
    EndOfTransaction,
}

/// The reply to a successful COM_STMT_PREPARE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PreparedOk {
    pub(crate) id: u32,
    pub(crate) parameters: u16,
}

/// A state machine that finds the end of one reply.
#[derive(Debug)]
pub(crate) struct Reply {
    next: Next,
    capabilities: CapabilityFlags,
    /// The next packet continues the previous payload.
    continued: bool,
    pub(crate) summary: Summary,
}

impl Reply {
    pub(crate) fn new(shape: Shape, capabilities: CapabilityFlags) -> Reply {
        let next = match shape {
            Shape::Results => Next::First,
            Shape::Rows => Next::Rows,
            Shape::Prepared => Next::Prepared,
            Shape::One => Next::One,
            Shape::Nothing => Next::Done,
        };
        Reply { next, capabilities, continued: false, summary: Summary::default() }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.next == Next::Done
    }

    /// Returns whether the next packet starts a result, so that [`Reply::on_forwarded`] needs its payload.
    pub(crate) fn is_first(&self) -> bool {
        self.next == Next::First
    }

    /// Returns whether the next packet is a column definition.
    pub(crate) fn is_column(&self) -> bool {
        matches!(self.next, Next::Columns(_))
    }

    /// Returns whether the server waits for the file of a `LOAD DATA LOCAL`.
    pub(crate) fn expects_file(&self) -> bool {
        self.next == Next::File
    }

    pub(crate) fn file_sent(&mut self) {
        self.next = Next::First;
    }

    fn uses_eof_packets(&self) -> bool {
        !self.capabilities.contains(CapabilityFlags::CLIENT_DEPRECATE_EOF)
    }

    /// Returns whether this is a status packet, which must be parsed and passed to [`Reply::on_status_packet`].
    pub(crate) fn is_status_packet(&self, head: Head) -> bool {
        if self.continued {
            return false;
        }
        match self.next {
            Next::First | Next::Prepared => matches!(head.first, OK | ERR | EOF) && head.len > 0,
            Next::ColumnsEnd => true,
            Next::Definitions(_) => head.first == EOF,
            Next::Rows => match head.first {
                ERR => true,
                EOF if self.uses_eof_packets() => head.len <= EOF_LEN_MAX,
                EOF => head.len < PAYLOAD_MAX,
                _ => false,
            },
            _ => false,
        }
    }

    /// Records a forwarded packet. `content` is the start of its payload if [`Reply::is_first`] is true.
    pub(crate) fn on_forwarded(&mut self, head: Head, content: &[u8]) {
        let continued = std::mem::replace(&mut self.continued, head.len == PAYLOAD_MAX);
        if continued {
            return;
        }
        self.next = match self.next {
            Next::First if head.first == LOCAL_INFILE => Next::File,
            Next::First => match count(content) {
                0 => Next::Rows,
                columns => Next::Columns(columns),
            },
            Next::Columns(0 | 1) if self.uses_eof_packets() => Next::ColumnsEnd,
            Next::Columns(0 | 1) => Next::Rows,
            Next::Columns(left) => Next::Columns(left - 1),
            Next::Definitions(0 | 1) | Next::One => Next::Done,
            Next::Definitions(left) => Next::Definitions(left - 1),
            same => same,
        };
    }

    /// Records a status packet. `None` stands for an error packet.
    pub(crate) fn on_status_packet<'a>(&mut self, content: &'a [u8]) -> io::Result<Option<OkPacket<'a>>> {
        let Some((&first, rest)) = content.split_first() else {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "an empty answer"));
        };
        if first == ERR {
            self.summary.failed = true;
            self.summary.error_code = crate::errors::code_of(content);
            self.next = Next::Done;
            return Ok(None);
        }
        if self.next == Next::Prepared {
            let number =
                |at: usize| rest.get(at..at + 2).map_or(0, |two| u32::from(two[0]) | u32::from(two[1]) << 8);
            let (columns, parameters) = (number(4), number(6));
            self.summary.has_warnings = number(9) > 0;
            let ends =
                u32::from(self.uses_eof_packets()) * (u32::from(columns > 0) + u32::from(parameters > 0));
            self.next = match columns + parameters + ends {
                0 => Next::Done,
                left => Next::Definitions(left),
            };
            return Ok(None);
        }
        let ok = OkPacket::parse(content).ok_or_else(|| io::Error::other("a malformed OK packet"))?;
        let status = ok.status;
        self.summary.status = Some(status);
        self.summary.affected_rows = self.summary.affected_rows.saturating_add(ok.affected_rows);
        self.summary.has_warnings |= ok.warnings > 0;
        self.summary.reports_change |= ok.reports_change();
        self.summary.has_several_results |= status.contains(StatusFlags::SERVER_MORE_RESULTS_EXISTS);
        self.next = match self.next {
            Next::Definitions(left @ 2..) => Next::Definitions(left - 1),
            // With a cursor, the client fetches the rows separately.
            Next::ColumnsEnd if !status.contains(StatusFlags::SERVER_STATUS_CURSOR_EXISTS) => Next::Rows,
            _ if status.contains(StatusFlags::SERVER_MORE_RESULTS_EXISTS) => Next::First,
            _ => Next::Done,
        };
        Ok(Some(ok))
    }
}

/// Returns whether a row with one integer column has the value 0 or NULL, in the text or the binary protocol.
pub(crate) fn is_false(row: &[u8]) -> bool {
    match row {
        [1, b'0'] | [0xFB] | [OK, 4] => true,
        [OK, 0, value @ ..] => !value.is_empty() && value.iter().all(|byte| *byte == 0),
        _ => false,
    }
}

/// Reads COM_STMT_PREPARE's OK.
pub(crate) fn prepared(content: &[u8]) -> Option<PreparedOk> {
    let [OK, a, b, c, d, _, _, low, high, ..] = *content else { return None };
    Some(PreparedOk { id: u32::from_le_bytes([a, b, c, d]), parameters: u16::from_le_bytes([low, high]) })
}

/// Reads a length-encoded integer, such as a column count.
fn count(content: &[u8]) -> u64 {
    ParseBuf(content).checked_eat_lenenc_int().unwrap_or(0)
}

#[cfg(test)]
mod tests;
