//! Runs the INSERT statements of one table in several sessions.

use tokio::task::JoinSet;
use xenon_plan::SqlError;

use super::connection::{Connection, Server};
use super::definition::find;
use super::load::NO_CHECKS;

const SESSIONS: usize = 4;
/// Larger statements run alone, so that the memory for a huge row is needed only once.
const STATEMENT_BYTES_MAX: usize = 1 << 20;
/// A session inserts this much of consecutive rows in one transaction. The sessions then rarely meet on a page.
const BATCH_BYTES: usize = 2 << 20;

pub(super) struct Inserters {
    server: Server,
    idle: Vec<Connection>,
    running: JoinSet<Result<Connection, SqlError>>,
    /// The rows of the current table may arrive in any order.
    is_unordered: bool,
    /// The statements that no session has taken yet.
    batch: Vec<Vec<u8>>,
    /// The context of their errors.
    what: String,
}

impl Inserters {
    pub(super) fn new(server: &Server) -> Self {
        Self {
            server: server.clone(),
            idle: Vec::new(),
            running: JoinSet::new(),
            is_unordered: false,
            batch: Vec::new(),
            what: String::new(),
        }
    }

    /// Queues a statement of the stream, or runs it in `main` after all earlier ones.
    pub(super) async fn run(&mut self, main: &mut Connection, sql: Vec<u8>) -> Result<(), SqlError> {
        if !sql.starts_with(b"INSERT INTO ") {
            // Any other statement may change the session, as `SET time_zone` does.
            self.is_unordered = takes_rows_in_any_order(&sql);
        } else if self.is_unordered && sql.len() <= STATEMENT_BYTES_MAX {
            self.what.clone_from(&main.what);
            self.batch.push(sql);
            if self.batch.iter().map(Vec::len).sum::<usize>() >= BATCH_BYTES {
                self.start_batch().await?;
            }
            return Ok(());
        }
        self.finish().await?;
        main.run(sql).await
    }

    async fn start_batch(&mut self) -> Result<(), SqlError> {
        let mut connection = self.free_session().await?;
        connection.what.clone_from(&self.what);
        let batch = std::mem::take(&mut self.batch);
        self.running.spawn(async move {
            connection.run("BEGIN").await?;
            for sql in batch {
                connection.run(sql).await?;
            }
            connection.run("COMMIT").await?;
            Ok(connection)
        });
        Ok(())
    }

    /// Waits for all queued statements.
    pub(super) async fn finish(&mut self) -> Result<(), SqlError> {
        if !self.batch.is_empty() {
            self.start_batch().await?;
        }
        self.wait_until_at_most(0).await
    }

    async fn wait_until_at_most(&mut self, count: usize) -> Result<(), SqlError> {
        while self.running.len() > count
            && let Some(joined) = self.running.join_next().await
        {
            self.idle.push(joined.map_err(|error| SqlError::lost(super::WHAT, error.to_string()))??);
        }
        Ok(())
    }

    async fn free_session(&mut self) -> Result<Connection, SqlError> {
        self.wait_until_at_most(SESSIONS - 1).await?;
        if let Some(connection) = self.idle.pop() {
            return Ok(connection);
        }
        let mut connection = self.server.connect().await?;
        connection.run(format!("SET sql_log_bin = 0; {NO_CHECKS}")).await?;
        Ok(connection)
    }
}

/// Other tables keep their rows in the order of insertion. Full-text document IDs must ascend, and the other kinds of
/// index take range locks, on which the sessions could deadlock.
fn takes_rows_in_any_order(sql: &[u8]) -> bool {
    let has = |part: &str| find(sql, part.as_bytes()).is_some();
    let special =
        ["FULLTEXT KEY", "FTS_DOC_ID", "SPATIAL KEY", "VECTOR KEY", "USING HASH", "WITHOUT OVERLAPS"];
    sql.starts_with(b"CREATE TABLE ")
        && has("\n) ENGINE=InnoDB")
        && has("\n  PRIMARY KEY ")
        && !special.into_iter().any(has)
}
