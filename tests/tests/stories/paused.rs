//! T4: a paused cluster holds no elections, whatever happens.

use anyhow::Result;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use xenon_api::Request;
use xenon_testkit::Signal;
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, strike};

async fn send_request(story: &Story, node: usize, request: Request) -> Result<()> {
    let endpoint = story.cluster.node(node)?.endpoint;
    story.cluster.caller().demand(&endpoint, request, STATEMENT_TIMEOUT).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn pause_prevents_failover_across_restarts() -> Result<()> {
    let (story, leader) = Story::begin_on_any_family(3).await?;
    let at = SystemTime::now().duration_since(UNIX_EPOCH)? + Duration::from_secs(5);
    let at_unix_ms = u64::try_from(at.as_millis())?;
    send_request(&story, leader, Request::PlanSwitchover { target: None, at_unix_ms, wait_ms: 0 }).await?;
    send_request(&story, leader, Request::Pause).await?;
    // Nobody was there to hear it.
    let refused = async || {
        let warnings = story.cluster.status(leader).await.ok()?.warnings;
        warnings.iter().any(|text| text.contains(" was refused: the cluster is paused")).then_some(())
    };
    story
        .cluster
        .wait_until(HEALS, "the planned switchover is refused, and that is a trouble", refused)
        .await?;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.wait_for_recovery(fault, HEALS).await?;
    story.wait_for_writes().await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    assert_eq!(now, leader, "nobody took over");
    // As for an upgrade: every agent in turn, the leader's last.
    for node in (0..3).filter(|node| *node != leader).chain([leader]) {
        story.cluster.kill_agent(node)?;
        story.cluster.start_agent(node)?;
        story.wait_for_writes().await?;
    }
    let now = story.cluster.wait_all_following(2, HEALS).await?.value;
    assert_eq!(now, leader, "agents come and go without a failover");
    // Its last change settles again after the leader's agent was exchanged.
    let resumed = async || send_request(&story, leader, Request::Resume).await.ok();
    story.cluster.wait_until(HEALS, "the pause is ended", resumed).await?;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.wait_for_recovery(fault, HEALS).await?;
    story.wait_for_writes().await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    assert_ne!(now, leader, "elections are held again");
    story.end_with_returned(leader).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn priority_zero_applies_at_run_time() -> Result<()> {
    let (story, leader) = Story::begin_on_any_family(3).await?;
    let never = (leader + 1) % 3;
    let node = story.cluster.node(never)?.id();
    send_request(&story, leader, Request::SetPriority { node, priority: Some(0) }).await?;
    let is_known = async || {
        story.cluster.status(never).await.ok()?.members.into_iter().find(|member| member.priority == 0)
    };
    story.cluster.wait_until(HEALS, "the node knows its priority", is_known).await?;
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.wait_for_recovery(fault, HEALS).await?;
    story.wait_for_writes().await?;
    // V8: if it alone has the last row, it leads until the other replica has that row.
    let other_leads = async || story.cluster.leader().await.filter(|now| *now != never);
    story.cluster.wait_until(HEALS, "another node leads", other_leads).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}
