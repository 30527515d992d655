//! The oldest server releases that Xenon runs.

use crate::{Dialect, Flavor, ServerVersion};

/// Earlier 8.0 releases refuse `--replicate-same-server-id` with a binary log. Without that option, a node rebuilt from
/// a lagging donor would skip the transactions that it had written itself.
const OLDEST_80: ServerVersion = ServerVersion::new(8, 0, 19);

/// The oldest supported release of MySQL 5.7, which is the oldest that the tests run on.
const OLDEST_57: ServerVersion = ServerVersion::new(5, 7, 20);

/// The first release of each MariaDB series whose crash recovery truncates the binlog only on request
/// (`--init-rpl-role`). Older ones could drop transactions that a primary needs. Later series always behave this way.
const MARIADB_OLDEST: [ServerVersion; 3] =
    [ServerVersion::new(10, 6, 19), ServerVersion::new(10, 11, 9), ServerVersion::new(11, 4, 3)];

/// The reason why Xenon cannot run a server.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnsupportedServer {
    /// The text does not start with a version number.
    #[error("'{0}' does not look like a MySQL version")]
    Malformed(String),
    /// The MySQL release is too old.
    #[error(
        "MySQL {0} is too old: Xenon runs {OLDEST_80} and later, and 5.7 from {OLDEST_57} on; upgrade it first"
    )]
    OldMySql(ServerVersion),
    /// The MariaDB release is too old.
    #[error("MariaDB {0} is too old: Xenon runs {oldest} and later; upgrade it first",
        oldest = MARIADB_OLDEST.map(|version| version.to_string()).join(", "))]
    OldMariaDb(ServerVersion),
}

impl Flavor {
    /// Returns the oldest release series that Xenon runs.
    pub fn oldest_series(self) -> (u16, u16) {
        match self {
            Self::MySql => OLDEST_57.series(),
            Self::MariaDb => MARIADB_OLDEST[0].series(),
        }
    }
}

impl Dialect {
    /// The oldest supported 8.0 release. A new connection assumes this dialect until it has read the version.
    pub const OLDEST: Self = Self { flavor: Flavor::MySql, version: OLDEST_80 };

    /// Parses the `@@version` of a server that Xenon is to run.
    ///
    /// # Errors
    /// The text is malformed, or the server is too old.
    pub fn of(text: &str) -> Result<Self, UnsupportedServer> {
        let dialect = Self::parse(text).ok_or_else(|| UnsupportedServer::Malformed(text.to_owned()))?;
        let version = dialect.version;
        let (oldest, error) = match dialect.flavor {
            Flavor::MySql => (&[OLDEST_57, OLDEST_80][..], UnsupportedServer::OldMySql(version)),
            Flavor::MariaDb => (&MARIADB_OLDEST[..], UnsupportedServer::OldMariaDb(version)),
        };
        // An unlisted series must be newer than all listed ones.
        let required = oldest.iter().find(|oldest| oldest.series() == version.series()).or(oldest.last());
        if Some(&version) >= required { Ok(dialect) } else { Err(error) }
    }
}
