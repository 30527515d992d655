//! Program and variable names that differ between MySQL and MariaDB.

use std::fmt;

/// The server family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Family {
    /// MySQL.
    #[default]
    MySql,
    /// MariaDB.
    MariaDb,
}

/// Process names of servers. MariaDB may use either.
pub(crate) const SERVERS: [&str; 2] = ["mysqld", "mariadbd"];

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::MySql => "MySQL",
            Self::MariaDb => "MariaDB",
        })
    }
}

impl Family {
    /// The environment variable that names the base directory.
    pub fn variable(self) -> &'static str {
        match self {
            Self::MySql => "MYSQL_BASEDIR",
            Self::MariaDb => "MARIADB_BASEDIR",
        }
    }

    /// The name of the server executable.
    pub fn program(self) -> &'static str {
        match self {
            Self::MySql => "mysqld",
            Self::MariaDb => "mariadbd",
        }
    }

    /// The oldest supported release series. The agents check the exact release.
    pub fn oldest(self) -> (u32, u32) {
        match self {
            Self::MySql => (5, 7),
            Self::MariaDb => (10, 6),
        }
    }
}
