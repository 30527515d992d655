//! Turns the login of an import's source into a client.

use std::time::Duration;

use xenon_api::{SourceLogin, SourceTls};

use crate::{MysqlClient, MysqlClientOptions, PeerTls};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Decides once whether to use TLS, so that nobody can switch it off later by hiding the offer.
pub async fn settle_tls(mut login: SourceLogin) -> SourceLogin {
    if login.tls == SourceTls::Preferred {
        let is_offered = PeerTls::is_offered_at(&login.host, login.port, CONNECT_TIMEOUT).await;
        login.tls = if is_offered == Some(false) { SourceTls::Disabled } else { SourceTls::Required };
    }
    login
}

impl PeerTls {
    /// Returns the protection of the connections to an import's source.
    pub fn of_source(login: &SourceLogin) -> Self {
        match &login.tls {
            SourceTls::Disabled => Self::Off,
            SourceTls::Preferred | SourceTls::Required => Self::Unverified,
            SourceTls::Verified(ca) if login.accepts_any_name => Self::Signed(ca.clone()),
            SourceTls::Verified(ca) => Self::Verified(ca.clone()),
        }
    }
}

impl MysqlClient {
    /// Creates the client of an import's source.
    pub fn of_source(login: &SourceLogin) -> Self {
        let options = MysqlClientOptions {
            host: login.host.clone(),
            port: login.port,
            socket: None,
            user: login.user.clone(),
            password: login.password.expose().into(),
            connect_deadline: CONNECT_TIMEOUT,
        };
        Self::remote(options, &PeerTls::of_source(login))
    }
}
