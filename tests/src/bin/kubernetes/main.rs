//! Tests the Helm chart in the Kubernetes of `scripts/kubernetes/run`, under the transfer workload.
//!
//! The clients connect through the write Service. After each scenario, the data of every pod must match their journal.

mod command;
mod guards;
mod memory;
mod pools;
mod previous;
mod release;
mod scenarios;
mod services;
mod stop_hold;

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum};
use release::{CHART, Release, SETTLES};
use scenarios::{Scenario, Test};
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Instant;
use xenon_testkit::Minio;
use xenon_tests::workload::Workload;

/// A port on the pods' bridge.
const MINIO_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 244, 0, 1)), 9000);

/// Tests the Helm chart. Run it with `make test-kubernetes`.
#[derive(Parser)]
struct Arguments {
    /// The MinIO executable
    #[arg(long)]
    minio: PathBuf,
    /// The seed of the workload
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The scenarios to run, in this order. The default is all of them
    scenarios: Vec<Scenario>,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { minio, seed, mut scenarios } = Arguments::parse();
    // Anywhere else, kubectl would delete the pods and volumes of the caller's own cluster.
    let is_contained = std::env::var("KUBECONFIG").is_ok_and(|path| path == "/run/kubernetes/kubeconfig");
    ensure!(
        is_contained && std::env::var_os("KUBERNETES_TOOLS").is_some(),
        "run this with make test-kubernetes"
    );
    if scenarios.is_empty() {
        scenarios = Scenario::value_variants().to_vec();
    }
    let minio = Minio::start_at(&minio, MINIO_ADDRESS).await?;
    let values = create_values(&minio).await?;

    let begun = Instant::now();
    let release = Release::install("shop", CHART, &values).await?;
    release.wait_until_healthy().await?;
    println!("helm install: HEALTHY after {} s", begun.elapsed().as_secs());
    let workload = Workload::start(&release, seed).await?;
    let mut test = Test { release, workload, values, seed };
    for scenario in scenarios {
        run_and_check(&mut test, scenario).await.with_context(|| format!("{scenario:?} failed"))?;
    }
    println!("All scenarios passed in {} s.", begun.elapsed().as_secs());
    Ok(())
}

async fn run_and_check(test: &mut Test, scenario: Scenario) -> Result<()> {
    test.workload.wait_for_progress(&test.release, SETTLES).await?;
    println!("{scenario:?}, at {:.0}", jiff::Timestamp::now());
    Box::pin(test.run(scenario)).await?;
    test.release.wait_until_healthy().await?;
    test.stop_and_check().await?;
    test.workload.resume();
    Ok(())
}

/// Stores MinIO's keys in a Secret, and returns the values for one Kubernetes node with local images.
async fn create_values(minio: &Minio) -> Result<Value> {
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "s3"},
        "stringData": {"access-key": minio.keys.user, "secret-key": minio.keys.password},
    });
    command::run_with_file("kubectl create --filename", &secret).await?;
    let image = |name: &str| json!({"repository": name, "tag": "test", "pullPolicy": "Never"});
    Ok(json!({
        "image": image("xenon"),
        "server": {"image": image("server"), "basedir": std::env::var("SERVER_BASEDIR")?},
        "application": {"database": "shop", "user": "app", "initSql": services::INIT_SQL},
        "antiAffinity": "preferred",
        "resources": {"requests": {"cpu": "100m", "memory": "512Mi"}},
        "backup": {
            "to": format!("s3://{}/shop", Minio::BUCKET),
            "s3": {"endpoint": format!("http://{}", minio.address), "region": "local", "existingSecret": "s3"},
        },
    }))
}
