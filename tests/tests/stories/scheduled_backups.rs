//! The leader schedules backups and drills on replicas, and reports their results.

use anyhow::{Context, Result, ensure};
use xenon_api::{Code, NodeStatus};
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::archive::Store;
use xenon_tests::{HEALS, REBUILT, Story, options_of};

#[tokio::test(flavor = "multi_thread")]
async fn mariadb_retries_backups_runs_drills_and_cleans_up() -> Result<()> {
    let (mut options, store) = (options_of(Flavor::MariaDb, 3)?, Store::directory()?);
    store.configure(&mut options);
    let keys = [
        ("backup", "archive-interval", 200.into()),
        ("backup", "every", "8s".into()),
        ("backup", "drill-every", "1d".into()),
        ("raft", "election-timeout", 3_000.into()),
    ];
    options.agent_keys.extend(keys.map(|(section, key, value)| (section.to_owned(), key.to_owned(), value)));
    let cluster = LocalCluster::create(options)?;
    let nodes = [cluster.node(0)?, cluster.node(1)?, cluster.node(2)?];
    let work_dirs = nodes.each_ref().map(|node| node.meta().join("xenon-upload"));
    // An agent refuses a directory with files that it did not create.
    work_dirs.iter().try_for_each(|dir| std::fs::create_dir_all(dir.join("foreign")))?;
    let (story, leader) = Story::quiet_on(cluster).await?;
    let cluster = &story.cluster;

    let status =
        story.wait_for_status(leader, "backups fail", |it| it.warns_of(&[Code::BackupFailing])).await?;
    let error = status.backups.and_then(|store| store.backup_error).context("the backup's error")?;
    let has_failed = |node: &usize| error.starts_with(&format!("{}:", nodes[*node].id()));
    let failed = (0..3).filter(|node| *node != leader).find(has_failed).context(error.clone())?;
    let other = 3 - leader - failed;
    std::fs::remove_dir_all(&work_dirs[other])?;

    let drill = async || cluster.status(leader).await.ok()?.backups?.last_drill;
    let drill = cluster.wait_until(REBUILT, "a drill follows the first backup", drill).await?.value;
    ensure!(drill.error.is_none() && drill.node != nodes[leader].id().as_str(), "{drill:?}");
    let is_extended = |status: &NodeStatus| {
        status
            .backups
            .as_ref()
            .and_then(|it| it.windows.last())
            .is_some_and(|it| it.until_unix_ms > drill.unix_ms)
    };
    let status = story.wait_for_status(leader, "the window grows without writes", is_extended).await?;
    ensure!(status.job.is_none(), "the primary made a backup: {:?}", status.job);
    story.wait_for_output(other, &["status"], "Last drill: passed").await?;

    let is_copying = async || work_dirs[other].join("backup.incomplete").exists().then_some(());
    cluster.wait_until(REBUILT, "the next backup begins", is_copying).await?;
    cluster.kill_agent(other)?;
    cluster.start_agent(other)?;
    let is_removed = async || (!work_dirs[other].exists()).then_some(());
    cluster.wait_until(HEALS, "the interrupted backup is removed", is_removed).await?;
    story.wait_for_output(leader, &["--output=json", "doctor"], "the backup stores: ").await?;
    ensure!(work_dirs[failed].join("foreign").exists(), "the agent removed foreign files");
    Ok(())
}
