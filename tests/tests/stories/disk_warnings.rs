//! L6: the agent reports an unwritable disk. A primary hands over, and a replica cannot be elected.

use anyhow::{Result, ensure};
use std::time::Duration;
use xenon_testkit::{Damage, Fault, Volume};
use xenon_tests::{COMES_UP, HEALS, OUTAGE_TIMEOUT, Story, options};

/// A server that waits for room tries again after a minute ("Retry in 60 secs", seen on 9.7.4). Its receiver is woken; a worker
/// that found no room for the binlog is not.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(90);

async fn begin(volumes: &[Volume]) -> Result<Option<(Story, usize)>> {
    if std::fs::File::options().write(true).open("/dev/loop-control").is_err() {
        xenon_skip::unsupported("separate disks need root and loop devices");
        return Ok(None);
    }
    let mut options = options(3)?;
    options.disks = volumes.to_vec();
    Story::begin_with(options, COMES_UP).await.map(Some)
}

async fn damage_primary_disk(volumes: &[Volume], volume: Volume, damage: Damage, says: &str) -> Result<()> {
    let Some((mut story, leader)) = begin(volumes).await? else { return Ok(()) };
    let struck = story.strike(Fault::Disk(leader, volume, damage)).await?;
    let at = struck.at;
    let event = story.event(leader, says, at, HEALS).await?;
    println!("{event:?}");
    story.taken_over(at, OUTAGE_TIMEOUT).await?;
    story.unfit(leader, "", at, HEALS).await?;
    story.heal(struck).await?;
    story.wait_for_step_down(leader, HEALS).await?;
    story.end_with_returned(leader).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_full_disk_on_primary() -> Result<()> {
    damage_primary_disk(&[Volume::Data], Volume::Data, Damage::Full, "is full").await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_reports_full_binlog_disk_on_primary() -> Result<()> {
    damage_primary_disk(&[Volume::Data, Volume::Binlog], Volume::Binlog, Damage::Full, "is full").await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_reports_stalled_disk_on_primary() -> Result<()> {
    damage_primary_disk(&[Volume::Data], Volume::Data, Damage::Stalled, "stalls").await
}

async fn damage_replica_disk(damage: Damage, says: &str) -> Result<()> {
    let Some((mut story, leader)) = begin(&[Volume::Data]).await? else { return Ok(()) };
    let replica = (leader + 1) % 3;
    let struck = story.strike(Fault::Disk(replica, Volume::Data, damage)).await?;
    let at = struck.at;
    story.warning(replica, says, at, HEALS).await?;
    // A read-only one ends the server soon, and that is the better reason.
    let why = if damage == Damage::ReadOnly { "" } else { says };
    story.unfit(replica, why, at, HEALS).await?;
    story.wait_for_writes().await?;
    let now = story.cluster.wait_for_leader(HEALS).await?.value;
    ensure!(now == leader, "nobody was deposed for it");
    story.heal(struck).await?;
    if damage != Damage::ReadOnly {
        // Taking a read-only one back restarts the agent, which has forgotten it then.
        story.event(replica, "over: ", at, HEALS).await?;
    }
    let reached = story.cluster.status(leader).await?.mysql.executed;
    let caught_up = async || {
        let status = story.cluster.status(replica).await.ok()?;
        status.mysql.executed.contains_set(&reached).then_some(())
    };
    story.cluster.wait_until(CATCH_UP_TIMEOUT, "the replica has caught up", caught_up).await?;
    let events = story.events(replica).await?;
    let is_suspected = events.iter().any(|event| event.text.contains("failed under mysqld"));
    ensure!(!is_suspected, "a server with a single file system needs no rebuild (S3.24)");
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_reports_full_disk_on_replica() -> Result<()> {
    damage_replica_disk(Damage::Full, "is full").await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_reports_stalled_disk_on_replica() -> Result<()> {
    damage_replica_disk(Damage::Stalled, "stalls").await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_reports_read_only_disk_on_replica() -> Result<()> {
    damage_replica_disk(Damage::ReadOnly, "read-only").await
}
