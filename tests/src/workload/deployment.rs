//! The workload's view of a cluster, which may be local or run in Kubernetes.

use anyhow::{Context, Result, bail};
use std::net::SocketAddr;
use std::time::Duration;
use xenon_testkit::{Account, LocalCluster, Node, Sql, wait_until};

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

/// Some servers of a local cluster, and perhaps one beside it. No agent is asked which of them is the primary.
pub struct Servers<'a> {
    cluster: &'a LocalCluster,
    /// Each server, with its administrator.
    list: Vec<(Node, Account)>,
}

impl<'a> Servers<'a> {
    /// Selects the servers of these nodes.
    pub fn of(cluster: &'a LocalCluster, indices: impl IntoIterator<Item = usize>) -> Self {
        let nodes = indices.into_iter().filter_map(|index| cluster.node(index).ok());
        Self { cluster, list: nodes.map(|node| (node, cluster.accounts().admin)).collect() }
    }

    /// Adds a server that is no node.
    #[must_use]
    pub fn and(mut self, server: (Node, Account)) -> Self {
        self.list.push(server);
        self
    }

    /// Returns the positions of the servers that are not read-only.
    pub async fn writable(&self) -> Vec<usize> {
        let mut writable = Vec::new();
        for position in 0..self.list.len() {
            let Ok(mut sql) = self.admin(position).await else { continue };
            if let Ok(0) = sql.row::<u8>("SELECT @@read_only + 0", super::STATEMENT_TIMEOUT).await {
                writable.push(position);
            }
        }
        writable
    }
}

impl Deployment for Servers<'_> {
    fn client_addresses(&self) -> Vec<SocketAddr> {
        self.list.iter().map(|(node, _)| (node.address, node.mysql_port).into()).collect()
    }

    fn size(&self) -> usize {
        self.list.len()
    }

    async fn primary(&self) -> Result<usize> {
        match self.writable().await[..] {
            [primary] => Ok(primary),
            ref writable => bail!("{} servers accept writes", writable.len()),
        }
    }

    async fn admin(&self, node: usize) -> Result<Sql> {
        let (node, account) = self.list.get(node).context("there is no such server")?;
        Sql::connect(node, account).await
    }

    async fn describe(&self) -> String {
        self.cluster.diagnostics().await
    }
}
