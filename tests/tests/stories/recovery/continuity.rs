//! The archive continues, forks or records a gap when the leader's binary logs are not enough.

use super::mariadb_options;
use super::shop::Shop;
use anyhow::{Context, Result, ensure};
use xenon_api::{ArchiveCause, ArchiveStatus, JobKind, NodeStatus};
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster, Minio};
use xenon_tests::archive::{self, Catalog, Store};
use xenon_tests::{HEALS, REBUILT, STATEMENT_TIMEOUT, Story, options_of, wait_for_success};

#[tokio::test(flavor = "multi_thread")]
async fn nightly_continues_after_a_rebuild_and_forks_after_a_forced_majority() -> Result<()> {
    let options = mariadb_options(2)?;
    let mut store = Store::minio().await?;
    let mut shop = Shop::start(options, &store).await?;
    member_supplies_what_a_rebuilt_leader_lacks(&mut shop, store.minio.as_mut().context("MinIO")?).await?;
    forced_majority_leaves_the_degraded_primarys_history(&mut shop).await
}

async fn member_supplies_what_a_rebuilt_leader_lacks(shop: &mut Shop, minio: &mut Minio) -> Result<()> {
    let replica = 1 - shop.primary().await?;
    minio.kill();
    shop.add_orders().await?;
    command(shop, replica, &["mysql", "rebuildme"]).await?;
    command(shop, replica, &["switchover", &shop.cluster.node(replica)?.endpoint, "--yes"]).await?;
    // The old leader must not finish an upload that it began in its own term.
    shop.cluster.kill_agent(1 - replica)?;
    shop.cluster.start_agent(1 - replica)?;
    shop.cluster.wait_all_following(1, HEALS).await?;
    shop.add_orders().await?;
    minio.restart().await?;
    shop.expect_each_order_archived_once().await?;
    ensure!(Catalog::read(&shop.cluster).await?.gaps.is_empty());
    Ok(())
}

async fn forced_majority_leaves_the_degraded_primarys_history(shop: &mut Shop) -> Result<()> {
    let (primary, history) = (shop.primary().await?, Catalog::read(&shop.cluster).await?.history);
    let (survivor, replicated) = (1 - primary, shop.orders.clone());
    shop.expect_orders_on(survivor).await?;
    shop.cluster.kill_node(survivor)?;
    shop.add_orders().await?;
    shop.expect_each_order_archived_once().await?;
    shop.cluster.kill_node(primary)?;
    let with_lost_orders = std::mem::replace(&mut shop.orders, replicated);

    shop.cluster.start_agent(survivor)?;
    let endpoint = &shop.cluster.node(survivor)?.endpoint.clone();
    command(shop, survivor, &["repair", "--confirm", endpoint]).await?;
    shop.add_orders().await?;
    archive::wait_until_restorable(&shop.cluster).await?;
    let reason = "history 1 of the archive has ended: an election was forced";
    ensure!(
        shop.events(survivor).await?.iter().any(|event| event.text.contains(reason)),
        "no event says why"
    );
    shop.expect_restored(&[], &shop.orders).await?;
    shop.expect_restored(&["--history", history.to_string().trim_matches('"')], &with_lost_orders).await
}

/// Each of these gets a GTID in the primary's binary log, and in no replica's.
const UNLOGGED_BY_REPLICAS: [&str; 2] = [
    "BEGIN; INSERT INTO app.orders VALUES (0); CREATE TEMPORARY TABLE app.work (i INT); ROLLBACK",
    "SET binlog_format = STATEMENT; DELETE FROM app.orders WHERE id = 0",
];

#[tokio::test(flavor = "multi_thread")]
async fn gtids_that_only_the_primary_logs_keep_the_history() -> Result<()> {
    let store = Store::directory()?;
    let mut shop = Shop::start(mariadb_options(3)?, &store).await?;
    let history = Catalog::read(&shop.cluster).await?.history;
    let mut points = Vec::new();
    for statement in UNLOGGED_BY_REPLICAS {
        let first = shop.primary().await?;
        shop.run_on(first, statement).await?;
        for target in [(first + 1) % 3, (first + 2) % 3] {
            command(&shop, target, &["switchover", &shop.cluster.node(target)?.endpoint, "--yes"]).await?;
            shop.add_orders().await?;
            expect_equal_binlog_states(&shop.cluster).await?;
            points.push((archive::mark(&shop.cluster).await?.before(), shop.orders.clone()));
        }
    }
    let catalog = Catalog::read(&shop.cluster).await?;
    ensure!(
        catalog.history == history && catalog.gaps.is_empty() && catalog.backups.len() == 1,
        "{catalog:?}"
    );
    for (point, orders) in [&points[0], &points[points.len() - 1]] {
        shop.expect_restored(&[point], orders).await?;
    }

    // The archive now ends with such a GTID, and the next leader's log does not.
    let first = shop.primary().await?;
    shop.run_on(first, UNLOGGED_BY_REPLICAS[0]).await?;
    let now_ms = jiff::Timestamp::now().as_millisecond().cast_unsigned();
    let has_passed =
        |status: &NodeStatus| status.archive.as_ref().is_some_and(|it| it.until_unix_ms > Some(now_ms));
    shop.wait_for_status(first, "the rollback is archived", has_passed).await?;
    shop.expect_restored(&[], &shop.orders).await?;
    let target = (first + 1) % 3;
    command(&shop, target, &["switchover", &shop.cluster.node(target)?.endpoint, "--yes"]).await?;
    archive::mark(&shop.cluster).await?;
    let catalog = Catalog::read(&shop.cluster).await?;
    ensure!(catalog.history == history && catalog.gaps.is_empty(), "{catalog:?}");

    shop.run_on(target, UNLOGGED_BY_REPLICAS[1]).await?;
    shop.cluster.wait_until_settled(HEALS).await?;
    shop.cluster.kill_node(target)?;
    shop.cluster.start_agent(target)?;
    shop.add_orders().await?;
    expect_equal_binlog_states(&shop.cluster).await?;
    fails_over_while_a_replica_is_at_such_a_gtid(&mut shop).await?;
    for node in 0..3 {
        let job = shop.cluster.status(node).await?.job;
        ensure!(job.as_ref().is_none_or(|job| job.kind != JobKind::Rebuild), "node{}: {job:?}", node + 1);
    }
    Ok(())
}

/// The next primary's log has the transactions before and after the replica's position, and needs its acknowledgement.
async fn fails_over_while_a_replica_is_at_such_a_gtid(shop: &mut Shop) -> Result<()> {
    let primary = shop.cluster.wait_until_settled(HEALS).await?;
    let behind = (primary + 1) % 3;
    shop.run_on(primary, UNLOGGED_BY_REPLICAS[0]).await?;
    let position: String =
        shop.cluster.admin(primary).await?.row("SELECT @@gtid_binlog_pos", STATEMENT_TIMEOUT).await?;
    shop.wait_for_count(behind, &format!("DUAL WHERE @@gtid_slave_pos = '{position}'"), 1).await?;
    let agent = shop.cluster.strike(Fault::Kill(behind, FaultTarget::Agent)).await?;
    shop.run_on(behind, "STOP SLAVE IO_THREAD").await?;
    shop.add_orders().await?;
    shop.cluster.kill_node(primary)?;
    shop.cluster.heal(agent).await?;
    shop.add_orders().await?;
    shop.expect_orders_on(behind).await?;
    shop.cluster.start_agent(primary)?;
    expect_equal_binlog_states(&shop.cluster).await
}

/// A member whose state lacks a GTID of another member would get no vote from it.
async fn expect_equal_binlog_states(cluster: &LocalCluster) -> Result<()> {
    let compare = async || {
        let mut states = Vec::new();
        for node in 0..cluster.nodes().len() {
            let mut sql = cluster.admin(node).await?;
            let state: String = sql.row("SELECT @@gtid_binlog_state", STATEMENT_TIMEOUT).await?;
            states.push(xenon_gtid::mariadb::set_of(&state).context("a binary log's state")?);
        }
        ensure!(states.iter().all(|state| *state == states[0]), "{states:?}");
        Ok(())
    };
    wait_for_success(cluster, HEALS, "all binary logs have the same state", compare).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_covers_idle_time_and_reports_imports() -> Result<()> {
    let store = Store::directory()?;
    let mut shop = Shop::start(options_of(Flavor::MySql, 1)?, &store).await?;
    shop.run_on(0, "SET GLOBAL gtid_purged = '+aaaaaaaa-0000-0000-0000-000000000001:1-9'").await?;
    wait_for_archive(&shop, "the import causes a gap", |archive| archive.gaps == 1).await?;
    archive::wait_until_restorable(&shop.cluster).await?;

    shop.add_orders().await?;
    let idle = format!("--until={}", shop.next_second().await?);
    command(&shop, 0, &["backup", "drill", "--dry-run", &idle]).await
}

/// The empty cluster has the same server ID and a later term, so its GTID set contains the archived one.
#[tokio::test(flavor = "multi_thread")]
async fn an_empty_cluster_does_not_take_over_the_store() -> Result<()> {
    let options = mariadb_options(1)?;
    let store = Store::directory()?;
    let options = Shop::options(options, &store);
    let (lost, _) = Story::quiet_on(LocalCluster::create(options.clone())?).await?;
    wait_for_archive(&lost, "the history begins", |archive| archive.history.is_some()).await?;
    lost.cluster.kill_node(0)?;

    let (other, _) = Story::quiet_on(LocalCluster::create(options)?).await?;
    other.cluster.kill_node(0)?;
    other.cluster.start_agent(0)?;
    wait_for_archive(&other, "another cluster is refused", |archive| {
        archive.history.is_none()
            && archive.problem.as_ref().is_some_and(|it| it.detail.contains("unrelated cluster"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn warns_about_encrypted_binary_logs() -> Result<()> {
    let mut options = mariadb_options(1)?;
    let (store, dir) = (Store::directory()?, tempfile::tempdir()?);
    let keys = dir.path().join("keys");
    std::fs::write(&keys, format!("1;{}\n", "5a".repeat(32)))?;
    options.server_lines.extend([
        "plugin_load_add=file_key_management".to_owned(),
        format!("file_key_management_filename={}", keys.display()),
        "encrypt_binlog=ON".to_owned(),
    ]);
    let (story, _) = Story::quiet_on(LocalCluster::create(Shop::options(options, &store))?).await?;
    wait_for_archive(&story, "the encryption is reported", |archive| {
        archive.problem.as_ref().is_some_and(|it| it.cause == ArchiveCause::EncryptedLogs)
    })
    .await
}

/// Repeats a command until the cluster accepts it.
async fn command(shop: &Shop, node: usize, arguments: &[&str]) -> Result<()> {
    let run =
        async || shop.xenoncli(node, arguments).await?.status.success().then_some(()).context("it fails");
    wait_for_success(&shop.cluster, REBUILT, &arguments.join(" "), run).await
}

async fn wait_for_archive(story: &Story, what: &str, holds: impl Fn(&ArchiveStatus) -> bool) -> Result<()> {
    story.wait_for_status(0, what, |status| status.archive.as_deref().is_some_and(&holds)).await.map(drop)
}
