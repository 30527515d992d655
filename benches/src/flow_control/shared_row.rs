//! Clients of one shared row beside a batch job.

use super::Subject;
use crate::load::{ANSWER_TIMEOUT, applied, connect, server};
use crate::samples::Samples;
use anyhow::{Result, ensure};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until, timeout};

const BATCH_CLIENTS: usize = 4;
const BATCH_ROWS: usize = 2_000;
/// The rows of each of sysbench's tables.
const TABLE_ROWS: usize = 20_000;
const SHARED_ROW_CLIENTS: usize = 8;
const SHARED_ROW_INTERVAL: Duration = Duration::from_millis(50);
/// The job runs alone for the first time, and beside the other clients for the second.
const LEAD: Duration = Duration::from_secs(10);
const SHARED_ROW_TIME: Duration = Duration::from_secs(20);
const STATUS_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
pub(super) enum Route {
    /// The clients are spread over the ports of all nodes.
    Port,
    Direct,
}

/// One sample per run.
#[derive(Default)]
pub(super) struct Rates {
    /// Commits per second.
    pub(super) shared_row: Samples,
    pub(super) batch: Samples,
    /// The time that both replicas need after the last commit.
    pub(super) final_backlog_ms: Samples,
    pub(super) largest_backlog_ms: Samples,
}

pub(super) fn method() -> String {
    format!(
        "{BATCH_CLIENTS} clients repeat an `UPDATE` of {BATCH_ROWS} rows. After {} s, {SHARED_ROW_CLIENTS} others each try to increment one shared\n  \
         row every {} ms, for {} s. All use one account, and either the ports of all three nodes or the primary's server.\n  \
         The backlog at the end is the time that both replicas need after the last commit.",
        LEAD.as_secs(),
        SHARED_ROW_INTERVAL.as_millis(),
        SHARED_ROW_TIME.as_secs(),
    )
}

pub(super) async fn prepare(subject: &Subject) -> Result<()> {
    let sql =
        "CREATE TABLE app.counter (id INT PRIMARY KEY, n BIGINT); INSERT INTO app.counter VALUES (1, 0)";
    subject.cluster.admin(subject.primary).await?.run(sql, ANSWER_TIMEOUT).await
}

impl Rates {
    pub(super) async fn add_run(&mut self, subject: &Subject, route: Route) -> Result<()> {
        let Subject { cluster, primary } = subject;
        let mut connections = Vec::new();
        for client in 0..BATCH_CLIENTS + SHARED_ROW_CLIENTS {
            let address = match route {
                Route::Port => cluster.node(client % cluster.nodes().len())?.clients(),
                Route::Direct => server(cluster, *primary)?,
            };
            connections.push(connect(cluster, &address).await?);
        }
        let from = Instant::now() + LEAD;
        let until = from + SHARED_ROW_TIME;
        let shared_row: JoinSet<_> =
            connections.split_off(BATCH_CLIENTS).into_iter().map(|it| increment(it, from, until)).collect();
        let batch: JoinSet<_> =
            connections.into_iter().zip(1..).map(|(it, table)| update(it, table, until)).collect();
        sleep_until(from).await;
        let mut backlogs_ms = Vec::new();
        while Instant::now() < until {
            let flow = cluster.status(*primary).await?.flow_control;
            ensure!(flow.is_some(), "the primary has changed");
            backlogs_ms.extend(flow.and_then(|flow| flow.expected_failover_ms));
            sleep(STATUS_INTERVAL.min(until - Instant::now())).await;
        }
        let shared_row = rate(shared_row, SHARED_ROW_TIME).await?;
        let batch = rate(batch, LEAD + SHARED_ROW_TIME).await?;
        let ended = Instant::now();
        applied(cluster, *primary).await?;
        let final_ms = ended.elapsed().as_secs_f64() * 1e3;
        eprintln!(
            "  shared row {shared_row:.1}/s, batch {batch:.1}/s, backlog {backlogs_ms:?}, {final_ms:.0} ms"
        );
        self.shared_row.push(shared_row);
        self.batch.push(batch);
        self.final_backlog_ms.push(final_ms);
        self.largest_backlog_ms.push(backlogs_ms.into_iter().max().unwrap_or(0) as f64);
        Ok(())
    }
}

async fn rate(clients: JoinSet<Result<u32>>, time: Duration) -> Result<f64> {
    let commits: u32 = timeout(ANSWER_TIMEOUT, clients.join_all()).await?.into_iter().sum::<Result<_>>()?;
    Ok(f64::from(commits) / time.as_secs_f64())
}

/// Returns the number of commits before `until`.
async fn update(mut connection: Conn, table: usize, until: Instant) -> Result<u32> {
    let mut commits = 0;
    for first in (1..TABLE_ROWS).step_by(BATCH_ROWS).cycle() {
        let last = first + BATCH_ROWS - 1;
        connection
            .query_drop(format!("UPDATE sbtest{table} SET k = k + 1 WHERE id BETWEEN {first} AND {last}"))
            .await?;
        if Instant::now() >= until {
            break;
        }
        commits += 1;
    }
    Ok(commits)
}

/// Returns the number of commits between `from` and `until`.
async fn increment(mut connection: Conn, from: Instant, until: Instant) -> Result<u32> {
    sleep_until(from).await;
    let mut ticks = interval(SHARED_ROW_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut commits = 0;
    loop {
        ticks.tick().await;
        connection.query_drop("UPDATE counter SET n = n + 1 WHERE id = 1").await?;
        if Instant::now() >= until {
            return Ok(commits);
        }
        commits += 1;
    }
}
