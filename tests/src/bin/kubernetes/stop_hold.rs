//! Rollouts and scale-downs that bypass Helm's hook must keep the quorum too.

use crate::command::run;
use crate::release::{Release, SETTLES};
use anyhow::{Result, ensure};
use serde_json::Value;
use xenon_tests::workload::{Deployment, Workload};

/// While the first server is down, `kubectl rollout restart` must not stop the last one.
pub(crate) async fn restart_beside_a_stopped_server(release: &Release, workload: &Workload) -> Result<()> {
    stop_server(release, 0).await?;
    run(&format!("kubectl rollout restart statefulset/{}-xenon", release.name)).await?;
    wait_until_held(release, 1, workload).await?;
    release.admin(2).await?;
    release.xenoncli::<Value>(0, "mysql start").await?;
    release.wait_for_rollout().await
}

/// `kubectl scale` deletes two pods at once, and one of them must stay until the number is corrected.
pub(crate) async fn scale_without_helm(release: &Release, workload: &Workload) -> Result<()> {
    let scale = format!("kubectl scale statefulset/{}-xenon --replicas", release.name);
    run(&format!("{scale}=1")).await?;
    wait_until_held(release, 0, workload).await?;
    run(&format!("{scale}=3")).await?;
    release.wait_for_rollout().await
}

async fn stop_server(release: &Release, node: usize) -> Result<()> {
    if release.primary().await? == node {
        release.xenoncli::<Value>(node, "switchover --wait 60").await?;
    }
    release.xenoncli::<Value>(node, "mysql shutdown").await?;
    let has_stopped = async || {
        ensure!(release.admin(node).await.is_err(), "its server still answers");
        Ok(())
    };
    release.eventually(SETTLES, "the server stops", has_stopped).await
}

/// Waits until the status on a node reports a held pod, and the clients commit beside it.
async fn wait_until_held(release: &Release, node: usize, workload: &Workload) -> Result<()> {
    let is_reported = async || {
        let status = release.xenoncli::<Value>(node, "status").await?.to_string();
        ensure!(status.contains("stop-held"), "{status}");
        Ok(())
    };
    release.eventually(SETTLES, "a pod is held", is_reported).await?;
    workload.wait_for_progress(release, SETTLES).await
}
