//! A store has one owner, also when a staging copy is configured with production's location.

use super::mariadb_options;
use super::shop::{Shop, set};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xenon_api::{Code, NodeStatus};
use xenon_testkit::LocalCluster;
use xenon_tests::archive::{self, Catalog, Store};
use xenon_tests::{COMES_UP, HEALS, Story, configure, wait_for_success};

/// Three intervals of the test's archive, plus five seconds.
const SILENCE_MS: u64 = 5_600;

#[tokio::test(flavor = "multi_thread")]
async fn nightly_staging_copy_takes_over_only_on_command() -> Result<()> {
    let store = Store::directory()?;
    let mut production = Shop::start(mariadb_options(1)?, &store).await?;
    production.add_orders().await?;
    archive::run::<Value>(&production.cluster, 0, &["backup", "now"]).await?;
    let staging = restore_staging(&store).await?;
    let is_refused = |status: &NodeStatus| {
        let problem = status.archive.as_ref().and_then(|archive| archive.problem.as_ref());
        problem.is_some_and(|problem| problem.detail.contains("xenoncli backup take-over"))
    };
    staging.wait_for_status(0, "the copy is refused", is_refused).await?;
    staging.expect_refusal(0, &["backup", "take-over"], "stop its agents").await?;
    staging.run_on(0, "DELETE FROM app.orders").await?;

    production.cluster.kill_node(0)?;
    staging.cluster.stop_agent(0, HEALS)?;
    staging.cluster.start_agent(0)?;
    let outlasts_silence = |status: &NodeStatus| {
        is_refused(status)
            && status.archive.as_ref().is_some_and(|archive| archive.lag_ms > Some(SILENCE_MS + 2_000))
    };
    staging.wait_for_status(0, "the copy stays refused", outlasts_silence).await?;
    ensure!(Catalog::read(&staging.cluster).await?.history == "1", "the copy has begun a history");

    archive::run::<Value>(&staging.cluster, 0, &["backup", "take-over"]).await?;
    archive::wait_for_first_backup(&staging.cluster).await?;
    staging.expect_refusal(0, &["backup", "drill", "--dry-run"], "choose one with --history").await?;
    staging.expect_restored(&["--history=1"], &production.orders).await?;
    let catalog: Catalog = archive::run(&staging.cluster, 0, &["backup", "list", "--history=1"]).await?;
    ensure!(catalog.backups.len() == 2, "the copy's retention has deleted production's backups: {catalog:?}");

    staging.expect_refusal(0, &["backup", "prune", "--keep=1s"], "several clusters").await?;
    let pruned: Value =
        archive::run(&staging.cluster, 0, &["backup", "prune", "--keep=1s", "--history=1"]).await?;
    ensure!(pruned["backups"] == 1, "{pruned}");
    Ok(())
}

async fn restore_staging(store: &Store) -> Result<Shop> {
    let mut options = Shop::options(mariadb_options(1)?, store);
    set(&mut options, "backup", "keep", "1s");
    let cluster = LocalCluster::create(options)?;
    cluster.start_agents()?;
    let is_up = async || cluster.status(0).await.ok().filter(|status| status.mysql.alive);
    cluster.wait_until(COMES_UP, "the empty server starts", is_up).await?;
    archive::run::<Value>(&cluster, 0, &["restore", "--yes", "--from", &store.url]).await?;
    cluster.form().await?;
    cluster.wait_for_leader(HEALS).await?;
    Ok(Shop { story: Story::without_clients(cluster)?, orders: Vec::new() })
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_expires_while_members_disagree() -> Result<()> {
    let store = Store::directory()?;
    let shop = Shop::start(mariadb_options(2)?, &store).await?;
    let replica = 1 - shop.primary().await?;
    configure(&shop.cluster, "backup.keep", |node, _| if node == replica { "1s" } else { "90d" }.into())?;
    shop.cluster.stop_agent(replica, HEALS)?;
    shop.cluster.start_agent(replica)?;
    let warns = |status: &NodeStatus| status.warns_of(&[Code::BackupFailing]);
    let status = shop.wait_for_status(1 - replica, "the leader reports the difference", warns).await?;
    let error = status.backups.and_then(|store| store.retention_error).context("the reason")?;
    ensure!(error.contains("different values of backup.keep"), "{error}");
    for _ in 0..2 {
        shop.next_second().await?;
        let back_up = async || archive::run::<Value>(&shop.cluster, replica, &["backup", "now"]).await;
        wait_for_success(&shop.cluster, HEALS, "the replica makes a backup", back_up).await?;
    }
    let catalog = Catalog::read(&shop.cluster).await?;
    ensure!(catalog.backups.len() == 3, "{catalog:?}");
    Ok(())
}
