//! Reads a server's tables at a known GTID position, so that two servers can be compared.

use std::str::FromStr;
use std::time::Duration;

use tokio::time::Instant;
use xenon_gtid::GtidSet;
use xenon_mysqld::Table;
use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Link, Purpose, text, until};
use crate::literal::{identifier, quoted};

const OPENING: &str = "opening a snapshot of the tables";
const SUMMING: &str = "making a table's checksum";
/// `ER_NO_SUCH_TABLE`, `ER_BAD_DB_ERROR`.
const NO_SUCH_TABLE: [&str; 2] = ["1146", "1049"];
const RETRY_INTERVAL: Duration = Duration::from_millis(1);

/// Avoids lock waits and cached table sizes. The time zone is fixed, because it affects the checksums of TIMESTAMP
/// columns.
const SETTINGS: &str = "SET SESSION transaction_isolation = 'REPEATABLE-READ', lock_wait_timeout = 1, \
     time_zone = '+00:00', information_schema_stats_expiry = 0";
const OPEN: &str = "SELECT @@GLOBAL.gtid_executed; START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY; \
     SELECT @@GLOBAL.gtid_owned, @@GLOBAL.gtid_executed";

/// A transaction that sees the tables as they were at [`Snapshot::position`]. It holds no locks between two calls, and
/// ends when it is dropped.
pub struct Snapshot {
    link: Link,
    position: GtidSet,
    exact: bool,
}

impl MysqlClient {
    /// Opens a snapshot between two commits, if there is a moment between two within `deadline`.
    ///
    /// # Errors
    /// [`SqlError::Timeout`] also when commits follow one another too closely.
    pub async fn snapshot(&self, deadline: Duration) -> Result<Snapshot, SqlError> {
        let until = until(deadline);
        let mut link = self.open(Purpose::Reading, until).await?;
        if link.dialect().is_mariadb() {
            return Err(SqlError::unsupported(OPENING, "tables of MariaDB servers are not compared"));
        }
        if link.dialect().is_mysql57() {
            return Err(SqlError::unsupported(OPENING, "tables of MySQL 5.7 servers are not compared"));
        }
        link.run(OPENING, SETTINGS, until).await?;
        loop {
            let sets = link.query(OPENING, OPEN, until).await?;
            let read = |index: usize, column: usize| {
                let value = sets.get(index).and_then(|rows| rows.first()).and_then(|row| text(row, column));
                value.ok_or_else(|| SqlError::decode(OPENING, "no GTIDs"))
            };
            let set = |text: String| {
                GtidSet::from_str(&text).map_err(|error| SqlError::decode(OPENING, error.to_string()))
            };
            let position = set(read(0, 0)?)?;
            if position == set(read(2, 1)?)? {
                // A commit in progress may be visible before it enters `gtid_executed`.
                let exact = read(2, 0)?.is_empty();
                return Ok(Snapshot { link, position, exact });
            }
            if Instant::now() + RETRY_INTERVAL >= until {
                let after_ms = u64::try_from(deadline.as_millis()).unwrap_or(u64::MAX);
                return Err(SqlError::Timeout { what: format!("{OPENING} between two commits"), after_ms });
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}

impl Snapshot {
    /// Returns `gtid_executed` at the time of the snapshot.
    #[must_use]
    pub fn position(&self) -> &GtidSet {
        &self.position
    }

    /// Returns whether the snapshot matches its position exactly. A concurrent commit becomes visible just before it
    /// enters `gtid_executed`, and could explain a checksum difference.
    #[must_use]
    pub fn is_exact(&self) -> bool {
        self.exact
    }

    /// Returns false after a timeout or a lost connection.
    #[must_use]
    pub fn is_usable(&self) -> bool {
        self.link.is_usable()
    }

    /// Returns InnoDB's estimate of the table's size without secondary indexes, or `None` if the table is missing.
    pub async fn table_bytes(&mut self, table: &Table, deadline: Duration) -> Result<Option<u64>, SqlError> {
        let sql = format!(
            "SELECT DATA_LENGTH FROM information_schema.TABLES WHERE TABLE_SCHEMA = {} AND TABLE_NAME = {}",
            quoted(&table.0),
            quoted(&table.1)
        );
        let sets = self.link.query("asking for a table's size", sql, until(deadline)).await?;
        let row = sets.first().and_then(|rows| rows.first());
        Ok(row.map(|row| text(row, 0).and_then(|bytes| bytes.parse().ok()).unwrap_or(0)))
    }

    /// Runs `CHECKSUM TABLE`, which reads all rows. Returns `None` if the table is missing.
    ///
    /// # Errors
    /// The table was altered after the snapshot. After a timeout, [`MysqlClient::kill_abandoned`] ends the statement.
    pub async fn checksum(&mut self, table: &Table, deadline: Duration) -> Result<Option<u64>, SqlError> {
        // Rolling back to the savepoint releases the metadata lock, which would block DDL.
        let sql = format!(
            "SAVEPOINT xenon; CHECKSUM TABLE {}.{} EXTENDED; SHOW WARNINGS; ROLLBACK TO SAVEPOINT xenon",
            identifier(&table.0),
            identifier(&table.1)
        );
        let sets = self.link.query(SUMMING, sql, until(deadline)).await?;
        let row = sets.get(1).and_then(|rows| rows.first());
        let row = row.ok_or_else(|| SqlError::decode(SUMMING, "no answer"))?;
        if let Some(sum) = text(row, 1).and_then(|sum| sum.parse().ok()) {
            return Ok(Some(sum));
        }
        // CHECKSUM TABLE reports errors as warnings.
        let warning = sets.get(2).and_then(|rows| rows.first());
        let (code, message) = warning
            .map(|row| (text(row, 1).unwrap_or_default(), text(row, 2).unwrap_or_default()))
            .unwrap_or_default();
        if NO_SUCH_TABLE.contains(&code.as_str()) {
            return Ok(None);
        }
        let (code, message) =
            (code.parse().unwrap_or(0), format!("{message}; was its definition changed meanwhile?"));
        // Warnings have no SQLSTATE, so use the generic one.
        Err(SqlError::Server { what: SUMMING.to_owned(), code, state: "HY000".to_owned(), message })
    }
}
