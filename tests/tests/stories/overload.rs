//! L6: a primary that is too busy to answer probes keeps its role, and a full thread pool does not lock its replicas out.

use anyhow::{Context, Result, ensure};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster, Options};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, create_on_hosts, options_of, wait_for_success};

#[tokio::test(flavor = "multi_thread")]
async fn slow_reads_that_fill_the_thread_pool_do_not_get_the_primary_killed() -> Result<()> {
    let mut options = options_of(Flavor::MariaDb, 3)?;
    // One read fills this pool, which leaves a core for other tests.
    let pool = ["thread-handling=pool-of-threads", "thread-pool-size=1", "thread-pool-stall-limit=3000"];
    options.server_lines.extend(pool.map(str::to_owned));
    let (story, primary) = Story::quiet_on(LocalCluster::create(options)?).await?;
    let mysqld = story.cluster.mysqld(primary)?;
    let term = story.cluster.status(primary).await?.view_id;

    let began = Instant::now();
    let mut reads = JoinSet::new();
    for mut session in [story.cluster.admin(primary).await?, story.cluster.admin(primary).await?] {
        let read = "SET STATEMENT max_statement_time = 4 FOR SELECT BENCHMARK(1e12, MD5('x'))";
        reads.spawn(async move { session.run(read, HEALS).await });
    }
    story.warning(primary, "too busy", began, HEALS).await?;
    reads.join_all().await;

    story.insert_ids(primary, 0..1).await?;
    ensure!(mysqld.is_alive() && story.cluster.status(primary).await?.view_id == term);
    story.cluster.end()
}

/// With this limit, the pool starts no further thread by itself during a test.
const STALL_LIMIT_MS: u32 = 600_000;

fn pooled_options() -> Result<Options> {
    let mut options = options_of(Flavor::MariaDb, 3)?;
    let pool = ["thread-handling=pool-of-threads", "thread-pool-size=1", "extra-port=3307"];
    options.server_lines.extend(pool.map(str::to_owned));
    Ok(options)
}

/// Disconnects the replicas, and starts more commits than the pool runs at once. The server's port stays closed until
/// `is_full` is ready, so that no replica reconnects earlier.
async fn fill_pool(
    cluster: &LocalCluster,
    primary: usize,
    is_full: impl Future<Output = Result<()>>,
) -> Result<JoinSet<Result<()>>> {
    let mut session = cluster.admin(primary).await?;
    let mut clients = Vec::new();
    for _ in 0..12 {
        clients.push(cluster.admin(primary).await?);
    }
    let network = cluster.network().context("the nodes have no hosts")?;
    network.close_ports(&[(primary, cluster.node(primary)?.mysql_port)])?;
    let disconnect = format!(
        "FOR reader IN (SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND = 'Binlog Dump') DO \
         KILL reader.ID; END FOR; SET GLOBAL thread_pool_stall_limit = {STALL_LIMIT_MS}"
    );
    session.run(&disconnect, HEALS).await?;
    let mut commits = JoinSet::new();
    for (id, mut client) in (1..).zip(clients) {
        commits.spawn(async move { client.run(&format!("INSERT INTO app.t VALUES ({id})"), HEALS).await });
    }
    is_full.await?;
    network.close_ports(&[])?;
    Ok(commits)
}

async fn wait_for_lowered_limit(cluster: &LocalCluster, primary: usize) -> Result<()> {
    let log = cluster.node(primary)?.agent_log();
    let is_logged = async || {
        std::fs::read_to_string(&log).ok()?.contains("lowering thread_pool_stall_limit").then_some(())
    };
    cluster.wait_until(HEALS, "the agent lowers the stall limit", is_logged).await.map(drop)
}

#[test]
fn nightly_agent_that_starts_beside_a_full_thread_pool_finds_the_extra_port() -> Result<()> {
    create_on_hosts(pooled_options()?, async |cluster| {
        let (story, primary) = Story::quiet_on(cluster).await?;
        let cluster = &story.cluster;
        story.insert_ids(primary, 0..1).await?;
        // Without any agent there is no election, so the replicas keep trying to log in.
        for offset in [1, 2, 0] {
            cluster.strike(Fault::Kill((primary + offset) % 3, FaultTarget::Agent)).await?;
        }
        let mut session = cluster.admin(primary).await?;
        let is_queued = async || session.run("DO 1", Duration::from_secs(2)).await.err();
        let is_full = async { cluster.wait_until(HEALS, "statements queue", is_queued).await.map(drop) };
        let _commits = fill_pool(cluster, primary, is_full).await?;
        ensure!(cluster.admin(primary).await.is_err(), "the pool is not full");

        cluster.start_agent(primary)?;
        wait_for_lowered_limit(cluster, primary).await?;
        let answers = async || cluster.admin(primary).await;
        wait_for_success(cluster, HEALS, "the server accepts logins", answers).await?;
        story.cluster.end()
    })
}

#[test]
fn replicas_reconnect_through_a_thread_pool_full_of_waiting_commits() -> Result<()> {
    create_on_hosts(pooled_options()?, async |cluster| {
        let (story, primary) = Story::quiet_on(cluster).await?;
        let cluster = &story.cluster;
        story.insert_ids(primary, 0..1).await?;
        let mysqld = cluster.mysqld(primary)?;
        let term = cluster.status(primary).await?.view_id;
        let commits = fill_pool(cluster, primary, wait_for_lowered_limit(cluster, primary)).await?;
        // On a slow machine, the agent disconnects these clients before a replica is back.
        commits.join_all().await;
        let commits_again = async || {
            cluster
                .admin(primary)
                .await?
                .run("INSERT INTO app.t SELECT MAX(id) + 100 FROM app.t", HEALS)
                .await
        };
        wait_for_success(cluster, HEALS, "a commit is acknowledged", commits_again).await?;

        let is_restored = async || {
            let mut session = cluster.admin(primary).await?;
            let limit_ms: u32 = session.row("SELECT @@thread_pool_stall_limit", STATEMENT_TIMEOUT).await?;
            ensure!(limit_ms == STALL_LIMIT_MS, "the limit is {limit_ms}");
            Ok(())
        };
        wait_for_success(cluster, HEALS, "the operator's limit is restored", is_restored).await?;
        ensure!(mysqld.is_alive() && cluster.status(primary).await?.view_id == term);
        story.cluster.end()
    })
}
