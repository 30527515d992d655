//! Agents of the first release make way for those of this source one after the other: a cluster has both for a while, and clients
//! are served throughout.

use anyhow::Result;
use std::path::PathBuf;
use std::time::Duration;
use xenon_testkit::{Bins, Node, Signal};
use xenon_tests::{HEALS, Story, options, strike};

/// How long a cluster of the first release may take to come up.
const COMES_UP: Duration = Duration::from_secs(60);

/// Gives a node its name. Agents of the first release do not start with one, and leave out what others say of theirs.
fn name(node: &Node) -> Result<()> {
    let path = node.config();
    let mut config: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(&path)?)?;
    config["server"]["name"] = node.name.clone().into();
    Ok(std::fs::write(path, config.to_string())?)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_agents_are_exchanged_one_after_the_other() -> Result<()> {
    let Some(folder) = std::env::var_os("XENON_RELEASED_BIN_DIR").filter(|dir| !dir.is_empty()) else {
        println!("SKIPPED: no programs of the first release (scripts/released, XENON_RELEASED_BIN_DIR)");
        return Ok(());
    };
    let folder = PathBuf::from(folder);
    let mut options = options(3)?;
    let released = Bins { xenon: folder.join("xenon"), xenoncli: folder.join("xenoncli") };
    let current = std::mem::replace(&mut options.bins, released).xenon;
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    let exchange = async |node: usize| {
        story.cluster.kill_agent(node)?;
        name(&story.cluster.node(node)?)?;
        story.cluster.start_agent_of(&current, node)?;
        story.cluster.wait_all_following(2, HEALS).await?;
        story.some_more().await
    };
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    exchange(first).await?;

    // One of each kind is left to elect the next primary, and the old one comes back below it.
    let fault = strike(story.cluster.mysqld(leader)?, Signal::KILL)?;
    story.served_again(fault, HEALS).await?;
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
    story.served_again(fault, HEALS).await?;
    story.end_with_returned(last).await?;
    Ok(())
}
