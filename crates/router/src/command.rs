//! A client's command.

use crate::link::{HEADER, Head, PAYLOAD_MAX, header};
use crate::reply::Shape;
use crate::sql::{Kind, Statement};
use bytes::BytesMut;
use std::sync::Arc;

/// The offset of a command's text or id in its packet.
pub(crate) const ARGUMENT: usize = HEADER + 1;

pub(crate) const QUIT: u8 = 0x01;
pub(crate) const INIT_DB: u8 = 0x02;
pub(crate) const QUERY: u8 = 0x03;
pub(crate) const FIELD_LIST: u8 = 0x04;
pub(crate) const STATISTICS: u8 = 0x09;
pub(crate) const PROCESS_KILL: u8 = 0x0C;
pub(crate) const PING: u8 = 0x0E;
pub(crate) const CHANGE_USER: u8 = 0x11;
pub(crate) const BINLOG_DUMP: u8 = 0x12;
pub(crate) const TABLE_DUMP: u8 = 0x13;
pub(crate) const REGISTER_REPLICA: u8 = 0x15;
pub(crate) const PREPARE: u8 = 0x16;
pub(crate) const EXECUTE: u8 = 0x17;
pub(crate) const LONG_DATA: u8 = 0x18;
pub(crate) const CLOSE: u8 = 0x19;
pub(crate) const RESET: u8 = 0x1A;
pub(crate) const SET_OPTION: u8 = 0x1B;
pub(crate) const FETCH: u8 = 0x1C;
pub(crate) const BINLOG_DUMP_GTID: u8 = 0x1E;
pub(crate) const RESET_CONNECTION: u8 = 0x1F;
/// MariaDB's COM_STMT_BULK_EXECUTE.
pub(crate) const BULK_EXECUTE: u8 = 0xFA;

pub(crate) struct Command {
    pub(crate) code: u8,
    /// The first packet, with its header.
    pub(crate) packet: BytesMut,
    /// The sequence number of the last packet that was read.
    pub(crate) number: u8,
    /// The statement that the command runs or prepares.
    pub(crate) statement: Option<Arc<Statement>>,
    /// The client's id of the prepared statement that the command refers to.
    pub(crate) prepared: Option<u32>,
}

impl Command {
    pub(crate) fn new(head: Head, packet: BytesMut) -> Command {
        Command { code: head.first, packet, number: head.number, statement: None, prepared: None }
    }

    /// Builds a command that fits one packet.
    pub(crate) fn of_payload(payload: &[u8]) -> Command {
        let mut packet = BytesMut::from(&header(payload.len(), 0)[..]);
        packet.extend_from_slice(payload);
        let first = payload.first().copied().unwrap_or_default();
        Command::new(Head { len: payload.len(), number: 0, first }, packet)
    }

    /// Replaces the command by another one that fits one packet.
    pub(crate) fn rewrite(&mut self, code: u8, argument: &[u8]) {
        if 1 + argument.len() < PAYLOAD_MAX {
            *self = Command::of_payload(&[&[code], argument].concat());
        }
    }

    /// Returns whether the command opens a cursor, or fetches from one.
    pub(crate) fn uses_cursor(&self) -> bool {
        const CURSOR_TYPES: u8 = 0b111;
        self.code == FETCH
            || self.code == EXECUTE && self.argument().get(4).is_some_and(|flags| flags & CURSOR_TYPES != 0)
    }

    pub(crate) fn argument(&self) -> &[u8] {
        self.packet.get(ARGUMENT..).unwrap_or_default()
    }

    pub(crate) fn id(&self) -> Option<u32> {
        self.argument().first_chunk().copied().map(u32::from_le_bytes)
    }

    /// Overwrites a part of the argument.
    pub(crate) fn overwrite(&mut self, offset: usize, bytes: &[u8]) {
        if let Some(place) = self.packet.get_mut(ARGUMENT + offset..ARGUMENT + offset + bytes.len()) {
            place.copy_from_slice(bytes);
        }
    }

    /// Returns whether more packets follow. They are streamed, so the command cannot be sent twice.
    pub(crate) fn is_partial(&self) -> bool {
        self.packet.len() == HEADER + PAYLOAD_MAX
    }

    pub(crate) fn shape(&self) -> Shape {
        match self.code {
            PREPARE => Shape::Prepared,
            FETCH | FIELD_LIST => Shape::Rows,
            STATISTICS => Shape::One,
            LONG_DATA | CLOSE => Shape::Nothing,
            _ => Shape::Results,
        }
    }

    /// Returns the statement if the command runs it.
    pub(crate) fn runs(&self) -> Option<&Statement> {
        self.statement.as_deref().filter(|_| self.code != PREPARE)
    }

    pub(crate) fn runs_or_prepares(&self) -> Option<&Statement> {
        self.statement.as_deref()
    }

    pub(crate) fn kind(&self) -> Option<Kind> {
        self.runs().map(|statement| statement.kind)
    }

    /// Returns whether the command has no effect outside its session.
    pub(crate) fn is_harmless(&self) -> bool {
        matches!(
            self.code,
            PING | INIT_DB | PREPARE | RESET | FIELD_LIST | STATISTICS | SET_OPTION | RESET_CONNECTION
        ) || self.kind() == Some(Kind::Rollback)
    }
}
