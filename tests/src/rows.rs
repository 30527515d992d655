//! A table that a story fills itself, when it must control which server has which row.

use crate::{REBUILT, Story};
use anyhow::Result;
use std::ops::Range;
use std::time::Duration;

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

impl Story {
    /// Runs a statement as the administrator of a node's server.
    ///
    /// # Errors
    /// The statement fails.
    pub async fn run_on(&self, node: usize, statement: &str) -> Result<()> {
        self.cluster.admin(node).await?.run(statement, STATEMENT_TIMEOUT).await
    }

    /// Runs statements that open a replica and write to it. Retries, because the agent may close the server in between.
    ///
    /// # Errors
    /// The statements keep failing; with the logs.
    pub async fn write_on_replica(&self, node: usize, statements: &str) -> Result<()> {
        let write = async || self.run_on(node, statements).await.ok();
        self.cluster.wait_until(STATEMENT_TIMEOUT, statements, write).await.map(drop)
    }

    /// Commits one transaction per id in `app.t`, and creates that table for id 0.
    ///
    /// # Errors
    /// A statement fails.
    pub async fn insert_ids(&self, primary: usize, ids: Range<u64>) -> Result<()> {
        let mut sql = self.cluster.admin(primary).await?;
        if ids.start == 0 {
            sql.run("CREATE TABLE app.t (id INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
        }
        for id in ids {
            sql.run(&format!("INSERT INTO app.t VALUES ({id})"), STATEMENT_TIMEOUT).await?;
        }
        Ok(())
    }

    /// Waits until `SELECT COUNT(*) FROM <rows>` returns `count` on a node.
    ///
    /// # Errors
    /// It does not; with the logs.
    pub async fn wait_for_count(&self, node: usize, rows: &str, count: u64) -> Result<()> {
        let query = format!("SELECT COUNT(*) FROM {rows}");
        let matches = async || {
            let found: u64 =
                self.cluster.admin(node).await.ok()?.row(&query, STATEMENT_TIMEOUT).await.ok()?;
            (found == count).then_some(())
        };
        self.cluster
            .wait_until(REBUILT, &format!("node{} has {count} rows in {rows}", node + 1), matches)
            .await
            .map(drop)
    }
}
