//! Lost guarantees that only real servers show, and the commands in their findings.

use crate::backup::SmallDisk;
use anyhow::{Context, Result, ensure};
use xenon_api::Code;
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::{HEALS, Story, options, options_of};

#[tokio::test(flavor = "multi_thread")]
async fn a_full_tmpdir_is_reported_and_causes_no_handover() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        xenon_skip::unsupported("separate disks need root and loop devices");
        return Ok(());
    }
    let parent = tempfile::tempdir()?;
    let tmpdir = parent.path().join("tmp");
    let mut options = options(2)?;
    options.server_lines.push(format!("tmpdir={}", tmpdir.display()));
    let _disk = SmallDisk::mount(tmpdir.clone(), 32)?;
    let (story, primary) = Story::quiet_on(LocalCluster::create(options)?).await?;
    let term = story.cluster.status(primary).await?.view_id;

    let filler = tmpdir.join("filler");
    ensure!(std::fs::write(&filler, vec![1; 33 << 20]).is_err(), "the disk is not full");
    let status = story.wait_for_status(primary, "the warning", |it| it.warns_of(&[Code::TmpdirFull])).await?;
    ensure!(status.unfit.is_none() && !status.warns_of(&[Code::DiskFailing]), "{status:#?}");
    story.wait_for_output(primary, &["status"], "ATTENTION").await?;
    std::fs::remove_file(filler)?;
    story.wait_for_output(primary, &["status"], "HEALTHY").await?;
    ensure!(story.cluster.status(primary).await?.view_id == term, "there was an election");
    story.cluster.end()
}

/// The agents are down during the reset and have no recorded position, as after an upgrade, so they cannot notice it.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_promotion_of_a_reset_replica_ends_with_the_printed_statement() -> Result<()> {
    let (story, old) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MySql, 3)?)?).await?;
    let cluster = &story.cluster;
    let replicas = [(old + 1) % 3, (old + 2) % 3];
    story.insert_ids(old, 0..20).await?;
    for replica in replicas {
        story.wait_for_count(replica, "app.t", 20).await?;
        cluster.kill_agent(replica)?;
    }
    cluster.kill_node(old)?;
    for replica in replicas {
        story.run_on(replica, "RESET BINARY LOGS AND GTIDS").await?;
        std::fs::remove_file(cluster.node(replica)?.meta().join("mysqld.position"))?;
        cluster.start_agent(replica)?;
    }
    let stalled = async || {
        let statuses = cluster.statuses().await;
        let leader = statuses.iter().position(|it| it.as_ref().is_some_and(|it| it.leads()))?;
        Some((leader, statuses[leader].as_ref()?.warning(Code::ReplicationStalled)?))
    };
    let (leader, warning) = cluster.wait_until(HEALS, "the promotion has stalled", stalled).await?.value;
    let statement = warning.message.find("SET GLOBAL").context("no statement")?;
    story.run_on(leader, &warning.message[statement..]).await?;
    story.wait_for_status(leader, "it takes writes", |status| status.takes_writes()).await?;
    story.wait_for_count(leader, "app.t", 20).await?;
    story.cluster.end()
}
