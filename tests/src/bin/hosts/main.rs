//! Takes one cluster of hosts with systemd through the routine operations of the manual, under the transfer workload.
//!
//! Each command is killed once and repeated. After each step, the data of every node must match the clients' journal, and
//! mysqld must have shut down cleanly every time.

mod adoption;
mod cluster;
mod host;
mod import;
mod operations;
mod packages;
mod server;
mod setup;

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum};
use cluster::{Cluster, SETTLES};
use server::Server;
use std::time::Instant;
use xenon_tests::workload::{Deployment, Workload};

/// Tests the commands for hosts. Run it with `make test-hosts`.
#[derive(Parser)]
struct Arguments {
    /// The server family
    #[arg(long, default_value = "mariadb")]
    server: Server,
    /// The seed of the workload
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Import a fourth host's server, instead of taking the steps
    #[arg(long, conflicts_with = "steps")]
    import: bool,
    /// Test the server's real package on hosts of this origin, instead of taking the steps
    #[arg(long, value_name = "ORIGIN", conflicts_with_all = ["steps", "import"])]
    packages: Option<packages::Origin>,
    /// The steps to take after the setup, in this order. The default is all of them
    steps: Vec<Step>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Step {
    RepeatedSetup,
    Rotation,
    MinorUpgrade,
    MajorUpgrade,
    Replacement,
    PrimaryReplacement,
    Tuning,
    Reboot,
    Removal,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { server, seed, import, packages, mut steps } = Arguments::parse();
    ensure!(std::env::var_os("HOSTS_DIR").is_some(), "run this with make test-hosts");
    if import {
        return Box::pin(import::move_in_and_back(server)).await;
    }
    if let Some(origin) = packages {
        return Box::pin(packages::run(server, origin, seed)).await;
    }
    if steps.is_empty() {
        steps = Step::value_variants().to_vec();
    }
    let begun = Instant::now();
    let mut cluster = Box::pin(setup::form_cluster(server)).await.context("the setup failed")?;
    println!("Setup: done after {} s", begun.elapsed().as_secs());
    let mut workload = Workload::start(&cluster, seed).await?;
    for step in steps {
        if let Err(error) = Box::pin(take(step, &mut cluster, &mut workload)).await {
            return Err(error.context(format!("{step:?} failed\n{}", cluster.describe().await)));
        }
    }
    println!("All steps passed in {} s.", begun.elapsed().as_secs());
    Ok(())
}

async fn take(step: Step, cluster: &mut Cluster, workload: &mut Workload) -> Result<()> {
    workload.wait_for_progress(cluster, SETTLES).await?;
    match step {
        Step::RepeatedSetup => setup::repeat().await?,
        Step::Rotation => operations::rotate(cluster).await?,
        Step::MinorUpgrade => operations::upgrade_minor(cluster).await?,
        Step::MajorUpgrade => operations::upgrade_major(cluster).await?,
        Step::Replacement => operations::replace_host(cluster).await?,
        Step::PrimaryReplacement => operations::replace_primary(cluster).await?,
        Step::Tuning => operations::tune(cluster).await?,
        Step::Reboot => operations::reboot_under_writes(cluster).await?,
        Step::Removal => operations::remove_all(cluster).await?,
    }
    workload.wait_for_progress(cluster, SETTLES).await?;
    println!("{step:?}: {}", workload.disruption());
    println!("{step:?}: {}", workload.check(cluster, SETTLES).await?);
    for host in &cluster.hosts {
        host.require_clean_shutdowns().await?;
    }
    workload.resume();
    Ok(())
}
