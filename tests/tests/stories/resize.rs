//! `xenoncli cluster resize` under writes, run as the Helm chart's Job runs it: with the cluster secret and no agent.

use anyhow::{Result, ensure};
use serde_json::json;
use std::process::Output;
use xenon_election::Standing;
use xenon_testkit::Flavor;
use xenon_tests::{COMES_UP, HEALS, Story, make_private, options_of};

fn endpoints(story: &Story, nodes: &[usize]) -> Result<String> {
    let endpoints = nodes.iter().map(|node| Ok(story.cluster.node(*node)?.endpoint));
    Ok(endpoints.collect::<Result<Vec<_>>>()?.join(","))
}

async fn try_resize(story: &Story, nodes: &[usize], flags: &[&str]) -> Result<Output> {
    let config = story.cluster.dir().join("job.json");
    std::fs::write(&config, json!({"server": {"secret": story.cluster.accounts().secret}}).to_string())?;
    make_private(&config)?;
    let mut command = assert_cmd::Command::new(&story.cluster.bins().xenoncli);
    command.current_dir(story.cluster.dir()).arg("-c").arg(config).timeout(HEALS * 2);
    command.args(["cluster", "resize", &endpoints(story, nodes)?, "--yes"]).args(flags);
    Ok(tokio::task::spawn_blocking(move || command.output()).await??)
}

async fn resize(story: &Story, nodes: &[usize], flags: &[&str]) -> Result<()> {
    let output = try_resize(story, nodes, flags).await?;
    ensure!(output.status.success(), "{nodes:?}: {output:?}\n{}", story.cluster.diagnostics().await);
    Ok(())
}

async fn wait_for_members(story: &Story, node: usize, members: usize, voters: usize) -> Result<()> {
    let what = format!("the cluster has {members} members and {voters} voters");
    let wait = story.wait_for_status(node, &what, |status| {
        let voting = status.members.iter().filter(|member| member.standing == Standing::Voter);
        status.members.len() == members && voting.count() == voters
    });
    wait.await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn removes_the_primary_and_takes_removed_nodes_back() -> Result<()> {
    let (story, primary) = Story::begin_on_any_family(3).await?;
    let (kept, other) = ((primary + 1) % 3, (primary + 2) % 3);
    std::fs::write(story.cluster.dir().join("deployed"), endpoints(&story, &[0, 1, 2])?)?;

    story.cluster.stop_agent(other, HEALS)?;
    let is_refused = async || {
        let output = try_resize(&story, &[kept, other], &["--wait=1", "--deployed=deployed"]).await.ok()?;
        let reason = format!("the remaining member {} does not answer", endpoints(&story, &[other]).ok()?);
        (output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains(&reason))
            .then_some(())
    };
    story.cluster.wait_until(HEALS, "the resize is refused", is_refused).await?;
    wait_for_members(&story, kept, 3, 3).await?;

    // The node that is down does not learn of its removal, and the old primary does.
    resize(&story, &[kept], &["--remove-only"]).await?;
    wait_for_members(&story, kept, 1, 1).await?;
    story.cluster.stop_agent(primary, HEALS)?;
    story.wait_for_writes().await?;
    resize(&story, &[0, 1, 2], &["--remove-only"]).await?;
    wait_for_members(&story, kept, 1, 1).await?;

    // The chart adds members before their pods exist.
    resize(&story, &[0, 1, 2], &[]).await?;
    wait_for_members(&story, kept, 3, 1).await?;
    story.wait_for_writes().await?;
    story.cluster.start_agent(primary)?;
    story.cluster.start_agent(other)?;
    resize(&story, &[0, 1, 2], &[]).await?;
    wait_for_members(&story, kept, 3, 3).await?;
    story.wait_for_writes().await?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_keeps_only_the_mariadb_members_without_a_vote() -> Result<()> {
    let (story, primary) = Story::begin_with(options_of(Flavor::MariaDb, 5)?, COMES_UP).await?;
    wait_for_members(&story, primary, 5, 3).await?;
    let (members, nodes) = (story.cluster.status(primary).await?.members, story.cluster.nodes());
    let votes =
        |node: &usize| members.iter().any(|it| it.id == nodes[*node].id() && it.standing == Standing::Voter);
    let learners: Vec<usize> = (0..5).filter(|node| !votes(node)).collect();
    resize(&story, &learners, &[]).await?;
    wait_for_members(&story, learners[0], 2, 2).await?;
    story.wait_for_writes().await?;
    resize(&story, &[0, 1, 2, 3, 4], &[]).await?;
    wait_for_members(&story, learners[0], 5, 3).await?;
    story.end(4, Vec::new()).await?;
    Ok(())
}
