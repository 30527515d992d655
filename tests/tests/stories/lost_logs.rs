//! S3: a node whose logs do not continue what its agent has recorded.

use crate::lost_rows::simulate_reboot;
use anyhow::{Context, Result, ensure};
use std::process::Command;
use xenon_api::Request;
use xenon_testkit::{Fault, FaultTarget, Flavor, LocalCluster, Node, Options, Signal};
use xenon_tests::{HEALS, OUTAGE_TIMEOUT, REBUILT, Story, create_on_hosts, options_of};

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

/// Waits until a node has recorded everything that the primary has executed.
async fn wait_until_recorded(story: &Story, node: usize, primary: usize) -> Result<()> {
    let mut sql = story.cluster.admin(primary).await?;
    let executed: xenon_gtid::GtidSet = match story.cluster.base().flavor {
        Flavor::MySql => sql.row::<String>("SELECT @@gtid_executed", HEALS).await?.parse()?,
        Flavor::MariaDb => {
            let state: String = sql.row("SELECT @@gtid_binlog_state", HEALS).await?;
            xenon_gtid::mariadb::set_of(&state).context("a GTID state")?
        }
    };
    let file = story.cluster.node(node)?.meta().join("mysqld.position");
    let is_recorded = async || {
        let position: serde_json::Value = serde_json::from_slice(&std::fs::read(&file).ok()?).ok()?;
        let received: xenon_gtid::GtidSet = position["received"].as_str()?.parse().ok()?;
        received.contains_set(&executed).then_some(())
    };
    story.cluster.wait_until(HEALS, "the position is recorded", is_recorded).await.map(drop)
}

/// The holder acknowledges 19 rows without applying them, and stops together with the primary. After `change`, it must
/// pass them on to the stale replica.
async fn finds_its_relay_logs(
    cluster: LocalCluster,
    change: impl FnOnce(&LocalCluster, usize) -> Result<()>,
) -> Result<()> {
    let (story, Roles { primary, holder, stale }) = begin_with_a_stale_replica(cluster).await?;
    let cluster = &story.cluster;
    let mut lock = cluster.admin(holder).await?;
    lock.run("LOCK TABLES app.t READ", HEALS).await?;
    story.insert_ids(primary, 1..20).await?;
    cluster.kill_node(holder)?;
    cluster.kill_node(primary)?;

    change(cluster, holder)?;
    cluster.start_agent(holder)?;
    cluster.start_agent(stale)?;
    story.wait_for_count(stale, "app.t", 20).await?;
    if let Some(name) = cluster.network().and_then(|network| network.host_name(holder)) {
        let found: String = cluster.admin(holder).await?.row("SELECT @@hostname", HEALS).await?;
        ensure!(found == name, "the server runs as {found}, not as {name}");
    }
    story.cluster.end()
}

/// The option gives the relay logs the name of another host. Removing it has the effect of a new host name, without root.
async fn finds_its_relay_logs_without_their_option(mut options: Options) -> Result<()> {
    options.server_lines.push("relay-log=oldhost-relay-bin".to_owned());
    let remove = |cluster: &LocalCluster, holder| cluster.set_server_option(holder, "relay-log", None);
    finds_its_relay_logs(LocalCluster::create(options)?, remove).await
}

#[tokio::test(flavor = "multi_thread")]
async fn mysql_finds_its_relay_logs_under_another_host_name() -> Result<()> {
    finds_its_relay_logs_without_their_option(options_of(Flavor::MySql, 3)?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_finds_its_relay_logs_with_only_their_index_named() -> Result<()> {
    let mut options = options_of(Flavor::MariaDb, 3)?;
    options.server_lines.push("relay-log-index=relays.index".to_owned());
    finds_its_relay_logs_without_their_option(options).await
}

/// Runs [`finds_its_relay_logs`] on servers that name their relay logs after the host.
fn with_default_relay_log_names(
    flavor: Flavor,
    server_lines: &[&str],
    change: impl FnOnce(&LocalCluster, usize) -> Result<()> + Send,
) -> Result<()> {
    let mut options = options_of(flavor, 3)?;
    options.server_lines.extend(server_lines.iter().copied().map(str::to_owned));
    create_on_hosts(options, async |cluster| {
        (0..3).try_for_each(|node| cluster.set_server_option(node, "relay-log", None))?;
        finds_its_relay_logs(cluster, change).await
    })
}

fn rename(cluster: &LocalCluster, node: usize) -> Result<()> {
    cluster.network().context("the network")?.rename(node)
}

#[test]
fn nightly_mysql_finds_its_relay_logs_on_a_renamed_host() -> Result<()> {
    with_default_relay_log_names(Flavor::MySql, &[], rename)
}

#[test]
fn nightly_mariadb_finds_its_synced_relay_logs_on_a_renamed_and_rebooted_host() -> Result<()> {
    with_default_relay_log_names(Flavor::MariaDb, &["sync-relay-log=1"], |cluster, holder| {
        rename(cluster, holder)?;
        simulate_reboot(&cluster.node(holder)?)
    })
}

#[test]
fn nightly_mariadb_finds_its_relay_logs_with_relay_log_index_alone() -> Result<()> {
    with_default_relay_log_names(Flavor::MariaDb, &["relay-log-index=relays.index"], |_, _| Ok(()))
}

/// The holder leaves 19 acknowledged rows in its former relay logs, and must fetch them again.
async fn follows_after_a_change_of_relay_log(flavor: Flavor) -> Result<()> {
    let (story, primary) = Story::quiet_on(LocalCluster::create(options_of(flavor, 3)?)?).await?;
    let (cluster, holder) = (&story.cluster, (primary + 1) % 3);
    story.insert_ids(primary, 0..1).await?;
    story.wait_for_count(holder, "app.t", 1).await?;
    let mut lock = cluster.admin(holder).await?;
    lock.run("LOCK TABLES app.t READ", HEALS).await?;
    story.insert_ids(primary, 1..20).await?;
    cluster.kill_node(holder)?;

    cluster.set_server_option(holder, "relay-log", Some("renamed-relay"))?;
    cluster.start_agent(holder)?;
    story.insert_ids(primary, 20..30).await?;
    story.wait_for_count(holder, "app.t", 30).await?;
    let status = cluster.status(holder).await?;
    ensure!(status.job.is_none(), "{status:#?}");
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mysql_follows_after_a_change_of_relay_log() -> Result<()> {
    follows_after_a_change_of_relay_log(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_mariadb_follows_after_a_change_of_relay_log() -> Result<()> {
    follows_after_a_change_of_relay_log(Flavor::MariaDb).await
}

/// Copies the data directory of a running server, as a snapshot of its volume would.
fn take_snapshot(cluster: &LocalCluster, index: usize) -> Result<()> {
    let node = cluster.node(index)?;
    let mysqld = cluster.mysqld(index)?;
    mysqld.signal(Signal::STOP)?;
    ensure!(Command::new("cp").arg("-a").args([node.data(), node.dir.join("snapshot")]).status()?.success());
    Ok(mysqld.signal(Signal::CONT)?)
}

fn restore_snapshot(node: &Node) -> Result<()> {
    std::fs::remove_dir_all(node.data())?;
    Ok(std::fs::rename(node.dir.join("snapshot"), node.data())?)
}

async fn elects_nobody_after_a_rollback(flavor: Flavor) -> Result<()> {
    let cluster = LocalCluster::create(options_of(flavor, 3)?)?;
    let (story, Roles { primary, holder, stale }) = begin_with_a_stale_replica(cluster).await?;
    let cluster = &story.cluster;
    take_snapshot(cluster, holder)?;
    story.insert_ids(primary, 1..20).await?;
    wait_until_recorded(&story, holder, primary).await?;
    cluster.kill_node(holder)?;
    cluster.kill_node(primary)?;

    restore_snapshot(&cluster.node(holder)?)?;
    cluster.start_agent(holder)?;
    cluster.start_agent(stale)?;
    story.wait_for_output(stale, &["status"], "too many voters may have lost what they acknowledged").await?;

    cluster.start_agent(primary)?;
    story.wait_for_count(stale, "app.t", 20).await?;
    story.wait_for_count(holder, "app.t", 20).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolled_back_volume_elects_nobody_until_the_other_holder_returns() -> Result<()> {
    elects_nobody_after_a_rollback(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_rolled_back_mariadb_volume_elects_nobody_until_the_other_holder_returns() -> Result<()> {
    elects_nobody_after_a_rollback(Flavor::MariaDb).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_mariadb_primary_that_is_rolled_back_in_a_pause_is_replaced() -> Result<()> {
    let (story, old) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let cluster = &story.cluster;
    story.insert_ids(old, 0..1).await?;
    story.ask_leader(Request::Pause).await?;
    take_snapshot(cluster, old)?;
    story.insert_ids(old, 1..20).await?;
    wait_until_recorded(&story, old, old).await?;
    cluster.kill_node(old)?;
    restore_snapshot(&cluster.node(old)?)?;
    cluster.start_agent(old)?;
    story.wait_for_status(old, "the loss is noticed", |status| status.possible_loss.is_some()).await?;

    // The pause ends on the node that cannot win (T4).
    let resumed =
        async || story.xenoncli(old, &["cluster", "resume"]).await.ok()?.status.success().then_some(());
    cluster.wait_until(HEALS, "the pause ends", resumed).await?;
    let new = cluster.wait_for_leader(OUTAGE_TIMEOUT).await?.value;
    ensure!(new != old, "the rolled-back node leads");
    story.insert_ids(new, 20..21).await?;
    story.wait_for_count(old, "app.t", 21).await?;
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
    let output = story.xenoncli(stale, &["repair", "--confirm", &chosen]).await?;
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

/// After a switchover the primary has written few transactions, so it soon has more again. No replica then rejects it.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_reset_primary_that_reuses_its_gtids_is_replaced_and_keeps_its_data() -> Result<()> {
    let (story, first) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MySql, 3)?)?).await?;
    let old = (first + 1) % 3;
    story.hand_over(first, old).await?;
    story.wait_for_status(old, "it is the primary", |status| status.leads() && status.mysql.writable).await?;
    story.cluster.wait_until_settled(HEALS).await?;
    story.insert_ids(old, 0..5).await?;
    story.cluster.wait_for_replication(old, HEALS).await?;

    story.run_on(old, "RESET BINARY LOGS AND GTIDS").await?;
    let refused = story.insert_ids(old, 5..100_000).await;
    ensure!(refused.is_err(), "the reset primary keeps acknowledging");
    let job = story.rebuilt(old, REBUILT).await?;
    ensure!(job.lines.concat().contains("the old data may hold the only copy"), "{job:#?}");
    let new = story.cluster.wait_all_following(2, HEALS).await?.value;
    story.wait_for_count(new, "app.t WHERE id < 5", 5).await?;
    story.cluster.end()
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

/// Returns a MariaDB cluster with ten rows from two primaries, and the former and the current primary.
async fn begin_after_a_mariadb_switchover() -> Result<(Story, usize, usize)> {
    let (story, old) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let new = (old + 1) % 3;
    story.insert_ids(old, 0..5).await?;
    story.hand_over(old, new).await?;
    story.wait_for_status(new, "it is the primary", |status| status.leads() && status.mysql.writable).await?;
    story.insert_ids(new, 5..10).await?;
    story.wait_for_count(old, "app.t", 10).await?;
    Ok((story, old, new))
}

/// The replica keeps `gtid_slave_pos`, and forgets the former primary.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_reset_mariadb_replica_is_rebuilt() -> Result<()> {
    let (story, old, _) = begin_after_a_mariadb_switchover().await?;
    story.run_on(old, "RESET MASTER").await?;
    story.rebuilt(old, REBUILT).await?;
    story.wait_for_count(old, "app.t", 10).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_reset_mariadb_replica_is_rebuilt_although_its_log_has_grown_again() -> Result<()> {
    a_reset_during_an_agent_fault_is_noticed(|node| Fault::Stop(node, FaultTarget::Agent)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_mariadb_replica_that_was_reset_without_its_agent_is_rebuilt() -> Result<()> {
    a_reset_during_an_agent_fault_is_noticed(|node| Fault::Kill(node, FaultTarget::Agent)).await
}

/// The agent never sees a shorter log, because the new one has outgrown the old one by its next observation.
async fn a_reset_during_an_agent_fault_is_noticed(fault_of: fn(usize) -> Fault) -> Result<()> {
    let (story, old, new) = begin_after_a_mariadb_switchover().await?;
    wait_until_recorded(&story, old, new).await?;
    let fault = story.cluster.strike(fault_of(old)).await?;
    story.run_on(old, "RESET MASTER").await?;
    story.insert_ids(new, 10..300).await?;
    story.wait_for_count(old, "app.t", 300).await?;
    story.cluster.heal(fault).await?;
    story.rebuilt(old, REBUILT).await?;
    story.wait_for_count(old, "app.t", 300).await?;
    story.cluster.end()
}
