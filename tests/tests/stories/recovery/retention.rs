//! Retention deletes only the backups and pieces that no restore needs.

use super::mariadb_options;
use super::shop::{Shop, set};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xenon_tests::archive::{self, Catalog, Store, Transaction};
use xenon_tests::{HEALS, REBUILT, wait_for_success};

#[tokio::test(flavor = "multi_thread")]
async fn nightly_keeps_the_logs_for_a_lagging_replicas_backup() -> Result<()> {
    let mut options = mariadb_options(3)?;
    set(&mut options, "backup", "keep", "1s");
    let store = Store::directory()?;
    let mut shop = Shop::start(options, &store).await?;
    let first_backup = Catalog::read(&shop.cluster).await?.backups.pop().context("a backup")?;
    let early = archive::mark(&shop.cluster).await?;
    let early_pieces = store.pieces()?;
    shop.next_second().await?;
    shop.add_orders().await?;
    archive::mark(&shop.cluster).await?;

    let replica = delay_a_replica(&shop).await?;
    let applied = shop.orders.len().try_into()?;
    for _ in 0..3 {
        shop.add_orders().await?;
        archive::mark(&shop.cluster).await?;
    }
    // The first backup expires once a newer one is older than the retention period.
    let expires = async || {
        archive::run::<Value>(&shop.cluster, replica, &["backup", "now"]).await?;
        let catalog = Catalog::read(&shop.cluster).await?;
        ensure!(catalog.backups.iter().all(|backup| backup["id"] != first_backup["id"]), "{catalog:?}");
        ensure!(!early_pieces.iter().any(|piece| piece.exists()), "pieces outlive their backup");
        Ok(())
    };
    wait_for_success(&shop.cluster, REBUILT, "the first backup expires", expires).await?;
    shop.wait_for_count(replica, "app.orders", applied).await?;
    // No further retention run may delete a backup while it is being restored.
    (0..3).try_for_each(|node| shop.cluster.kill_node(node))?;

    expired_logs_do_not_look_restorable(&shop, &early).await?;
    lagging_replicas_backup_leaves_no_gap(&shop).await
}

async fn delay_a_replica(shop: &Shop) -> Result<usize> {
    let replica = (shop.primary().await? + 1) % 3;
    shop.expect_orders_on(replica).await?;
    // A running agent would restart replication between the statements.
    shop.cluster.kill_agent(replica)?;
    shop.run_on(replica, "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 3600; START REPLICA")
        .await?;
    shop.cluster.start_agent(replica)?;
    shop.cluster.wait_all_following(2, HEALS).await?;
    Ok(replica)
}

async fn expired_logs_do_not_look_restorable(shop: &Shop, early: &Transaction) -> Result<()> {
    let catalog = Catalog::read(&shop.cluster).await?;
    ensure!(!catalog.covers(early.unix_us / 1_000), "{early:?} is within {catalog:?}");
    shop.expect_refusal(0, &["backup", "drill", &early.before()], "cannot be restored").await
}

async fn lagging_replicas_backup_leaves_no_gap(shop: &Shop) -> Result<()> {
    let catalog = Catalog::read(&shop.cluster).await?;
    ensure!(catalog.gaps.is_empty(), "{catalog:?}");
    shop.expect_restored(&[], &shop.orders).await
}
