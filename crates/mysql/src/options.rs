//! The connection options, and the password type.

use std::path::PathBuf;
use std::time::Duration;

/// A password that `Debug` does not print.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Returns the clear text.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Returns whether the password is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("***")
    }
}

/// The options for connecting to the local server.
///
/// Over TCP, the password is protected by the server's RSA exchange (1 ms per connection instead of 3), unless the
/// server requires TLS. Neither the key nor the certificate is verified.
#[derive(Debug, Clone)]
pub struct MysqlClientOptions {
    /// Host name or address (`mysql.host`).
    pub host: String,
    /// TCP port (`mysql.port`).
    pub port: u16,
    /// The Unix socket, which is preferred to TCP while the server listens on it.
    pub socket: Option<PathBuf>,
    /// Administrative account (`mysql.admin`).
    pub user: String,
    /// The account's password (`mysql.passwd`).
    pub password: Secret,
    /// The timeout of one connection attempt.
    pub connect_deadline: Duration,
}

impl MysqlClientOptions {
    /// `host:port`, or the socket: how error messages name the server.
    pub(crate) fn address(&self) -> String {
        match &self.socket {
            Some(path) => path.display().to_string(),
            None => self.tcp_address(),
        }
    }

    pub(crate) fn tcp_address(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]:{}", self.host, self.port)
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_never_prints_a_password() {
        let options = MysqlClientOptions {
            host: "h".into(),
            port: 1,
            socket: None,
            user: "u".into(),
            password: "hunter2".into(),
            connect_deadline: Duration::from_secs(1),
        };
        assert!(!format!("{options:?}").contains("hunter2"));
    }
}
