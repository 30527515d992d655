//! S3.26: MySQL keeps the GTID of a one-phase XA commit that its applier has rolled back. A restarted server, or a copy,
//! then skips the transaction.

use crate::forced_repair::{run_printed_command, the_old_primary_keeps_its_data};
use anyhow::{Result, ensure};
use std::time::Instant;
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster, Sql};
use xenon_tests::{COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, Story, options_of};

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

async fn start() -> Result<(Story, usize)> {
    let mut options = options_of(Flavor::MySql, 3)?;
    options.server_lines.push("loose-binlog-transaction-dependency-tracking=WRITESET".to_owned());
    Story::quiet_on(LocalCluster::create(options)?).await
}

/// Makes each replica's applier fail on a locked row, with a one-phase commit waiting behind it. Returns the sessions that
/// hold the locks.
async fn roll_back(cluster: &LocalCluster, primary: usize, replicas: &[usize]) -> Result<Vec<Sql>> {
    let mut blockers = Vec::new();
    for &replica in replicas {
        let mut blocker = cluster.admin(replica).await?;
        blocker
            .run("SET GLOBAL replica_transaction_retries = 0, innodb_lock_wait_timeout = 1", HEALS)
            .await?;
        blocker.run("STOP REPLICA SQL_THREAD; START REPLICA SQL_THREAD", HEALS).await?;
        blockers.push(blocker);
    }
    let mut client = cluster.admin(primary).await?;
    client.run("CREATE TABLE app.orders (id INT PRIMARY KEY, note TEXT)", HEALS).await?;
    client.run("INSERT INTO app.orders VALUES (1, '')", HEALS).await?;
    for (&replica, blocker) in replicas.iter().zip(&mut blockers) {
        wait_for_count(cluster, replica, "app.orders", 1).await?;
        blocker.run("BEGIN; SELECT id FROM app.orders WHERE id = 1 FOR SHARE", HEALS).await?;
    }

    let writes = "XA START 'x'; INSERT INTO app.orders VALUES (2, ''); XA END 'x'";
    let mut xa = cluster.admin(primary).await?;
    xa.run(writes, HEALS).await?;
    client.run("UPDATE app.orders SET note = 'paid' WHERE id = 1", HEALS).await?;
    xa.run("XA COMMIT 'x' ONE PHASE", HEALS).await?;
    let saved = "(SELECT 1 FROM mysql.gtid_executed \
         WHERE NOT GTID_SUBSET(CONCAT(source_uuid, ':', interval_end), @@global.gtid_executed) LIMIT 1) AS saved";
    for &replica in replicas {
        wait_for_count(cluster, replica, saved, 1).await?;
    }
    Ok(blockers)
}

/// Returns a cluster, its replica that has rolled back the commit, and the session that holds the lock there.
async fn roll_back_on_a_replica() -> Result<(Story, usize, Sql)> {
    let (story, primary) = start().await?;
    let replica = (primary + 1) % 3;
    let mut blockers = roll_back(&story.cluster, primary, &[replica]).await?;
    Ok((story, replica, blockers.remove(0)))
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

/// Loses the primary after both replicas have skipped a commit, and forces an election. Returns the old and the new primary.
async fn choose_a_replica_without_the_row() -> Result<(Story, usize, usize)> {
    let (story, primary) = start().await?;
    let cluster = &story.cluster;
    let replicas = [(primary + 1) % 3, (primary + 2) % 3];
    let _blockers = roll_back(cluster, primary, &replicas).await?;
    for node in 0..3 {
        cluster.kill_node(node)?;
    }
    for replica in replicas {
        let restart = Instant::now();
        cluster.start_agent(replica)?;
        story.event(replica, FINDING, restart, HEALS).await?;
    }
    story.wait_for_output(replicas[0], &["status"], "NO PRIMARY").await?;

    run_printed_command(&story, replicas[0], "All other nodes are rebuilt").await?;
    let chosen = cluster.wait_for_leader(REBUILT).await?.value;
    story.rebuilt(3 - primary - chosen, REBUILT).await?;
    cluster.admin(chosen).await?.run("INSERT INTO app.orders VALUES (3, '')", HEALS).await?;
    Ok((story, primary, chosen))
}

/// C6.15: the second forced election chooses a complete node, and needs no repair itself.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_the_old_primary_is_rebuilt_after_another_forced_election() -> Result<()> {
    let (story, primary, chosen) = choose_a_replica_without_the_row().await?;
    let cluster = &story.cluster;
    let other = 3 - primary - chosen;
    wait_for_count(cluster, other, "app.orders", 2).await?;
    cluster.wait_for_successor(HEALS).await?;
    cluster.kill_node(chosen)?;

    let survivor = cluster.node(other)?.id().to_string();
    let force = async || {
        story.xenoncli(other, &["repair", "--confirm", &survivor]).await.ok()?.status.success().then_some(())
    };
    cluster.wait_until(HEALS, "the last node is chosen", force).await?;
    the_old_primary_keeps_its_data(&story, primary, other, "orders").await?;
    wait_for_count(cluster, primary, "app.orders", 2).await?;
    story.cluster.end()
}

/// C6.24: the old primary has the same GTIDs as the chosen node, and one row more.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_an_operator_decides_when_both_replicas_skip_and_the_primary_is_lost() -> Result<()> {
    let (story, primary, chosen) = choose_a_replica_without_the_row().await?;
    let cluster = &story.cluster;
    the_old_primary_keeps_its_data(&story, primary, chosen, "orders").await?;
    for node in 0..3 {
        wait_for_count(cluster, node, "app.orders WHERE id = 3 OR note <> ''", 2).await?;
        wait_for_count(cluster, node, "app.orders", 2).await?;
    }

    // A later loss is unrelated to the choice. Keeping that data too would end the automatic rebuilds.
    cluster.wait_all_following(2, HEALS).await?;
    cluster.admin(chosen).await?.run("DROP TABLE app.orders", HEALS).await?;
    let _blocker = roll_back(cluster, chosen, &[primary]).await?;
    story.strike(Fault::Kill(primary, FaultTarget::Mysqld)).await?;
    story.job(primary, "a second rebuild begins", REBUILT, |job| job.is_active()).await?;
    let log = story.rebuilt(primary, REBUILT).await?.lines.concat();
    ensure!(!log.contains("is kept in"), "{log}");
    expect_all_rows(&story).await?;
    story.cluster.end()
}
