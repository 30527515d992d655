//! An archiving cluster with a table of orders, and the client's own record of them.

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use std::time::Duration;
use xenon_testkit::{LocalCluster, Options, Sql};
use xenon_tests::archive::{self, RestoredServer, Store};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, wait_for_success};

const ARCHIVE_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Shop {
    pub(super) story: Story,
    /// The random IDs of the acknowledged orders, sorted.
    pub(super) orders: Vec<u64>,
}

impl std::ops::Deref for Shop {
    type Target = Story;

    fn deref(&self) -> &Story {
        &self.story
    }
}

impl Shop {
    pub(super) fn options(mut options: Options, store: &Store) -> Options {
        store.configure(&mut options);
        set(&mut options, "backup", "archive-interval", ARCHIVE_INTERVAL.subsec_millis());
        // The client does not retry, so a busy machine must not cause an election.
        set(&mut options, "raft", "election-timeout", 3_000);
        options
    }

    /// Creates the table after the first backup, so that all orders must come from the archive.
    pub(super) async fn start(options: Options, store: &Store) -> Result<Self> {
        let (story, _) = Story::quiet_on(LocalCluster::create(Self::options(options, store))?).await?;
        archive::wait_for_first_backup(&story.cluster).await?;
        let shop = Self { story, orders: Vec::new() };
        shop.run_on(shop.primary().await?, "CREATE TABLE app.orders (id BIGINT UNSIGNED PRIMARY KEY)")
            .await?;
        Ok(shop)
    }

    pub(super) async fn primary(&self) -> Result<usize> {
        Ok(self.cluster.wait_for_leader(HEALS).await?.value)
    }

    /// Commits five orders, each in its own transaction.
    pub(super) async fn add_orders(&mut self) -> Result<()> {
        let mut sql = self.cluster.admin(self.primary().await?).await?;
        for id in rand::random::<[u64; 5]>() {
            sql.run(&format!("INSERT INTO app.orders VALUES ({id})"), STATEMENT_TIMEOUT).await?;
            self.orders.push(id);
        }
        self.orders.sort_unstable();
        Ok(())
    }

    /// Waits for the next whole second and returns it. MariaDB's commit times have no fractions.
    pub(super) async fn next_second(&self) -> Result<Timestamp> {
        let next = Timestamp::from_second(Timestamp::now().as_second() + 1)?;
        let has_passed = async || (Timestamp::now() > next).then_some(next);
        Ok(self.cluster.wait_until(HEALS, "the next second begins", has_passed).await?.value)
    }

    pub(super) async fn binlogs(&self, node: usize) -> Result<Vec<String>> {
        let rows: Vec<mysql_async::Row> =
            self.cluster.admin(node).await?.rows("SHOW BINARY LOGS", STATEMENT_TIMEOUT).await?;
        rows.iter().map(|row| row.get(0).context("a file name")).collect()
    }

    pub(super) async fn expect_each_order_archived_once(&self) -> Result<()> {
        archive::mark(&self.cluster).await?;
        let log = archive::log(&self.cluster, "app.orders", "1h").await?;
        ensure!(
            log.len() == self.orders.len() + 1,
            "expected CREATE TABLE and {} orders: {log:?}",
            self.orders.len()
        );
        Ok(())
    }

    pub(super) async fn expect_orders_on(&self, node: usize) -> Result<()> {
        let matches = async || expect_orders(&mut self.cluster.admin(node).await?, &self.orders).await;
        wait_for_success(&self.cluster, HEALS, "the node has all orders", matches).await
    }

    pub(super) async fn expect_restored(&self, point: &[&str], orders: &[u64]) -> Result<()> {
        let mut server = RestoredServer::open(&self.cluster, point).await?;
        expect_orders(&mut server.sql, orders).await.with_context(|| format!("restored to {point:?}"))?;
        server.stop().await
    }

    /// Checks that a command fails, and that its message contains `reason`.
    pub(super) async fn expect_refusal(&self, node: usize, arguments: &[&str], reason: &str) -> Result<()> {
        let output = self.xenoncli(node, arguments).await?;
        let message = String::from_utf8(output.stderr)?.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(
            !output.status.success() && message.contains(reason),
            "{arguments:?}: expected '{reason}': {message}"
        );
        Ok(())
    }
}

pub(super) fn set(options: &mut Options, section: &str, key: &str, value: impl Into<serde_json::Value>) {
    options.agent_keys.push((section.to_owned(), key.to_owned(), value.into()));
}

async fn expect_orders(sql: &mut Sql, expected: &[u64]) -> Result<()> {
    let found: Vec<u64> = sql.rows("SELECT id FROM app.orders ORDER BY id", STATEMENT_TIMEOUT).await?;
    ensure!(found == expected, "found the orders {found:?}, expected {expected:?}");
    Ok(())
}
