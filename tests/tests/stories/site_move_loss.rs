//! C10: a site switchover survives the loss of the primary's host at each of its steps.

use anyhow::{Result, ensure};
use xenon_api::NodeStatus;
use xenon_election::Standing;
use xenon_testkit::{Flavor, SITES};
use xenon_tests::sites::{RECOVERS, TwoSites, nodes_of, with_sites};
use xenon_tests::{HEALS, create_on_hosts, options_of, spawn_xenoncli};

#[test]
fn nightly_mysql_loses_the_primary_during_a_move() -> Result<()> {
    lose_the_primary_at_each_step(Flavor::MySql)
}

#[test]
fn nightly_mariadb_loses_the_primary_during_a_move() -> Result<()> {
    lose_the_primary_at_each_step(Flavor::MariaDb)
}

fn lose_the_primary_at_each_step(flavor: Flavor) -> Result<()> {
    create_on_hosts(with_sites(options_of(flavor, 0)?), async |cluster| {
        let sites = TwoSites::begin(cluster).await?;
        for (target, votes) in [(1, 1), (0, 2), (1, 3)] {
            lose_the_primary(&sites, target, votes).await?;
        }
        sites.end().await
    })
}

/// Returns the sites of the voters.
fn voters(status: &NodeStatus) -> Vec<&str> {
    let voters = status.members.iter().filter(|member| member.standing == Standing::Voter);
    voters.filter_map(|member| member.site.as_deref()).collect()
}

/// Begins a move, and loses the primary's host when the target site has this many votes. The host stays down until the
/// move has ended.
async fn lose_the_primary(sites: &TwoSites, target: usize, votes: usize) -> Result<()> {
    let cluster = &sites.cluster;
    let site = SITES[target];
    let words = ["switchover", "--site", site, "--yes", "--wait", "45"];
    let command = spawn_xenoncli(cluster, nodes_of(target).start, &words)?;
    let has_reached_step = |status: &NodeStatus| {
        let voters = voters(status);
        // Two voters end the wait too, so that the check below reports them.
        voters.len() < 3 || voters.iter().filter(|it| **it == site).count() >= votes
    };
    let leader = async || {
        let statuses = cluster.statuses().await.into_iter().enumerate();
        let mut answering = statuses.filter_map(|(node, status)| Some((node, status?)));
        answering.find(|(_, status)| status.leads() && has_reached_step(status))
    };
    let (lost, status) = cluster.wait_until(HEALS, "the votes move", leader).await?.value;
    ensure!(voters(&status).len() >= 3, "the move passes through the voters {:?}", voters(&status));
    cluster.kill_node(lost)?;
    println!("node{} is lost with the voters {:?}", lost + 1, voters(&status));
    drop(command);

    let has_ended = |status: &NodeStatus| {
        let is_at_rest = status.sites.as_ref().is_some_and(|it| it.active == site && it.from.is_none());
        is_at_rest && status.leads() && status.takes_writes()
    };
    let ended = async || cluster.statuses().await.iter().flatten().any(has_ended).then_some(());
    cluster.wait_until(RECOVERS, "the move ends without the lost host", ended).await?;
    sites.workload.wait_for_progress(cluster, HEALS).await?;
    cluster.start_agent(lost)?;
    sites.wait_for_active(target).await.map(drop)
}
