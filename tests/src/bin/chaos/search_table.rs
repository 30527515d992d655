//! A MyISAM table with one writer, like a wiki's search index (S5).
//!
//! The table exists only between every second pair of checks, because the ports replay no write while there is one.

use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use xenon_testkit::{Account, LocalCluster, Sql};
use xenon_tests::{STATEMENT_TIMEOUT, wait_for_success};

const WRITE_INTERVAL: Duration = Duration::from_millis(200);
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct SearchTable {
    stop: watch::Sender<bool>,
    /// Returns the ids that were acknowledged.
    writer: JoinHandle<BTreeSet<u64>>,
}

impl SearchTable {
    pub(crate) async fn create(cluster: &LocalCluster, bound: Duration) -> Result<SearchTable> {
        run_on_primary(cluster, "CREATE TABLE app.search (id BIGINT PRIMARY KEY) ENGINE = MyISAM", bound)
            .await?;
        let ports = cluster.nodes().iter().map(|node| node.clients().parse()).collect::<Result<_, _>>()?;
        let (stop, is_stopping) = watch::channel(false);
        Ok(SearchTable { stop, writer: tokio::spawn(write(ports, cluster.accounts().app, is_stopping)) })
    }

    /// Checks that all nodes have the same rows, including every acknowledged one, and drops the table.
    pub(crate) async fn check_and_drop(self, cluster: &LocalCluster, bound: Duration) -> Result<String> {
        self.stop.send_replace(true);
        let acknowledged = self.writer.await?;
        let read = async || read_equal_ids(cluster).await;
        let stored = wait_for_success(cluster, bound, "all nodes have the same MyISAM rows", read).await?;
        let lost: Vec<_> = acknowledged.difference(&stored).collect();
        ensure!(lost.is_empty(), "the MyISAM table lacks the acknowledged rows {lost:?}");
        run_on_primary(cluster, "DROP TABLE app.search", bound).await?;
        Ok(format!("the MyISAM table has all {} acknowledged rows on every node", acknowledged.len()))
    }
}

async fn run_on_primary(cluster: &LocalCluster, sql: &str, bound: Duration) -> Result<()> {
    let primary = cluster.wait_for_leader(bound).await?.value;
    cluster.admin(primary).await?.run(sql, STATEMENT_TIMEOUT).await
}

async fn write(
    ports: Vec<SocketAddr>,
    account: Account,
    is_stopping: watch::Receiver<bool>,
) -> BTreeSet<u64> {
    let mut acknowledged = BTreeSet::new();
    for (id, port) in (1..).zip(ports.iter().cycle()) {
        if *is_stopping.borrow() || is_stopping.has_changed().is_err() {
            break;
        }
        if let Ok(mut sql) = Sql::connect_to(*port, &account).await
            && sql.run(&format!("INSERT INTO app.search VALUES ({id})"), WRITE_TIMEOUT).await.is_ok()
        {
            acknowledged.insert(id);
        }
        tokio::time::sleep(WRITE_INTERVAL).await;
    }
    acknowledged
}

async fn read_equal_ids(cluster: &LocalCluster) -> Result<BTreeSet<u64>> {
    let read = async |node| -> Result<BTreeSet<u64>> {
        let ids: Vec<u64> =
            cluster.admin(node).await?.rows("SELECT id FROM app.search", STATEMENT_TIMEOUT).await?;
        Ok(ids.into_iter().collect())
    };
    let first = read(0).await?;
    for node in 1..cluster.nodes().len() {
        let different: Vec<_> = first.symmetric_difference(&read(node).await?).copied().collect();
        ensure!(different.is_empty(), "only one of node1 and node{} has the rows {different:?}", node + 1);
    }
    Ok(first)
}
