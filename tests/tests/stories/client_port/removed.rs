//! The port of a removed node never gets another primary, so its clients must not wait there with their locks.

use crate::containers::probe;
use anyhow::{Result, ensure};
use xenon_tests::client_port::{code, connect, run};
use xenon_tests::{COMES_UP, HEALS, Story, options_of_any_family, xenoncli};

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_node_turns_its_clients_away_at_once() -> Result<()> {
    let mut options = options_of_any_family(3)?;
    options.has_client_ports = true;
    options.agent_keys.push(("server".to_owned(), "enable-apis".to_owned(), true.into()));
    // Any wait would outlast the deadlines of this test.
    options.agent_keys.push(("client".to_owned(), "wait".to_owned(), 600_000.into()));
    let (story, primary) = Story::begin_with(options, COMES_UP).await?;
    let cluster = &story.cluster;
    let replica = (primary + 1) % 3;
    let removed = cluster.node(replica)?;
    story.insert_ids(primary, 0..1).await?;
    probe(cluster, replica, "/ready", 200).await?;
    let mut holder = connect(cluster, &removed.clients(), false).await?;
    run(&mut holder, "BEGIN").await?;
    run(&mut holder, "UPDATE t SET id = 1").await?;

    xenoncli(cluster, primary, &["cluster", "remove", &removed.endpoint])?;
    probe(cluster, replica, "/ready", 503).await?;
    // The port works until its last read lease ends.
    let is_refused = async || {
        let login = connect(cluster, &removed.clients(), false).await;
        (code(login.map(drop)).ok() == Some(3168)).then_some(())
    };
    cluster.wait_until(HEALS, "the port refuses logins", is_refused).await?;
    ensure!(run(&mut holder, "COMMIT").await.is_err(), "the port committed without a lease");

    let mut other = connect(cluster, &cluster.node(primary)?.clients(), false).await?;
    run(&mut other, "UPDATE t SET id = 2 WHERE id = 0").await?;
    story.wait_for_count(primary, "app.t WHERE id = 2", 1).await?;
    story.cluster.end()
}
