//! Errors of calls to the server, classified by how the caller can respond.

/// A failed call. Says what was being done, what happened, and what to try; never holds a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SqlError {
    /// Nothing listens there: the server is down, starting, or elsewhere.
    #[error(
        "{what}: no server answers at {address} ({cause}); is mysqld running, and are mysql.host and mysql.port \
         correct?"
    )]
    Unreachable {
        /// The attempted operation.
        what: String,
        /// `host:port` or socket.
        address: String,
        /// The operating system's message.
        cause: String,
        /// The connection was refused, or the socket file is missing. Other causes say nothing about the server.
        nobody_listens: bool,
    },
    /// The deadline passed. The statement may still be running on the server.
    #[error("{what}: no answer within {after_ms} ms; mysqld may hang, be overloaded, or wait for a lock")]
    Timeout {
        /// The attempted operation.
        what: String,
        /// The deadline, milliseconds.
        after_ms: u64,
    },
    /// The server accepts connections, but has not completed this login in time.
    #[error("connecting to {address}: the server greets, but delays this account's login")]
    LoginDelayed {
        /// `host:port`.
        address: String,
    },
    /// The login failed, or the account lacks a privilege.
    #[error(
        "{what}: access denied (error {code}: {message}); check mysql.admin and mysql.passwd and the account's rights"
    )]
    AccessDenied {
        /// The attempted operation.
        what: String,
        /// MySQL error number.
        code: u16,
        /// The server's message.
        message: String,
    },
    /// The server has no free connection, but may otherwise be healthy.
    #[error(
        "{what}: mysqld has no free connection (error {code}); raise max_connections or close some clients"
    )]
    TooManyConnections {
        /// The attempted operation.
        what: String,
        /// MySQL error number.
        code: u16,
    },
    /// The server refused the statement.
    #[error("{what}: mysqld answered error {code} ({state}): {message}")]
    Server {
        /// The attempted operation.
        what: String,
        /// MySQL error number.
        code: u16,
        /// SQLSTATE.
        state: String,
        /// The server's message.
        message: String,
    },
    /// The connection ended in the middle; whether the statement took effect is unknown.
    #[error(
        "{what}: the connection to mysqld was lost ({cause}); check whether the statement took effect before \
         repeating it"
    )]
    Lost {
        /// The attempted operation.
        what: String,
        /// The cause, as far as known.
        cause: String,
    },
    /// The server or the client does not support the operation.
    #[error("{what}: not done: {why}")]
    Unsupported {
        /// The requested operation.
        what: String,
        /// The reason, and a suggested alternative.
        why: String,
    },
    /// The server's answer was not understood: a bug here, or an unknown server version.
    #[error(
        "{what}: cannot read the server's answer: {detail}; please report this with the server's version"
    )]
    Decode {
        /// The attempted operation.
        what: String,
        /// The part of the answer that was not understood.
        detail: String,
    },
}

impl From<xenon_dialect::UnsupportedServer> for SqlError {
    fn from(error: xenon_dialect::UnsupportedServer) -> Self {
        Self::unsupported("choosing the dialect for this server", error.to_string())
    }
}

impl SqlError {
    /// The server's error number, when it answered with one.
    pub fn code(&self) -> Option<u16> {
        match self {
            Self::AccessDenied { code, .. }
            | Self::TooManyConnections { code, .. }
            | Self::Server { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// Returns the error number and message, if the server rejected a statement.
    pub fn answer(&self) -> Option<(u16, String)> {
        match self {
            Self::AccessDenied { code, message, .. } | Self::Server { code, message, .. } => {
                Some((*code, format!("error {code}: {message}")))
            }
            _ => None,
        }
    }

    /// The server answered with this error number.
    pub fn is_code(&self, wanted: u16) -> bool {
        self.code() == Some(wanted)
    }

    /// Returns whether the session is still usable.
    pub fn leaves_session_usable(&self) -> bool {
        matches!(
            self,
            Self::Server { .. } | Self::AccessDenied { .. } | Self::Unsupported { .. } | Self::Decode { .. }
        )
    }

    /// Creates a [`SqlError::Decode`].
    pub fn decode(what: &str, detail: impl Into<String>) -> Self {
        Self::Decode { what: what.to_owned(), detail: detail.into() }
    }

    /// Creates a [`SqlError::Unsupported`].
    pub fn unsupported(what: &str, why: impl Into<String>) -> Self {
        Self::Unsupported { what: what.to_owned(), why: why.into() }
    }

    /// Creates a [`SqlError::Lost`].
    pub fn lost(what: &str, cause: impl Into<String>) -> Self {
        Self::Lost { what: what.to_owned(), cause: cause.into() }
    }
}
