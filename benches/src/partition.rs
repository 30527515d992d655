//! The outage when the primary is partitioned from the other nodes but not from clients. Network namespaces need root.

use crate::outage::Outages;
use crate::system::COMES_UP;
use anyhow::{Context, Result};
use std::sync::Arc;
use xenon_testkit::{Direction, Fault, Network, Options, Reach};
use xenon_tests::{HEALS, Story};

/// Measures one partition on a new cluster.
pub(crate) fn once(mut options: Options, gaps: &mut Outages) -> Result<()> {
    let network = Arc::new(Network::create().context("hosts of their own")?);
    network.clone().run_client(async || {
        options.network = Some(network);
        let (story, leader) = Story::begin_with(options, COMES_UP).await?;
        let struck = story.strike(Fault::Cut(leader, Direction::Both, Reach::Nodes)).await?;
        let gap = story.taken_over(struck.at, HEALS).await?;
        gaps.numbers.push(gap.as_secs_f64() * 1e3);
        story.cluster.kill_node(leader)?;
        gaps.acknowledged += story.end(1, vec![leader]).await?.acknowledged;
        Ok(())
    })
}
