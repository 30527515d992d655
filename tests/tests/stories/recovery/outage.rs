//! The store hangs or is down while clients write.

use super::mariadb_options;
use super::shop::{Shop, set};
use anyhow::{Context, Result, ensure};
use std::time::Instant;
use xenon_testkit::{Minio, Signal};
use xenon_tests::archive::{self, Catalog, Store};
use xenon_tests::{HEALS, REBUILT, configure, wait_for_success};

#[tokio::test(flavor = "multi_thread")]
async fn store_outage_neither_blocks_commits_nor_fills_the_disk() -> Result<()> {
    let mut options = mariadb_options(1)?;
    let mut store = Store::minio().await?;
    set(&mut options, "raft", "purge-binlog-interval", 300);
    let mut shop = Shop::start(options, &store).await?;
    let minio = store.minio.as_mut().context("MinIO")?;
    archive_catches_up_after_the_store_hung(&mut shop, minio).await?;

    shop.cluster.kill_agent(0)?;
    configure(&shop.cluster, "raft.purge-binlog-wait", |_, _| 2_000.into())?;
    shop.cluster.start_agent(0)?;
    long_outage_releases_binlogs_and_records_a_gap(&mut shop, minio).await
}

async fn archive_catches_up_after_the_store_hung(shop: &mut Shop, minio: &Minio) -> Result<()> {
    minio.process()?.signal(Signal::STOP)?;
    write_several_binlogs(shop).await?;
    shop.wait_for_status(0, "a purge round keeps the unarchived logs", |status| status.purge.files >= 5)
        .await?;
    minio.process()?.signal(Signal::CONT)?;
    shop.expect_each_order_archived_once().await
}

async fn long_outage_releases_binlogs_and_records_a_gap(shop: &mut Shop, minio: &mut Minio) -> Result<()> {
    let (last_archived, orders) = (archive::mark(&shop.cluster).await?, shop.orders.clone());
    minio.kill();
    shop.add_orders().await?;
    let in_gap = shop.next_second().await?;
    shop.add_orders().await?;
    let unarchived = shop.binlogs(0).await?.pop().context("a binary log")?;
    shop.next_second().await?;
    write_several_binlogs(shop).await?;
    shop.warning(0, "the latest commits cannot be restored", Instant::now(), REBUILT).await?;
    let is_purged = async || {
        let files = shop.binlogs(0).await?;
        ensure!(!files.contains(&unarchived), "{files:?}");
        Ok(())
    };
    wait_for_success(&shop.cluster, HEALS, "the unarchived log is purged", is_purged).await?;

    minio.restart().await?;
    archive::wait_until_restorable(&shop.cluster).await?;
    let catalog = Catalog::read(&shop.cluster).await?;
    ensure!(!catalog.gaps.is_empty() && !catalog.covers(in_gap.as_millisecond()), "{in_gap}: {catalog:?}");
    shop.wait_for_status(0, "the gap is reported", |status| {
        status.backups.as_ref().is_some_and(|store| store.gaps > 0)
    })
    .await?;
    shop.expect_refusal(0, &["backup", "drill", &format!("--until={in_gap}")], "gap").await?;
    shop.expect_restored(&[&last_archived.before()], &orders).await?;
    shop.expect_restored(&[], &shop.orders).await
}

async fn write_several_binlogs(shop: &mut Shop) -> Result<()> {
    for _ in 0..5 {
        shop.run_on(0, "FLUSH LOCAL BINARY LOGS").await?;
        shop.add_orders().await?;
    }
    Ok(())
}
