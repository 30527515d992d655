//! Something that cleans directories removes the file of the primary's socket, and its agent has to come in anew.

use anyhow::{Result, ensure};
use std::time::Instant;
use xenon_testkit::{LocalCluster, Options};
use xenon_tests::{COMES_UP, HEALS, SERVES_AGAIN, Story, configure, options, patient};

async fn by_socket(options: Options) -> Result<(Story, usize)> {
    let cluster = LocalCluster::create(options)?;
    configure(&cluster, "mysql.socket", |_, node| node.socket().display().to_string().into())?;
    let leader = cluster.serve(COMES_UP).await?;
    Ok((Story::of(cluster).await?, leader))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_agent_takes_host_and_port_and_leads_on() -> Result<()> {
    let (story, leader) = by_socket(patient(3)?).await?;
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
    story.some_more().await?;
    ensure!(story.served_by(at) == [leader], "another node served the client");
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// Nobody can close it, and no client can be told OK by it: it must not keep them.
#[tokio::test(flavor = "multi_thread")]
async fn an_old_primary_that_no_way_leads_to_is_ended() -> Result<()> {
    let mut made = options(3)?;
    // Its server listens at the node's own address only.
    made.agent_keys.push(("mysql".to_owned(), "host".to_owned(), "127.0.0.1".into()));
    let (mut story, leader) = by_socket(made).await?;
    let mysqld = story.cluster.mysqld(leader)?;
    std::fs::remove_file(story.cluster.node(leader)?.socket())?;
    story.old_primary_has_no_agent();
    let at = Instant::now();
    story.cluster.kill_agent(leader)?;
    story.served_again(at, SERVES_AGAIN).await?;
    story.cluster.start_agent(leader)?;
    story
        .event(leader, "this agent cannot connect to it, so it cannot be closed any other way", at, HEALS)
        .await?;
    ensure!(mysqld.wait_dead(HEALS), "it might have been open");
    story.cluster.wait_all_following(2, HEALS).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}
