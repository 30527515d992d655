//! TLS of the connections to another member's server: replication, copies and the agent's own logins.

use std::path::{Path, PathBuf};
use std::time::Duration;

use xenon_plan::SqlError;

use crate::greeting::Greeting;
use crate::link::Transport;
use crate::literal::quoted_line;

/// A source that does not greet within this is assumed to offer TLS.
const GREETING_TIMEOUT: Duration = Duration::from_millis(500);

/// The protection of a connection to another member's server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerTls {
    /// The connection is not encrypted.
    Off,
    /// As `Unverified`, but MySQL 5.7 connects without TLS to a server that has no certificate.
    Preferred,
    /// The connection is encrypted, and any certificate is accepted.
    Unverified,
    /// The server's certificate must be signed by a CA in this file. There is no fallback to clear text.
    Verified(PathBuf),
    /// As `Verified`, but the certificate need not name the host. Only the source of an import has this.
    Signed(PathBuf),
}

impl PeerTls {
    /// Combines `replication.ssl`, `replication.ssl-fallback` and `replication.ssl-ca`.
    pub fn new(ssl: bool, fallback: bool, ca: Option<&Path>) -> Self {
        match ca {
            Some(ca) => Self::Verified(ca.to_owned()),
            None if ssl && fallback => Self::Preferred,
            None if ssl => Self::Unverified,
            None => Self::Off,
        }
    }

    /// Returns whether TLS is requested.
    pub fn is_on(&self) -> bool {
        *self != Self::Off
    }

    /// Returns the CA file that verifies the server's certificate.
    pub fn ca(&self) -> Option<&Path> {
        match self {
            Self::Verified(ca) | Self::Signed(ca) => Some(ca),
            Self::Off | Self::Preferred | Self::Unverified => None,
        }
    }

    /// Returns whether a server offers TLS, or `None` if it does not greet in time.
    pub async fn is_offered_at(host: &str, port: u16, deadline: Duration) -> Option<bool> {
        Greeting::read(host, port, deadline).await.map(|greeting| greeting.offers_tls)
    }

    /// Returns the protection with which a MySQL 5.7 replica connects to this source.
    pub(crate) async fn for_57_source(&self, host: &str, port: u16) -> &Self {
        let falls_back = *self == Self::Preferred
            && Greeting::read(host, port, GREETING_TIMEOUT)
                .await
                .is_some_and(|greeting| !greeting.offers_tls);
        if falls_back { &Self::Off } else { self }
    }

    /// Returns the transport of the agent's own login.
    pub(crate) fn transport(&self) -> Transport {
        match self {
            Self::Off => Transport::PlainTcp,
            Self::Preferred | Self::Unverified => Transport::Tls,
            Self::Verified(ca) => Transport::VerifiedTls(ca.clone()),
            Self::Signed(ca) => Transport::SignedTls(ca.clone()),
        }
    }

    /// Returns the options of `CHANGE REPLICATION SOURCE`. All are always set, because the server keeps earlier values.
    pub(crate) fn source_options(&self, what: &str, prefix: &str) -> Result<String, SqlError> {
        Ok(format!(
            "{prefix}SSL = {}, {prefix}SSL_CA = {}, {prefix}SSL_VERIFY_SERVER_CERT = {}",
            u8::from(self.is_on()),
            quoted_line(what, &self.ca().map(Path::to_string_lossy).unwrap_or_default())?,
            u8::from(matches!(self, Self::Verified(_))),
        ))
    }
}
