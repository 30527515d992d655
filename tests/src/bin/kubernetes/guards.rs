//! Upgrades that the chart must refuse before it has changed anything.

use crate::command::{run, run_with_file};
use crate::release::{CHART, Release, SETTLES};
use anyhow::{Result, bail, ensure};
use serde_json::Value;
use xenon_tests::workload::Deployment;

/// Each upgrade also scales down, so that a resize Job that ran would remove members.
const REFUSED: [(&str, &str); 5] = [
    ("fullnameOverride=other", "set fullnameOverride to shop-xenon and clusterDomain to cluster.local"),
    ("fullnameOverride=other,existingSecret=shop-xenon", "set fullnameOverride to shop-xenon"),
    ("clusterDomain=example.test", "clusterDomain to cluster.local"),
    ("persistence.size=30Gi", "persistence.size must stay 20Gi"),
    ("persistence.storageClass=-", "persistence.storageClass must stay \"\""),
];

pub(crate) async fn refuse_destructive_upgrades(release: &Release, values: &Value) -> Result<()> {
    let before = objects().await?;
    for (assignments, reason) in REFUSED {
        let Err(error) = release.set(&format!("replicas=1,{assignments}")).await else {
            bail!("the upgrade with {assignments} was accepted");
        };
        ensure!(error.to_string().contains(reason), "{error}");
    }
    let after = objects().await?;
    ensure!(after == before, "a refused upgrade has changed objects:\n{before}\n{after}");

    let notes = release.set("persistence.size=20480Mi,server.options.skip_name_resolve=null").await?;
    ensure!(notes.contains("server.options.skip_name_resolve has no value"), "{notes}");
    // Another release is not compared with this one, and its namespace need not exist yet.
    for namespace in ["default", "absent"] {
        let install = format!("helm install other {CHART} --namespace={namespace} --create-namespace");
        run_with_file(&format!("{install} --dry-run=server --hide-secret --values"), values).await?;
    }
    Ok(())
}

/// While the middle pod is down, neither an upgrade nor a rollback may stop the last one.
pub(crate) async fn keep_the_quorum(release: &Release) -> Result<()> {
    release.set("resize.timeoutSeconds=10").await?;
    // The Job cannot reach a pod that has just restarted until the DNS cache expires, so only the refused revisions are impatient.
    release.upgrade("podLabels.revision=second,resize.timeoutSeconds=180").await?;
    let pod = release.pod(1);
    release.xenoncli::<Value>(1, "mysql shutdown").await?;
    let has_stopped = async || {
        ensure!(release.admin(1).await.is_err(), "its server still answers");
        Ok(())
    };
    release.eventually(SETTLES, &format!("the server of {pod} stops"), has_stopped).await?;
    let pods = async || {
        run("kubectl get statefulsets,pods --selector=app.kubernetes.io/name=xenon,app.kubernetes.io/component!=resize --output=jsonpath={..uid}{..generation}").await
    };
    let before = pods().await?;
    let reason = &format!("{pod}.shop-xenon-nodes.default.svc.cluster.local:8801 cannot take part");
    require_refused_rollback(release, reason).await?;
    let upgrade = format!(
        "upgrade {} {CHART} --reuse-values --set podLabels.revision=third,resize.timeoutSeconds=10",
        release.name
    );
    require_refusal(&upgrade, reason).await?;
    ensure!(pods().await? == before, "a refused rollout has changed a pod");
    release.upgrade("resize.force=true,podLabels.revision=third").await?;
    release.set("resize.force=false").await.map(drop)
}

/// Enlarges the volumes as the manual says, except that local volumes have no size. A rollback must not scale down first.
pub(crate) async fn refuse_rollback_to_smaller_volumes(release: &Release) -> Result<()> {
    run(&format!("kubectl delete statefulset {}-xenon --cascade=orphan", release.name)).await?;
    release.upgrade("persistence.size=30Gi").await?;
    require_refused_rollback(release, "persistence.size must stay \"30Gi\"").await?;
    run(&format!("kubectl delete statefulset {}-xenon --cascade=orphan", release.name)).await?;
    release.upgrade("persistence.size=20Gi").await
}

/// Helm leaves a refused rollback pending, and accepts no upgrade until a rollback to the deployed revision.
async fn require_refused_rollback(release: &Release, reason: &str) -> Result<()> {
    let status: Value =
        serde_json::from_str(&run(&format!("helm status {} --output=json", release.name)).await?)?;
    require_refusal(&format!("rollback {}", release.name), reason).await?;
    run(&format!("helm rollback {} {}", release.name, status["version"])).await.map(drop)
}

async fn require_refusal(helm_command: &str, reason: &str) -> Result<()> {
    ensure!(run(&format!("helm {helm_command}")).await.is_err(), "helm {helm_command} was accepted");
    let log = run("kubectl logs job/shop-xenon-resize").await?;
    ensure!(log.contains(reason), "{log}");
    Ok(())
}

/// Lists the objects with their identities. Helm keeps each revision in a Secret, so a new revision shows too.
async fn objects() -> Result<String> {
    let columns = "KIND:.kind,NAME:.metadata.name,UID:.metadata.uid,GENERATION:.metadata.generation";
    let kinds = "statefulsets,pods,services,configmaps,secrets,jobs";
    run(&format!("kubectl get {kinds} --output=custom-columns={columns}")).await
}
