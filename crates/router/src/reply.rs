//! Where a server's answer ends, and what its last packets say of the session. No packet but those is read.

use crate::link::{self, HEADER, Head, PART_MAX};
use mysql_common::constants::{CapabilityFlags, SessionStateType, StatusFlags};
use mysql_common::io::ParseBuf;
use mysql_common::packets::session_state_change::SessionStateChange;
use mysql_common::packets::{
    CommonOkPacket, OkPacket, OkPacketDeserializer, OldEofPacket, ResultSetTerminator,
};
use std::io;

pub(crate) const OK: u8 = 0x00;
pub(crate) const ERR: u8 = 0xFF;
const EOF: u8 = 0xFE;
const LOCAL_INFILE: u8 = 0xFB;
/// The end of a result set without [`CapabilityFlags::CLIENT_DEPRECATE_EOF`] is shorter; a row that begins alike is longer.
const EOF_LEN_MAX: usize = 8;

/// The shape of a command's answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// OK, an error, or result sets.
    Results,
    /// Rows without a head: COM_STMT_FETCH, COM_FIELD_LIST.
    Rows,
    /// COM_STMT_PREPARE.
    Prepared,
    /// One packet, whatever it is: COM_STATISTICS.
    One,
    /// Nothing is answered.
    Nothing,
}

/// What the next packet is.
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

/// What the server says of the session with an OK.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SessionInfo {
    pub(crate) status: StatusFlags,
    pub(crate) last_insert_id: u64,
    /// Something of the session's state is not as it was.
    pub(crate) changed: bool,
    /// The default schema is another one.
    pub(crate) schema: Option<Vec<u8>>,
}

impl SessionInfo {
    /// What two results of one answer say together.
    pub(crate) fn and_then(self, next: SessionInfo) -> SessionInfo {
        // A new default schema counts as a change, and explains that one alone.
        let is_unexplained = [&self, &next].iter().any(|info| info.changed && info.schema.is_none());
        SessionInfo {
            status: next.status,
            last_insert_id: if next.last_insert_id == 0 { self.last_insert_id } else { next.last_insert_id },
            changed: self.changed || next.changed,
            schema: next.schema.or(self.schema).filter(|_| !is_unexplained),
        }
    }
}

/// A statement that was prepared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PreparedOk {
    pub(crate) id: u32,
    pub(crate) parameters: u16,
}

/// Follows one answer.
#[derive(Debug)]
pub(crate) struct Reply {
    next: Next,
    capabilities: CapabilityFlags,
    /// The packet before was a part of a longer one.
    continued: bool,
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
        Reply { next, capabilities, continued: false }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.next == Next::Done
    }

    /// What comes next begins an answer, and is to be read when it is passed on.
    pub(crate) fn is_first(&self) -> bool {
        self.next == Next::First
    }

    /// The client is to send a file.
    pub(crate) fn takes_file(&self) -> bool {
        self.next == Next::File
    }

    /// The file has been sent.
    pub(crate) fn file_sent(&mut self) {
        self.next = Next::First;
    }

    fn short_ends(&self) -> bool {
        !self.capabilities.contains(CapabilityFlags::CLIENT_DEPRECATE_EOF)
    }

    /// This packet says something of the session: it is to be read whole, and given to [`Reply::on_end`].
    pub(crate) fn is_end(&self, head: Head) -> bool {
        if self.continued {
            return false;
        }
        match self.next {
            Next::First | Next::Prepared => matches!(head.first, OK | ERR | EOF) && head.len > 0,
            Next::ColumnsEnd => true,
            Next::Rows => match head.first {
                ERR => true,
                EOF if self.short_ends() => head.len <= EOF_LEN_MAX,
                EOF => head.len < PART_MAX,
                _ => false,
            },
            _ => false,
        }
    }

    /// A packet that was passed on; `content` is its beginning, where [`Reply::is_first`] holds.
    pub(crate) fn on_passed(&mut self, head: Head, content: &[u8]) {
        let continued = std::mem::replace(&mut self.continued, head.len == PART_MAX);
        if continued {
            return;
        }
        self.next = match self.next {
            Next::First if head.first == LOCAL_INFILE => Next::File,
            Next::First => match count(content) {
                0 => Next::Rows,
                columns => Next::Columns(columns),
            },
            Next::Columns(0 | 1) if self.short_ends() => Next::ColumnsEnd,
            Next::Columns(0 | 1) => Next::Rows,
            Next::Columns(left) => Next::Columns(left - 1),
            Next::Definitions(0 | 1) | Next::One => Next::Done,
            Next::Definitions(left) => Next::Definitions(left - 1),
            same => same,
        };
    }

    /// A packet for which [`Reply::is_end`] holds. `None`: an error.
    pub(crate) fn on_end(&mut self, content: &[u8]) -> io::Result<Option<SessionInfo>> {
        let Some((&first, rest)) = content.split_first() else {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "an empty answer"));
        };
        if first == ERR {
            self.next = Next::Done;
            return Ok(None);
        }
        if self.next == Next::Prepared {
            let number =
                |at: usize| rest.get(at..at + 2).map_or(0, |two| u32::from(two[0]) | u32::from(two[1]) << 8);
            let (columns, parameters) = (number(4), number(6));
            let ends = u32::from(self.short_ends()) * (u32::from(columns > 0) + u32::from(parameters > 0));
            self.next = match columns + parameters + ends {
                0 => Next::Done,
                left => Next::Definitions(left),
            };
            return Ok(None);
        }
        let mut buffer = ParseBuf(content);
        let ok: OkPacket<'_> = match (first, self.next) {
            (EOF, _) if self.short_ends() => {
                buffer.parse::<OkPacketDeserializer<'_, OldEofPacket>>(self.capabilities)?.into_inner()
            }
            (EOF, _) => {
                buffer.parse::<OkPacketDeserializer<'_, ResultSetTerminator>>(self.capabilities)?.into_inner()
            }
            _ => buffer.parse::<OkPacketDeserializer<'_, CommonOkPacket>>(self.capabilities)?.into_inner(),
        };
        let status = ok.status_flags();
        self.next = match self.next {
            // With a cursor, the rows are asked for.
            Next::ColumnsEnd if !status.contains(StatusFlags::SERVER_STATUS_CURSOR_EXISTS) => Next::Rows,
            _ if status.contains(StatusFlags::SERVER_MORE_RESULTS_EXISTS) => Next::First,
            _ => Next::Done,
        };
        info(&ok).map(Some)
    }
}

fn info(ok: &OkPacket<'_>) -> io::Result<SessionInfo> {
    let mut info = SessionInfo {
        status: ok.status_flags(),
        last_insert_id: ok.last_insert_id().unwrap_or(0),
        ..SessionInfo::default()
    };
    for change in ok.session_state_info()? {
        match change.data_type() {
            SessionStateType::SESSION_TRACK_SCHEMA => {
                if let SessionStateChange::Schema(schema) = change.decode()? {
                    info.schema = Some(schema.as_bytes().to_vec());
                }
            }
            // The library expects a length here that servers do not send.
            SessionStateType::SESSION_TRACK_STATE_CHANGE => info.changed = change.data_ref() == b"1",
            // These are reported as changes, too.
            _ => {}
        }
    }
    Ok(info)
}

/// Reads COM_STMT_PREPARE's OK.
pub(crate) fn prepared(content: &[u8]) -> Option<PreparedOk> {
    let [OK, a, b, c, d, _, _, low, high, ..] = *content else { return None };
    Some(PreparedOk { id: u32::from_le_bytes([a, b, c, d]), parameters: u16::from_le_bytes([low, high]) })
}

/// A number of variable length, as the count of columns is.
fn count(content: &[u8]) -> u64 {
    ParseBuf(content).checked_eat_lenenc_int().unwrap_or(0)
}

/// An OK for a client that has not asked for the session's state.
pub(crate) fn without_state(packet: &[u8]) -> Option<Vec<u8>> {
    let content = packet.get(HEADER..)?;
    let mut rest = ParseBuf(content.get(1..)?);
    rest.checked_eat_lenenc_int()?;
    rest.checked_eat_lenenc_int()?;
    let status_at = content.len() - rest.len();
    rest.checked_eat(4)?;
    let info_at = content.len() - rest.len();
    let info = if rest.is_empty() { &[][..] } else { rest.checked_eat_lenenc_str()? };
    let end = if info.is_empty() { info_at } else { content.len() - rest.len() };

    let mut plain = content.get(..end)?.to_vec();
    let high = plain.get_mut(status_at + 1)?;
    *high &= !(StatusFlags::SERVER_SESSION_STATE_CHANGED.bits() >> 8) as u8;
    let number = *packet.get(HEADER - 1)?;
    Some([&link::header(plain.len(), number), &plain[..]].concat())
}

#[cfg(test)]
mod tests;
