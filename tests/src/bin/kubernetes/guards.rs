//! Upgrades that the chart must refuse before it has changed anything.

use crate::command::{run, run_with_file};
use crate::release::{CHART, Release};
use anyhow::{Result, bail, ensure};
use serde_json::Value;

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

/// Lists the objects with their identities. Helm keeps each revision in a Secret, so a new revision shows too.
async fn objects() -> Result<String> {
    let columns = "KIND:.kind,NAME:.metadata.name,UID:.metadata.uid,GENERATION:.metadata.generation";
    let kinds = "statefulsets,pods,services,configmaps,secrets,jobs";
    run(&format!("kubectl get {kinds} --output=custom-columns={columns}")).await
}
