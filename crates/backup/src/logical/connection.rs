//! The connections of a logical copy. Unlike a `Link`, they carry arbitrary bytes and stream their results.
//!
//! These connections do not identify themselves as the agent's sessions. A promotion that waits for their locks
//! therefore ends them, as it ends those of any backup tool.

use std::collections::HashMap;
use std::fmt;
use std::future::Future;
use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts, OptsBuilder, Row, Value};
use xenon_dialect::Dialect;
use xenon_mysql::link::{Link, PROGRAM_ATTRIBUTE, Purpose, text, until};
use xenon_mysql::{FromDriver, MysqlClient};
use xenon_plan::SqlError;

use super::WHAT;
use crate::CopyError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The deadline of a statement, and of each row of a streamed result.
const TIMEOUT: Duration = Duration::from_secs(300);
/// The number of statements that share a round trip.
const BATCH_STATEMENTS: usize = 500;

/// Results are not converted, and every value that a table can hold is accepted. `NO_DIR_IN_CREATE` places tables with
/// `DATA DIRECTORY` inside the copy.
pub(crate) const SESSION: &str = "SET NAMES utf8mb4; SET character_set_results = binary, time_zone = '+00:00', \
     sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,NO_ENGINE_SUBSTITUTION,NO_DIR_IN_CREATE', \
     timestamp = DEFAULT, autocommit = 1, completion_type = 0, sql_quote_show_create = 1, \
     sql_select_limit = 18446744073709551615, sql_big_selects = 1, wait_timeout = 86400, net_write_timeout = 300, \
     lock_wait_timeout = 1 /*!80030 , show_gipk_in_create_table_and_information_schema = ON */";

/// The address and login of a server.
#[derive(Clone)]
pub(crate) struct Server {
    options: Opts,
    pub(crate) dialect: Dialect,
}

/// The options hold a password.
impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("dialect", &self.dialect).finish_non_exhaustive()
    }
}

impl Server {
    pub(crate) async fn of(client: &MysqlClient) -> Result<Self, SqlError> {
        Self::behind(&client.open(Purpose::Reading, until(CONNECT_TIMEOUT)).await?)
    }

    pub(crate) fn behind(link: &Link) -> Result<Self, SqlError> {
        let options = link.options().ok_or_else(|| SqlError::lost(WHAT, "closed by the server"))?;
        let attributes = HashMap::from([(PROGRAM_ATTRIBUTE.to_owned(), "xenon-copy".to_owned())]);
        let options = OptsBuilder::from_opts(options).connect_attributes(attributes).into();
        Ok(Self { options, dialect: link.dialect() })
    }

    pub(crate) async fn connect(&self) -> Result<Connection, SqlError> {
        let conn = with_deadline(WHAT, Conn::new(self.options.clone())).await?;
        let mut connection = Connection { conn, dialect: self.dialect, what: WHAT.to_owned() };
        let no_limits = if self.dialect.has_max_statement_time() {
            "max_statement_time = 0, idle_transaction_timeout = 0, idle_readonly_transaction_timeout = 0"
        } else {
            "max_execution_time = 0 /*!80003 , information_schema_stats_expiry = 0 */"
        };
        connection.run(format!("{SESSION}, {no_limits}")).await?;
        Ok(connection)
    }
}

pub(crate) struct Connection {
    conn: Conn,
    pub(crate) dialect: Dialect,
    /// The context of error messages.
    pub(crate) what: String,
}

impl Connection {
    /// Runs one or more statements.
    pub(crate) async fn run(&mut self, sql: impl AsRef<[u8]>) -> Result<(), SqlError> {
        with_deadline(&self.what, self.conn.query_drop(sql.as_ref())).await
    }

    pub(crate) async fn rows(&mut self, sql: impl AsRef<[u8]>) -> Result<Vec<Row>, SqlError> {
        with_deadline(&self.what, self.conn.query(sql.as_ref())).await
    }

    pub(crate) async fn row(&mut self, sql: impl AsRef<[u8]>) -> Result<Row, SqlError> {
        self.rows(sql).await?.pop().ok_or_else(|| SqlError::decode(&self.what, "no row"))
    }

    /// Runs statements in one round trip. Returns the results of those before the first error, and that error.
    pub(crate) async fn until_error(
        &mut self,
        statements: &[impl AsRef<str>],
    ) -> (Vec<Vec<Row>>, Result<(), SqlError>) {
        let mut results = Vec::new();
        if statements.is_empty() {
            return (results, Ok(()));
        }
        let sql = statements.iter().map(AsRef::as_ref).collect::<Vec<_>>().join(";");
        let collect = async {
            let mut result = self.conn.query_iter(sql).await?;
            for _ in statements {
                let mut rows = Vec::new();
                while let Some(row) = result.next().await? {
                    rows.push(row);
                }
                results.push(rows);
            }
            result.drop_result().await
        };
        let outcome = with_deadline(&self.what, collect).await;
        (results, outcome)
    }

    /// Runs statements in few round trips, and returns their results.
    pub(crate) async fn all(&mut self, statements: &[impl AsRef<str>]) -> Result<Vec<Vec<Row>>, SqlError> {
        let mut all = Vec::new();
        for batch in statements.chunks(BATCH_STATEMENTS) {
            let (results, outcome) = self.until_error(batch).await;
            outcome?;
            all.extend(results);
        }
        Ok(all)
    }

    pub(crate) async fn several<const N: usize>(
        &mut self,
        statements: [&str; N],
    ) -> Result<[Vec<Row>; N], SqlError> {
        let results = self.all(&statements).await?;
        results.try_into().map_err(|_| SqlError::decode(&self.what, "a result is missing"))
    }

    /// Like [`Connection::all`], but continues after a statement that the server rejects.
    pub(crate) async fn each(
        &mut self,
        statements: &[String],
    ) -> Result<Vec<Result<Vec<Row>, SqlError>>, SqlError> {
        let mut all = Vec::new();
        while let Some(batch) =
            statements.get(all.len()..).and_then(|rest| rest.chunks(BATCH_STATEMENTS).next())
        {
            let (results, outcome) = self.until_error(batch).await;
            all.extend(results.into_iter().map(Ok));
            match outcome {
                Err(error) if error.leaves_session_usable() => all.push(Err(error)),
                outcome => outcome?,
            }
        }
        Ok(all)
    }

    pub(crate) fn id(&self) -> u32 {
        self.conn.id()
    }

    /// Ends another session of the same account.
    pub(crate) async fn kill(&mut self, session: u32) {
        // The session may have ended by itself, and its owner closes it in any case.
        if let Err(error) = self.run(format!("KILL {session}")).await {
            tracing::debug!(%error, session, "cannot end a session of a logical copy");
        }
    }

    /// Passes each row of a short result to `visit`, without keeping the rows in memory.
    pub(crate) async fn scan(
        &mut self,
        sql: String,
        mut visit: impl FnMut(Row) -> Result<(), SqlError> + Send,
    ) -> Result<(), SqlError> {
        let step = |result: Result<(), SqlError>, row: Row| result.and_then(|()| visit(row));
        with_deadline(&self.what, self.conn.query_fold(sql, Ok(()), step)).await?
    }

    /// Streams the result of a query, one row at a time.
    pub(crate) async fn for_each(
        &mut self,
        sql: &str,
        mut visit: impl AsyncFnMut(Row) -> Result<(), CopyError>,
    ) -> Result<(), CopyError> {
        let mut result = with_deadline(&self.what, self.conn.query_iter(sql)).await?;
        while let Some(row) = with_deadline(&self.what, result.next()).await? {
            visit(row).await?;
        }
        Ok(with_deadline(&self.what, result.drop_result()).await?)
    }
}

async fn with_deadline<T>(
    what: &str,
    call: impl Future<Output = mysql_async::Result<T>>,
) -> Result<T, SqlError> {
    match tokio::time::timeout(TIMEOUT, call).await {
        Ok(result) => result.map_err(|error| SqlError::from_statement(what, error)),
        Err(_) => Err(SqlError::Timeout { what: what.to_owned(), after_ms: TIMEOUT.as_secs() * 1000 }),
    }
}

/// Returns the bytes of a column, or `None` for NULL.
pub(crate) fn bytes(row: &Row, index: usize) -> Option<&[u8]> {
    match row.as_ref(index)? {
        Value::Bytes(bytes) => Some(bytes),
        _ => None,
    }
}

/// Returns the first columns of a row as text. NULL becomes an empty string.
pub(crate) fn strings<const N: usize>(row: &Row) -> [String; N] {
    std::array::from_fn(|index| text(row, index).unwrap_or_default())
}
