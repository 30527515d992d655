//! Runs tests with each node in its own network namespace.

use crate::{COMES_UP, Story, options};
use anyhow::{Context, Result};
use std::sync::Arc;
use xenon_testkit::{LocalCluster, Network, Options};

/// Runs a test with one network namespace per node. Reports a skip if namespaces are unavailable.
///
/// # Errors
/// The test fails.
pub fn on_hosts(nodes: usize, story: impl AsyncFnOnce(Story, usize) -> Result<()> + Send) -> Result<()> {
    on_hosts_with(nodes, |_| {}, story)
}

/// Like [`on_hosts`], with modified cluster options.
///
/// # Errors
/// The test fails.
pub fn on_hosts_with(
    nodes: usize,
    change: impl FnOnce(&mut Options) + Send,
    story: impl AsyncFnOnce(Story, usize) -> Result<()> + Send,
) -> Result<()> {
    in_network(async |network| {
        let mut options = options(nodes)?;
        options.network = Some(network);
        change(&mut options);
        let (begun, leader) = Story::begin_with(options, COMES_UP).await?;
        story(begun, leader).await
    })
}

/// Like [`on_hosts`], but the test starts the cluster itself.
///
/// # Errors
/// The test fails.
pub fn create_on_hosts(
    mut options: Options,
    test: impl AsyncFnOnce(LocalCluster) -> Result<()> + Send,
) -> Result<()> {
    in_network(async |network| {
        options.network = Some(network);
        test(LocalCluster::create(options)?).await
    })
}

fn in_network(test: impl AsyncFnOnce(Arc<Network>) -> Result<()> + Send) -> Result<()> {
    if let Some(obstacle) = Network::obstacle() {
        xenon_skip::unsupported(obstacle);
        return Ok(());
    }
    let network = Arc::new(Network::create().context("hosts of their own")?);
    network.clone().run_client(async || test(network).await)
}
