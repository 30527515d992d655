//! Every node is restarted in turn, agent and server, as for an upgrade.

use anyhow::{Result, bail, ensure};
use std::time::{Duration, Instant};
use xenon_testkit::{Signal, Sql};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT, Story, strike};

#[tokio::test(flavor = "multi_thread")]
async fn nightly_restarts_every_node_in_turn() -> Result<()> {
    let (story, _) = Story::begin(3).await?;
    for index in 0..3 {
        let mysqld = story.cluster.mysqld(index)?;
        story.cluster.stop_agent(index, HEALS)?;
        strike(mysqld, Signal::TERM)?;
        if !mysqld.wait_dead(HEALS) {
            bail!("the mysqld of node{} does not end\n{}", index + 1, story.cluster.diagnostics().await);
        }
        story.cluster.start_agent(index)?;
        story.cluster.wait_all_following(2, HEALS).await?;
        story.wait_for_writes().await?;
    }
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_leader_hands_over_first() -> Result<()> {
    let (story, leader) = Story::begin_on_any_family(3).await?;
    // As of a pool, which keeps it for as long as it works.
    let mut client = Sql::connect(&story.cluster.node(leader)?, &story.cluster.accounts().app).await?;
    client.run("DO 1", STATEMENT_TIMEOUT).await?;
    let begun = Instant::now();
    story.cluster.stop_agent(leader, HEALS)?;
    println!("the agent is gone after {:.0} ms", begun.elapsed().as_secs_f64() * 1e3);
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    ensure!(now != leader, "it has not handed over");
    // Nobody looks after what it leaves behind.
    follows(&story, leader, now).await?;
    ensure!(client.run("DO 1", STATEMENT_TIMEOUT).await.is_err(), "a client was left at the old primary");
    story.wait_for_writes().await?;
    if let Some(gap) = story.longest_gap(begun) {
        println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
    }
    story.cluster.start_agent(leader)?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_stopping_leader_kills_long_statement() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let mysqld = story.cluster.mysqld(leader)?;
    story.cluster.admin(leader).await?.run("CREATE TABLE app.slow (a INT)", STATEMENT_TIMEOUT).await?;
    let mut client = Sql::connect(&story.cluster.node(leader)?, &story.cluster.accounts().app).await?;
    let statement = tokio::spawn(async move {
        client.run("INSERT INTO app.slow SELECT SLEEP(120)", Duration::from_secs(60)).await
    });
    let what = "the statement runs";
    let runs = "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'";
    let seen = async || {
        let (count,) =
            story.cluster.admin(leader).await.ok()?.row::<(u64,)>(runs, STATEMENT_TIMEOUT).await.ok()?;
        (count > 0).then_some(())
    };
    story.cluster.wait_until(HEALS, what, seen).await?;
    let begun = Instant::now();
    story.cluster.stop_agent(leader, HEALS)?;
    println!("the agent is gone after {:.1} s", begun.elapsed().as_secs_f64());
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    ensure!(now != leader, "it has not given leadership up");
    follows(&story, leader, now).await?;
    ensure!(statement.await?.is_err(), "a client was told OK by a primary that was deposed");
    ensure!(story.cluster.mysqld(leader)? == mysqld, "ending the statement would have done");
    story.wait_for_writes().await?;
    if let Some(gap) = story.longest_gap(begun) {
        println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
    }
    story.cluster.start_agent(leader)?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// The server of a node without an agent replicates from that of another one.
async fn follows(story: &Story, node: usize, of: usize) -> Result<()> {
    let source = story.cluster.node(of)?;
    let wanted = format!("{}:{} ON", source.address, source.mysql_port);
    let what = format!("the server of node{} follows that of node{}", node + 1, of + 1);
    let found = async || {
        (story.cluster.admin(node).await.ok()?.source(STATEMENT_TIMEOUT).await.ok()? == wanted).then_some(())
    };
    story.cluster.wait_until(HEALS, &what, found).await.map(drop)
}
