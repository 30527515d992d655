//! Deletes all nodes, and compares restores from the backup store with the clients' records.

use crate::report::Report;
use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use xenon_testkit::LocalCluster;
use xenon_tests::archive::{self, RestoredServer, Store};
use xenon_tests::workload::Workload;

const RANDOM_POINTS: usize = 5;

/// Restores the latest state and five random times after `begun`. The workload must be stopped and checked.
pub(crate) async fn check(
    cluster: &LocalCluster,
    store: &Store,
    workload: &Workload,
    begun: Timestamp,
    seed: u64,
    report: &Report,
) -> Result<()> {
    let ended = Timestamp::now();
    archive::wait_until_restorable(cluster).await?;
    cluster.end()?;
    report.line(0, "delete", "all nodes and their disks");

    let mut options = xenon_tests::options(1)?;
    store.configure(&mut options);
    let host = LocalCluster::create(options)?;
    let catalog = archive::Catalog::read(&host).await?;
    // Whole seconds, because MariaDB and MySQL 5.7 log no fractions.
    let all = begun.as_second() + 1..ended.as_second();
    let restorable: Vec<i64> = all.clone().filter(|second| catalog.covers(second * 1_000)).collect();
    let coverage =
        format!("{} of {} seconds, with {} gaps", restorable.len(), all.clone().count(), catalog.gaps.len());
    report.line(0, "archive", &coverage);
    ensure!(restorable.len() >= RANDOM_POINTS, "too little is restorable: {coverage}");
    ensure!(
        restorable.len() == all.count() || !catalog.gaps.is_empty(),
        "a gap is not reported: {catalog:?}"
    );

    let points = restorable.sample(&mut StdRng::seed_from_u64(seed), RANDOM_POINTS);
    for second in points.copied().map(Some).chain([None]) {
        let time = second.map(Timestamp::from_second).transpose()?;
        let until = time.map(|time| format!("--until={time}"));
        let name = until.as_deref().unwrap_or("the latest state");
        let mut server = RestoredServer::open(&host, until.as_deref().as_slice()).await?;
        let summary = workload.check_restored(&mut server.sql, time.unwrap_or(ended).into()).await;
        report.line(0, "restore", &format!("{name}: {}", summary.with_context(|| name.to_owned())?));
        server.stop().await?;
    }
    Ok(())
}
