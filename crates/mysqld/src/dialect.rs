//! The statements and names that differ between server versions, as tables.
//!
//! | since | what changed |
//! |---|---|
//! | 8.0.4 | `GET_MASTER_PUBLIC_KEY`; what else 5.7 lacks stands in `mysql57.rs` |
//! | 8.0.22 | `START/STOP/RESET/SHOW REPLICA` |
//! | 8.0.23 | `CHANGE REPLICATION SOURCE TO SOURCE_…` |
//! | 8.0.26 | variables and plugins named source and replica; `--skip-replica-start` |
//! | 8.2.0 | `SHOW BINARY LOG STATUS` |
//! | 8.4.0 | the old keywords are gone |
//!
//! MariaDB has kept the words of MySQL 8.0.19, and has statements of its own besides; those stand in `mariadb/`.
//!
//! Source: the release notes of those versions.

use std::fmt;

use xenon_plan::SqlError;

/// Version of a server as three numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServerVersion {
    /// 8 of 8.0.36.
    pub major: u32,
    /// 0 of 8.0.36.
    pub minor: u32,
    /// 36 of 8.0.36.
    pub patch: u32,
}

impl ServerVersion {
    pub const fn new(major: u32, minor: u32, patch: u32) -> Self {
        Self { major, minor, patch }
    }

    /// Reads what `@@version` prints (`8.0.36-28`, `9.7.4-1+b1`). `None` when it doesn't begin with a version.
    pub fn parse(text: &str) -> Option<Self> {
        let numbers = text.split(|c: char| !c.is_ascii_digit() && c != '.').next()?;
        let mut parts = numbers.split('.');
        let major = parts.next()?.parse().ok()?;
        let minor = parts.next()?.parse().ok()?;
        let patch = parts.next().and_then(|p| p.parse().ok()).unwrap_or(0);
        Some(Self { major, minor, patch })
    }
}

impl fmt::Display for ServerVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// The families of servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Family {
    /// MySQL 5.7.
    V57,
    /// MySQL 8.0 to 8.3, where old keywords are still understood.
    V80,
    /// MySQL 8.4 and later, where only the new ones are.
    V84,
    /// MariaDB.
    MariaDb,
}

/// The replication keywords and variable names of a range of versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Words {
    /// `REPLICA` of `START REPLICA`.
    pub replica: &'static str,
    /// Start of the statement that names a source.
    pub change_source: &'static str,
    /// Prefix of that statement's options.
    pub source_option: &'static str,
    /// Option that fetches the source's public key, where there is one.
    pub public_key_option: Option<&'static str>,
    /// Statement that shows the current binlog position.
    pub binlog_status: &'static str,
    /// Variable that makes a replica write what it applies to its own binlog.
    pub log_replica_updates: &'static str,
    /// Side names inside semi-sync variables and plugins: the source's.
    pub semi_sync_source: &'static str,
    /// And the replica's.
    pub semi_sync_replica: &'static str,
    /// The semi-sync count variable counts these.
    pub wait_for: &'static str,
    /// `wait_no_replica` or `wait_no_slave`.
    pub wait_no: &'static str,
    /// mysqld option that keeps replication from starting.
    pub skip_start_option: &'static str,
}

const OLD: Words = Words {
    replica: "SLAVE",
    change_source: "CHANGE MASTER TO",
    source_option: "MASTER_",
    public_key_option: Some("GET_MASTER_PUBLIC_KEY"),
    binlog_status: "SHOW MASTER STATUS",
    log_replica_updates: "log_slave_updates",
    semi_sync_source: "master",
    semi_sync_replica: "slave",
    wait_for: "wait_for_slave_count",
    wait_no: "wait_no_slave",
    skip_start_option: "--skip-slave-start",
};

const WORDS_57: Words = Words { public_key_option: None, ..OLD };

const REPLICA_STATEMENTS: Words = Words { replica: "REPLICA", ..OLD };

const SOURCE_STATEMENTS: Words = Words {
    change_source: "CHANGE REPLICATION SOURCE TO",
    source_option: "SOURCE_",
    public_key_option: Some("GET_SOURCE_PUBLIC_KEY"),
    ..REPLICA_STATEMENTS
};

const NEW_VARIABLES: Words = Words {
    log_replica_updates: "log_replica_updates",
    semi_sync_source: "source",
    semi_sync_replica: "replica",
    wait_for: "wait_for_replica_count",
    wait_no: "wait_no_replica",
    skip_start_option: "--skip-replica-start",
    ..SOURCE_STATEMENTS
};

const NEW: Words = Words { binlog_status: "SHOW BINARY LOG STATUS", ..NEW_VARIABLES };

/// The oldest version that is run. Earlier ones refuse `--replicate-same-server-id` beside a binlog, and a node that
/// was rebuilt from a donor that lagged would never get back what it had written itself.
const OLDEST: ServerVersion = ServerVersion::new(8, 0, 19);

/// The oldest supported release of MySQL 5.7, which is the oldest that the tests run on.
const OLDEST_57: ServerVersion = ServerVersion::new(5, 7, 20);

/// The first release of each MariaDB series whose crash recovery truncates the binlog only on request
/// (`--init-rpl-role`). Older ones could drop transactions that a primary needs. Later series always behave this way.
const MARIADB_OLDEST: [ServerVersion; 3] =
    [ServerVersion::new(10, 6, 19), ServerVersion::new(10, 11, 9), ServerVersion::new(11, 4, 3)];

/// First version of each table, newest first.
const TABLES: [(ServerVersion, &Words); 5] = [
    (ServerVersion::new(8, 2, 0), &NEW),
    (ServerVersion::new(8, 0, 26), &NEW_VARIABLES),
    (ServerVersion::new(8, 0, 23), &SOURCE_STATEMENTS),
    (ServerVersion::new(8, 0, 22), &REPLICA_STATEMENTS),
    (OLDEST, &OLD),
];

/// Variables whose names changed in 8.0.26, old and new. Semi-sync ones follow by rule, see [`Dialect::variable`].
const RENAMED: [(&str, &str); 21] = [
    ("init_slave", "init_replica"),
    ("log_slave_updates", "log_replica_updates"),
    ("log_slow_slave_statements", "log_slow_replica_statements"),
    ("master_verify_checksum", "source_verify_checksum"),
    ("rpl_stop_slave_timeout", "rpl_stop_replica_timeout"),
    ("skip_slave_start", "skip_replica_start"),
    ("slave_checkpoint_group", "replica_checkpoint_group"),
    ("slave_checkpoint_period", "replica_checkpoint_period"),
    ("slave_compressed_protocol", "replica_compressed_protocol"),
    ("slave_exec_mode", "replica_exec_mode"),
    ("slave_load_tmpdir", "replica_load_tmpdir"),
    ("slave_max_allowed_packet", "replica_max_allowed_packet"),
    ("slave_net_timeout", "replica_net_timeout"),
    ("slave_parallel_type", "replica_parallel_type"),
    ("slave_parallel_workers", "replica_parallel_workers"),
    ("slave_pending_jobs_size_max", "replica_pending_jobs_size_max"),
    ("slave_preserve_commit_order", "replica_preserve_commit_order"),
    ("slave_skip_errors", "replica_skip_errors"),
    ("slave_sql_verify_checksum", "replica_sql_verify_checksum"),
    ("slave_transaction_retries", "replica_transaction_retries"),
    ("slave_type_conversions", "replica_type_conversions"),
];

/// Which words a server understands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dialect {
    /// The server's version.
    pub version: ServerVersion,
    /// Its family.
    pub family: Family,
    /// Its words.
    pub words: &'static Words,
}

impl Dialect {
    /// The dialect of the oldest supported 8.0 release.
    pub const OLDEST: Self = Self { version: OLDEST, family: Family::V80, words: &OLD };

    /// The dialect of a server that says `@@version` = `text`.
    ///
    /// # Errors
    /// [`SqlError::Unsupported`] for MySQL before 5.7.20, for 8.0 before 8.0.19, and for releases of MariaDB that are too
    /// old.
    pub fn of(text: &str) -> Result<Self, SqlError> {
        let what = "choosing the dialect for this server";
        // MariaDB greets old clients with a number that they know.
        let text = text.strip_prefix("5.5.5-").unwrap_or(text);
        let Some(version) = ServerVersion::parse(text) else {
            return Err(SqlError::unsupported(what, format!("'{text}' does not look like a MySQL version")));
        };
        if text.to_ascii_lowercase().contains("mariadb") {
            return Self::of_mariadb(what, version);
        }
        if (version.major, version.minor) == (5, 7) && version >= OLDEST_57 {
            return Ok(Self { version, family: Family::V57, words: &WORDS_57 });
        }
        let Some((_, words)) = TABLES.iter().find(|(since, _)| version >= *since) else {
            return Err(SqlError::unsupported(
                what,
                format!(
                    "MySQL {version} is too old: Xenon runs {OLDEST} and later, and 5.7 from {OLDEST_57} on; upgrade it first"
                ),
            ));
        };
        let family = if version >= ServerVersion::new(8, 4, 0) { Family::V84 } else { Family::V80 };
        Ok(Self { version, family, words })
    }

    fn of_mariadb(what: &str, version: ServerVersion) -> Result<Self, SqlError> {
        let [.., newest] = MARIADB_OLDEST;
        let is_of = |oldest: &&ServerVersion| (oldest.major, oldest.minor) == (version.major, version.minor);
        let runs = match MARIADB_OLDEST.iter().find(is_of) {
            Some(oldest) => version >= *oldest,
            None => version > newest,
        };
        if !runs {
            let oldest = MARIADB_OLDEST.map(|oldest| oldest.to_string()).join(", ");
            return Err(SqlError::unsupported(
                what,
                format!("MariaDB {version} is too old: Xenon runs {oldest} and later; upgrade it first"),
            ));
        }
        Ok(Self { version, family: Family::MariaDb, words: &OLD })
    }

    /// The server is MariaDB.
    pub fn is_mariadb(&self) -> bool {
        self.family == Family::MariaDb
    }

    /// The server is MySQL 5.7.
    pub fn is_57(&self) -> bool {
        self.family == Family::V57
    }

    /// The server copies itself (CLONE); else a tool does it.
    pub fn has_clone(&self) -> bool {
        matches!(self.family, Family::V80 | Family::V84)
    }

    /// The server keeps variables over a restart (`SET PERSIST`).
    pub fn keeps_variables(&self) -> bool {
        matches!(self.family, Family::V80 | Family::V84)
    }

    /// `name` as this server calls it: `rpl_semi_sync_master_timeout` on 8.4 becomes `rpl_semi_sync_source_timeout`,
    /// and the other way round on old servers. Any other name comes back in lower case.
    pub fn variable(&self, name: &str) -> String {
        let name = name.to_ascii_lowercase();
        let new_names = self.words.log_replica_updates == NEW.log_replica_updates;
        if name.starts_with("rpl_semi_sync_") {
            return self.semi_sync_variable(&name, new_names);
        }
        let renamed = RENAMED.iter().find(|(old, new)| name == *old || name == *new);
        match renamed {
            Some((_, new)) if new_names => (*new).to_owned(),
            Some((old, _)) => (*old).to_owned(),
            None => name,
        }
    }

    fn semi_sync_variable(&self, name: &str, new_names: bool) -> String {
        if new_names { semi_sync_in_new_words(name) } else { semi_sync_in_old_words(name) }
    }
}

/// `rpl_semi_sync_master_wait_no_slave` → `rpl_semi_sync_source_wait_no_replica`.
pub fn semi_sync_in_new_words(name: &str) -> String {
    name.replace("_master_", "_source_").replace("slave", "replica")
}

/// `rpl_semi_sync_source_wait_no_replica` → `rpl_semi_sync_master_wait_no_slave`.
pub fn semi_sync_in_old_words(name: &str) -> String {
    name.replace("_source_", "_master_").replace("replica", "slave")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_by_version() {
        #[rustfmt::skip]
        let table = [
            // version        REPLICA    option     semi-sync  log_…_updates          status                    start
            // option             family
            ("5.7.20",        "SLAVE",   "MASTER_", "master",  "log_slave_updates",   "SHOW MASTER STATUS",     "--skip-slave-start",    Family::V57),
            ("8.0.20",        "SLAVE",   "MASTER_", "master",  "log_slave_updates",   "SHOW MASTER STATUS",     "--skip-slave-start",    Family::V80),
            ("8.0.22",        "REPLICA", "MASTER_", "master",  "log_slave_updates",   "SHOW MASTER STATUS",     "--skip-slave-start",    Family::V80),
            ("8.0.25-15",     "REPLICA", "SOURCE_", "master",  "log_slave_updates",   "SHOW MASTER STATUS",     "--skip-slave-start",    Family::V80),
            ("8.0.26",        "REPLICA", "SOURCE_", "source",  "log_replica_updates", "SHOW MASTER STATUS",     "--skip-replica-start",  Family::V80),
            ("8.0.36-28.1",   "REPLICA", "SOURCE_", "source",  "log_replica_updates", "SHOW MASTER STATUS",     "--skip-replica-start",  Family::V80),
            ("8.4.0",         "REPLICA", "SOURCE_", "source",  "log_replica_updates", "SHOW BINARY LOG STATUS", "--skip-replica-start",  Family::V84),
            ("9.7.4-1+b1",    "REPLICA", "SOURCE_", "source",  "log_replica_updates", "SHOW BINARY LOG STATUS", "--skip-replica-start",  Family::V84),
        ];
        for (version, replica, option, semi_sync, updates, status, start, family) in table {
            let d = Dialect::of(version).expect(version);
            let w = d.words;
            assert_eq!(
                (
                    w.replica,
                    w.source_option,
                    w.semi_sync_source,
                    w.log_replica_updates,
                    w.binlog_status,
                    w.skip_start_option,
                    d.family
                ),
                (replica, option, semi_sync, updates, status, start, family),
                "{version}"
            );
        }
    }

    #[test]
    fn others_are_refused_clearly() {
        for (version, says) in [
            ("5.7.19-log", "MySQL 5.7.19 is too old: Xenon runs 8.0.19 and later, and 5.7 from 5.7.20 on"),
            ("5.6.51", "too old"),
            ("8.0.18", "8.0.18 is too old: Xenon runs 8.0.19 and later"),
            (
                "10.11.6-MariaDB-1",
                "MariaDB 10.11.6 is too old: Xenon runs 10.6.19, 10.11.9, 11.4.3 and later",
            ),
            ("5.5.5-10.6.1-MariaDB", "MariaDB 10.6.1 is too old"),
            ("11.3.2-MariaDB", "MariaDB 11.3.2 is too old"),
            ("abc", "does not look"),
        ] {
            let error = Dialect::of(version).expect_err(version).to_string();
            assert!(error.contains(says), "{version}: {error}");
        }
    }

    #[test]
    fn mariadb_is_known() {
        for version in
            ["10.6.19-MariaDB", "10.11.14-MariaDB-0+deb12u2-log", "11.4.3-MariaDB", "11.8.2-MariaDB"]
        {
            let dialect = Dialect::of(version).expect(version);
            assert!(dialect.is_mariadb(), "{version}");
            assert_eq!(dialect.variable("rpl_semi_sync_source_enabled"), "rpl_semi_sync_master_enabled");
        }
    }

    #[test]
    fn variables_follow_the_server() {
        let (old, new) = (Dialect::of("8.0.25").expect("old"), Dialect::of("9.7.4").expect("new"));
        for (given, in_old, in_new) in [
            (
                "rpl_semi_sync_master_wait_no_slave",
                "rpl_semi_sync_master_wait_no_slave",
                "rpl_semi_sync_source_wait_no_replica",
            ),
            ("rpl_semi_sync_source_timeout", "rpl_semi_sync_master_timeout", "rpl_semi_sync_source_timeout"),
            ("Slave_Parallel_Workers", "slave_parallel_workers", "replica_parallel_workers"),
            ("replica_net_timeout", "slave_net_timeout", "replica_net_timeout"),
            ("sync_binlog", "sync_binlog", "sync_binlog"),
        ] {
            assert_eq!(
                (old.variable(given), new.variable(given)),
                (in_old.to_owned(), in_new.to_owned()),
                "{given}"
            );
        }
    }
}
