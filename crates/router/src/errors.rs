//! Error packets: those of servers that the port reacts to, and the port's own.

use crate::reply::ERR;
use crate::routes::Port;
use crate::server::Failure;

pub(crate) const ACCESS_DENIED: u16 = 1045;
pub(crate) const UNKNOWN_PREPARED_STATEMENT: u16 = 1243;

/// Returns whether the server refused a statement because it accepts no writes.
pub(crate) fn is_refusal(error: &[u8]) -> bool {
    // Error 1290 covers many server options, and only its text names the option.
    let says_read_only = || error.windows(9).any(|part| part == b"read-only");
    match code_of(error) {
        1290 => says_read_only(),
        code => [1836, 3032].contains(&code),
    }
}

/// A reason for which a server may accept later what it has refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The server is unreachable, offline or shutting down, or has killed the connection or its statement.
    Unavailable,
    /// The server or the account has no connection left.
    Full,
    /// `init_connect` has failed. A MariaDB server's agent takes it offline that way, and an operator's own statement gives
    /// the same error. The server accepts the login, and sends the error in reply to the first command.
    InitConnect,
}

impl Failure {
    /// Returns `None` if another attempt would fail in the same way.
    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        match self {
            Failure::Broken(_) => Some(Obstacle::Unavailable),
            Failure::Unsupported(_) => None,
            Failure::Refused(error) => match code_of(error) {
                1053 | 1152 | 1158..=1161 | 1317 | 1927 | 3032 | 3169 => Some(Obstacle::Unavailable),
                1040 | 1135 | 1203 | 1226 => Some(Obstacle::Full),
                1184 => Some(Obstacle::InitConnect),
                _ => None,
            },
        }
    }

    /// Returns whether the failure concerns the server, and says nothing about the session or the statement.
    pub(crate) fn is_temporary(&self) -> bool {
        self.obstacle().is_some()
    }
}

pub(crate) fn code_of(error: &[u8]) -> u16 {
    error.get(1..3).map_or(0, |two| u16::from_le_bytes([two[0], two[1]]))
}

/// Builds the content of an error packet.
pub(crate) fn error(code: u16, state: [u8; 5], text: &str) -> Vec<u8> {
    [&[ERR][..], &code.to_le_bytes(), b"#", &state, text.as_bytes()].concat()
}

/// Removes the SQL state, which an error in place of the greeting does not have.
pub(crate) fn before_greeting(error: &[u8]) -> Vec<u8> {
    match error {
        [ERR, low, high, b'#', _, _, _, _, _, text @ ..] => [&[ERR, *low, *high], text].concat(),
        _ => error.to_vec(),
    }
}

pub(crate) fn no_server(port: Port) -> Vec<u8> {
    let text = match port {
        Port::Primary => "no primary takes writes at present; the statement was not executed",
        Port::Replica => "no server can be read at present; the statement was not executed",
    };
    error(3168, *b"08S01", text)
}

/// Uses the code of a deadlock, after which applications retry the transaction.
pub(crate) fn rolled_back() -> Vec<u8> {
    let text =
        "the server became unavailable, and the transaction was rolled back; try restarting transaction";
    error(1213, *b"40001", text)
}

pub(crate) fn diagnostics_lost() -> Vec<u8> {
    error(
        1105,
        *b"HY000",
        "the client port no longer has the row counts and warnings of the previous statement",
    )
}

pub(crate) fn read_port() -> Vec<u8> {
    error(1792, *b"25006", "the read port runs READ ONLY transactions only; use the write port")
}

/// Uses the code of a statement that a server option prevents.
pub(crate) fn unlogged() -> Vec<u8> {
    let text = "sql_log_bin=0 is refused, because the replicas would not get these changes and a failover would lose them; \
                use mysqldump --set-gtid-purged=OFF, or myloader --enable-binlog";
    error(1290, *b"HY000", text)
}

pub(crate) fn unknown_thread(id: u32) -> Vec<u8> {
    error(1094, *b"HY000", &format!("Unknown thread id: {id}"))
}
