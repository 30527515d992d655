//! Restores of an outdated backup, and restores while another node is down.

use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::time::Instant;
use xenon_api::{JobKind, JobState};
use xenon_election::Rejoin;
use xenon_tests::{HEALS, REBUILT, Story};

async fn run_cli(story: &Story, node: usize, words: &[&str]) -> Result<()> {
    let output = story.xenoncli(node, words).await?;
    ensure!(output.status.success(), "{words:?}\n{}", story.cluster.diagnostics().await);
    Ok(())
}

/// A backup of that node, in a directory of its own.
async fn backup(story: &Story, node: usize, dir: &Path) -> Result<String> {
    let backup = std::fs::canonicalize(dir)?.join("backup");
    run_cli(story, node, &["mysql", "backup", &format!("--to={}", backup.display())]).await?;
    Ok(format!("--from={}", backup.display()))
}

/// The others have purged what it lacks. It is told, and with the policy `auto` built from another node.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_outdated_backup_leads_to_rebuild() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    story.rejoin(Rejoin::Ask).await?;
    let node = (leader + 1) % 3;
    let dir = tempfile::tempdir()?;
    let from = backup(&story, node, dir.path()).await?;
    story.wait_for_writes().await?;
    story.purge_binlogs(&[0, 1, 2]).await?;

    let at = Instant::now();
    let output = story.xenoncli(node, &["restore", &from, "--force"]).await?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.code() == Some(1) && said.contains("purged"), "it cannot follow: {said}");
    let event = story.event(node, "the policy is `ask`", at, HEALS).await?;
    println!("{}", event.text);
    ensure!(event.text.contains("purged"), "{}", event.text);
    let job = story.cluster.status(node).await?.job.context("the restore")?;
    ensure!(job.kind == JobKind::Restore && !job.is_active(), "{job:?}");

    story.rejoin(Rejoin::Auto).await?;
    let rebuild = |job: &xenon_api::JobStatus| job.kind == JobKind::Rebuild && !job.is_active();
    let job = story.job(node, "it is built from another node", REBUILT, rebuild).await?;
    ensure!(job.state == JobState::Done && job.by == "policy", "{job:?}");
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// What the guide tells to do when it must be now.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_needs_disabled_node_while_another_is_down() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let (node, away) = ((leader + 1) % 3, (leader + 2) % 3);
    let dir = tempfile::tempdir()?;
    let from = backup(&story, node, dir.path()).await?;
    story.wait_for_writes().await?;
    story.cluster.kill_node(away)?;
    let restore = ["restore", &from, "--force"];
    let refused = story.xenoncli(node, &restore).await?;
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    ensure!(refused.status.code() == Some(1) && said.contains("are healthy"), "{said}");

    run_cli(&story, node, &["raft", "disable"]).await?;
    run_cli(&story, node, &restore).await?;
    run_cli(&story, node, &["raft", "enable"]).await?;
    story.cluster.wait_all_following(1, HEALS).await?;
    story.wait_for_writes().await?;
    story.cluster.start_agent(away)?;
    story.end(2, Vec::new()).await?;
    Ok(())
}
