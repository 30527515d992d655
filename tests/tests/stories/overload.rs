//! L6: a primary that is too busy to answer probes keeps its role, and a full thread pool does not lock its replicas out.

use anyhow::{Result, ensure};
use std::time::Instant;
use tokio::task::JoinSet;
use xenon_testkit::{Flavor, LocalCluster};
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

#[test]
fn replicas_reconnect_through_a_thread_pool_full_of_waiting_commits() -> Result<()> {
    /// With this limit, the pool starts no further thread by itself during the test.
    const STALL_LIMIT_MS: u32 = 600_000;
    let mut options = options_of(Flavor::MariaDb, 3)?;
    let pool = ["thread-handling=pool-of-threads", "thread-pool-size=1", "extra-port=3307"];
    options.server_lines.extend(pool.map(str::to_owned));
    create_on_hosts(options, async |cluster| {
        let (story, primary) = Story::quiet_on(cluster).await?;
        let cluster = &story.cluster;
        story.insert_ids(primary, 0..1).await?;
        let mysqld = cluster.mysqld(primary)?;
        let term = cluster.status(primary).await?.view_id;
        let mut clients = Vec::new();
        for _ in 0..12 {
            clients.push(cluster.admin(primary).await?);
        }

        // One batch disconnects the replicas and commits, so that they cannot reconnect in between.
        let disconnect = format!(
            "SET GLOBAL thread_pool_stall_limit = {STALL_LIMIT_MS}; \
             FOR reader IN (SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND = 'Binlog Dump') DO \
             KILL reader.ID; END FOR; INSERT INTO app.t VALUES (1)"
        );
        let mut session = cluster.admin(primary).await?;
        let mut commits = JoinSet::new();
        commits.spawn(async move { session.run(&disconnect, HEALS).await });
        for (id, mut client) in (2..).zip(clients) {
            commits
                .spawn(async move { client.run(&format!("INSERT INTO app.t VALUES ({id})"), HEALS).await });
        }
        for result in commits.join_all().await {
            result?;
        }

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
