//! Queries for client activity that outlasts single statements: prepared XA transactions and online schema changes.

use std::collections::BTreeSet;
use std::time::Duration;

use mysql_async::{Row, Value};
use xenon_dialect::Dialect;
use xenon_plan::SqlError;
use xenon_plan::xa::xid_literal;

use crate::MysqlClient;
use crate::link::text;

/// pt-online-schema-change copies the table `t` to `_t_new`, and gh-ost copies it to `_t_gho`.
const SHADOW_TABLES: &str = "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) FROM information_schema.TABLES \
     WHERE LEFT(TABLE_NAME, 1) = '_' AND RIGHT(TABLE_NAME, 4) IN ('_new', '_gho') LIMIT 20";

impl MysqlClient {
    /// Returns the XIDs of the prepared XA transactions, as SQL literals.
    pub async fn prepared_xa(&self, deadline: Duration) -> Result<BTreeSet<String>, SqlError> {
        self.xids(|_| true, deadline).await
    }

    /// Returns the prepared XA transactions that the server would commit despite `read_only`. MariaDB commits none.
    pub async fn unfenced_xa(&self, deadline: Duration) -> Result<BTreeSet<String>, SqlError> {
        self.xids(|dialect| !dialect.is_mariadb(), deadline).await
    }

    async fn xids(
        &self,
        applies: fn(&Dialect) -> bool,
        deadline: Duration,
    ) -> Result<BTreeSet<String>, SqlError> {
        let statement = |dialect: &Dialect| if applies(dialect) { "XA RECOVER" } else { "DO 0" }.to_owned();
        let sets = self.query_in_dialect("listing prepared XA transactions", statement, deadline).await?;
        Ok(sets.iter().flatten().filter_map(xid_of).collect())
    }

    /// Returns the tables that are named like the working copy of an online schema change tool.
    pub async fn shadow_tables(&self, deadline: Duration) -> Result<Vec<String>, SqlError> {
        let sets = self
            .query_once("looking for online schema changes", |_| SHADOW_TABLES.to_owned(), deadline)
            .await?;
        Ok(sets.iter().flatten().filter_map(|row| text(row, 0)).collect())
    }
}

pub(crate) fn xid_of(row: &Row) -> Option<String> {
    let Value::Bytes(data) = row.as_ref(3)? else { return None };
    let (gtrid, bqual) = data.split_at_checked(text(row, 1)?.parse().ok()?)?;
    Some(xid_literal(gtrid, bqual, text(row, 0)?.parse().ok()?))
}
