//! The cluster survives full, stalled and read-only disks for the data, the binary log and the election record.

use anyhow::{Result, ensure};
use std::time::{Duration, Instant};
use xenon_testkit::{Damage, Direction, Fault, FaultTarget, Flavor, Options, Reach, Volume};
use xenon_tests::{HEALS, OUTAGE_TIMEOUT, REBUILT, STATEMENT_TIMEOUT, Story, on_hosts_with};

fn on_disks(
    volumes: &'static [Volume],
    story: impl AsyncFnOnce(Story, usize) -> Result<()> + Send,
) -> Result<()> {
    on_hosts_with(3, |options: &mut Options| options.disks = volumes.to_vec(), story)
}

/// The primary can write no more, so another node takes over (L6); with a sound disk it follows.
fn primary_replaced(volume: Volume, damage: Damage) -> Result<()> {
    let volumes: &[Volume] =
        if volume == Volume::Data { &[Volume::Data] } else { &[Volume::Data, Volume::Binlog] };
    on_disks(volumes, async move |mut story, leader| {
        let struck = story.strike(Fault::Disk(leader, volume, damage)).await?;
        story.taken_over(struck.at, OUTAGE_TIMEOUT).await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.wait_for_step_down(leader, HEALS).await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

#[test]
fn nightly_full_data_disk_on_primary() -> Result<()> {
    primary_replaced(Volume::Data, Damage::Full)
}

#[test]
fn nightly_full_binlog_disk_on_primary() -> Result<()> {
    primary_replaced(Volume::Binlog, Damage::Full)
}

/// With one replica away, the old primary would win the election. No replica could follow it if the end of its sessions had
/// left a torn event in the middle of its binary log.
#[test]
fn mariadb_serves_again_after_its_binlog_disk_was_full() -> Result<()> {
    let base = xenon_testkit::require_server(Flavor::MariaDb)?;
    let change =
        |options: &mut Options| (options.base, options.disks) = (base, vec![Volume::Data, Volume::Binlog]);
    on_hosts_with(3, change, async |mut story, leader| {
        let away = story.strike(Fault::Kill((leader + 1) % 3, FaultTarget::Both)).await?;
        let full = story.strike(Fault::Disk(leader, Volume::Binlog, Damage::Full)).await?;
        story.event(leader, "would damage its binary log", full.at, HEALS).await?;
        story.wait_for_step_down(leader, HEALS).await?;
        // A server that started now would sleep for a minute.
        story.event(leader, "stays down until the disk", full.at, HEALS).await?;
        story.heal(full).await?;
        // The server has counted the torn transaction, so its vote is in doubt after the restart (S3).
        story.heal(away).await?;
        story.wait_for_recovery(Instant::now(), HEALS).await?;
        story.cluster.wait_all_following(2, REBUILT).await?;
        story.end_with_returned(leader).await.map(drop)
    })
}

/// The server counts a transaction that it could not write, so its node may be INVALID until crash recovery has run.
#[test]
fn full_binlog_disk_costs_mariadb_no_rebuild() -> Result<()> {
    /// Longer than the grace period of an automatic rebuild.
    const FAULT_DURATION: Duration = Duration::from_secs(13);
    let base = xenon_testkit::require_server(Flavor::MariaDb)?;
    let change =
        |options: &mut Options| (options.base, options.disks) = (base, vec![Volume::Data, Volume::Binlog]);
    on_hosts_with(3, change, async |mut story, leader| {
        let starts = story.cluster.status(leader).await?.mysqld.starts;
        let full = story.strike(Fault::Disk(leader, Volume::Binlog, Damage::Full)).await?;
        story.taken_over(full.at, OUTAGE_TIMEOUT).await?;
        tokio::time::sleep(FAULT_DURATION).await;
        let status = story.cluster.status(leader).await?;
        ensure!(status.mysqld.starts == starts, "mysqld was started on the full disk");
        story.heal(full).await?;
        story.cluster.wait_all_following(2, HEALS).await?;
        story.trusted_again(leader, HEALS).await?;
        let job = story.cluster.status(leader).await?.job;
        ensure!(job.is_none(), "the node was rebuilt: {job:?}");
        story.end_with_returned(leader).await.map(drop)
    })
}

/// A commit sleeps for a minute and blocks the thread pool, which must not count as an overload.
#[test]
fn nightly_mariadb_is_replaced_after_its_binlog_disk_was_full_for_a_moment() -> Result<()> {
    let base = xenon_testkit::require_server(Flavor::MariaDb)?;
    let change = |options: &mut Options| {
        options.base = base;
        options.disks = vec![Volume::Data, Volume::Binlog];
        options
            .server_lines
            .extend(["thread-handling=pool-of-threads", "thread-pool-size=1"].map(str::to_owned));
    };
    on_hosts_with(3, change, async |mut story, leader| {
        story.run_on(leader, "SET GLOBAL thread_pool_stall_limit = 600000").await?;
        let log = story.cluster.node(leader)?.server_log();
        let sleeps =
            async || std::fs::read_to_string(&log).ok()?.contains("Disk is full writing").then_some(());
        let full = story.strike(Fault::Disk(leader, Volume::Binlog, Damage::Full)).await?;
        let began = full.at;
        story.cluster.wait_until(HEALS, "a commit waits for disk space", sleeps).await?;
        story.heal(full).await?;
        story.taken_over(began, OUTAGE_TIMEOUT).await?;
        story.event(leader, "sleeps for a minute", began, HEALS).await?;
        story.cluster.wait_all_following(2, REBUILT).await?;
        story.end_with_returned(leader).await.map(drop)
    })
}

#[test]
fn nightly_binlog_disk_fills_while_a_crashed_primary_waits() -> Result<()> {
    on_disks(&[Volume::Data, Volume::Binlog], async |mut story, leader| {
        let cut = story.strike(Fault::Cut(leader, Direction::Both, Reach::Nodes)).await?;
        let killed = story.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
        story.taken_over(killed.at, OUTAGE_TIMEOUT).await?;
        story.warning(leader, "stays down until this node reaches the cluster", killed.at, HEALS).await?;
        let full = story.strike(Fault::Disk(leader, Volume::Binlog, Damage::Full)).await?;
        story.event(leader, "stays down until the disk", full.at, HEALS).await?;
        story.heal(full).await?;
        story.heal(cut).await?;
        story.cluster.wait_all_following(2, HEALS).await?;
        story.end_with_returned(leader).await.map(drop)
    })
}

#[test]
fn nightly_stalled_data_disk_on_primary() -> Result<()> {
    primary_replaced(Volume::Data, Damage::Stalled)
}

#[test]
fn nightly_read_only_data_disk_on_primary() -> Result<()> {
    primary_replaced(Volume::Data, Damage::ReadOnly)
}

/// S3.25: one of two file systems fails, so the tables may disagree with the binary log. The node is rebuilt.
fn rebuilt_after_disk_failure(flavor: Flavor, volume: Volume, is_primary: bool) -> Result<()> {
    let base = xenon_testkit::require_server(flavor)?;
    let change = |options: &mut Options| {
        options.base = base;
        options.disks = vec![Volume::Data, Volume::Binlog];
    };
    on_hosts_with(3, change, async move |mut story, leader| {
        let node = if is_primary { leader } else { (leader + 1) % 3 };
        let struck = story.strike(Fault::Disk(node, volume, Damage::ReadOnly)).await?;
        let at = struck.at;
        story.warning(node, "repair the file system", at, HEALS).await?;
        if is_primary {
            story.taken_over(at, OUTAGE_TIMEOUT).await?;
        }
        story.heal(struck).await?;
        story.event(node, "failed under mysqld", at, HEALS).await?;
        story.rebuilt(node, REBUILT).await?;
        story.cluster.wait_all_following(2, HEALS).await?;
        story.trusted_again(node, HEALS).await?;
        story.end_with_returned(node).await.map(drop)
    })
}

#[test]
fn replica_is_rebuilt_after_one_of_its_disks_failed() -> Result<()> {
    rebuilt_after_disk_failure(Flavor::MySql, Volume::Data, false)
}

#[test]
fn nightly_primary_is_rebuilt_after_its_binlog_disk_failed() -> Result<()> {
    rebuilt_after_disk_failure(Flavor::MySql, Volume::Binlog, true)
}

#[test]
fn nightly_mariadb_primary_is_rebuilt_after_its_data_disk_failed() -> Result<()> {
    rebuilt_after_disk_failure(Flavor::MariaDb, Volume::Data, true)
}

/// The failure concerns only the old data, although a rebuilt MariaDB server has the same server ID.
#[test]
fn nightly_mariadb_trusts_the_copy_that_replaces_a_failed_disk() -> Result<()> {
    let base = xenon_testkit::require_server(Flavor::MariaDb)?;
    let change = |options: &mut Options| {
        options.base = base;
        options.disks = vec![Volume::Data, Volume::Binlog];
    };
    on_hosts_with(3, change, async |mut story, leader| {
        let node = (leader + 1) % 3;
        let struck = story.strike(Fault::Disk(node, Volume::Binlog, Damage::ReadOnly)).await?;
        story.warning(node, "repair the file system", struck.at, HEALS).await?;
        story.cluster.kill_node(node)?;
        std::fs::remove_dir_all(story.cluster.node(node)?.data())?;
        story.heal(struck).await?;
        story.rebuilt(node, REBUILT).await?;
        story.trusted_again(node, HEALS).await?;
        let events = story.events(node).await?;
        let is_suspected = events.iter().any(|event| event.text.contains("failed under mysqld"));
        ensure!(!is_suspected, "the new copy counts as lacking rows");
        story.end(2, Vec::new()).await.map(drop)
    })
}

async fn server_uuid(story: &Story, node: usize) -> Result<String> {
    let mut sql = story.cluster.admin(node).await?;
    let (uuid,) = sql.row::<(String,)>("SELECT @@server_uuid", STATEMENT_TIMEOUT).await?;
    Ok(uuid)
}

/// I4: no other node can rebuild the server, so it continues without reusing the GTIDs that it may have lost. The test
/// does not compare acknowledged rows, because the only copy may lose some (S3.24).
fn single_node_is_renamed_after_disk_failure(volume: Volume) -> Result<()> {
    let change = |options: &mut Options| options.disks = vec![Volume::Data, Volume::Binlog];
    on_hosts_with(1, change, async move |mut story, node| {
        let old_uuid = server_uuid(&story, node).await?;
        let struck = story.strike(Fault::Disk(node, volume, Damage::ReadOnly)).await?;
        story.warning(node, "repair the file system", struck.at, HEALS).await?;
        story.heal(struck).await?;
        story.wait_for_writes().await?;
        ensure!(server_uuid(&story, node).await? != old_uuid, "the server may reuse GTIDs");
        story.trusted_again(node, HEALS).await?;
        Ok(())
    })
}

#[test]
fn nightly_single_node_is_renamed_after_its_binlog_disk_failed() -> Result<()> {
    single_node_is_renamed_after_disk_failure(Volume::Binlog)
}

#[test]
fn nightly_single_node_is_renamed_after_its_data_disk_failed() -> Result<()> {
    single_node_is_renamed_after_disk_failure(Volume::Data)
}

/// The agent cannot save its election record. Clients are unaffected, and the node votes again after the repair.
fn record(damage: Damage, primary: bool) -> Result<()> {
    on_disks(&[Volume::Record], async move |mut story, leader| {
        let node = if primary { leader } else { (leader + 1) % 3 };
        let struck = story.strike(Fault::Disk(node, Volume::Record, damage)).await?;
        story.wait_for_writes().await?;
        // An election makes the node write its record.
        let killed = story.strike(Fault::Kill(leader, FaultTarget::Mysqld)).await?;
        story.wait_for_recovery(killed.at, OUTAGE_TIMEOUT).await?;
        story.heal(killed).await?;
        story.cluster.wait_for_leader(OUTAGE_TIMEOUT).await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        story.end_with_returned(leader).await?;
        Ok(())
    })
}

#[test]
fn nightly_full_record_disk_on_primary() -> Result<()> {
    record(Damage::Full, true)
}

#[test]
fn nightly_full_record_disk_on_replica() -> Result<()> {
    record(Damage::Full, false)
}

#[test]
fn nightly_read_only_record_disk_on_replica() -> Result<()> {
    record(Damage::ReadOnly, false)
}

/// A replica that can write no more harms nobody while the other one acknowledges.
fn replica(damage: Damage) -> Result<()> {
    on_disks(&[Volume::Data], async move |mut story, leader| {
        let replica = (leader + 1) % 3;
        let struck = story.strike(Fault::Disk(replica, Volume::Data, damage)).await?;
        let begun = struck.at;
        story
            .cluster
            .wait_until(HEALS, "the client is served for some seconds", async || {
                (begun.elapsed() > Duration::from_secs(5)).then_some(())
            })
            .await?;
        story.wait_for_writes().await?;
        story.heal(struck).await?;
        if let Some(gap) = story.longest_gap(begun) {
            println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
        }
        story.end(2, Vec::new()).await?;
        Ok(())
    })
}

#[test]
fn nightly_full_data_disk_on_replica() -> Result<()> {
    replica(Damage::Full)
}

#[test]
fn nightly_stalled_data_disk_on_replica() -> Result<()> {
    replica(Damage::Stalled)
}
