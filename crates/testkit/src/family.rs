//! Program names and SQL statements that differ between MySQL and MariaDB.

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

    /// The workspace's script that finds or fetches it.
    pub(crate) fn script(self) -> &'static str {
        match self {
            Self::MySql => "scripts/mysql",
            Self::MariaDb => "scripts/mariadb",
        }
    }

    /// An expression that tells the servers of a cluster apart.
    pub(crate) fn server_name(self) -> &'static str {
        match self {
            Self::MySql => "@@server_uuid",
            Self::MariaDb => "@@server_id",
        }
    }

    /// A query that returns `(0, 0)` on a writable server. MariaDB lacks `super_read_only`.
    pub(crate) fn closed(self) -> &'static str {
        match self {
            Self::MySql => "SELECT @@read_only, @@super_read_only",
            Self::MariaDb => "SELECT @@read_only, @@read_only",
        }
    }

    /// A query for the primary's GTID position, as input for [`Family::wait_for`].
    pub(crate) fn executed(self) -> &'static str {
        match self {
            Self::MySql => "SELECT @@GLOBAL.gtid_executed",
            Self::MariaDb => "SELECT @@GLOBAL.gtid_binlog_pos",
        }
    }

    /// A query for a replica's applied GTID position.
    pub(crate) fn applied(self) -> &'static str {
        match self {
            Self::MySql => "SELECT @@GLOBAL.gtid_executed",
            Self::MariaDb => "SELECT @@GLOBAL.gtid_slave_pos",
        }
    }

    /// A query that waits for a replica to apply `executed`, and returns 0 on success.
    pub(crate) fn wait_for(self, executed: &str, seconds: u64) -> String {
        match self {
            Self::MySql => format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', {seconds})"),
            Self::MariaDb => format!("SELECT MASTER_GTID_WAIT('{executed}', {seconds})"),
        }
    }
}
