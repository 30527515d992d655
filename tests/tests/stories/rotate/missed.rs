//! Hosts that were lost or removed during a rotation come back with `xenoncli rotate`.

use super::{
    COMPLETE, OTHER_SECRET, SECRET, configured_accounts, expect_logins, read_config, rotate, write_config,
};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xenon_testkit::{Flavor, LocalCluster, Options, Sql};
use xenon_tests::{
    HEALS, STATEMENT_TIMEOUT, Story, options_of, options_of_any_family, wait_for_success, xenoncli,
};

const THIRD_SECRET: &str = "9c2e7a4f0b6d41838e5a1c7f3d9b2046";
const EAST: [usize; 2] = [0, 1];
const WEST: [usize; 2] = [2, 3];
const REFUSED: (i32, &str) = (1, "nothing was changed");

async fn rotate_pair(story: &Story, [first, second]: [usize; 2], secret: &str) -> Result<()> {
    rotate(story, first, secret, 60, (0, "run the same command on")).await?;
    rotate(story, second, secret, 60, (0, COMPLETE)).await
}

/// Waits until the cluster is healthy, and a new row has reached every server. The test kit's passwords are outdated.
async fn expect_replication(story: &Story, operator: usize, id: u64) -> Result<()> {
    let cluster = &story.cluster;
    story.wait_for_output(operator, &["status"], "HEALTHY").await?;
    let [agent, _] = configured_accounts(cluster)?;
    let primary = xenoncli(cluster, operator, &["primary"])?;
    let mut inserted = 0;
    for node in cluster.nodes() {
        if primary.trim() == format!("{}:{}", node.address, node.mysql_port) {
            let mut sql = Sql::connect(&node, &agent).await?;
            sql.run(&format!("INSERT INTO app.t VALUES ({id})"), STATEMENT_TIMEOUT).await?;
            inserted += 1;
        }
    }
    ensure!(inserted == 1, "no node is the primary {primary}");
    for node in cluster.nodes() {
        let has_row = async || {
            let mut sql = Sql::connect(&node, &agent).await?;
            let rows: u64 = sql.row("SELECT COUNT(*) FROM app.t", STATEMENT_TIMEOUT).await?;
            ensure!(rows == id + 1, "{} has {rows} rows", node.name);
            Ok(())
        };
        wait_for_success(cluster, HEALS, "the row has replicated", has_row).await?;
    }
    Ok(())
}

/// Loses both replicas, forces the primary and rotates its secret. Returns that node and the lost ones.
async fn force_and_rotate(options: Options) -> Result<(Story, usize, [usize; 2])> {
    let (story, left) = Story::quiet_on(LocalCluster::create(options)?).await?;
    let cluster = &story.cluster;
    let lost = [(left + 1) % 3, (left + 2) % 3];
    story.insert_ids(left, 0..3).await?;
    for node in lost {
        story.wait_for_count(node, "app.t", 3).await?;
    }
    let holds_tokens = async || {
        let file = read_config(&cluster.node(left)?.meta().join("notices.json"))?;
        ensure!(file["held"].as_object().is_some_and(|held| held.len() == 2), "a token is missing");
        Ok(())
    };
    wait_for_success(cluster, HEALS, "the members have exchanged tokens", holds_tokens).await?;
    lost.into_iter().try_for_each(|node| cluster.kill_node(node))?;
    story.wait_for_status(left, "no leader is heard", |it| it.leader.is_none() && it.mysql.alive).await?;
    xenoncli(cluster, left, &["repair", "--confirm", &cluster.node(left)?.endpoint])?;
    rotate(&story, left, SECRET, 60, (0, COMPLETE)).await?;
    Ok((story, left, lost))
}

/// The test kit has the lost nodes' credentials.
async fn expect_removed(story: &Story, lost: [usize; 2]) -> Result<()> {
    for node in lost {
        story.wait_for_status(node, "it learns of its removal", |status| !status.lists_itself()).await?;
        let is_closed = async || {
            let mut sql = story.cluster.admin(node).await?;
            let read_only: u64 = sql.row("SELECT @@read_only + 0", STATEMENT_TIMEOUT).await?;
            ensure!(read_only == 1, "the server is writable");
            Ok(())
        };
        wait_for_success(&story.cluster, HEALS, "its server is read-only", is_closed).await?;
    }
    Ok(())
}

/// I19: the returning majority must not stay a second cluster.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_majority_learns_of_its_removal_after_a_rotation() -> Result<()> {
    let (story, left, lost) = force_and_rotate(options_of_any_family(3)?).await?;
    let cluster = &story.cluster;
    lost.into_iter().try_for_each(|node| cluster.start_agent(node))?;
    expect_removed(&story, lost).await?;
    ensure!(cluster.status(left).await.is_err(), "the old secret is accepted");
    story.wait_for_output(lost[0], &["status"], "xenoncli rotate --secret-file").await?;

    for node in lost {
        rotate(&story, node, SECRET, 60, (0, "xenoncli cluster add")).await?;
    }
    let endpoints = format!("{},{}", cluster.node(lost[0])?.endpoint, cluster.node(lost[1])?.endpoint);
    xenoncli(cluster, left, &["cluster", "add", &endpoints])?;
    expect_replication(&story, left, 3).await?;
    story.cluster.end()
}

/// The forced node is down when the two return, and comes back at another address, as a new cluster.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_lost_majority_that_leads_is_closed_by_the_moved_node() -> Result<()> {
    let (story, left, lost) = force_and_rotate(options_of(Flavor::MySql, 3)?).await?;
    let cluster = &story.cluster;
    cluster.kill_node(left)?;
    lost.into_iter().try_for_each(|node| cluster.start_agent(node))?;
    cluster.wait_for_leader(HEALS).await?;

    let rotated = read_config(&cluster.node(left)?.config())?;
    cluster.change_address(left, left + 3)?;
    let moved = cluster.node(left)?;
    // The test kit has written its own credentials again.
    let mut config = read_config(&moved.config())?;
    for (section, key) in [("server", "secret"), ("mysql", "passwd"), ("replication", "passwd")] {
        config[section][key] = rotated[section][key].clone();
    }
    write_config(&moved.config(), &config)?;
    std::fs::remove_file(moved.meta().join("xenon.record"))?;
    cluster.start_agent(left)?;
    let form = async || xenoncli(cluster, left, &["cluster", "add", &moved.endpoint]);
    wait_for_success(cluster, HEALS, "the node forms a new cluster", form).await?;
    expect_removed(&story, lost).await?;
    wait_for_success(cluster, HEALS, "the new cluster has a primary", async || {
        xenoncli(cluster, left, &["primary"])
    })
    .await?;
    story.cluster.end()
}

async fn a_lost_site_returns(flavor: Flavor) -> Result<()> {
    let options = Options { first_site_nodes: 2, ..options_of(flavor, 4)? };
    let (story, _) = Story::quiet_on(LocalCluster::create(options)?).await?;
    let cluster = &story.cluster;
    let leader = cluster.wait_for_standby_site(HEALS).await?.value;
    let old = configured_accounts(cluster)?;
    story.insert_ids(leader, 0..3).await?;
    for node in WEST {
        story.wait_for_count(node, "app.t", 3).await?;
    }
    EAST.into_iter().try_for_each(|node| cluster.kill_node(node))?;
    let promote = async || xenoncli(cluster, WEST[0], &["site", "promote", "west", "--confirm", "west"]);
    wait_for_success(cluster, HEALS, "west is promoted", promote).await?;
    rotate_pair(&story, WEST, OTHER_SECRET).await?;
    rotate_pair(&story, WEST, SECRET).await?;

    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, SECRET)?;
    let path = file.path().display().to_string();
    let said: Value = serde_json::from_str(&xenoncli(
        cluster,
        WEST[0],
        &["rotate", "--secret-file", &path, "-o", "json"],
    )?)?;
    ensure!(said["lost"] == json!([cluster.node(0)?.endpoint, cluster.node(1)?.endpoint]), "{said}");

    EAST.into_iter().try_for_each(|node| cluster.start_agent(node))?;
    expect_removed(&story, EAST).await?;
    for node in [EAST[0], WEST[0]] {
        story.wait_for_output(node, &["status"], "xenoncli rotate --secret-file").await?;
    }
    story.wait_for_output(EAST[0], &["status"], "west OTHER SECRET").await?;
    rotate(&story, EAST[0], OTHER_SECRET, 60, REFUSED).await?;
    rotate(&story, WEST[0], &cluster.accounts().secret, 60, REFUSED).await?;
    for node in EAST {
        rotate(&story, node, SECRET, 60, (0, "xenoncli site rejoin east")).await?;
    }
    expect_logins(cluster, &configured_accounts(cluster)?, &old).await?;
    println!("{}", xenoncli(cluster, WEST[0], &["site", "rejoin", "east"])?);
    expect_replication(&story, WEST[0], 3).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_lost_site_returns_on_mariadb() -> Result<()> {
    a_lost_site_returns(Flavor::MariaDb).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_lost_site_returns_on_mysql() -> Result<()> {
    a_lost_site_returns(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_removed_node_returns() -> Result<()> {
    let (story, leader) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let cluster = &story.cluster;
    let absent = (leader + 1) % 3;
    let staying = [leader, (leader + 2) % 3];
    let endpoint = cluster.node(absent)?.endpoint;
    let change = |verb| xenoncli(cluster, leader, &["cluster", verb, &endpoint]);
    let remove = async || {
        change("remove")?;
        for node in staying {
            let has_heard = async || {
                let status = xenoncli(cluster, node, &["status"])?;
                ensure!(!status.contains(&endpoint), "{status}");
                Ok(())
            };
            wait_for_success(cluster, HEALS, "the node is removed", has_heard).await?;
        }
        anyhow::Ok(())
    };
    story.insert_ids(leader, 0..3).await?;

    // The node was off, and does not know of its removal.
    cluster.kill_node(absent)?;
    remove().await?;
    rotate_pair(&story, staying, SECRET).await?;
    cluster.start_agent(absent)?;
    story.wait_for_output(absent, &["status"], "another cluster secret").await?;
    rotate(&story, absent, SECRET, 60, (0, "xenoncli cluster add")).await?;
    change("add")?;
    expect_replication(&story, leader, 3).await?;

    // The node knows of its removal.
    remove().await?;
    story.wait_for_output(absent, &["status"], "is no longer a member").await?;
    rotate(&story, absent, OTHER_SECRET, 60, REFUSED).await?;
    rotate_pair(&story, staying, OTHER_SECRET).await?;
    rotate(&story, absent, OTHER_SECRET, 60, (0, "xenoncli cluster add")).await?;
    change("add")?;
    expect_replication(&story, leader, 4).await?;

    // The node was added again before it returned.
    cluster.kill_node(absent)?;
    remove().await?;
    rotate_pair(&story, staying, THIRD_SECRET).await?;
    change("add")?;
    cluster.start_agent(absent)?;
    story.wait_for_output(leader, &["status"], "another cluster secret").await?;
    rotate(&story, leader, OTHER_SECRET, 60, REFUSED).await?;
    rotate(&story, absent, THIRD_SECRET, 60, (0, "uses the cluster's credentials")).await?;
    expect_replication(&story, leader, 5).await?;
    story.cluster.end()
}
