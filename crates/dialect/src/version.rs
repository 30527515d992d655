//! Parses `@@version` into a flavor and a version number.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The server product. Neither can start on the other's data or follow the other's GTIDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Flavor {
    /// MySQL or Percona Server.
    #[default]
    MySql,
    /// MariaDB.
    MariaDb,
}

impl Flavor {
    /// Detects the flavor from `@@version`. Only MariaDB names itself there.
    pub fn of(version: &str) -> Self {
        if version.to_ascii_lowercase().contains("mariadb") { Self::MariaDb } else { Self::MySql }
    }

    /// Returns the environment variable that selects an installation for local clusters.
    pub fn basedir_variable(self) -> &'static str {
        match self {
            Self::MySql => "MYSQL_BASEDIR",
            Self::MariaDb => "MARIADB_BASEDIR",
        }
    }

    /// Returns the name of the server executable.
    pub fn program(self) -> &'static str {
        match self {
            Self::MySql => "mysqld",
            Self::MariaDb => "mariadbd",
        }
    }
}

impl fmt::Display for Flavor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::MySql => "MySQL",
            Self::MariaDb => "MariaDB",
        })
    }
}

/// The version number of a server or of its backup tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServerVersion {
    /// 8 of 8.0.36.
    pub major: u16,
    /// 0 of 8.0.36.
    pub minor: u16,
    /// 36 of 8.0.36.
    pub patch: u16,
}

impl ServerVersion {
    /// Creates a version from its three numbers.
    pub const fn new(major: u16, minor: u16, patch: u16) -> Self {
        Self { major, minor, patch }
    }

    /// Parses the leading numbers of a text such as `8.0.36-28` or `9.7.4-1+b1`. The third number defaults to 0.
    pub fn parse(text: &str) -> Option<Self> {
        let numbers = text.split(|c: char| !c.is_ascii_digit() && c != '.').next()?;
        let mut parts = numbers.split('.');
        let major = parts.next()?.parse().ok()?;
        let minor = parts.next()?.parse().ok()?;
        let patch = parts.next().and_then(|p| p.parse().ok()).unwrap_or(0);
        Some(Self { major, minor, patch })
    }

    /// Returns the two numbers that identify the release series.
    pub fn series(self) -> (u16, u16) {
        (self.major, self.minor)
    }
}

impl fmt::Display for ServerVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// A server's flavor and version, which determine its keywords and capabilities.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dialect {
    /// The product.
    pub flavor: Flavor,
    /// The release.
    pub version: ServerVersion,
}

impl Dialect {
    /// Parses `@@version` or the version in a handshake. [`Dialect::of`] also checks that Xenon supports the server.
    pub fn parse(text: &str) -> Option<Self> {
        // MariaDB 10 adds this prefix to its handshake for the sake of old clients.
        let version = ServerVersion::parse(text.strip_prefix("5.5.5-").unwrap_or(text))?;
        Some(Self { flavor: Flavor::of(text), version })
    }

    /// Returns whether MariaDB-specific code applies.
    pub fn is_mariadb(&self) -> bool {
        self.flavor == Flavor::MariaDb
    }

    /// Returns the length of the longest password with which a replica can log in to its source.
    pub fn source_password_bytes_max(&self) -> usize {
        if self.is_mariadb() { 96 } else { 32 }
    }

    /// Returns whether code specific to MySQL 5.7 applies.
    pub fn is_mysql57(&self) -> bool {
        self.flavor == Flavor::MySql && self.version.series() == (5, 7)
    }
}

/// Formats `@@version` for messages: `MySQL 8.0.36-28`, `MariaDB 10.11.19`.
pub fn server_name(version: &str) -> String {
    match Dialect::parse(version).filter(Dialect::is_mariadb) {
        Some(dialect) => format!("MariaDB {}", dialect.version),
        None => format!("MySQL {version}"),
    }
}
