//! Point-in-time recovery through `xenoncli`, against a directory and MinIO. Each step of a story is named after the
//! failure that it rules out.

mod continuity;
mod differential;
mod later_changes;
mod outage;
mod ownership;
mod refusals;
mod retention;
mod shop;
mod triggers;
mod usable;
mod without_xenon;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use shop::Shop;
use std::time::Duration;
use xenon_api::Request;
use xenon_testkit::{Flavor, LocalCluster, Options};
use xenon_tests::archive::{self, Catalog, Store, Transaction};
use xenon_tests::{COMES_UP, HEALS, Story, options, options_of_release};

#[tokio::test(flavor = "multi_thread")]
async fn survives_drop_table_and_loss_of_all_hosts_with_s3() -> Result<()> {
    let store = Store::minio().await?;
    Box::pin(survives_drop_table_and_loss_of_all_hosts(options(3)?, &store.encrypted()?)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_survives_drop_table_and_loss_of_all_hosts_on_mariadb() -> Result<()> {
    let options = mariadb_options(3)?;
    Box::pin(survives_drop_table_and_loss_of_all_hosts(options, &Store::directory()?)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_survives_drop_table_and_loss_of_all_hosts_on_mysql_57() -> Result<()> {
    let options = options_of_release("5.7.20", 3)?;
    Box::pin(survives_drop_table_and_loss_of_all_hosts(options, &Store::directory()?)).await
}

/// Stories that do not depend on the server use MariaDB, which starts faster.
fn mariadb_options(nodes: usize) -> Result<Options> {
    xenon_tests::options_of(Flavor::MariaDb, nodes)
}

/// Runs a script with the `mysql` client on a cluster of one node.
fn import(story: &Story, script: &[u8], arguments: &[&str]) -> Result<assert_cmd::assert::Assert> {
    import_on(story, 0, script, arguments)
}

fn import_on(
    story: &Story,
    node: usize,
    script: &[u8],
    arguments: &[&str],
) -> Result<assert_cmd::assert::Assert> {
    Ok(assert_cmd::Command::new(story.cluster.base().client("mysql"))
        .arg(format!("--defaults-file={}", story.cluster.node(node)?.admin_login().display()))
        .args(arguments)
        .write_stdin(script)
        .timeout(HEALS)
        .assert())
}

async fn survives_drop_table_and_loss_of_all_hosts(options: Options, store: &Store) -> Result<()> {
    let mut shop = Shop::start(options.clone(), store).await?;
    let history = Catalog::read(&shop.cluster).await?.history;
    open_binlog_is_archived_without_rotation(&mut shop).await?;
    let old_files = rotate_at_different_transactions(&mut shop).await?;
    lose_primary_with_unacknowledged_commit(&shop).await?;
    repeated_file_names_do_not_stall_the_archive(&mut shop, &old_files).await?;
    crashed_primarys_tail_is_not_archived(&shop).await?;
    different_file_boundaries_leave_no_gap(&shop, &history).await?;

    let (mistake, orders) = (drop_table(&shop).await?, shop.orders.clone());
    dropped_table_is_recovered_while_the_cluster_runs(&mut shop, &mistake).await?;
    shop.cluster.end()?;

    let mut restored = new_cluster_has_every_transaction(options, store, &mistake, orders).await?;
    restored_cluster_archives_to_the_same_store(&mut restored, &history, &shop.orders).await
}

async fn open_binlog_is_archived_without_rotation(shop: &mut Shop) -> Result<()> {
    let primary = shop.primary().await?;
    let file = shop.binlogs(primary).await?.pop();
    shop.add_orders().await?;
    shop.expect_each_order_archived_once().await?;
    ensure!(shop.binlogs(primary).await?.pop() == file, "the binary log was rotated");
    Ok(())
}

/// Rotates the primary's binary log more often than the replicas', and returns the primary's file names.
async fn rotate_at_different_transactions(shop: &mut Shop) -> Result<Vec<String>> {
    let primary = shop.primary().await?;
    let mut files = Vec::new();
    for offset in [0, 0, 1, 0, 0, 2, 0, 0] {
        files.extend(shop.binlogs(primary).await?);
        shop.run_on((primary + offset) % 3, "FLUSH LOCAL BINARY LOGS").await?;
        shop.add_orders().await?;
    }
    Ok(files)
}

async fn lose_primary_with_unacknowledged_commit(shop: &Shop) -> Result<()> {
    let (cluster, primary) = (&shop.cluster, shop.primary().await?);
    let replicas = [(primary + 1) % 3, (primary + 2) % 3];
    shop.run_on(primary, "CREATE TABLE app.tail (note VARCHAR(20) PRIMARY KEY)").await?;
    let mut client = cluster.admin(primary).await?;
    let binlog = shop.binlogs(primary).await?.pop().context("a binary log")?;
    let binlog = cluster.node(primary)?.data().join(binlog);
    for replica in replicas {
        shop.wait_for_count(replica, "app.tail", 0).await?;
        let node = cluster.node(replica)?;
        cluster.caller().demand(&node.endpoint, Request::MysqlShutdown, HEALS).await?;
        cluster
            .wait_until(HEALS, "the replica stops", async || node.mysqld().is_none().then_some(()))
            .await?;
    }
    let commit =
        tokio::spawn(
            async move { client.run("INSERT INTO app.tail VALUES ('unacknowledged')", HEALS).await },
        );
    let is_logged = async || {
        String::from_utf8_lossy(&std::fs::read(&binlog).ok()?).contains("unacknowledged").then_some(())
    };
    cluster.wait_until(HEALS, "the commit is in the binary log", is_logged).await?;
    // A faulty archiver needs time to upload the commit. A correct one passes after any delay.
    tokio::time::sleep(Duration::from_secs(3)).await;
    cluster.kill_node(primary)?;
    ensure!(commit.await?.is_err(), "the commit was acknowledged without a replica");
    for replica in replicas {
        cluster.caller().demand(&cluster.node(replica)?.endpoint, Request::MysqlStart, HEALS).await?;
    }
    cluster.wait_all_following(1, HEALS).await.map(drop)
}

async fn repeated_file_names_do_not_stall_the_archive(shop: &mut Shop, old_files: &[String]) -> Result<()> {
    let files = shop.binlogs(shop.primary().await?).await?;
    ensure!(
        files.last().is_some_and(|file| old_files.contains(file)),
        "{files:?} do not repeat {old_files:?}"
    );
    shop.add_orders().await?;
    shop.expect_each_order_archived_once().await
}

async fn crashed_primarys_tail_is_not_archived(shop: &Shop) -> Result<()> {
    let log = archive::log(&shop.cluster, "app.tail", "1h").await?;
    ensure!(log.len() == 1, "expected only CREATE TABLE: {log:?}");
    Ok(())
}

async fn different_file_boundaries_leave_no_gap(shop: &Shop, history: &Value) -> Result<()> {
    let catalog = Catalog::read(&shop.cluster).await?;
    // With a single backup, the later restores must replay across the failover.
    ensure!(
        catalog.gaps.is_empty() && catalog.history == *history && catalog.backups.len() == 1,
        "{catalog:?}"
    );
    Ok(())
}

/// Drops the orders, and finds that transaction in the archive.
async fn drop_table(shop: &Shop) -> Result<Transaction> {
    shop.run_on(shop.primary().await?, "DROP TABLE app.orders").await?;
    archive::mark(&shop.cluster).await?;
    let last = archive::log(&shop.cluster, "app.orders", "1h").await?.pop().context("an empty log")?;
    ensure!(last.statement.as_deref() == Some("DROP TABLE"), "{last:?}");
    Ok(last)
}

async fn dropped_table_is_recovered_while_the_cluster_runs(
    shop: &mut Shop,
    mistake: &Transaction,
) -> Result<()> {
    let primary = shop.primary().await?;
    let dump = shop.xenoncli(primary, &["backup", "dump", "--table=app.orders", &mistake.before()]).await?;
    ensure!(dump.status.success(), "the dump failed");
    import_on(shop, primary, &dump.stdout, &[])?.success();
    shop.add_orders().await?;
    shop.expect_orders_on(primary).await?;
    archive::mark(&shop.cluster).await.map(drop)
}

/// The new servers reuse the old `server_id` values, whose events an applier skips without an error.
async fn new_cluster_has_every_transaction(
    options: Options,
    store: &Store,
    mistake: &Transaction,
    orders: Vec<u64>,
) -> Result<Shop> {
    let cluster = LocalCluster::create(Shop::options(Options { nodes: 2, ..options }, store))?;
    cluster.start_agents()?;
    for node in 0..2 {
        let is_up = async || cluster.status(node).await.ok().filter(|status| status.mysql.alive);
        cluster.wait_until(COMES_UP, "the empty server starts", is_up).await?;
    }
    archive::run::<Value>(&cluster, 0, &["restore", "--yes", "--from", &store.url, &mistake.before()])
        .await?;
    archive::run::<Value>(&cluster, 0, &["cluster", "add", &cluster.node(1)?.endpoint]).await?;
    let shop = Shop { story: Story::without_clients(cluster)?, orders };
    shop.wait_for_count(1, "app.tail", 0).await?;
    let leader = shop.cluster.wait_all_following(1, HEALS).await?.value;
    let what = "the restored data has no marker of a later term";
    shop.wait_for_status(leader, what, |status| status.mysql.marker == status.view_id).await?;
    for node in 0..2 {
        shop.expect_orders_on(node).await?;
    }
    Ok(shop)
}

/// On MariaDB, the two histories give the same GTIDs to different transactions.
async fn restored_cluster_archives_to_the_same_store(
    shop: &mut Shop,
    old_history: &Value,
    old_orders: &[u64],
) -> Result<()> {
    shop.add_orders().await?;
    archive::wait_until_restorable(&shop.cluster).await?;
    let catalog = Catalog::read(&shop.cluster).await?;
    ensure!(catalog.history != *old_history && catalog.gaps.is_empty(), "{catalog:?}");
    shop.expect_restored(&[], &shop.orders).await?;
    shop.expect_restored(&["--history", old_history.to_string().trim_matches('"')], old_orders).await
}
