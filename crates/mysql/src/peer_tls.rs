//! TLS of the connections to another member's server: replication, copies and the agent's own logins.

use std::path::{Path, PathBuf};

use crate::SqlError;
use crate::link::Over;
use crate::literal::quoted_line;

/// The protection of a connection to another member's server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerTls {
    /// The connection is not encrypted.
    Off,
    /// The connection is encrypted, and any certificate is accepted.
    Unverified,
    /// The server's certificate must be signed by a CA in this file. There is no fallback to clear text.
    Verified(PathBuf),
}

impl PeerTls {
    /// Combines `replication.ssl` and `replication.ssl-ca`.
    pub fn new(ssl: bool, ca: Option<&Path>) -> Self {
        match ca {
            Some(ca) => Self::Verified(ca.to_owned()),
            None if ssl => Self::Unverified,
            None => Self::Off,
        }
    }

    pub(crate) fn is_on(&self) -> bool {
        *self != Self::Off
    }

    pub(crate) fn ca(&self) -> Option<&Path> {
        match self {
            Self::Verified(ca) => Some(ca),
            Self::Off | Self::Unverified => None,
        }
    }

    /// Returns the transport of the agent's own login.
    pub(crate) fn over(&self) -> Over {
        match self {
            Self::Off => Over::PlainTcp,
            Self::Unverified => Over::Tls,
            Self::Verified(ca) => Over::VerifiedTls(ca.clone()),
        }
    }

    /// Returns the options of `CHANGE REPLICATION SOURCE`. All are always set, because the server keeps earlier values.
    pub(crate) fn source_options(&self, what: &str, prefix: &str) -> Result<String, SqlError> {
        Ok(format!(
            "{prefix}SSL = {}, {prefix}SSL_CA = {}, {prefix}SSL_VERIFY_SERVER_CERT = {}",
            u8::from(self.is_on()),
            quoted_line(what, &self.ca().map(Path::to_string_lossy).unwrap_or_default())?,
            u8::from(self.ca().is_some()),
        ))
    }
}
