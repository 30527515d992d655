//! Clients use up `max_connections` on the primary. Agents and replicas must keep working.

use anyhow::{Result, ensure};
use std::time::{Duration, Instant};
use xenon_testkit::{Fault, FaultTarget, Sql};
use xenon_tests::{COMES_UP, HEALS, OUTAGE_TIMEOUT, Story, on_hosts_with, options};

/// So few that a test takes them all in a moment.
const FEW: &str = "max-connections=40";

#[test]
fn nightly_causes_no_failover() -> Result<()> {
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
        story.wait_for_writes().await?;
        let status = story.cluster.status(leader).await?;
        ensure!(status.view_id == term && status.leads(), "there was an election: {status:?}");
        story.heal(struck).await?;
        story.wait_for_writes().await?;
        if let Some(gap) = story.longest_gap(begun) {
            println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
        }
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

#[test]
fn nightly_survives_agent_restart() -> Result<()> {
    let few = |options: &mut xenon_testkit::Options| options.server_lines.push(FEW.to_owned());
    on_hosts_with(3, few, async |mut story, leader| {
        let struck = story.strike(Fault::Connections(leader)).await?;
        let begun = struck.at;
        let killed = story.strike(Fault::Kill(leader, FaultTarget::Agent)).await?;
        story.heal(killed).await?;
        // It gets in or it is replaced: either way somebody serves.
        story.wait_for_recovery(begun, OUTAGE_TIMEOUT).await?;
        story.cluster.wait_for_leader(OUTAGE_TIMEOUT).await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

/// The number of clients. It exceeds the limit even after the agent's first increase.
const CROWD: usize = 50;

/// Both replicas are gone for a moment. When they are back, clients have every connection, and their commits wait for the replicas.
#[tokio::test(flavor = "multi_thread")]
async fn returning_replicas_can_connect() -> Result<()> {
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
    story.wait_for_recovery(at, OUTAGE_TIMEOUT).await?;
    story.warning(leader, "clients held all 40 connections", at, HEALS).await?;
    // The restarted agent remembers the original limit.
    let killed = story.strike(Fault::Kill(leader, FaultTarget::Agent)).await?;
    let mut story = story;
    // The crowd may take its connections, too: then it is replaced before it can close its server.
    story.allow_unfenced_old_primary();
    story.heal(killed).await?;
    story.cluster.wait_for_leader(OUTAGE_TIMEOUT).await?;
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
