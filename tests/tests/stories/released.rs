//! Agents of the previous release are replaced one by one while clients write, and the mixed cluster changes its primary.

use anyhow::Result;
use assert_cmd::Command;
use xenon_testkit::{Executables, Flavor, LocalCluster, Options, Signal};
use xenon_tests::{COMES_UP, HEALS, Story, earlier_release, options, options_of, previous_release, strike};

fn replicas(story: &Story) -> usize {
    story.cluster.nodes().len() - 1
}

/// Waits until all replicas follow and the client is served. Returns the primary.
async fn settle(story: &Story) -> Result<usize> {
    let primary = story.cluster.wait_all_following(replicas(story), HEALS).await?.value;
    story.wait_for_writes().await?;
    story.cluster.wait_for_successor(HEALS).await?;
    Ok(primary)
}

async fn switch_to(story: &Story, target: usize) -> Result<()> {
    let primary = settle(story).await?;
    if primary != target {
        story.hand_over(primary, target).await?;
    }
    let leads = async || story.cluster.followed_by(replicas(story)).await.filter(|leader| *leader == target);
    story.cluster.wait_until(HEALS, "the target of the switchover leads", leads).await.map(drop)
}

async fn fail_over(story: &Story) -> Result<()> {
    let fault = strike(story.cluster.mysqld(settle(story).await?)?, Signal::KILL)?;
    story.taken_over(fault, HEALS).await.map(drop)
}

/// Waits until this `xenoncli` reports a healthy cluster through each of the agents.
async fn wait_healthy(story: &Story, bins: &Executables) -> Result<()> {
    for node in story.cluster.nodes() {
        let is_healthy = async || {
            let mut command = Command::new(&bins.xenoncli);
            let output = command.arg("-c").arg(node.config()).arg("status").timeout(HEALS).output().ok()?;
            String::from_utf8_lossy(&output.stdout).contains("HEALTHY").then_some(())
        };
        let what = format!("{} reports HEALTHY on {}", bins.xenoncli.display(), node.name);
        story.cluster.wait_until(HEALS, &what, is_healthy).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn replaces_agents_of_the_previous_release_one_by_one() -> Result<()> {
    replace_one_by_one(options(3)?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_replaces_mariadb_agents_of_the_previous_release_one_by_one() -> Result<()> {
    replace_one_by_one(options_of(Flavor::MariaDb, 3)?).await
}

/// V9: only a cluster of five voters has the start of a term in its config.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_replaces_five_agents_of_the_previous_release_one_by_one() -> Result<()> {
    replace_one_by_one(options(5)?).await
}

async fn replace_one_by_one(options: Options) -> Result<()> {
    let old = previous_release()?;
    let new = Executables::find()?;
    let (story, last) = Story::begin_with(Options { bins: old.clone(), ..options }, COMES_UP).await?;
    let nodes = story.cluster.nodes().len();
    let (first, second) = ((last + 1) % nodes, (last + 2) % nodes);
    let replace = async |node: usize| {
        settle(&story).await?;
        story.cluster.stop_agent(node, HEALS)?;
        story.cluster.start_agent_of(&new.xenon, node)?;
        wait_healthy(&story, &new).await?;
        wait_healthy(&story, &old).await
    };

    // Switchovers from an old agent to a new one and back. In both failovers, agents of each version are left.
    replace(first).await?;
    switch_to(&story, first).await?;
    switch_to(&story, second).await?;
    fail_over(&story).await?;

    replace(second).await?;
    switch_to(&story, second).await?;
    fail_over(&story).await?;

    for offset in 3..nodes {
        replace((last + offset) % nodes).await?;
    }
    // The last old agent leads when it is stopped.
    switch_to(&story, last).await?;
    replace(last).await?;
    story.end(nodes - 1, Vec::new()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_opens_the_state_of_the_first_release() -> Result<()> {
    open_state_of("first").await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_opens_the_state_of_the_second_release() -> Result<()> {
    open_state_of("second").await
}

/// These agents cannot work beside current ones, so all are replaced at once.
async fn open_state_of(release: &str) -> Result<()> {
    let new = Executables::find()?;
    let cluster = LocalCluster::create(Options { bins: earlier_release(release)?, ..options(3)? })?;
    cluster.start_agents()?;
    cluster.wait_for_agents(COMES_UP).await?;
    cluster.form().await?;
    cluster.wait_all_following(2, COMES_UP).await?;
    (0..3).try_for_each(|node| cluster.kill_agent(node))?;
    (0..3).try_for_each(|node| cluster.start_agent_of(&new.xenon, node))?;
    cluster.wait_all_following(2, HEALS).await?;
    let story = Story::of(cluster).await?;
    fail_over(&story).await?;
    settle(&story).await?;
    story.end(2, Vec::new()).await.map(drop)
}
