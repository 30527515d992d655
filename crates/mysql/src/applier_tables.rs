//! Finds the tables that keep an applier busy, or that could.

use std::time::Duration;

use xenon_dialect::Dialect;
use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::text;

/// An applier holds a metadata lock on every table of its transaction. `#sql` names are the copies that ALTER makes.
const LOCKED_ON_MYSQL: &str = "SELECT DISTINCT CONCAT(m.OBJECT_SCHEMA, '.', m.OBJECT_NAME) \
     FROM performance_schema.metadata_locks m JOIN performance_schema.threads t ON t.THREAD_ID = m.OWNER_THREAD_ID \
     WHERE t.NAME REGEXP '^thread/sql/(replica|slave)_(sql|worker)$' AND m.OBJECT_TYPE = 'TABLE' \
     AND m.OBJECT_SCHEMA <> 'mysql' AND m.OBJECT_NAME NOT LIKE '#sql%' \
     AND IFNULL(t.PROCESSLIST_STATE, '') NOT LIKE 'Waiting for preceding%' ORDER BY 1 LIMIT 5";
const LOCKED_ON_MARIADB: &str = "SELECT DISTINCT CONCAT(m.TABLE_SCHEMA, '.', m.TABLE_NAME) \
     FROM information_schema.METADATA_LOCK_INFO m JOIN information_schema.PROCESSLIST p ON p.ID = m.THREAD_ID \
     WHERE p.USER = 'system user' AND m.LOCK_TYPE = 'Table metadata lock' \
     AND m.TABLE_SCHEMA <> 'mysql' AND m.TABLE_NAME NOT LIKE '#sql%' \
     AND IFNULL(p.STATE, '') NOT LIKE 'Waiting for prior%' ORDER BY 1 LIMIT 5";

/// MySQL 8 caches row estimates for a day by default. MariaDB skips comments of this version.
pub(crate) const FRESH_ESTIMATES: &str =
    "SET @xenon = NULL /*!80003 , SESSION information_schema_stats_expiry = 0 */";

impl MysqlClient {
    /// Lists up to five tables that the applier is working on. Workers that only wait for their turn to commit are ignored.
    ///
    /// # Errors
    /// As [`MysqlClient::observe`], and on MariaDB without the `metadata_lock_info` plugin.
    pub async fn applier_tables(&self, deadline: Duration) -> Result<Vec<String>, SqlError> {
        let query = |dialect: &Dialect| {
            if dialect.is_mariadb() { LOCKED_ON_MARIADB } else { LOCKED_ON_MYSQL }.to_owned()
        };
        let sets = self.query_in_dialect("listing the applier's tables", query, deadline).await?;
        Ok(sets.iter().flatten().filter_map(|row| text(row, 0)).collect())
    }

    /// Lists the names and estimated row counts of large tables without a primary key, largest first. A unique key on
    /// NOT NULL columns serves the applier equally well, and counts as one.
    ///
    /// # Errors
    /// As [`MysqlClient::observe`]. Very many tables cause a timeout.
    pub async fn keyless_tables(
        &self,
        rows_min: u64,
        deadline: Duration,
    ) -> Result<Vec<(String, u64)>, SqlError> {
        let query = format!(
            "{FRESH_ESTIMATES}; SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), TABLE_ROWS FROM information_schema.TABLES \
             WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') \
             AND TABLE_SCHEMA NOT IN ('mysql', 'sys', 'performance_schema', 'information_schema') \
             AND (TABLE_SCHEMA, TABLE_NAME) NOT IN (SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.STATISTICS \
               WHERE NON_UNIQUE = 0 GROUP BY TABLE_SCHEMA, TABLE_NAME, INDEX_NAME HAVING SUM(NULLABLE = 'YES') = 0) \
             AND TABLE_ROWS >= {rows_min} ORDER BY 2 DESC, 1 LIMIT 10000"
        );
        let sets = self.query_once("listing tables without a primary key", |_| query, deadline).await?;
        Ok(sets
            .iter()
            .flatten()
            .filter_map(|row| Some((text(row, 0)?, text(row, 1)?.parse().ok()?)))
            .collect())
    }
}
