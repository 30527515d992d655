//! Clients hold every connection that the primary gives them. It goes on serving those that it has, so nothing dies of it,
//! and no agent needs a connection that it has not got.

use anyhow::{Result, ensure};
use std::time::{Duration, Instant};
use xenon_testkit::{Fault, FaultTarget, Sql};
use xenon_tests::{COMES_UP, HEALS, SERVES_AGAIN, Story, on_hosts_with, options};

/// So few that a test takes them all in a moment.
const FEW: &str = "max-connections=40";

#[test]
fn nightly_none_is_left_and_the_primary_stays() -> Result<()> {
    let few = |options: &mut xenon_testkit::Options| options.server_lines.push(FEW.to_owned());
    on_hosts_with(3, few, async |mut story, leader| {
        let term = story.cluster.status(leader).await?.view_id;
        let struck = story.strike(Fault::Connections(leader)).await?;
        let begun = struck.at;
        story
            .cluster
            .wait_until(HEALS, "the client is served for some seconds", async || {
                (begun.elapsed() > Duration::from_secs(6)).then_some(())
            })
            .await?;
        story.some_more().await?;
        let status = story.cluster.status(leader).await?;
        ensure!(status.view_id == term && status.leads(), "there was an election: {status:?}");
        story.heal(struck).await?;
        story.some_more().await?;
        if let Some(gap) = story.longest_gap(begun) {
            println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
        }
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

#[test]
fn nightly_none_is_left_and_the_agent_is_restarted() -> Result<()> {
    let few = |options: &mut xenon_testkit::Options| options.server_lines.push(FEW.to_owned());
    on_hosts_with(3, few, async |mut story, leader| {
        let struck = story.strike(Fault::Connections(leader)).await?;
        let begun = struck.at;
        let killed = story.strike(Fault::Kill(leader, FaultTarget::Agent)).await?;
        story.heal(killed).await?;
        // It gets in or it is replaced: either way somebody serves.
        story.served_again(begun, SERVES_AGAIN).await?;
        story.cluster.wait_for_leader(SERVES_AGAIN).await?;
        story.some_more().await?;
        story.heal(struck).await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

/// More than there are, and than there are after the first places more.
const CROWD: usize = 50;

/// Both replicas are gone for a moment. When they are back, clients have every connection, and their commits wait for the replicas.
#[tokio::test(flavor = "multi_thread")]
async fn replicas_that_come_back_get_in() -> Result<()> {
    let mut options = options(3)?;
    options.server_lines.push(FEW.to_owned());
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    let at = Instant::now();
    for node in (0..3).filter(|node| *node != leader) {
        story.strike(Fault::Kill(node, FaultTarget::Mysqld)).await?;
    }
    let (node, account) = (story.cluster.node(leader)?, story.cluster.accounts().app);
    let (let_go, mut wait) = tokio::sync::oneshot::channel::<()>();
    let crowd = tokio::spawn(async move {
        let mut held = Vec::new();
        while wait.try_recv().is_err() {
            if held.len() < CROWD {
                held.extend(Sql::connect(&node, &account).await);
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
    story.event(leader, "replicas find no free connection here", at, HEALS).await?;
    story.served_again(at, SERVES_AGAIN).await?;
    story.warning(leader, "clients held all 40 connections", at, HEALS).await?;
    // The next agent knows what was usual.
    let killed = story.strike(Fault::Kill(leader, FaultTarget::Agent)).await?;
    let mut story = story;
    // The crowd may take its connections, too: then it is replaced before it can close its server.
    story.old_primary_has_no_agent();
    story.heal(killed).await?;
    story.cluster.wait_for_leader(SERVES_AGAIN).await?;
    let _ = let_go.send(());
    // How many of them got in depends on who was sooner, they or the replicas.
    crowd.await?;
    let is_back = async || {
        let mut sql = story.cluster.admin(leader).await.ok()?;
        let limit: u32 = sql.row("SELECT @@GLOBAL.max_connections", HEALS).await.ok()?;
        (limit == 40).then_some(())
    };
    story.cluster.wait_until(HEALS, "max_connections is as it was", is_back).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}
