//! A member that was down while the others were restored into a new cluster.

use crate::lost_commits::{wait_for_kept, wait_for_phrases};
use anyhow::{Result, ensure};
use xenon_api::{Reply, Request};
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::{COMES_UP, HEALS, REBUILT, STATEMENT_TIMEOUT, options_of, wait_for_success, xenoncli};

const ABSENT: usize = 2;

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_member_that_the_new_cluster_lists_comes_back() -> Result<()> {
    comes_back(Flavor::MySql, true).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_member_that_the_new_cluster_omits_comes_back() -> Result<()> {
    comes_back(Flavor::MariaDb, false).await
}

async fn comes_back(flavor: Flavor, is_listed: bool) -> Result<()> {
    let cluster = LocalCluster::create(options_of(flavor, 3)?)?;
    cluster.serve(COMES_UP).await?;
    let ids: Vec<String> = cluster.nodes().iter().map(|node| node.id().to_string()).collect();
    let write = async |node: usize, sql: &str| {
        succeed(&cluster, node, &["switchover", &ids[node]]).await?;
        cluster.admin(node).await?.run(sql, STATEMENT_TIMEOUT).await
    };
    write(0, "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY); INSERT INTO shop.t VALUES (1)")
        .await?;
    wait_for_sum(&cluster, 1, 1).await?;
    let dir = tempfile::tempdir()?;
    let backup = dir.path().canonicalize()?.join("backup").display().to_string();
    xenoncli(&cluster, 1, &["mysql", "backup", "--to", &backup])?;
    // The old cluster reaches later terms than the new one will.
    for (node, id) in [(1, 10), (0, 20), (ABSENT, 30)] {
        write(node, &format!("INSERT INTO shop.t VALUES ({id})")).await?;
    }

    (0..3).try_for_each(|node| cluster.kill_agent(node))?;
    cluster.kill_node(ABSENT)?;
    for node in [0, 1] {
        std::fs::remove_file(cluster.node(node)?.meta().join("xenon.record"))?;
        cluster.start_agent(node)?;
        succeed(&cluster, node, &["restore", "--from", &backup, "--force"]).await?;
    }
    succeed(&cluster, 0, &["cluster", "add", &ids[1]]).await?;
    let add = ["cluster", "add", &ids[ABSENT]];
    if is_listed {
        succeed(&cluster, 0, &add).await?;
    }
    write(0, "INSERT INTO shop.t VALUES (100)").await?;

    cluster.start_agent(ABSENT)?;
    let operator = if is_listed { 0 } else { ABSENT };
    for node in [operator, ABSENT] {
        wait_for_phrases(&cluster, node, &["status"], &["kept aside: xenoncli cluster add"]).await?;
    }
    let force = Request::ForceMajority { lost: Vec::new(), dry_run: true };
    let forced = cluster.caller().call(&cluster.node(ABSENT)?.endpoint, force, HEALS).await?;
    ensure!(
        matches!(&forced, Reply::Refused(refusal) if refusal.what.contains("are not lost")),
        "{forced:?}"
    );

    xenoncli(&cluster, operator, &add)?;
    wait_for_sum(&cluster, ABSENT, 101).await?;
    cluster.wait_all_following(2, REBUILT).await?;
    let kept = wait_for_kept(&cluster, ABSENT).await?;
    ensure!(kept.path.join("shop/t.ibd").exists(), "{kept:?}");
    write(ABSENT, "INSERT INTO shop.t VALUES (200)").await?;
    wait_for_sum(&cluster, 0, 301).await?;
    cluster.end()
}

async fn succeed(cluster: &LocalCluster, node: usize, command: &[&str]) -> Result<String> {
    wait_for_success(cluster, HEALS, &command.join(" "), async || xenoncli(cluster, node, command)).await
}

async fn wait_for_sum(cluster: &LocalCluster, node: usize, sum: u64) -> Result<()> {
    let has_sum = async || {
        let found: u64 = cluster
            .admin(node)
            .await?
            .row("SELECT IFNULL(SUM(id), 0) FROM shop.t", STATEMENT_TIMEOUT)
            .await?;
        ensure!(found == sum, "the sum is {found}");
        Ok(())
    };
    wait_for_success(cluster, REBUILT, "the node has the cluster's rows", has_sum).await
}
