//! A session on a server, and the queries that the port runs in it for itself.

use crate::command::{QUERY, QUIT};
use crate::link::{Link, PAYLOAD_MAX};
use crate::login::Greeting;
use crate::reply::{Reply, Shape};
use crate::routes::Target;
use bytes::BytesMut;
use mysql_common::constants::{CapabilityFlags, StatusFlags};
use mysql_common::io::ParseBuf;
use std::io;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::timeout;

/// The deadline for a login or a query of the port.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Server {
    pub(crate) link: Link,
    pub(crate) target: Target,
    pub(crate) greeting: Greeting,
    pub(crate) capabilities: CapabilityFlags,
    /// The address from which the server sees this node.
    pub(crate) node_address: IpAddr,
}

#[derive(Debug)]
pub(crate) enum Failure {
    /// The server answered with this error packet.
    Refused(Vec<u8>),
    /// The server answered, but the port cannot work with the answer. A retry would not help.
    Unsupported(&'static str),
    /// The connection failed or timed out.
    Broken(io::Error),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::Broken(error)
    }
}

pub(crate) const MALFORMED: Failure = Failure::Unsupported("the server sent an unexpected packet");

pub(crate) async fn with_deadline<T>(call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    timeout(ANSWER_TIMEOUT, call).await.map_err(io::Error::from)?
}

/// A whole reply to one of the port's own commands.
#[derive(Default)]
pub(crate) struct Answer {
    pub(crate) first: BytesMut,
    pub(crate) status: Option<StatusFlags>,
    pub(crate) has_warnings: bool,
    pub(crate) columns: Vec<BytesMut>,
    pub(crate) rows: Vec<BytesMut>,
}

/// A value in a row of the text protocol.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Value<'a> {
    pub(crate) bytes: Option<&'a [u8]>,
    pub(crate) kind: ValueKind,
    pub(crate) collation: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueKind {
    Signed,
    Unsigned,
    Decimal,
    Double,
    Text,
}

impl Answer {
    pub(crate) fn row(&self, index: usize) -> Result<Vec<Value<'_>>, Failure> {
        const NULL: u8 = 0xFB;
        const UNSIGNED: u8 = 0x20;
        let mut rest = ParseBuf(self.rows.get(index).ok_or(MALFORMED)?);
        let value = |column: &BytesMut| {
            // A definition ends with the collation, the length, the type, the flags, the decimals and a filler.
            let [low, high, _, _, _, _, tail @ ..] = *column.last_chunk::<12>()?;
            let collation = u16::from_le_bytes([low, high]);
            let kind = match tail {
                [1..=3 | 8 | 9, flags, ..] if flags & UNSIGNED != 0 => ValueKind::Unsigned,
                [1..=3 | 8 | 9, ..] => ValueKind::Signed,
                [0 | 246, ..] => ValueKind::Decimal,
                [4 | 5, ..] => ValueKind::Double,
                _ => ValueKind::Text,
            };
            if rest.0.first() == Some(&NULL) {
                rest.skip(1);
                return Some(Value { bytes: None, kind, collation });
            }
            Some(Value { bytes: Some(rest.checked_eat_lenenc_str()?), kind, collation })
        };
        self.columns.iter().map(value).collect::<Option<_>>().ok_or(MALFORMED)
    }

    /// Returns the values of the first column that are not NULL.
    pub(crate) fn names(&self) -> Result<Vec<String>, Failure> {
        let rows = (0..self.rows.len()).map(|index| self.row(index)).collect::<Result<Vec<_>, _>>()?;
        Ok(rows
            .iter()
            .filter_map(|row| Some(String::from_utf8_lossy(row.first()?.bytes?).into_owned()))
            .collect())
    }

    /// Returns the first row, which must have `N` values.
    pub(crate) fn values<const N: usize>(&self) -> Result<[Value<'_>; N], Failure> {
        self.row(0)?.try_into().map_err(|_| MALFORMED)
    }
}

impl Value<'_> {
    pub(crate) fn number(&self) -> Result<u64, Failure> {
        self.bytes.and_then(|bytes| str::from_utf8(bytes).ok()?.parse().ok()).ok_or(MALFORMED)
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    let digit = |half: u8| char::from(b"0123456789ABCDEF"[usize::from(half)]);
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]).collect()
}

impl Server {
    pub(crate) fn is_encrypted(&self) -> bool {
        self.capabilities.contains(CapabilityFlags::CLIENT_SSL)
    }

    pub(crate) async fn is_writable(&mut self) -> Result<bool, Failure> {
        let answer = self.select("CAST(@@global.read_only AS BINARY)").await?;
        let [read_only] = answer.values()?;
        Ok(matches!(read_only.bytes, Some(b"0" | b"OFF")))
    }

    /// Selects one row, whatever the session's `sql_select_limit` is.
    pub(crate) async fn select(&mut self, expressions: &str) -> Result<Answer, Failure> {
        self.query(&format!("SELECT {expressions} LIMIT 1")).await
    }

    /// Removes the warnings and errors of the port's own statements. MariaDB keeps them until a statement uses a table.
    pub(crate) async fn clear_warnings(&mut self) -> Result<(), Failure> {
        self.select("1 FROM (SELECT 1) AS t").await.map(drop)
    }

    /// Returns the sum of these status counters of the session. Its `sql_select_limit` must admit that many rows.
    pub(crate) async fn sum_of_counters(&mut self, names: &[&str]) -> Result<u64, Failure> {
        let sql = format!("SHOW SESSION STATUS WHERE variable_name IN ('{}')", names.join("', '"));
        let answer = self.query(&sql).await?;
        (0..answer.rows.len()).map(|index| answer.row(index)?.get(1).ok_or(MALFORMED)?.number()).sum()
    }

    pub(crate) async fn query(&mut self, sql: &str) -> Result<Answer, Failure> {
        self.call(QUERY, sql.as_bytes()).await
    }

    pub(crate) async fn call(&mut self, code: u8, argument: &[u8]) -> Result<Answer, Failure> {
        self.queue(code, argument);
        self.answer(Shape::Results).await
    }

    pub(crate) fn queue(&mut self, code: u8, argument: &[u8]) {
        self.link.put_payload(0, &[&[code], argument].concat());
    }

    /// Sends the queued commands and reads the next reply.
    pub(crate) async fn answer(&mut self, shape: Shape) -> Result<Answer, Failure> {
        with_deadline(async {
            self.link.flush().await?;
            let (mut reply, mut answer) = (Reply::new(shape, self.capabilities), Answer::default());
            while !reply.is_done() {
                let head = self.link.next().await?;
                let content = self.link.take_payload(PAYLOAD_MAX - 1).await?;
                let (is_status_packet, is_column) = (reply.is_status_packet(head), reply.is_column());
                if is_status_packet {
                    reply.on_status_packet(&content)?;
                } else {
                    reply.on_forwarded(head, &content);
                }
                if reply.summary.failed {
                    return Err(Failure::Refused(content.to_vec()));
                } else if answer.first.is_empty() {
                    answer.first = content;
                } else if is_column {
                    answer.columns.push(content);
                } else if !is_status_packet {
                    answer.rows.push(content);
                }
            }
            Ok(Answer { status: reply.summary.status, has_warnings: reply.summary.has_warnings, ..answer })
        })
        .await
    }

    /// Ends the session. The server must not be in the middle of receiving a command.
    pub(crate) async fn quit(mut self) {
        self.queue(QUIT, &[]);
        self.link.close().await;
    }
}
