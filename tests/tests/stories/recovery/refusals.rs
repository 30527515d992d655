//! Restores that cannot be exact are refused before any data is replaced.

use super::mariadb_options;
use super::shop::Shop;
use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use serde_json::Value;
use std::fs;
use std::path::Path;
use xenon_tests::archive::{self, Store};
use xenon_tests::{HEALS, wait_for_success};

#[tokio::test(flavor = "multi_thread")]
async fn refuses_bad_targets_keys_and_pieces_before_replacing_data() -> Result<()> {
    let options = mariadb_options(1)?;
    let store = Store::directory()?.encrypted()?;
    let mut shop = Shop::start(options, &store).await?;
    shop.add_orders().await?;
    archive::mark(&shop.cluster).await?;
    let piece = store.pieces()?.pop().context("a piece")?;
    let (time, orders) = (shop.next_second().await?, shop.orders.clone());
    shop.add_orders().await?;
    archive::mark(&shop.cluster).await?;
    let until = dry_run_shows_the_zone_and_both_sides(&shop, time, orders.len()).await?;

    let target = Target::start(&shop, &store).await?;
    target.refuses_ambiguous_times().await?;
    target.refuses_unreachable_targets().await?;
    target.refuses(&["--key-file", &Store::directory()?.encrypted()?.key_file()], "another key").await?;
    target.refuses_missing_or_damaged(&piece).await?;

    // The same command succeeds with a valid target and an intact store.
    let node = target.node;
    archive::run::<Value>(&shop.cluster, node, &target.command(&[&until])).await?;
    shop.orders = orders;
    shop.expect_orders_on(node).await
}

/// Returns the `--until` option, which names the time in a zone that is not the host's.
async fn dry_run_shows_the_zone_and_both_sides(
    shop: &Shop,
    time: Timestamp,
    orders: usize,
) -> Result<String> {
    let until = format!("--until={}", time.display_with_offset(jiff::tz::offset(-11)));
    let plan: Value = archive::run(&shop.cluster, 0, &["backup", "drill", "--dry-run", &until]).await?;
    let log = archive::log(&shop.cluster, "app.orders", "1h").await?;
    ensure!(plan["zone"].to_string().contains("-11"), "{plan}");
    let applied = plan["last_applied"].as_array().context("last_applied")?;
    ensure!(applied.iter().any(|transaction| transaction["gtid"] == log[orders].gtid), "{plan}");
    ensure!(plan["first_omitted"][0]["gtid"] == log[orders + 1].gtid, "{plan}");
    Ok(until)
}

/// A node outside the cluster, with data that a restore would replace.
struct Target<'a> {
    shop: &'a Shop,
    store: &'a Store,
    node: usize,
}

impl<'a> Target<'a> {
    async fn start(shop: &'a Shop, store: &'a Store) -> Result<Self> {
        let node = shop.cluster.add_node()?;
        shop.cluster.start_agent(node)?;
        let create = async || shop.run_on(node, "CREATE OR REPLACE TABLE app.precious SELECT 1 AS id").await;
        wait_for_success(&shop.cluster, HEALS, "the target has data", create).await?;
        shop.wait_for_status(node, "the server is up", |status| status.mysql.alive).await?;
        Ok(Self { shop, store, node })
    }

    fn command<'b>(&'b self, options: &[&'b str]) -> Vec<&'b str> {
        [&["restore", "--yes", "--force", "--from", &self.store.url], options].concat()
    }

    async fn refuses(&self, options: &[&str], reason: &str) -> Result<()> {
        self.shop.expect_refusal(self.node, &self.command(options), reason).await?;
        let job = self.shop.cluster.status(self.node).await?.job;
        ensure!(job.is_none(), "the agent began to restore: {job:?}");
        self.shop.wait_for_count(self.node, "app.precious", 1).await
    }

    async fn refuses_ambiguous_times(&self) -> Result<()> {
        self.refuses(&["--until=2025-10-26T02:30:00"], "without a zone").await?;
        // This time occurred twice, at the end of daylight saving time.
        self.refuses(&["--until=2025-10-26T02:30:00[Europe/Berlin]"], "with its offset").await
    }

    async fn refuses_unreachable_targets(&self) -> Result<()> {
        self.refuses(&["--until=2001-01-01T00:00:00Z"], "no backup from before it").await?;
        self.refuses(&["--until=2999-01-01T00:00:00Z"], "the archive ends at").await?;
        self.refuses(&["--before=0-1-999999"], "is not in the archive").await
    }

    async fn refuses_missing_or_damaged(&self, piece: &Path) -> Result<()> {
        let intact = fs::read(piece)?;
        let mut flipped = intact.clone();
        *flipped.last_mut().context("an empty piece")? ^= 1;
        for damaged in [&flipped, &intact[..intact.len() - 20]] {
            fs::write(piece, damaged)?;
            self.refuses(&[], "damaged").await?;
        }
        fs::remove_file(piece)?;
        self.refuses(&[], "missing").await?;
        Ok(fs::write(piece, intact)?)
    }
}
