//! Clients that send statements as fast as they are answered.

use crate::samples::Samples;
use anyhow::{Context, Result};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::timeout;
use xenon_testkit::{Account, Flavor, LocalCluster};

pub(crate) const TABLE: &str =
    "CREATE TABLE app.notes (id BIGINT AUTO_INCREMENT PRIMARY KEY, text VARCHAR(100))";
pub(crate) const INSERT: &str = "INSERT INTO notes (text) VALUES ('a row of some length')";
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// How long one round lasts.
const ROUND: Duration = Duration::from_secs(1);

/// Throughput and latency, with one sample per round.
#[derive(Debug, Default)]
pub(crate) struct LoadResults {
    /// Statements per second.
    pub(crate) rate: Samples,
    /// The median and the 99th percentile of the latency, in milliseconds.
    pub(crate) usual_ms: Samples,
    pub(crate) slow_ms: Samples,
}

impl LoadResults {
    /// Runs and records one round with concurrent clients.
    pub(crate) async fn round(
        &mut self,
        cluster: &LocalCluster,
        address: &str,
        clients: usize,
        statement: &'static str,
    ) -> Result<()> {
        let mut connected = Vec::new();
        for _ in 0..clients {
            connected.push(connect(cluster, address).await?);
        }
        let begun = Instant::now();
        let mut tasks = JoinSet::new();
        for mut client in connected {
            tasks.spawn(async move {
                let mut took = Vec::new();
                while begun.elapsed() < ROUND {
                    let sent = Instant::now();
                    client.query_drop(statement).await?;
                    took.push(sent.elapsed().as_secs_f64() * 1e3);
                }
                anyhow::Ok(took)
            });
        }
        let took = timeout(ANSWER_TIMEOUT, tasks.join_all()).await?;
        let seconds = begun.elapsed().as_secs_f64();
        let took = Samples::new(took.into_iter().collect::<Result<Vec<_>>>()?.concat());
        let count = took.values().len();
        self.rate.push(count as f64 / seconds);
        self.usual_ms.push(took.median());
        self.slow_ms.push(*took.values().get(count * 99 / 100).context("no answer")?);
        Ok(())
    }

    /// Runs a round of inserts on the primary. Then waits for the replicas, whose backlog would slow down the next
    /// round.
    pub(crate) async fn commits(
        &mut self,
        cluster: &LocalCluster,
        primary: usize,
        clients: usize,
    ) -> Result<()> {
        self.round(cluster, &server(cluster, primary)?, clients, INSERT).await?;
        applied(cluster, primary).await
    }
}

/// Waits until every replica has applied the primary's transactions.
pub(crate) async fn applied(cluster: &LocalCluster, primary: usize) -> Result<()> {
    let (position, wait) = match cluster.base().flavor {
        Flavor::MySql => ("SELECT @@global.gtid_executed", "WAIT_FOR_EXECUTED_GTID_SET"),
        Flavor::MariaDb => ("SELECT @@global.gtid_binlog_pos", "MASTER_GTID_WAIT"),
    };
    let executed: String = cluster.admin(primary).await?.row(position, ANSWER_TIMEOUT).await?;
    for node in (0..cluster.nodes().len()).filter(|node| *node != primary) {
        cluster.admin(node).await?.run(&format!("DO {wait}('{executed}')"), ANSWER_TIMEOUT).await?;
    }
    Ok(())
}

/// The address of a node's server.
pub(crate) fn server(cluster: &LocalCluster, node: usize) -> Result<String> {
    cluster.node(node).map(|node| format!("{}:{}", node.address, node.mysql_port))
}

pub(crate) async fn connect(cluster: &LocalCluster, address: &str) -> Result<Conn> {
    let Account { user, password } = cluster.accounts().app;
    let (host, port) = address.rsplit_once(':').context("host and port")?;
    let options = OptsBuilder::default()
        .ip_or_hostname(host)
        .tcp_port(port.parse()?)
        .user(Some(user))
        .pass(Some(password))
        .db_name(Some("app"))
        .prefer_socket(false)
        .max_allowed_packet(Some(64 << 20))
        .wait_timeout(Some(28_800));
    Ok(timeout(ANSWER_TIMEOUT, Conn::new(options)).await??)
}
