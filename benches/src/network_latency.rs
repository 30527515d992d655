//! Outages with network latency between the nodes, as in three data centres. Network namespaces need root.

use crate::Arguments;
use crate::outage::{Fault, Outages, kill_and_heal, once};
use crate::system::{Kind, System};
use anyhow::{Context, Result, bail, ensure};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};
use xenon_testkit::{Network, Options};

/// The round-trip time between two nodes. Client traffic is not delayed.
const ROUND_TRIP: Duration = Duration::from_millis(20);

/// Returns the outages of crashes, and of the same number of switchovers.
pub(crate) fn measure(arguments: &Arguments, options: &Options) -> Result<(Outages, Outages)> {
    if let Some(obstacle) = Network::obstacle() {
        bail!("{obstacle}");
    }
    let (mut killed, mut planned) = (Outages::default(), Outages::default());
    for _ in 0..arguments.runs {
        let network = Arc::new(Network::create().context("hosts of their own")?);
        let system = System::of(Kind::Agents, &Options { network: Some(network.clone()), ..options.clone() });
        network.run_client(async || {
            let cluster = system.start().await?;
            let _link = cluster.slow_link(vec![vec![0], vec![1], vec![2]], ROUND_TRIP)?;
            let (other, asked) = (cluster.node(1)?.endpoint.parse()?, Instant::now());
            network.within(0, || Ok(TcpStream::connect_timeout(&other, 100 * ROUND_TRIP)?))?;
            ensure!(asked.elapsed() >= ROUND_TRIP, "the relay delays nothing");
            for _ in 0..4 {
                once(Fault::Switchover, &system, &cluster, arguments, &mut planned).await?;
                kill_and_heal(&system, &cluster, arguments, &mut killed, ()).await?;
            }
            Ok(())
        })?;
    }
    Ok((killed, planned))
}
