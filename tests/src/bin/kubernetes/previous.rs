//! Upgrades a release from the chart and the programs of the latest released version.

use crate::command::run;
use crate::release::{Release, SETTLES, administrator};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xenon_tests::workload::Workload;

/// The commit of `scripts/released previous`, which has built the programs of the image `xenon:previous`.
const COMMIT: &str = "e50f3fb51eae2624807f5d092ab0eae689d1eb5d";

pub(crate) async fn upgrade(values: &Value, seed: u64) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let chart = format!("{}/xenon.tgz", dir.path().display());
    run(&format!("git archive --prefix=xenon/ --output={chart} {COMMIT}:packaging/helm/xenon")).await?;
    let mut values = values.clone();
    values["image"]["tag"] = json!("previous");
    values["backup"]["to"] = json!("");
    let release = Release::install("old", &chart, &values).await?;
    release.wait_until_healthy().await?;

    let mut workload = Workload::start(&release, seed).await?;
    workload.wait_for_progress(&release, SETTLES).await?;
    release.upgrade("image.tag=test").await?;
    workload.wait_for_progress(&release, SETTLES).await?;
    println!("  {}", workload.disruption());
    println!("  {}", workload.check(&release, SETTLES).await?);
    let password = administrator(release.name).await?.password;
    ensure!(password == release.administrator.password, "the upgrade has changed the Secret");
    drop(workload);
    release.uninstall().await
}
