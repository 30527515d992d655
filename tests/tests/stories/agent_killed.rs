//! The primary's agent is killed while its mysqld keeps running.

use anyhow::{Result, ensure};
use std::time::Instant;
use xenon_tests::{COMES_UP, HEALS, Story, options_of_any_family, with_slow_elections};

#[tokio::test(flavor = "multi_thread")]
async fn quick_restart_keeps_leadership_and_scheduled_switchover() -> Result<()> {
    let (story, leader) = Story::begin_with(with_slow_elections(options_of_any_family(3)?), COMES_UP).await?;
    let mysqld = story.cluster.mysqld(leader)?;
    let term = story.cluster.status(leader).await?.view_id;
    let (first, second) =
        (story.cluster.node((leader + 1) % 3)?.id(), story.cluster.node((leader + 2) % 3)?.id());
    expect_switchover_output(&story, leader, &["--at", "+1h"], "scheduled: ").await?;
    let planned = story.cluster.status(leader).await?.planned_switchover;
    ensure!(planned.is_some(), "nothing is scheduled");
    let fault = Instant::now();
    story.cluster.kill_agent(leader)?;
    story.cluster.start_agent(leader)?;
    story
        .cluster
        .wait_until(HEALS, "the restarted agent leads", async || {
            story.cluster.status(leader).await.is_ok_and(|status| status.leads()).then_some(())
        })
        .await?;
    story.wait_for_writes().await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    // T3: an election, whoever had won it, would have begun another term.
    assert_eq!(story.cluster.status(leader).await?.view_id, term, "the term has not changed");
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    assert_eq!(now, leader, "the primary has not changed");
    assert_eq!(story.cluster.mysqld(leader)?, mysqld, "its server is the same process");
    if let Some(gap) = story.longest_gap(fault) {
        println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
    }

    // The appointment is kept over the restart; there is one at a time; and what was cancelled is not done.
    ensure!(story.cluster.status(leader).await?.planned_switchover == planned, "{planned:?} is forgotten");
    expect_switchover_output(
        &story,
        leader,
        &["--at", "+2h"],
        "a switchover is already scheduled: the switchover scheduled for ",
    )
    .await?;
    expect_switchover_output(&story, leader, &["--cancel"], "cancelled: ").await?;
    expect_switchover_output(&story, leader, &[first.as_str(), "--at", "+8s"], "scheduled: ").await?;
    expect_switchover_output(&story, leader, &["--cancel"], "cancelled: ").await?;
    // Asked on another node's host.
    expect_switchover_output(
        &story,
        (leader + 1) % 3,
        &[second.as_str(), "--at", "+10s", "--wait", "5"],
        "scheduled: ",
    )
    .await?;
    let begun = Instant::now();
    story.taken_over(begun, HEALS).await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    ensure!(now == (leader + 2) % 3, "node{} leads", now + 1);
    let events = story.events(leader).await?;
    let begun: Vec<_> =
        events.iter().filter(|event| event.text.starts_with("beginning the switchover ")).collect();
    ensure!(begun.len() == 1 && begun[0].text.contains(second.as_str()), "{begun:?}");
    let over = async || story.cluster.status(leader).await.ok()?.planned_switchover.is_none().then_some(());
    story.cluster.wait_until(HEALS, "nothing is scheduled any more", over).await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// `xenoncli switchover` on a node's host, which says this.
async fn expect_switchover_output(story: &Story, node: usize, words: &[&str], says: &str) -> Result<()> {
    let output = story.xenoncli(node, &[&["switchover"], words].concat()).await?;
    let said = [output.stdout, output.stderr].concat();
    ensure!(String::from_utf8_lossy(&said).contains(says), "{words:?} does not say '{says}'");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_dead_agent_causes_failover() -> Result<()> {
    let (mut story, leader) = Story::begin(3).await?;
    story.allow_unfenced_old_primary();
    expect_switchover_output(&story, leader, &["--at", "+1h"], "scheduled: ").await?;
    let fault = Instant::now();
    story.cluster.kill_agent(leader)?;
    story
        .cluster
        .wait_until(HEALS, "another node leads", async || {
            story.cluster.leader().await.filter(|now| *now != leader)
        })
        .await?;
    story.wait_for_writes().await?;
    if let Some(gap) = story.longest_gap(fault) {
        println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
    }
    story.cluster.start_agent(leader)?;
    story.event(leader, " is dropped: leadership has changed", fault, HEALS).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}
