//! Backups in a pod with a memory limit.

use crate::command::run;
use crate::release::Release;
use anyhow::{Result, bail, ensure};
use serde_json::Value;
use xenon_tests::STATEMENT_TIMEOUT;
use xenon_tests::workload::Deployment;

/// A backup works under the limit of a small pod, and is refused once something else has taken the memory.
pub(crate) async fn backs_up_within_the_limit(release: &Release) -> Result<()> {
    release.upgrade("resources.limits.memory=1Gi").await?;
    let replica = (release.primary().await? + 1) % release.size();
    let pod = release.pod(replica);
    let mut session = release.admin(replica).await?;
    release.xenoncli::<Value>(replica, "backup --to=/var/lib/mysql/manual").await?;
    run(&format!("kubectl exec {pod} -- rm -r /var/lib/mysql/manual")).await?;

    // User variables stand in for the sessions of a busy server.
    let used = run(&format!("kubectl exec {pod} -- cat /sys/fs/cgroup/memory/memory.stat")).await?;
    let rss: u64 = used.lines().find_map(|line| line.strip_prefix("total_rss ")?.parse().ok()).unwrap_or(0);
    let ballast_mib = 1024 - (rss >> 20) - 200;
    for index in 0..ballast_mib / 16 {
        session.run(&format!("SET @ballast{index} = REPEAT('x', 16000000)"), STATEMENT_TIMEOUT).await?;
    }
    let Err(error) = release.xenoncli::<Value>(replica, "backup --to=/var/lib/mysql/manual").await else {
        bail!("the backup has started with 200 MiB left");
    };
    ensure!(error.to_string().contains("not enough memory"), "{error}");
    // The session has outlived both backups, and so has the server.
    session.run("DO 1", STATEMENT_TIMEOUT).await?;
    drop(session);

    release.upgrade("resources.limits.memory=4Gi").await?;
    let pool: u64 =
        release.admin(0).await?.row("SELECT @@innodb_buffer_pool_size", STATEMENT_TIMEOUT).await?;
    ensure!(pool == 1 << 30, "the buffer pool has {pool} bytes");
    Ok(())
}
