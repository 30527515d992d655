//! S3.26: MySQL keeps the GTID of a one-phase XA commit that its applier has rolled back. A restarted server, or a copy,
//! then skips the transaction.

use anyhow::{Result, ensure};
use std::time::Instant;
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster, Sql};
use xenon_tests::{COMES_UP, HEALS, STATEMENT_TIMEOUT, Story, options_of};

const FINDING: &str = "as executed without having applied it";

async fn wait_for_count(cluster: &LocalCluster, node: usize, rows: &str, count: u64) -> Result<()> {
    let query = format!("SELECT COUNT(*) FROM {rows}");
    let matches = async || {
        let found: u64 = cluster.admin(node).await.ok()?.row(&query, STATEMENT_TIMEOUT).await.ok()?;
        (found == count).then_some(())
    };
    let what = format!("node{} has {count} of {rows}", node + 1);
    cluster.wait_until(COMES_UP, &what, matches).await.map(drop)
}

/// Makes a replica's applier fail on a locked row, with a one-phase commit waiting behind it. Returns that replica, and the
/// session that holds the lock.
async fn roll_back_on_a_replica() -> Result<(Story, usize, Sql)> {
    let mut options = options_of(Flavor::MySql, 3)?;
    options.server_lines.push("loose-binlog-transaction-dependency-tracking=WRITESET".to_owned());
    let (story, primary) = Story::quiet_on(LocalCluster::create(options)?).await?;
    let cluster = &story.cluster;
    let replica = (primary + 1) % 3;
    let mut blocker = cluster.admin(replica).await?;
    blocker.run("SET GLOBAL replica_transaction_retries = 0, innodb_lock_wait_timeout = 1", HEALS).await?;
    blocker.run("STOP REPLICA SQL_THREAD; START REPLICA SQL_THREAD", HEALS).await?;
    let mut client = cluster.admin(primary).await?;
    client.run("CREATE TABLE app.orders (id INT PRIMARY KEY, note TEXT)", HEALS).await?;
    client.run("INSERT INTO app.orders VALUES (1, '')", HEALS).await?;
    wait_for_count(cluster, replica, "app.orders", 1).await?;

    blocker.run("BEGIN; SELECT id FROM app.orders WHERE id = 1 FOR SHARE", HEALS).await?;
    let writes = "XA START 'x'; INSERT INTO app.orders VALUES (2, ''); XA END 'x'";
    let mut xa = cluster.admin(primary).await?;
    xa.run(writes, HEALS).await?;
    client.run("UPDATE app.orders SET note = 'paid' WHERE id = 1", HEALS).await?;
    xa.run("XA COMMIT 'x' ONE PHASE", HEALS).await?;
    let saved = "(SELECT 1 FROM mysql.gtid_executed \
         WHERE NOT GTID_SUBSET(CONCAT(source_uuid, ':', interval_end), @@global.gtid_executed) LIMIT 1) AS saved";
    wait_for_count(cluster, replica, saved, 1).await?;
    Ok((story, replica, blocker))
}

/// Checks that every node follows, and has both the update and the row of the XA transaction.
async fn expect_all_rows(story: &Story) -> Result<()> {
    for node in 0..3 {
        wait_for_count(&story.cluster, node, "app.orders WHERE id = 2 OR note <> ''", 2).await?;
    }
    story.cluster.wait_all_following(2, HEALS).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_skips_a_transaction_is_rebuilt() -> Result<()> {
    let (story, replica, _blocker) = roll_back_on_a_replica().await?;
    let crash = story.strike(Fault::Kill(replica, FaultTarget::Mysqld)).await?;
    expect_all_rows(&story).await?;
    story.event(replica, FINDING, crash.at, HEALS).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_the_replica_is_not_elected_when_all_nodes_restart() -> Result<()> {
    let (story, replica, _blocker) = roll_back_on_a_replica().await?;
    for node in 0..3 {
        story.cluster.kill_node(node)?;
    }
    story.cluster.start_agent(replica)?;
    story.event(replica, FINDING, Instant::now(), HEALS).await?;
    for node in (0..3).filter(|node| *node != replica) {
        story.cluster.start_agent(node)?;
    }
    let leader = story.cluster.wait_for_leader(COMES_UP).await?.value;
    ensure!(leader != replica, "the replica without the row leads");
    expect_all_rows(&story).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_backups_and_restarts_are_safe_once_the_applier_is_repaired() -> Result<()> {
    let (story, replica, mut blocker) = roll_back_on_a_replica().await?;
    let dir = tempfile::tempdir()?;
    let target = format!("--to={}", dir.path().join("backup").display());
    let refused = story.xenoncli(replica, &["backup", &target]).await?;
    let message = String::from_utf8_lossy(&refused.stderr);
    ensure!(!refused.status.success(), "the backup has a GTID without its row");
    ensure!(message.contains("which the server has not applied"), "{message}");

    blocker.run("ROLLBACK", HEALS).await?;
    expect_all_rows(&story).await?;
    let backup = story.xenoncli(replica, &["backup", &target]).await?;
    ensure!(backup.status.success(), "{backup:?}");
    let restart = story.xenoncli(replica, &["mysql", "restart"]).await?;
    ensure!(restart.status.success(), "{restart:?}");
    expect_all_rows(&story).await?;
    let events = story.events(replica).await?;
    ensure!(!events.iter().any(|event| event.text.contains(FINDING)), "{events:#?}");
    story.cluster.end()
}
