//! Agents of earlier releases are replaced one by one while clients write, and the mixed cluster changes its primary.

use anyhow::{Result, ensure};
use assert_cmd::Command;
use xenon_testkit::{Executables, Node, Options, Signal};
use xenon_tests::{COMES_UP, HEALS, Story, earlier_release, options, strike};

/// Unlike `Story::begin_with`, does not wait for the server setup that only later agents perform.
async fn begin_on_first_release(options: Options) -> Result<(Story, usize)> {
    let cluster = xenon_testkit::LocalCluster::create(options)?;
    cluster.start_agents()?;
    cluster.wait_for_agents(COMES_UP).await?;
    cluster.form().await?;
    let leader = cluster.wait_all_following(cluster.nodes().len() - 1, COMES_UP).await?.value;
    Ok((Story::of(cluster).await?, leader))
}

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
    replace_one_by_one(earlier_release("previous")?, 3).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_replaces_agents_of_the_second_release_one_by_one() -> Result<()> {
    replace_one_by_one(earlier_release("second")?, 3).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_replaces_agents_of_the_third_release_one_by_one() -> Result<()> {
    replace_one_by_one(earlier_release("third")?, 3).await
}

/// V9: older agents drop the start of a term from the config.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_replaces_five_agents_of_the_previous_release_one_by_one() -> Result<()> {
    replace_one_by_one(earlier_release("previous")?, 5).await
}

async fn replace_one_by_one(old: Executables, nodes: usize) -> Result<()> {
    let new = Executables::find()?;
    let (story, last) = Story::begin_with(Options { bins: old.clone(), ..options(nodes)? }, COMES_UP).await?;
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
async fn nightly_rolling_operations_refuse_agents_of_the_first_release() -> Result<()> {
    let old = earlier_release("first")?;
    let (story, primary) = begin_on_first_release(Options { bins: old, ..options(2)? }).await?;
    let node = story.cluster.node(primary)?;
    for words in [
        ["restart", &node.endpoint, "--dry-run"],
        ["restart", &node.endpoint, "--yes"],
        ["set", "max_connections=400", "--yes"],
    ] {
        let mut command = Command::new(Executables::find()?.xenoncli);
        let output =
            command.arg("-c").arg(node.config()).arg("rolling").args(words).timeout(HEALS).output()?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(!output.status.success() && error.contains("too old for rolling operations"), "{output:?}");
    }
    ensure!(story.cluster.wait_for_leader(HEALS).await?.value == primary, "the primary has changed");
    story.end(1, Vec::new()).await.map(drop)
}

/// Gives a node its name. Agents of the first release do not start with one, and leave out what others say of theirs.
fn name(node: &Node) -> Result<()> {
    let path = node.config();
    let mut config: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(&path)?)?;
    config["server"]["name"] = node.name.clone().into();
    Ok(std::fs::write(path, config.to_string())?)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_replaces_agents_of_the_first_release_one_by_one() -> Result<()> {
    let released = earlier_release("first")?;
    let mut options = options(3)?;
    let current = std::mem::replace(&mut options.bins, released).xenon;
    let (story, leader) = begin_on_first_release(options).await?;
    let exchange = async |node: usize| {
        story.cluster.kill_agent(node)?;
        name(&story.cluster.node(node)?)?;
        story.cluster.start_agent_of(&current, node)?;
        story.cluster.wait_all_following(2, HEALS).await?;
        story.wait_for_writes().await
    };
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    exchange(first).await?;

    // One of each kind is left to elect the next primary, and the old one comes back below it.
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.wait_for_recovery(fault, HEALS).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    exchange(second).await?;
    exchange(leader).await?;

    // All are of this source now, and read what the others have left.
    let last = story.cluster.wait_for_leader(HEALS).await?.value;
    let names = ["node1", "node2", "node3"].map(|name| Some(name.to_owned()));
    let are_known = async || {
        let members = story.cluster.status(last).await.ok()?.members.into_iter();
        members.map(|member| member.name).eq(names.iter().cloned()).then_some(())
    };
    story.cluster.wait_until(HEALS, "the names of all nodes", are_known).await?;
    let fault = strike(story.cluster.mysqld(last)?, Signal::KILL)?;
    story.wait_for_recovery(fault, HEALS).await?;
    story.end_with_returned(last).await?;
    Ok(())
}
