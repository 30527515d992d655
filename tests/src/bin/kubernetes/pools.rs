//! Checks the manual's two pool settings for a rollout without client errors.

use crate::release::Release;
use anyhow::{Result, ensure};
use futures_util::future::join_all;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use xenon_testkit::Sql;
use xenon_tests::STATEMENT_TIMEOUT;
use xenon_tests::workload::Deployment;

const CLIENTS: usize = 4;
const THINK_TIME: Duration = Duration::from_millis(700);
const LIFETIME: Duration = Duration::from_secs(5);
/// Kubernetes needs a few seconds to stop sending new connections, which then live for `LIFETIME`.
const STOP_DELAY: Duration = Duration::from_secs(12);

/// The policy that a pool applies before it lends a connection.
#[derive(Debug, Clone, Copy)]
enum Pool {
    Keeps,
    Pings,
    Expires,
}

/// The results of the transactions of one pool's clients.
#[derive(Debug, Default)]
struct Tally {
    commits: usize,
    errors: Vec<String>,
}

pub(crate) async fn roll_out_without_errors(release: &Release) -> Result<()> {
    let mut sql = release.admin(release.primary().await?).await?;
    sql.run("CREATE DATABASE IF NOT EXISTS pools", STATEMENT_TIMEOUT).await?;
    sql.run("CREATE TABLE IF NOT EXISTS pools.visits (id SERIAL PRIMARY KEY)", STATEMENT_TIMEOUT).await?;

    // The pods that this rollout stops still have the default delay.
    let delay = format!("config.client.stop-delay={}", STOP_DELAY.as_millis());
    let [kept, pinged] = during(release, [Pool::Keeps, Pool::Pings], release.upgrade(&delay)).await?;
    ensure!(
        kept.errors.len() >= CLIENTS,
        "the rollout closed too few connections to prove anything: {kept:?}"
    );
    // A port may close a connection between the ping and the transaction, but hardly twice in one rollout.
    ensure!(pinged.errors.len() <= 1, "{pinged:?}");

    let [expired] =
        during(release, [Pool::Expires], release.upgrade("config.client.stop-delay=3000")).await?;
    ensure!(expired.errors.is_empty(), "{expired:?}");
    Ok(())
}

/// Runs the clients of each pool until the rollout has ended.
async fn during<const N: usize>(
    release: &Release,
    pools: [Pool; N],
    rollout: impl Future<Output = Result<()>>,
) -> Result<[Tally; N]> {
    let has_ended = AtomicBool::new(false);
    let clients = pools.map(|pool| join_all((0..CLIENTS).map(|_| run_client(release, pool, &has_ended))));
    let roll_out = async {
        let result = rollout.await;
        has_ended.store(true, Ordering::Relaxed);
        result
    };
    let (results, rolled_out) = tokio::join!(join_all(clients), roll_out);
    rolled_out?;
    let mut totals = pools.map(|_| Tally::default());
    for ((pool, total), tallies) in pools.iter().zip(&mut totals).zip(results) {
        for tally in tallies {
            total.commits += tally.commits;
            total.errors.extend(tally.errors);
        }
        println!("  {pool:?}: {} commits, {} errors", total.commits, total.errors.len());
        ensure!(total.commits > 0, "no client has committed: {total:?}");
    }
    Ok(totals)
}

async fn run_client(release: &Release, pool: Pool, has_ended: &AtomicBool) -> Tally {
    let mut tally = Tally::default();
    let mut idle = None;
    while !has_ended.load(Ordering::Relaxed) {
        match transact(release, pool, idle.take()).await {
            Ok(connection) => {
                tally.commits += 1;
                idle = Some(connection);
            }
            Err(error) => tally.errors.push(format!("at {:.3}: {error:#}", jiff::Timestamp::now())),
        }
        tokio::time::sleep(THINK_TIME).await;
    }
    tally
}

struct Connection {
    sql: Sql,
    opened: Instant,
}

impl Connection {
    async fn is_usable(&mut self, pool: Pool) -> bool {
        match pool {
            Pool::Keeps => true,
            Pool::Pings => self.sql.run("DO 1", STATEMENT_TIMEOUT).await.is_ok(),
            Pool::Expires => self.opened.elapsed() < LIFETIME,
        }
    }
}

/// Runs one transaction without any retry, and returns its connection to the pool.
async fn transact(release: &Release, pool: Pool, idle: Option<Connection>) -> Result<Connection> {
    let mut connection = if let Some(mut connection) = idle
        && connection.is_usable(pool).await
    {
        connection
    } else {
        let sql = Sql::connect_to(release.write_service, &release.administrator).await?;
        Connection { sql, opened: Instant::now() }
    };
    for statement in ["BEGIN", "INSERT INTO pools.visits VALUES ()", "COMMIT"] {
        connection.sql.run(statement, STATEMENT_TIMEOUT).await?;
    }
    Ok(connection)
}
