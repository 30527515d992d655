//! A server's tables at a known position, so that those of two servers can be compared.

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
/// Between two attempts: with commits under way, a snapshot between two of them is soon found.
const RETRY_INTERVAL: Duration = Duration::from_millis(1);

/// Other sessions' locks are not waited for, and the size is what it is now. A checksum is made of a TIMESTAMP as the
/// session's time zone shows it.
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
            let sets = link.ask(OPENING, OPEN, until).await?;
            let read = |index: usize, column: usize| {
                let value = sets.get(index).and_then(|rows| rows.first()).and_then(|row| text(row, column));
                value.ok_or_else(|| SqlError::decode(OPENING, "no GTIDs"))
            };
            let set = |text: String| {
                GtidSet::from_str(&text).map_err(|error| SqlError::decode(OPENING, error.to_string()))
            };
            let position = set(read(0, 0)?)?;
            if position == set(read(2, 1)?)? {
                // Whatever the snapshot has and `gtid_executed` lacks was still being committed when the first was
                // read.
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
    /// `gtid_executed` of what it sees.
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

    /// Calls on it can still succeed: not after one that took too long.
    #[must_use]
    pub fn is_usable(&self) -> bool {
        self.link.is_usable()
    }

    /// How large the table is, bytes without its other indexes, by InnoDB's estimate; `None` when there is none of
    /// that name.
    pub async fn table_bytes(&mut self, table: &Table, deadline: Duration) -> Result<Option<u64>, SqlError> {
        let sql = format!(
            "SELECT DATA_LENGTH FROM information_schema.TABLES WHERE TABLE_SCHEMA = {} AND TABLE_NAME = {}",
            quoted(&table.0),
            quoted(&table.1)
        );
        let sets = self.link.ask("asking for a table's size", sql, until(deadline)).await?;
        let row = sets.first().and_then(|rows| rows.first());
        Ok(row.map(|row| text(row, 0).and_then(|bytes| bytes.parse().ok()).unwrap_or(0)))
    }

    /// The checksum of all its rows, by `CHECKSUM TABLE`: reads the whole table. `None` when there is none of that
    /// name.
    ///
    /// # Errors
    /// Also when its definition was changed since the snapshot. After a [`SqlError::Timeout`] the statement still
    /// runs: [`MysqlClient::kill_abandoned`] ends it.
    pub async fn checksum(&mut self, table: &Table, deadline: Duration) -> Result<Option<u64>, SqlError> {
        // Going back to the savepoint gives up the lock that would hold up whoever wants to change the table's
        // definition.
        let sql = format!(
            "SAVEPOINT xenon; CHECKSUM TABLE {}.{} EXTENDED; SHOW WARNINGS; ROLLBACK TO SAVEPOINT xenon",
            identifier(&table.0),
            identifier(&table.1)
        );
        let sets = self.link.ask(SUMMING, sql, until(deadline)).await?;
        let row = sets.get(1).and_then(|rows| rows.first());
        let row = row.ok_or_else(|| SqlError::decode(SUMMING, "no answer"))?;
        if let Some(sum) = text(row, 1).and_then(|sum| sum.parse().ok()) {
            return Ok(Some(sum));
        }
        // An error is only a warning to this statement.
        let warning = sets.get(2).and_then(|rows| rows.first());
        let (code, message) = warning
            .map(|row| (text(row, 1).unwrap_or_default(), text(row, 2).unwrap_or_default()))
            .unwrap_or_default();
        if NO_SUCH_TABLE.contains(&code.as_str()) {
            return Ok(None);
        }
        let (code, message) =
            (code.parse().unwrap_or(0), format!("{message}; was its definition changed meanwhile?"));
        // Warnings come without a state; this is the general one.
        Err(SqlError::Server { what: SUMMING.to_owned(), code, state: "HY000".to_owned(), message })
    }
}
