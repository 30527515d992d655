//! The primary's Unix socket is deleted, and its agent must reconnect.

use anyhow::{Result, ensure};
use std::time::Instant;
use xenon_testkit::{LocalCluster, Options};
use xenon_tests::{COMES_UP, HEALS, OUTAGE_TIMEOUT, Story, configure, options, slow_election_options};

async fn by_socket(options: Options) -> Result<(Story, usize)> {
    let cluster = LocalCluster::create(options)?;
    configure(&cluster, "mysql.socket", |_, node| node.socket().display().to_string().into())?;
    let leader = cluster.serve(COMES_UP).await?;
    Ok((Story::of(cluster).await?, leader))
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_falls_back_to_tcp() -> Result<()> {
    let (story, leader) = by_socket(slow_election_options(3)?).await?;
    let term = story.cluster.status(leader).await?.view_id;
    std::fs::remove_file(story.cluster.node(leader)?.socket())?;
    let at = Instant::now();
    // Stopped in good order, it would hand over.
    story.cluster.kill_agent(leader)?;
    story.cluster.start_agent(leader)?;
    let leads = async || story.cluster.status(leader).await.ok().filter(|status| status.leads());
    let status = story.cluster.wait_until(HEALS, "the restarted agent leads", leads).await?.value;
    // T3: an election would have begun another term.
    ensure!(status.view_id == term, "it was elected anew, in term {}", status.view_id);
    story.wait_for_writes().await?;
    ensure!(story.served_by(at) == [leader], "another node served the client");
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// Nobody can close it, and no client can be told OK by it: it must not keep them.
#[tokio::test(flavor = "multi_thread")]
async fn kills_unreachable_old_primary() -> Result<()> {
    let mut made = options(3)?;
    // Its server listens at the node's own address only.
    made.agent_keys.push(("mysql".to_owned(), "host".to_owned(), "127.0.0.1".into()));
    let (mut story, leader) = by_socket(made).await?;
    let mysqld = story.cluster.mysqld(leader)?;
    std::fs::remove_file(story.cluster.node(leader)?.socket())?;
    story.allow_unfenced_old_primary();
    let at = Instant::now();
    story.cluster.kill_agent(leader)?;
    story.wait_for_recovery(at, OUTAGE_TIMEOUT).await?;
    story.cluster.start_agent(leader)?;
    story
        .event(leader, "this agent cannot connect to it, so it cannot be closed any other way", at, HEALS)
        .await?;
    ensure!(mysqld.wait_dead(HEALS), "it might have been open");
    story.cluster.wait_all_following(2, HEALS).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}
