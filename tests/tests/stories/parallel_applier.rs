//! Relay log replay (S3) and rescue (W2) on MariaDB with `slave_parallel_threads = 8`, as the manual recommends.

use anyhow::{Context, Result, ensure};
use std::io::Write;
use std::time::Duration;
use xenon_api::Request;
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster};
use xenon_tests::{COMES_UP, HEALS, STATEMENT_TIMEOUT, options_of, wait_for_report};

/// Includes the restart of the agent and its server.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(60);
const ROWS: u64 = 500;

/// Returns a cluster with an empty table on every node, and its leader.
async fn start_cluster(nodes: usize) -> Result<(LocalCluster, usize)> {
    let mut options = options_of(Flavor::MariaDb, nodes)?;
    options.server_lines.push("slave_parallel_threads=8".to_owned());
    let cluster = LocalCluster::create(options)?;
    let leader = cluster.serve(COMES_UP).await?;
    cluster.admin(leader).await?.run("CREATE TABLE app.t (id INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
    for node in 0..nodes {
        cluster
            .wait_until(HEALS, "the table is replicated", async || count_rows(&cluster, node).await.ok())
            .await?;
    }
    Ok((cluster, leader))
}

async fn count_rows(cluster: &LocalCluster, node: usize) -> Result<u64> {
    Ok(cluster.admin(node).await?.row::<(u64,)>("SELECT COUNT(*) FROM app.t", STATEMENT_TIMEOUT).await?.0)
}

/// Commits one transaction per row, across two binary log files.
async fn insert_rows(cluster: &LocalCluster, leader: usize) -> Result<()> {
    let mut sql = cluster.admin(leader).await?;
    for id in 0..ROWS {
        if id == ROWS / 2 {
            sql.run("FLUSH BINARY LOGS", STATEMENT_TIMEOUT).await?;
        }
        sql.run(&format!("INSERT INTO app.t VALUES ({id})"), STATEMENT_TIMEOUT).await?;
    }
    Ok(())
}

/// Checks that a node gets all rows without a crash or a read error, and keeps the operator's settings.
async fn expect_clean_replay(cluster: &LocalCluster, node: usize) -> Result<()> {
    let log = cluster.node(node)?.server_log();
    let failure = || {
        let bytes = std::fs::read(&log).ok()?;
        let is_failure = |line: &&str| line.contains("got signal") || line.contains("Relay log read failure");
        String::from_utf8_lossy(&bytes).lines().find(is_failure).map(str::to_owned)
    };
    let ended = async || (failure().is_some() || count_rows(cluster, node).await.ok()? == ROWS).then_some(());
    cluster.wait_until(FAILOVER_TIMEOUT, "all rows are applied", ended).await?;
    assert_eq!(failure(), None);
    let query = "SELECT @@slave_parallel_threads, @@slave_parallel_mode";
    let settings = cluster.admin(node).await?.row::<(u64, String)>(query, STATEMENT_TIMEOUT).await?;
    assert_eq!(settings, (8, "optimistic".to_owned()));
    Ok(())
}

async fn expect_leader(cluster: &LocalCluster, node: usize) -> Result<()> {
    let leads = async || (cluster.leader().await == Some(node)).then_some(());
    cluster.wait_until(FAILOVER_TIMEOUT, "the replica leads", leads).await.map(drop)
}

/// Kills a replica after it has acknowledged all rows and applied none. No other replica may be running.
async fn kill_with_unapplied_rows(cluster: &LocalCluster, leader: usize, replica: usize) -> Result<()> {
    let mut lock = cluster.admin(replica).await?;
    lock.run("LOCK TABLES app.t READ", STATEMENT_TIMEOUT).await?;
    insert_rows(cluster, leader).await?;
    cluster.kill_node(replica)
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_replica_replays_its_relay_logs_and_follows_again() -> Result<()> {
    let (cluster, leader) = start_cluster(2).await?;
    let replica = 1 - leader;
    kill_with_unapplied_rows(&cluster, leader, replica).await?;
    cluster.start_agent(replica)?;
    expect_clean_replay(&cluster, replica).await?;
    cluster.wait_all_following(1, HEALS).await?;
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_with_a_torn_relay_log_leads_with_all_acknowledged_rows() -> Result<()> {
    let (cluster, leader) = start_cluster(3).await?;
    let (replica, away) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill_node(away)?;
    kill_with_unapplied_rows(&cluster, leader, replica).await?;
    cluster.kill_node(leader)?;

    let data = cluster.node(replica)?.data();
    let index = std::fs::read_to_string(data.join("relay.index"))?;
    let newest = data.join(index.lines().last().context("the relay log index is empty")?);
    // The start of a GTID event's header: timestamp, type and server id.
    std::fs::File::options().append(true).open(newest)?.write_all(&[1, 2, 3, 4, 162, 1, 0, 0, 0])?;

    cluster.start_agent(replica)?;
    cluster.start_agent(away)?;
    expect_clean_replay(&cluster, replica).await?;
    expect_leader(&cluster, replica).await?;
    expect_clean_replay(&cluster, away).await?;
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_rescues_the_binary_log_of_a_dead_primary_and_leads() -> Result<()> {
    let (cluster, leader) = start_cluster(2).await?;
    let replica = 1 - leader;
    cluster.kill_node(replica)?;
    insert_rows(&cluster, leader).await?;
    let endpoint = cluster.node(leader)?.endpoint;
    cluster.caller().demand(&endpoint, Request::Monitor { on: false }, STATEMENT_TIMEOUT).await?;
    cluster.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;

    cluster.start_agent(replica)?;
    expect_clean_replay(&cluster, replica).await?;
    expect_leader(&cluster, replica).await?;
    let report = wait_for_report(&cluster, replica, |it| !it.rescued.is_empty()).await?;
    ensure!(report.rescued.count() >= ROWS && report.rescue_failed.is_empty(), "{report:?}");
    cluster.end()
}

/// The primary dies while it sends a transaction whose beginning has locked a row of the previous one on both replicas.
#[tokio::test(flavor = "multi_thread")]
async fn incomplete_transaction_does_not_block_the_promotion() -> Result<()> {
    let (cluster, leader) = start_cluster(3).await?;
    let mut primary = cluster.admin(leader).await?;
    let tables = "CREATE TABLE app.pair (id INT PRIMARY KEY, n INT); INSERT INTO app.pair VALUES (1, 0), (2, 0); \
                  CREATE TABLE app.large (v LONGTEXT)";
    primary.run(tables, STATEMENT_TIMEOUT).await?;
    cluster.wait_for_replication(leader, HEALS).await?;
    let replicas = [(leader + 1) % 3, (leader + 2) % 3];
    let mut locks = Vec::new();
    for replica in replicas {
        let mut lock = cluster.admin(replica).await?;
        lock.run("BEGIN; SELECT n FROM app.pair WHERE id = 1 FOR UPDATE", STATEMENT_TIMEOUT).await?;
        lock.run("SET GLOBAL read_binlog_speed_limit = 20", STATEMENT_TIMEOUT).await?;
        locks.push(lock);
    }
    primary.run("UPDATE app.pair SET n = 1", STATEMENT_TIMEOUT).await?;
    let incomplete = "BEGIN; UPDATE app.pair SET n = 2 WHERE id = 2; \
                      INSERT INTO app.large SELECT REPEAT('x', 5000) FROM app.seq_1_to_2000; COMMIT";
    tokio::spawn(async move { primary.run(incomplete, FAILOVER_TIMEOUT).await });
    let has_begun = "SELECT 1 FROM information_schema.INNODB_TRX WHERE trx_rows_modified > 1";
    for replica in replicas {
        let begins = async || {
            // InnoDB refreshes this table only after 100 ms without a read.
            tokio::time::sleep(Duration::from_millis(150)).await;
            cluster.admin(replica).await.ok()?.row::<u8>(has_begun, STATEMENT_TIMEOUT).await.ok()
        };
        cluster.wait_until(HEALS, "the second transaction has begun", begins).await?;
    }
    cluster.kill_node(leader)?;

    let new = cluster.wait_for_leader(FAILOVER_TIMEOUT).await?.value;
    let values = cluster.admin(new).await?.rows::<u8>("SELECT n FROM app.pair", STATEMENT_TIMEOUT).await?;
    assert_eq!(values, [1, 1]);
    let log = std::fs::read_to_string(cluster.node(new)?.agent_log())?;
    ensure!(log.contains("an incomplete transaction blocks"), "the applier was not blocked");
    Ok(())
}
