//! S3: a node whose logs do not continue what its agent has recorded.

use anyhow::{Result, ensure};
use std::process::Command;
use xenon_testkit::{Flavor, LocalCluster, Options};
use xenon_tests::{HEALS, REBUILT, Story, options_of};

/// The roles in a cluster whose replica `stale` is down, and has one of the rows in `app.t`.
struct Roles {
    primary: usize,
    holder: usize,
    stale: usize,
}

async fn begin_with_a_stale_replica(cluster: LocalCluster) -> Result<(Story, Roles)> {
    let (story, primary) = Story::quiet_on(cluster).await?;
    let roles = Roles { primary, holder: (primary + 1) % 3, stale: (primary + 2) % 3 };
    story.insert_ids(primary, 0..1).await?;
    story.wait_for_count(roles.holder, "app.t", 1).await?;
    story.wait_for_count(roles.stale, "app.t", 1).await?;
    story.cluster.kill_node(roles.stale)?;
    Ok((story, roles))
}

/// Waits until a node has recorded everything that the primary's MySQL server has executed.
async fn wait_until_recorded(story: &Story, node: usize, primary: usize) -> Result<()> {
    let executed: String = story.cluster.admin(primary).await?.row("SELECT @@gtid_executed", HEALS).await?;
    let executed: xenon_gtid::GtidSet = executed.parse()?;
    let file = story.cluster.node(node)?.meta().join("mysqld.position");
    let is_recorded = async || {
        let position: serde_json::Value = serde_json::from_slice(&std::fs::read(&file).ok()?).ok()?;
        let received: xenon_gtid::GtidSet = position["received"].as_str()?.parse().ok()?;
        received.contains_set(&executed).then_some(())
    };
    story.cluster.wait_until(HEALS, "the position is recorded", is_recorded).await.map(drop)
}

fn edit_option_file(cluster: &LocalCluster, node: usize, old: &str, new: &str) -> Result<()> {
    let file = cluster.node(node)?.defaults_file();
    let text = std::fs::read_to_string(&file)?;
    ensure!(text.contains(old), "{text}");
    Ok(std::fs::write(file, text.replace(old, new))?)
}

/// The option gives the relay logs the name of another host. Removing it has the effect of a new host name.
async fn finds_its_relay_logs_under_another_host_name(mut options: Options) -> Result<()> {
    const OLD_NAME: &str = "relay-log=oldhost-relay-bin";
    options.server_lines.push(OLD_NAME.to_owned());
    let (story, Roles { primary, holder, stale }) =
        begin_with_a_stale_replica(LocalCluster::create(options)?).await?;
    let cluster = &story.cluster;
    let mut lock = cluster.admin(holder).await?;
    lock.run("LOCK TABLES app.t READ", HEALS).await?;
    story.insert_ids(primary, 1..20).await?;
    cluster.kill_node(holder)?;
    cluster.kill_node(primary)?;

    edit_option_file(cluster, holder, "\nrelay-log=", "\n# relay-log=")?;
    cluster.start_agent(holder)?;
    cluster.start_agent(stale)?;
    story.wait_for_count(stale, "app.t", 20).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn mysql_finds_its_relay_logs_under_another_host_name() -> Result<()> {
    finds_its_relay_logs_under_another_host_name(options_of(Flavor::MySql, 3)?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_finds_its_relay_logs_with_only_their_index_named() -> Result<()> {
    let mut options = options_of(Flavor::MariaDb, 3)?;
    options.server_lines.push("relay-log-index=relays.index".to_owned());
    finds_its_relay_logs_under_another_host_name(options).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolled_back_volume_elects_nobody_until_the_other_holder_returns() -> Result<()> {
    let cluster = LocalCluster::create(options_of(Flavor::MySql, 3)?)?;
    let (story, Roles { primary, holder, stale }) = begin_with_a_stale_replica(cluster).await?;
    let cluster = &story.cluster;
    let data = cluster.node(holder)?.data();
    let snapshot = cluster.node(holder)?.dir.join("snapshot");
    let mysqld = cluster.mysqld(holder)?;
    mysqld.signal(xenon_testkit::Signal::STOP)?;
    ensure!(Command::new("cp").arg("-a").args([&data, &snapshot]).status()?.success());
    mysqld.signal(xenon_testkit::Signal::CONT)?;
    story.insert_ids(primary, 1..20).await?;
    wait_until_recorded(&story, holder, primary).await?;
    cluster.kill_node(holder)?;
    cluster.kill_node(primary)?;

    std::fs::remove_dir_all(&data)?;
    std::fs::rename(&snapshot, &data)?;
    cluster.start_agent(holder)?;
    cluster.start_agent(stale)?;
    story.wait_for_output(stale, &["status"], "too many voters may have lost what they acknowledged").await?;

    cluster.start_agent(primary)?;
    story.wait_for_count(stale, "app.t", 20).await?;
    story.wait_for_count(holder, "app.t", 20).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_decides_when_a_majority_has_lost_its_data() -> Result<()> {
    let cluster = LocalCluster::create(options_of(Flavor::MySql, 3)?)?;
    let (story, Roles { primary, holder, stale }) = begin_with_a_stale_replica(cluster).await?;
    let cluster = &story.cluster;
    story.insert_ids(primary, 1..20).await?;
    for node in [holder, primary] {
        cluster.kill_node(node)?;
        let unused = cluster.node(cluster.add_node()?)?;
        std::fs::remove_dir_all(cluster.node(node)?.data())?;
        std::fs::rename(unused.data(), cluster.node(node)?.data())?;
    }
    (0..3).try_for_each(|node| cluster.start_agent(node))?;
    story.wait_for_output(stale, &["status"], "too many voters have lost their data").await?;

    let chosen = cluster.node(stale)?.endpoint;
    let output = story.xenoncli(stale, &["cluster", "force-majority", "--confirm", &chosen]).await?;
    ensure!(output.status.success(), "{output:?}");
    story.wait_for_count(holder, "app.t", 1).await?;
    story.cluster.end()
}

async fn a_reset_primary_is_replaced_and_keeps_its_data(flavor: Flavor, reset: &str) -> Result<()> {
    let (story, old) = Story::quiet_on(LocalCluster::create(options_of(flavor, 3)?)?).await?;
    let replicas = [(old + 1) % 3, (old + 2) % 3];
    story.insert_ids(old, 0..50).await?;
    for replica in replicas {
        story.wait_for_count(replica, "app.t", 50).await?;
    }
    story.run_on(old, reset).await?;
    let job = story.rebuilt(old, REBUILT).await?;
    ensure!(job.lines.concat().contains("the old data may hold the only copy"), "{job:#?}");
    let new = story.cluster.wait_all_following(2, HEALS).await?.value;
    story.insert_ids(new, 50..60).await?;
    story.wait_for_count(old, "app.t", 60).await?;
    for replica in replicas {
        let status = story.cluster.status(replica).await?;
        ensure!(status.possible_loss.is_none() && status.job.is_none(), "{status:#?}");
    }
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_mysql_primary_is_replaced_and_keeps_its_data() -> Result<()> {
    a_reset_primary_is_replaced_and_keeps_its_data(Flavor::MySql, "RESET BINARY LOGS AND GTIDS").await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_reset_mariadb_primary_is_replaced_and_keeps_its_data() -> Result<()> {
    a_reset_primary_is_replaced_and_keeps_its_data(Flavor::MariaDb, "RESET MASTER").await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_reset_replicas_are_rebuilt_while_the_primary_serves() -> Result<()> {
    let (story, primary) = Story::begin_with(options_of(Flavor::MySql, 3)?, xenon_tests::COMES_UP).await?;
    let replicas = [(primary + 1) % 3, (primary + 2) % 3];
    for replica in replicas {
        story.run_on(replica, "RESET BINARY LOGS AND GTIDS").await?;
    }
    for replica in replicas {
        story.rebuilt(replica, REBUILT).await?;
    }
    ensure!(story.cluster.wait_for_leader(HEALS).await?.value == primary, "the primary has changed");
    story.end(2, Vec::new()).await.map(drop)
}
