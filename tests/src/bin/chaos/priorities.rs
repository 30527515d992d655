//! The priorities that a run has set, as an operator does with `xenoncli cluster set`.

use anyhow::{Context, Result};
use std::collections::BTreeSet;
use std::time::Duration;
use xenon_api::Request;
use xenon_testkit::LocalCluster;
use xenon_tests::{STATEMENT_TIMEOUT, wait_for_success};

/// The nodes whose priority is overridden.
#[derive(Debug, Default)]
pub(crate) struct Priorities(BTreeSet<usize>);

impl Priorities {
    /// Overrides a node's priority. At most one node has priority 0, because a cluster needs nodes that may lead.
    pub(crate) async fn set(
        &mut self,
        cluster: &LocalCluster,
        node: usize,
        priority: u32,
        bound: Duration,
    ) -> Result<()> {
        if priority == 0 {
            self.clear(cluster, bound).await?;
        }
        self.0.insert(node);
        request(cluster, node, Some(priority), bound).await
    }

    /// Removes all overrides, and returns whether there were any.
    pub(crate) async fn clear(&mut self, cluster: &LocalCluster, bound: Duration) -> Result<bool> {
        let nodes = std::mem::take(&mut self.0);
        for node in &nodes {
            request(cluster, *node, None, bound).await?;
        }
        Ok(!nodes.is_empty())
    }
}

/// Repeats the request, because the previous one may have started a handover.
async fn request(cluster: &LocalCluster, node: usize, priority: Option<u32>, bound: Duration) -> Result<()> {
    let ask = async || {
        let leader = cluster.node(cluster.leader().await.context("there is no leader")?)?;
        let request = Request::SetPriority { node: cluster.node(node)?.id(), priority };
        cluster.caller().demand(&leader.endpoint, request, STATEMENT_TIMEOUT).await
    };
    wait_for_success(cluster, bound, "the leader accepts a priority", ask).await.map(drop)
}
