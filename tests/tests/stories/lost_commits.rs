//! The commits that only a lost site has stay in the operator's sight, before and after it rejoins.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xenon_api::KeptDirectory;
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::sites::{RECOVERS, ROUND_TRIP, link, nodes_of, with_sites};
use xenon_tests::{
    COMES_UP, HEALS, STATEMENT_TIMEOUT, create_on_hosts, options_of, wait_for_success, xenoncli,
};

const EAST: usize = 0;
const WEST: usize = 1;

#[test]
fn nightly_mysql_counts_the_commits_behind_a_cut_link() -> Result<()> {
    create_on_hosts(with_sites(options_of(Flavor::MySql, 0)?), commits_behind_a_cut_link)
}

#[test]
fn nightly_mariadb_counts_the_commits_behind_a_cut_link() -> Result<()> {
    create_on_hosts(with_sites(options_of(Flavor::MariaDb, 0)?), commits_behind_a_cut_link)
}

/// Waits until a command's output has all of these phrases, wherever its lines are wrapped.
pub(crate) async fn wait_for_phrases(
    cluster: &LocalCluster,
    node: usize,
    command: &[&str],
    phrases: &[&str],
) -> Result<()> {
    let has_phrases = async || {
        let said = xenoncli(cluster, node, command)?;
        let unwrapped = said.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(phrases.iter().all(|phrase| unwrapped.contains(phrase)), "{said}");
        Ok(said)
    };
    println!(
        "{}",
        wait_for_success(cluster, HEALS, &format!("{command:?} says {phrases:?}"), has_phrases).await?
    );
    Ok(())
}

pub(crate) async fn wait_for_kept(cluster: &LocalCluster, node: usize) -> Result<KeptDirectory> {
    let kept = async || cluster.status(node).await.ok()?.kept.pop();
    Ok(cluster.wait_until(RECOVERS, "the status names the quarantine", kept).await?.value)
}

async fn commits_behind_a_cut_link(cluster: LocalCluster) -> Result<()> {
    const LOSS: &str = "37 commits that the cluster lacks, ";
    let link = link(&cluster, ROUND_TRIP)?;
    cluster.serve(2 * COMES_UP).await?;
    let old = cluster.wait_for_standby_site(RECOVERS).await?.value;
    let mut client = cluster.admin(old).await?;
    client.run("CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY)", STATEMENT_TIMEOUT).await?;
    for node in nodes_of(WEST) {
        let query = "SELECT COUNT(*) FROM shop.t";
        let has_table = async || cluster.admin(node).await?.row::<u64>(query, STATEMENT_TIMEOUT).await;
        wait_for_success(&cluster, HEALS, "the standby has the table", has_table).await?;
    }

    // The test's xenoncli reaches both sites, so the agents stop too. Their servers keep committing.
    link.cut();
    nodes_of(EAST).try_for_each(|node| cluster.kill_agent(node))?;
    let operator = nodes_of(WEST).start;
    // The promotion is refused while a standby member still hears the old leader.
    let dry_run = ["site", "promote", "west", "--dry-run"];
    wait_for_phrases(&cluster, operator, &dry_run, &["Nothing was changed"]).await?;
    xenoncli(&cluster, operator, &["site", "promote", "west", "--confirm", "west"])?;
    for id in 0..37 {
        client.run(&format!("INSERT INTO shop.t VALUES ({id})"), STATEMENT_TIMEOUT).await?;
    }
    wait_for_phrases(&cluster, operator, &["failover", "show"], &["xenoncli site rejoin east"]).await?;
    link.mend()?;
    nodes_of(EAST).try_for_each(|node| cluster.start_agent(node))?;

    let before = [LOSS, "in shop.t", "xenoncli site rejoin east"];
    wait_for_phrases(&cluster, operator, &["status"], &before).await?;
    wait_for_phrases(
        &cluster,
        old,
        &["status"],
        &["no longer a member; to add it again: xenoncli site rejoin"],
    )
    .await?;
    wait_for_phrases(&cluster, operator, &["failover", "show"], &[LOSS]).await?;
    wait_for_phrases(
        &cluster,
        operator,
        &["site", "rejoin", "east", "--dry-run"],
        &[LOSS, "Nothing was changed"],
    )
    .await?;
    let plan: Value = serde_json::from_str(&xenoncli(
        &cluster,
        operator,
        &["site", "rejoin", "east", "--dry-run", "-o", "json"],
    )?)?;
    ensure!(plan["commits"]["count"] == 37 && plan["commits"]["more"] == false, "{plan}");
    ensure!(cluster.status(operator).await?.members.len() == 3, "the dry run has added members");
    let said = xenoncli(&cluster, operator, &["site", "rejoin", "east"])?;
    ensure!(said.contains(LOSS), "{said}");

    for node in nodes_of(EAST) {
        wait_for_kept(&cluster, node).await?;
    }
    cluster.kill_agent(old)?;
    cluster.start_agent(old)?;
    let kept = wait_for_kept(&cluster, old).await?;
    ensure!(kept.commits.context("the old data was kept whole")?.count == 37);
    wait_for_phrases(&cluster, operator, &["status"], &["HEALTHY", LOSS, &kept.path.to_string_lossy()])
        .await?;
    std::fs::remove_dir_all(&kept.path)?;
    let is_dismissed = async || cluster.status(old).await.ok().filter(|status| status.kept.is_empty());
    cluster.wait_until(HEALS, "the note ends", is_dismissed).await?;
    cluster.end()
}
