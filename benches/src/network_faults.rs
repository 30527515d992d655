//! The faults that need a network namespace for each node, and therefore root.

use crate::outage::{self, Outages};
use crate::system::COMES_UP;
use anyhow::{Context, Result};
use std::sync::Arc;
use std::time::Duration;
use xenon_testkit::{Direction, Fault, Network, Options, Reach};
use xenon_tests::{HEALS, Story};

/// L7: the interval of the agents' logins to each other's servers.
const LOGIN_INTERVAL: Duration = Duration::from_secs(3);

/// Measures one fault on a new cluster.
pub(crate) fn once(fault: outage::Fault, mut options: Options, gaps: &mut Outages) -> Result<()> {
    let network = Arc::new(Network::create().context("hosts of their own")?);
    network.clone().run_client(async || {
        options.network = Some(network);
        let (story, leader) = Story::begin_with(options, COMES_UP).await?;
        let outage = match fault {
            outage::Fault::PortClosed => close_port(&story, leader).await?,
            _ => cut_off(&story, leader).await?,
        };
        gaps.numbers.push(outage.as_secs_f64() * 1e3);
        story.cluster.kill_node(leader)?;
        gaps.acknowledged += story.end(1, vec![leader]).await?.acknowledged;
        Ok(())
    })
}

/// Returns the outage when the primary is partitioned from the other nodes but not from clients.
async fn cut_off(story: &Story, leader: usize) -> Result<Duration> {
    let struck = story.strike(Fault::Cut(leader, Direction::Both, Reach::Nodes)).await?;
    story.taken_over(struck.at, HEALS).await
}

/// Returns the outage of a new client, which lasts until another node accepts writes.
async fn close_port(story: &Story, leader: usize) -> Result<Duration> {
    // Vary the fault's timing relative to the logins.
    tokio::time::sleep(LOGIN_INTERVAL.mul_f64(rand::random())).await;
    let struck = story.strike(Fault::PortClosed(leader)).await?;
    story.taken_over(struck.at, HEALS).await?;
    Ok(struck.at.elapsed())
}
