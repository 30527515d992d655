//! C6: an operator recovers from the permanent loss of a majority of nodes.

use anyhow::{Context, Result, ensure};
use std::time::Duration;
use xenon_api::ReportOutcome;
use xenon_election::Standing;
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster};
use xenon_tests::{COMES_UP, HEALS, Story, options_of, options_of_any_family, wait_for_report, xenoncli};

/// The host is gone with all that was on it.
async fn lose(story: &Story, node: usize) -> Result<()> {
    story.strike(Fault::Kill(node, FaultTarget::Both)).await?;
    let dir = story.cluster.node(node)?.dir;
    std::fs::remove_dir_all(&dir).with_context(|| dir.display().to_string())
}

/// While the others may still be heard it is refused.
async fn force_majority(cluster: &LocalCluster, left: usize) -> Result<String> {
    let name = cluster.node(left)?.endpoint;
    let is_alone = async || {
        let status = cluster.status(left).await.ok()?;
        (status.leader.is_none() && status.mysql.alive).then_some(())
    };
    cluster.wait_until(HEALS, "the server answers, and no leader is heard", is_alone).await?;
    let said = xenoncli(cluster, left, &["repair", "--confirm", &name])?;
    println!("{said}");
    Ok(said)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_of_three_serves_and_two_new_nodes_join() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let (first, left) = ((leader + 1) % 3, (leader + 2) % 3);
    lose(&story, first).await?;
    // From here on the last one acknowledges whatever a client is told OK for.
    story.wait_for_writes().await?;
    lose(&story, leader).await?;
    force_majority(&story.cluster, left).await?;
    story.wait_for_writes().await?;

    let report =
        wait_for_report(&story.cluster, left, |it| it.head.outcome == ReportOutcome::Promoted).await?;
    println!("{report:#?}");
    ensure!(report.head.outcome == ReportOutcome::Promoted && report.head.by.is_some(), "{report:?}");
    let old = story.cluster.node(leader)?.id();
    ensure!(report.head.old_primary.as_ref() == Some(&old), "{report:?}");
    ensure!(
        report.head.cause.contains("has given up") && report.head.cause.contains(old.as_str()),
        "{report:?}"
    );
    ensure!(report.evidence.iter().any(|line| line.starts_with("may be lost: ")), "{report:?}");

    let new = [story.cluster.add_node()?, story.cluster.add_node()?];
    let mut names = Vec::new();
    for node in new {
        story.cluster.start_agent(node)?;
        names.push(story.cluster.node(node)?.endpoint);
    }
    xenoncli(&story.cluster, left, &["cluster", "add", &names.join(",")])?;
    let all_vote = async || {
        let members = story.cluster.status(left).await.ok()?.members;
        let votes = members.iter().filter(|member| member.standing == Standing::Voter).count();
        (votes == 3 && members.len() == 3).then_some(())
    };
    story.cluster.wait_until(HEALS, "the new nodes vote", all_vote).await?;
    story.end(2, vec![leader, first]).await?;
    Ok(())
}

/// Its last commits wait for the replicas that are gone.
#[tokio::test(flavor = "multi_thread")]
async fn primary_continues_without_both_replicas() -> Result<()> {
    let (story, leader) = Story::begin(3).await?;
    let (one, two) = ((leader + 1) % 3, (leader + 2) % 3);
    lose(&story, one).await?;
    lose(&story, two).await?;
    force_majority(&story.cluster, leader).await?;
    story.end(0, vec![one, two]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_replica_of_a_lost_primary_takes_over() -> Result<()> {
    let (story, leader) = Story::begin(2).await?;
    lose(&story, leader).await?;
    force_majority(&story.cluster, 1 - leader).await?;
    story.end(0, vec![leader]).await?;
    Ok(())
}

/// Only the agents stop, so the removed servers receive the marker of each forced term (V1.7).
#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_survives_ten_repairs_and_the_return_of_the_removed_nodes() -> Result<()> {
    let (story, leader) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let cluster = &story.cluster;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let names = format!("{},{}", cluster.node(others[0])?.endpoint, cluster.node(others[1])?.endpoint);
    for round in 1..=10 {
        println!("repair {round}");
        for node in others {
            cluster.kill_agent(node)?;
        }
        force_majority(cluster, leader).await?;
        let term = cluster.status(leader).await?.view_id;
        for node in others {
            cluster.start_agent(node)?;
        }
        for node in others {
            story.wait_for_status(node, "it learns of the repair", |status| status.view_id >= term).await?;
        }
        xenoncli(cluster, leader, &["cluster", "add", &names])?;
        let all_vote = async || {
            let status = cluster.status(leader).await.ok()?;
            let votes = status.members.iter().filter(|member| member.standing == Standing::Voter).count();
            (votes == 3).then_some(status.view_id)
        };
        let last_term = cluster.wait_until(HEALS, "the nodes vote again", all_vote).await?.value;
        ensure!(last_term == term, "the removed nodes have deposed the primary");
        cluster.wait_all_following(2, HEALS).await?;
    }
    story.cluster.end()
}

/// The first `cluster add` named a node that will never run.
#[tokio::test(flavor = "multi_thread")]
async fn removes_mistyped_founding_member() -> Result<()> {
    let cluster = LocalCluster::create(options_of_any_family(2)?)?;
    let wrong = cluster.node(1)?.endpoint;
    cluster.start_agent(0)?;
    cluster.wait_until(COMES_UP, "the agent answers", async || cluster.status(0).await.ok()).await?;
    let said = xenoncli(&cluster, 0, &["cluster", "add", &wrong])?;
    ensure!(said.contains("xenoncli repair"), "{said}");
    let refused = xenoncli(&cluster, 0, &["cluster", "remove", &wrong]).expect_err("nobody leads");
    ensure!(format!("{refused:#}").contains("xenoncli repair"), "{refused:#}");
    let said = force_majority(&cluster, 0).await?;
    ensure!(said.contains(&format!("removed: {wrong}")), "{said}");
    let mut sql = cluster.admin(0).await?;
    sql.run("CREATE DATABASE d", Duration::from_secs(5)).await?;
    cluster.end()
}
