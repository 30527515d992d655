//! A pair forms itself, loses all volumes, and returns from its backup store.

use super::NewNodes;
use anyhow::{Result, ensure};
use serde_json::json;
use xenon_api::Request;
use xenon_testkit::{Account, Fault, FaultTarget, Flavor, Sql};
use xenon_tests::{HEALS, REBUILT, STATEMENT_TIMEOUT, Story, archive, configure};

async fn server_id(story: &Story, node: usize) -> Result<u32> {
    let read = async || story.cluster.admin(node).await?.row("SELECT @@server_id", STATEMENT_TIMEOUT).await;
    xenon_tests::wait_for_success(&story.cluster, HEALS, "the server reports its server_id", read).await
}

/// Restarts the agents with their current configuration.
fn restart_agents(story: &Story) -> Result<()> {
    (0..2).try_for_each(|node| story.cluster.stop_agent(node, HEALS))?;
    story.cluster.start_agents()
}

/// Waits until an agent gives this reason for not forming a cluster.
async fn expect_no_cluster(story: &Story, reason: &str) -> Result<()> {
    let waits = async || {
        let statuses: Vec<_> = story.cluster.statuses().await.into_iter().collect::<Option<_>>()?;
        format!("{statuses:?}").contains(reason).then_some(statuses)
    };
    let statuses = story.cluster.wait_until(REBUILT, reason, waits).await?.value;
    ensure!(statuses.iter().all(|status| status.cluster.is_none()), "{statuses:?}");
    Ok(())
}

async fn forms_once_the_store_is_readable(nodes: &NewNodes, store: &str) -> Result<()> {
    let (story, cluster) = (&nodes.story, &nodes.story.cluster);
    let members: Vec<_> = cluster.nodes().into_iter().map(|node| node.endpoint).collect();
    configure(cluster, "raft.members", |_, _| json!(members))?;
    configure(cluster, "backup.archive-interval", |_, _| json!(200))?;
    nodes.set("backup.to", store)?;
    cluster.start_agents()?;
    expect_no_cluster(story, "but cannot be read").await?;
    nodes.create_volume(store.as_ref())?;
    let leader = cluster.wait_until_settled(REBUILT).await?;
    if cluster.base().flavor == Flavor::MariaDb {
        story
            .wait_for_output(leader, &["doctor", "-o", "json"], "no account but the agent's can write")
            .await?;
    }
    archive::wait_for_first_backup(cluster).await?;
    story.run_on(leader, "CREATE DATABASE app; CREATE USER dba IDENTIFIED BY 'the old password'").await?;
    story.insert_ids(leader, 0..3).await?;
    archive::mark(cluster).await.map(drop)
}

async fn lost_volumes_found_no_empty_cluster(nodes: &NewNodes, store: &str) -> Result<()> {
    let story = &nodes.story;
    (0..2).try_for_each(|node| nodes.replace_volume(node))?;
    nodes.set("mysql.passwd", "the new agent's password")?;
    nodes.set("replication.passwd", "the new replication password")?;
    story.cluster.start_agents()?;
    expect_no_cluster(story, &format!("set bootstrap.restore-from to {store}")).await?;

    // A setting from the cluster's creation must not bring older data back.
    nodes.set("bootstrap.restore-from", &format!("{store}-of-another-cluster"))?;
    restart_agents(story)?;
    expect_no_cluster(story, "holds the data of an earlier cluster").await?;

    nodes.set("bootstrap.restore-from", store)?;
    nodes.set("bootstrap.restore-until", "2001-01-01T00:00:00Z")?;
    restart_agents(story)?;
    expect_no_cluster(story, "this point cannot be restored").await?;
    configure(&story.cluster, "bootstrap.restore-until", |_, _| json!(null))
}

async fn restores_with_new_passwords(nodes: &NewNodes) -> Result<usize> {
    let story = &nodes.story;
    let ids = [server_id(story, 0).await?, server_id(story, 1).await?];
    let admin = Account { user: "dba".to_owned(), password: "the new password".to_owned() };
    nodes.set("bootstrap.admin-user", &admin.user)?;
    nodes.set("bootstrap.admin-passwd", &admin.password)?;
    restart_agents(story)?;
    for (node, id) in ids.into_iter().enumerate() {
        story.wait_for_count(node, "app.t", 3).await?;
        ensure!(server_id(story, node).await? == id, "restores and rebuilds keep the server_id");
    }
    let leader = story.cluster.wait_until_settled(REBUILT).await?;
    let mut sql = Sql::connect(&story.cluster.node(leader)?, &admin).await?;
    sql.run("INSERT INTO app.t VALUES (3)", STATEMENT_TIMEOUT).await?;
    story.wait_for_count(1 - leader, "app.t", 4).await?;
    story
        .wait_for_status(leader, "the warning about the rebuilt node ends", |status| {
            !format!("{:?}", status.warnings).contains("binlogs are purged here")
        })
        .await?;
    Ok(leader)
}

/// W2: the replica fetches a row from the dead primary's binary log.
async fn rescues_without_privileges(nodes: &NewNodes, leader: usize) -> Result<()> {
    let (story, cluster, replica) = (&nodes.story, &nodes.story.cluster, 1 - leader);
    story.rebuilt(replica, REBUILT).await?;
    cluster.kill_node(replica)?;
    story.insert_ids(leader, 4..5).await?;
    cluster
        .caller()
        .demand(&cluster.node(leader)?.endpoint, Request::Monitor { on: false }, STATEMENT_TIMEOUT)
        .await?;
    cluster.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
    nodes.apply_fs_group(&cluster.node(replica)?.data())?;
    nodes.apply_fs_group(&cluster.node(replica)?.meta())?;
    cluster.start_agent(replica)?;
    story.wait_for_status(replica, "it takes writes", |status| status.mysql.writable).await?;
    story.wait_for_count(replica, "app.t", 5).await
}

async fn returns_from_its_store(flavor: Flavor) -> Result<()> {
    let nodes = NewNodes::unprivileged(flavor, 2)?;
    let story = &nodes.story;
    let store = story.cluster.dir().join("store").display().to_string();
    forms_once_the_store_is_readable(&nodes, &store).await?;
    lost_volumes_found_no_empty_cluster(&nodes, &store).await?;
    let founder = restores_with_new_passwords(&nodes).await?;
    let former_id = server_id(story, founder).await?;
    rescues_without_privileges(&nodes, founder).await?;

    nodes.replace_volume(founder)?;
    story.cluster.start_agent(founder)?;
    story.wait_for_count(founder, "app.t", 5).await?;
    // The status may already show the next job, a scheduled backup.
    story.wait_for_output(founder, &["events"], "this node is rebuilt from").await?;
    ensure!(story.events(founder).await?.iter().all(|event| !event.text.contains("restoring backup")));
    ensure!(server_id(story, founder).await? != former_id, "a new volume has a new server_id");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_returns_from_its_store() -> Result<()> {
    returns_from_its_store(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_returns_from_its_store() -> Result<()> {
    returns_from_its_store(Flavor::MariaDb).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_forgotten_restore_point_is_not_restored_again() -> Result<()> {
    let nodes = NewNodes::unprivileged(Flavor::MariaDb, 2)?;
    let (story, cluster) = (&nodes.story, &nodes.story.cluster);
    let store = cluster.dir().join("store").display().to_string();
    forms_once_the_store_is_readable(&nodes, &store).await?;
    let point = jiff::Timestamp::now().to_string();
    archive::mark(cluster).await?;
    let lose_all_volumes = || {
        (0..2).try_for_each(|node| nodes.replace_volume(node))?;
        cluster.start_agents()
    };
    nodes.set("bootstrap.restore-from", &store)?;
    nodes.set("bootstrap.restore-until", &point)?;
    lose_all_volumes()?;
    let leader = cluster.wait_until_settled(REBUILT).await?;
    story.wait_for_output(leader, &["status"], "bootstrap.restore-until is still set").await?;
    archive::wait_for_first_backup(cluster).await?;
    story.insert_ids(leader, 3..5).await?;
    archive::mark(cluster).await?;

    lose_all_volumes()?;
    expect_no_cluster(story, "selects a point from before history 2").await?;
    configure(cluster, "bootstrap.restore-until", |_, _| json!(null))?;
    restart_agents(story)?;
    story.wait_for_count(0, "app.t", 5).await?;
    story.wait_for_count(1, "app.t", 5).await
}
