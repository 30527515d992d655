//! Lets replicas log in through a MariaDB thread pool that waiting commits have filled.
//!
//! A commit keeps its thread while it waits for an acknowledgement, and a full thread group starts only one more request
//! per `thread_pool_stall_limit`. The replica that would acknowledge queues behind every client, once for each statement
//! of its login. On 10.11 with two groups, that took 7 s with 16 clients and more than 45 s with 200.

use std::time::Duration;

use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Link, Purpose, text, until};
use crate::observe::pairs;

const WHAT: &str = "unblocking the thread pool";
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// Commits count as stalled if some wait and none is acknowledged for this long.
const STALL_WINDOW: Duration = Duration::from_millis(200);
/// The smallest `thread_pool_stall_limit` that the server accepts.
const LOW_LIMIT_MS: u32 = 1;
/// How long one statement keeps the limit low.
const LOW_LIMIT_TIME: Duration = Duration::from_millis(500);

const COMMIT_COUNTERS: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN \
     ('Rpl_semi_sync_master_wait_sessions', 'Rpl_semi_sync_master_yes_tx')";

/// The thread pool of one server, reached through its `extra_port`.
#[derive(Debug)]
pub struct ThreadPool {
    mysql_client: MysqlClient,
    /// The operator's limit, until the server has confirmed that it is restored.
    unrestored_limit_ms: Option<u32>,
}

impl ThreadPool {
    /// Creates the handle without connecting.
    pub fn new(mysql_client: MysqlClient) -> Self {
        Self { mysql_client, unrestored_limit_ms: None }
    }

    /// Returns whether an error may have left the limit low. The next [`Self::unblock`] restores it.
    pub fn needs_restoring(&self) -> bool {
        self.unrestored_limit_ms.is_some()
    }

    /// Lowers `thread_pool_stall_limit` for as long as commits are stalled. Does nothing on a server without a thread
    /// pool or an `extra_port`.
    pub async fn unblock(&mut self) -> Result<(), SqlError> {
        let Some(interface) = self.mysql_client.pool_bypass() else { return Ok(()) };
        let mut link = self.mysql_client.open_at(&interface, Purpose::Reading, until(QUERY_TIMEOUT)).await?;
        if let Some(limit_ms) = self.unrestored_limit_ms {
            link.run(WHAT, restore_sql(limit_ms), until(QUERY_TIMEOUT)).await?;
            self.unrestored_limit_ms = None;
        }
        if are_commits_stalled(&mut link).await? {
            tracing::info!(
                "lowering thread_pool_stall_limit while commits get no acknowledgement, so that replicas can log in"
            );
            self.lower_limit_briefly(&mut link).await?;
            while are_commits_stalled(&mut link).await? {
                self.lower_limit_briefly(&mut link).await?;
            }
            tracing::info!("commits no longer stall, and thread_pool_stall_limit has its former value");
        }
        link.quit(until(QUERY_TIMEOUT)).await;
        Ok(())
    }

    /// Lowers and restores the limit in one statement, which the server finishes even if the agent dies.
    async fn lower_limit_briefly(&mut self, link: &mut Link) -> Result<(), SqlError> {
        let sets = link.query(WHAT, "SELECT @@GLOBAL.thread_pool_stall_limit", until(QUERY_TIMEOUT)).await?;
        let limit_ms: Option<u32> = sets.iter().flatten().find_map(|row| text(row, 0)?.parse().ok());
        let limit_ms =
            limit_ms.ok_or_else(|| SqlError::decode(WHAT, "thread_pool_stall_limit is no number"))?;
        let sql = format!(
            "BEGIN NOT ATOMIC SET GLOBAL thread_pool_stall_limit = {LOW_LIMIT_MS}; DO SLEEP({}); {}; END",
            LOW_LIMIT_TIME.as_secs_f64(),
            restore_sql(limit_ms)
        );
        self.unrestored_limit_ms = Some(limit_ms);
        link.run(WHAT, sql, until(LOW_LIMIT_TIME + QUERY_TIMEOUT)).await?;
        self.unrestored_limit_ms = None;
        Ok(())
    }
}

/// Restores the limit, unless an operator or a restart has changed it meanwhile.
fn restore_sql(limit_ms: u32) -> String {
    let current = "@@GLOBAL.thread_pool_stall_limit";
    format!(
        "SET GLOBAL thread_pool_stall_limit = CAST(IF({current} = {LOW_LIMIT_MS}, {limit_ms}, {current}) AS UNSIGNED)"
    )
}

async fn are_commits_stalled(link: &mut Link) -> Result<bool, SqlError> {
    let Some(before) = acknowledged_while_waiting(link).await? else { return Ok(false) };
    tokio::time::sleep(STALL_WINDOW).await;
    Ok(acknowledged_while_waiting(link).await? == Some(before))
}

/// Returns the number of acknowledged commits, or `None` if no commit waits.
async fn acknowledged_while_waiting(link: &mut Link) -> Result<Option<u64>, SqlError> {
    let rows = link.query(WHAT, COMMIT_COUNTERS, until(QUERY_TIMEOUT)).await?.pop().unwrap_or_default();
    let status = pairs(&rows);
    let counter = |name: &str| status.get(name)?.parse::<u64>().ok();
    let is_waiting = counter("rpl_semi_sync_source_wait_sessions").is_some_and(|sessions| sessions > 0);
    Ok(counter("rpl_semi_sync_source_yes_tx").filter(|_| is_waiting))
}
