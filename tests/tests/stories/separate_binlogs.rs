//! W3, W4: binary logs outside the data directory may hold the only copy of a transaction after the data is lost.

use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use xenon_election::Rejoin;
use xenon_testkit::{LocalCluster, Signal};
use xenon_tests::{COMES_UP, HEALS, STATEMENT_TIMEOUT, Story, options};

async fn begin() -> Result<(Story, usize)> {
    let mut options = options(3)?;
    options.server_lines.push("log-bin=../logs/binlog".to_owned());
    let cluster = LocalCluster::create(options)?;
    for node in cluster.nodes() {
        std::fs::create_dir(node.dir.join("logs"))?;
    }
    let leader = cluster.serve(COMES_UP).await?;
    Ok((Story::of(cluster).await?, leader))
}

fn named(dir: &Path, word: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.to_string_lossy().contains(word)).collect()
}

/// Somebody writes on a node whose agent is down, so that nobody knows of it; then its server dies.
async fn crash_with_errant_table(story: &Story, node: usize, table: &str) -> Result<()> {
    story.cluster.kill_agent(node)?;
    let mut sql = story.cluster.admin(node).await?;
    sql.run(&format!("SET GLOBAL super_read_only = 0; CREATE TABLE app.{table} (id INT)"), STATEMENT_TIMEOUT)
        .await?;
    let mysqld = story.cluster.mysqld(node)?;
    mysqld.signal(Signal::KILL)?;
    ensure!(mysqld.wait_dead(HEALS), "it dies");
    Ok(())
}

async fn replace_data(story: &Story, node: usize, words: &[&str]) -> Result<()> {
    story.cluster.start_agent(node)?;
    story.cluster.wait_for_agents(HEALS).await?;
    let knows = async || story.cluster.status(node).await.ok()?.leader;
    story.cluster.wait_until(HEALS, "it hears the leader", knows).await?;
    ensure!(story.xenoncli(node, words).await?.status.success(), "{words:?}");
    Ok(())
}

/// The newest of so many directories in the quarantine has the making of this table, and nothing else.
fn expect_quarantined(story: &Story, node: usize, count: usize, reason: &str, table: &str) -> Result<()> {
    let here = story.cluster.node(node)?;
    let mut kept = named(&here.meta().join("quarantine"), "Z-");
    kept.sort();
    ensure!(kept.len() == count, "{table}: what nobody else has is kept: {kept:?}");
    let last = kept.last().context("a directory")?;
    let said = std::fs::read_to_string(last.join("summary.txt"))?;
    println!("{said}");
    ensure!(said.starts_with(&format!("1 transaction(s) dropped by a {reason}")), "{said}");
    let log = std::fs::read(named(last, "binlog.0").first().context("a log")?)?;
    ensure!(log.windows(table.len()).any(|bytes| bytes == table.as_bytes()), "it is that one");
    let hidden = named(&here.dir.join("logs"), ".xenon-");
    ensure!(hidden.is_empty(), "nothing is left hidden: {hidden:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_rebuild_quarantines_errant_transactions() -> Result<()> {
    let (story, leader) = begin().await?;
    story.rejoin(Rejoin::Ask).await?;
    let node = (leader + 1) % 3;
    let data = story.cluster.node(node)?.data();
    crash_with_errant_table(&story, node, "emptied").await?;
    std::fs::remove_dir_all(&data)?;
    std::fs::create_dir(&data)?;
    replace_data(&story, node, &["mysql", "rebuildme"]).await?;
    expect_quarantined(&story, node, 1, "rebuild", "emptied")?;

    crash_with_errant_table(&story, node, "removed").await?;
    std::fs::remove_dir_all(&data)?;
    replace_data(&story, node, &["mysql", "rebuildme"]).await?;
    expect_quarantined(&story, node, 2, "rebuild", "removed")?;
    story.end(2, Vec::new()).await?;
    Ok(())
}

/// Nothing stands in the way of a restore there, and the logs may be all that is left of what came after the backup.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_restore_quarantines_errant_transactions() -> Result<()> {
    let (story, leader) = begin().await?;
    story.rejoin(Rejoin::Ask).await?;
    let (node, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let dir = tempfile::tempdir()?;
    let backup = std::fs::canonicalize(dir.path())?.join("backup");
    let to = format!("--to={}", backup.display());
    ensure!(story.xenoncli(other, &["mysql", "backup", &to]).await?.status.success(), "a backup");
    crash_with_errant_table(&story, node, "later").await?;
    std::fs::remove_dir_all(story.cluster.node(node)?.data())?;
    let from = format!("--from={}", backup.display());
    replace_data(&story, node, &["restore", &from]).await?;
    expect_quarantined(&story, node, 1, "restore", "later")?;
    story.end(2, Vec::new()).await?;
    Ok(())
}
