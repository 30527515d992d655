//! W4 on MariaDB: a node is rebuilt from another's data and backed up by the server's own tool, and goes on from there.

use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::time::Instant;
use xenon_backup::Manifest;
use xenon_testkit::{Executables, Fault, Flavor, Options, Signal};
use xenon_tests::{COMES_UP, HEALS, OUTAGE_TIMEOUT, REBUILT, STATEMENT_TIMEOUT, Story, strike};

async fn begin(nodes: usize) -> Result<(Story, usize)> {
    let base = xenon_testkit::require_server(Flavor::MariaDb)?;
    Story::begin_with(Options::new(nodes, base, Executables::find()?), COMES_UP).await
}

async fn said(story: &Story, node: usize, words: &[&str]) -> Result<String> {
    let output = story.xenoncli(node, words).await?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(output.status.success(), "{words:?}: {said}{}", String::from_utf8_lossy(&output.stderr));
    Ok(said)
}

/// A replica loses its data, and a former primary is rebuilt by hand; then each of them leads.
#[tokio::test(flavor = "multi_thread")]
async fn rebuilt_nodes_follow_and_lead() -> Result<()> {
    let (story, leader) = begin(3).await?;
    let (node, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let began = Instant::now();
    story.strike(Fault::DataDeleted(node)).await?;
    let job = story.rebuilt(node, REBUILT).await?;
    println!("rebuilt in {:.1} s: {:#?}", began.elapsed().as_secs_f64(), job.lines);
    ensure!(job.by == "policy" && job.lines.iter().any(|line| line.contains("mariabackup")), "{job:?}");
    story.wait_for_writes().await?;

    let begun = story.hand_over(leader, node).await?;
    story.taken_over(begun, OUTAGE_TIMEOUT).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    story.wait_for_writes().await?;
    let dry = said(&story, leader, &["mysql", "rebuildme", "--dry-run"]).await?;
    ensure!(dry.contains("by a stream of mariabackup"), "{dry}");
    said(&story, leader, &["mysql", "rebuildme"]).await?;
    story.cluster.wait_all_following(2, REBUILT).await?;
    story.wait_for_writes().await?;
    // Replicas go on with it from any place.
    let killed = strike(story.cluster.mysqld(node)?, Signal::KILL)?;
    story.wait_for_recovery(killed, OUTAGE_TIMEOUT).await?;
    let now = story.cluster.wait_all_following(2, REBUILT).await?.value;
    if now == third {
        let begun = story.hand_over(third, leader).await?;
        story.taken_over(begun, OUTAGE_TIMEOUT).await?;
    }
    story.wait_for_writes().await?;
    story.cluster.wait_all_following(2, REBUILT).await?;
    story.end(2, Vec::new()).await.map(drop)
}

/// A fresh node is restored from a backup, and joins.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_fresh_node_is_restored_and_joins() -> Result<()> {
    let (story, leader) = begin(3).await?;
    let node = (leader + 1) % 3;
    let mut sql = story.cluster.admin(leader).await?;
    sql.run("CREATE TABLE app.old (id INT) ENGINE = MyISAM", STATEMENT_TIMEOUT).await?;
    sql.run("INSERT INTO app.old VALUES (7)", STATEMENT_TIMEOUT).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    let dir = tempfile::tempdir()?;
    let to = std::fs::canonicalize(dir.path())?.join("backup");
    let option = |name: &str, to: &Path| format!("--{name}={}", to.display());
    let begun = Instant::now();
    let text = said(&story, node, &["mysql", "backup", &option("to", &to)]).await?;
    println!("{:.1} s: {text}", begun.elapsed().as_secs_f64());
    let manifest: Manifest = serde_json::from_slice(&std::fs::read(to.join("manifest.json"))?)?;
    ensure!(manifest.server == Flavor::MariaDb && manifest.method == "mariabackup", "{manifest:?}");
    story.wait_for_writes().await?;

    let fourth = story.cluster.add_node()?;
    story.cluster.start_agent(fourth)?;
    let answers = async || story.cluster.status(fourth).await.ok()?.mysql.alive.then_some(());
    story.cluster.wait_until(HEALS, "the fourth server answers", answers).await?;
    said(&story, fourth, &["restore", &option("from", &to)]).await?;
    let endpoint = story.cluster.node(fourth)?.endpoint;
    said(&story, leader, &["cluster", "add", &endpoint]).await?;
    story.cluster.wait_all_following(3, REBUILT).await?;
    let mut sql = story.cluster.admin(fourth).await?;
    let old: u32 =
        sql.row("SELECT id FROM app.old", STATEMENT_TIMEOUT).await.context("the table of another engine")?;
    ensure!(old == 7, "{old}");
    story.end(3, Vec::new()).await.map(drop)
}
