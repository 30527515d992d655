//! `mysql shutdown` and `xenon --stop-mysqld` stop a server at any moment of its start.

use crate::host_setup::stop_mysqld;
use anyhow::{Result, ensure};
use std::time::Duration;
use xenon_api::{NodeStatus, Request};
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, options_of};

/// The times between the requests to start and to shut down. They cover the start of an idle server.
const DELAYS_MS: [u64; 12] = [0, 20, 40, 60, 80, 100, 150, 200, 400, 700, 1_100, 1_600];

async fn stops_a_starting_server(flavor: Flavor) -> Result<()> {
    let (story, primary) = Story::quiet_on(LocalCluster::create(options_of(flavor, 3)?)?).await?;
    let replica = (primary + 1) % 3;
    let endpoint = story.cluster.node(replica)?.endpoint;
    let caller = story.cluster.caller();
    let is_down = |status: &NodeStatus| !status.mysqld.running;
    caller.demand(&endpoint, Request::MysqlShutdown, STATEMENT_TIMEOUT).await?;
    story.wait_for_status(replica, "mysqld has ended", is_down).await?;

    for delay in DELAYS_MS {
        caller.demand(&endpoint, Request::MysqlStart, STATEMENT_TIMEOUT).await?;
        story.wait_for_status(replica, "mysqld is started", |status| status.mysqld.running).await?;
        tokio::time::sleep(Duration::from_millis(delay)).await;
        caller.demand(&endpoint, Request::MysqlShutdown, STATEMENT_TIMEOUT).await?;
        let what = format!("mysqld has ended after a shutdown {delay} ms into its start");
        story.wait_for_status(replica, &what, is_down).await?;
    }

    caller.demand(&endpoint, Request::MysqlStart, STATEMENT_TIMEOUT).await?;
    story.insert_ids(primary, 0..1).await?;
    story.wait_for_count(replica, "app.t", 1).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_stops_during_its_start() -> Result<()> {
    stops_a_starting_server(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_stops_during_its_start() -> Result<()> {
    stops_a_starting_server(Flavor::MariaDb).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_stops_with_its_host_during_its_start() -> Result<()> {
    let (story, node) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 1)?)?).await?;
    let cluster = &story.cluster;
    for delay in DELAYS_MS {
        // A wrapper script may run before the server's own program.
        let runs = async || cluster.mysqld(node).ok();
        let mysqld = cluster.wait_until(HEALS, "the server's program runs", runs).await?.value;
        cluster.kill_agent(node)?;
        tokio::time::sleep(Duration::from_millis(delay)).await;
        let output = stop_mysqld(cluster, node).await?;
        ensure!(output.status.success() && mysqld.wait_dead(HEALS), "after {delay} ms: {output:?}");
        cluster.start_agent(node)?;
        story.wait_for_status(node, "mysqld is started", |status| status.mysqld.running).await?;
    }
    cluster.end()
}
