//! The workload's view of a cluster, which may be local or run in Kubernetes.

use anyhow::{Context, Result, bail};
use std::net::SocketAddr;
use std::time::Duration;
use xenon_testkit::{LocalCluster, Sql, wait_until};

/// A cluster that the workload can use and check.
pub trait Deployment {
    /// Returns the addresses that clients try in turn.
    fn client_addresses(&self) -> Vec<SocketAddr>;

    /// Returns the number of nodes.
    fn size(&self) -> usize;

    /// Returns the index of the node that accepts writes.
    fn primary(&self) -> impl Future<Output = Result<usize>>;

    /// Connects to a node's server with all privileges.
    fn admin(&self, node: usize) -> impl Future<Output = Result<Sql>>;

    /// Describes the cluster for a failure message.
    fn describe(&self) -> impl Future<Output = String>;

    /// Repeats an attempt until it succeeds. After `bound`, it fails with the last error and a description of the cluster.
    fn eventually<T>(
        &self,
        bound: Duration,
        what: &str,
        attempt: impl AsyncFn() -> Result<T>,
    ) -> impl Future<Output = Result<T>> {
        async move {
            let mut last_error = String::new();
            let succeeded = async || attempt().await.map_err(|error| last_error = format!("{error:#}")).ok();
            match wait_until(bound, what, succeeded).await {
                Ok(waited) => Ok(waited.value),
                Err(error) => bail!("{error}: {last_error}\n{}", self.describe().await),
            }
        }
    }
}

impl Deployment for LocalCluster {
    fn client_addresses(&self) -> Vec<SocketAddr> {
        self.nodes().iter().map(|node| (node.address, node.mysql_port).into()).collect()
    }

    fn size(&self) -> usize {
        self.nodes().len()
    }

    async fn primary(&self) -> Result<usize> {
        self.leader().await.context("there is no primary")
    }

    async fn admin(&self, node: usize) -> Result<Sql> {
        LocalCluster::admin(self, node).await
    }

    async fn describe(&self) -> String {
        self.diagnostics().await
    }
}
