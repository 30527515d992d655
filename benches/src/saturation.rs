//! Outage and throughput while sysbench saturates the primary.

pub(crate) mod cluster;

use crate::Arguments;
use crate::numbers::{Numbers, shown};
use crate::page::{Page, judged};
use crate::picture::Row;
use crate::system::{self, Kind, System};
use anyhow::Result;
use cluster::{ProbedCluster, WORKLOAD};
use std::time::Duration;
use xenon_testkit::Options;

const SHORT_LOAD_S: u64 = 30;
const SWITCHOVERS: usize = 3;
const LOAD_BEFORE_SWITCHOVER_S: u64 = 10;

/// The crashes of one system after loads of one duration.
#[derive(Debug, Default)]
struct Crashes {
    outages_ms: Numbers,
    /// Transactions per second before the crash.
    rates: Numbers,
}

impl Crashes {
    async fn add_run(&mut self, system: &System, seconds: u64) -> Result<()> {
        let cluster = ProbedCluster::start(system).await?;
        let load = cluster.saturate().await?;
        let rate = load.throughput(Duration::from_secs(seconds)).await?;
        let killed = cluster.kill_primary().await?;
        drop(load);
        let outage_ms = cluster.outage_ms(killed).await?;
        eprintln!("{}, {seconds} s at {rate:.0} transactions/s: {}", system.name, shown(outage_ms));
        cluster.verify().await?;
        self.outages_ms.push(outage_ms);
        self.rates.push(rate);
        Ok(())
    }
}

/// All results of one system.
#[derive(Debug, Default)]
struct Results {
    early: Crashes,
    late: Crashes,
    pauses_ms: Numbers,
}

/// Measures MySQL beside Group Replication, and returns the rows of the picture.
pub(crate) async fn on_mysql(page: &mut Page, arguments: &Arguments, options: &Options) -> Vec<Row> {
    let systems = [
        System::of(Kind::Agents, options),
        System::without_flow_control(options),
        System::of(Kind::Group, options),
        System::fastest_group(options),
    ];
    let mut results = measure(page, arguments, &systems).await;
    results[2].pauses_ms =
        page.keep("Group Replication, switchover", switchovers(&systems[2]).await).unwrap_or_default();
    page.section(
        "Failover at full load",
        &format!(
            "`{WORKLOAD}` runs directly against the primary of a new\n\
             cluster of three MySQL {} servers, until its mysqld is killed. The outage is the longest wait of a probe that inserts a row every\n\
             10 ms on whichever node accepts it. The systems alternate in {} runs of {SHORT_LOAD_S} s; the longer load runs once. Each of {SWITCHOVERS} switchovers\n\
             follows {LOAD_BEFORE_SWITCHOVER_S} s of load, without `--wait`. \"Fastest\" is `group_replication_member_expel_timeout=0`.\n\n\
             The targets are a tenth of Group Replication's default outage, no longer outage after the longer load, a shorter switchover than\n\
             Group Replication's, and a throughput of at least Group Replication's and 0.9 of that without flow control.",
            options.base.version, arguments.saturation_runs,
        ),
    );
    let [ours, unthrottled, group, fastest] = &results;
    let targets = Targets {
        outage_ms: group.early.outages_ms.median() / 10.0,
        rate: group.early.rates.median().max(0.9 * unthrottled.early.rates.median()),
        pause_ms: group.pauses_ms.median(),
    };
    write_table(page, arguments, &systems, &results, &targets);
    let row = |title, of: fn(&Results) -> &Numbers| Row {
        title,
        series: [ours, group, fastest].map(|results| of(results).clone()),
    };
    vec![
        row(format!("sysbench for {SHORT_LOAD_S} s: kill -9 of the primary's mysqld"), |of| {
            &of.early.outages_ms
        }),
        row(format!("sysbench for {} s: kill -9 of the primary's mysqld", arguments.long_load), |of| {
            &of.late.outages_ms
        }),
        row("sysbench: planned switchover".to_owned(), |of| &of.pauses_ms),
    ]
}

pub(crate) async fn on_mariadb(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<()> {
    let options = system::on_mariadb(options)?;
    let systems = [System::of(Kind::Agents, &options), System::without_flow_control(&options)];
    let results = measure(page, arguments, &systems).await;
    page.section(
        "MariaDB at full load",
        &format!(
            "The same method on MariaDB {}, with {} runs of {SHORT_LOAD_S} s. The targets are a quarter of the outage and 0.9 of the throughput\n\
             without flow control, and no longer outage after the longer load.",
            options.base.version, arguments.saturation_runs,
        ),
    );
    let Crashes { outages_ms, rates } = &results[1].early;
    let targets =
        Targets { outage_ms: outages_ms.median() / 4.0, rate: 0.9 * rates.median(), pause_ms: f64::INFINITY };
    write_table(page, arguments, &systems, &results, &targets);
    Ok(())
}

/// Crashes every system after the short load. The first system also gets the long load and the switchovers.
async fn measure<const N: usize>(
    page: &mut Page,
    arguments: &Arguments,
    systems: &[System; N],
) -> [Results; N] {
    let mut all = [(); N].map(|()| Results::default());
    for _ in 0..arguments.saturation_runs {
        for (system, results) in systems.iter().zip(&mut all) {
            page.keep(&system.name, results.early.add_run(system, SHORT_LOAD_S).await);
        }
    }
    all[0].pauses_ms =
        page.keep("switchover at saturation", switchovers(&systems[0]).await).unwrap_or_default();
    page.keep("long load", all[0].late.add_run(&systems[0], arguments.long_load).await);
    all
}

async fn switchovers(system: &System) -> Result<Numbers> {
    let (mut cluster, mut pauses_ms) = (ProbedCluster::start(system).await?, Numbers::default());
    for _ in 0..SWITCHOVERS {
        let load = cluster.saturate().await?;
        load.throughput(Duration::from_secs(LOAD_BEFORE_SWITCHOVER_S)).await?;
        pauses_ms.push(cluster.switch_over(load).await?);
    }
    eprintln!("{}, switchover at saturation: {}", system.name, pauses_ms.times());
    cluster.verify().await?;
    Ok(pauses_ms)
}

/// The bounds for the medians of the first system.
struct Targets {
    outage_ms: f64,
    rate: f64,
    pause_ms: f64,
}

fn write_table(
    page: &mut Page,
    arguments: &Arguments,
    systems: &[System],
    results: &[Results],
    targets: &Targets,
) {
    let (ours, long) = (&results[0], arguments.long_load);
    let row = |title: String, is_met: bool, cell: fn(&Results) -> String| {
        [title, judged(cell(ours), is_met)].into_iter().chain(results[1..].iter().map(cell)).collect()
    };
    let late_target_ms = targets.outage_ms.min(ours.early.outages_ms.max());
    let rows = [
        row(
            format!("`kill -9` after {SHORT_LOAD_S} s"),
            ours.early.outages_ms.is_within(targets.outage_ms),
            |of| of.early.outages_ms.times(),
        ),
        row(format!("`kill -9` after {long} s"), ours.late.outages_ms.is_within(late_target_ms), |of| {
            of.late.outages_ms.times()
        }),
        row("planned switchover".to_owned(), ours.pauses_ms.is_within(targets.pause_ms), |of| {
            of.pauses_ms.times()
        }),
        row(
            format!("transactions/s over {SHORT_LOAD_S} s"),
            ours.early.rates.median() >= targets.rate,
            |of| of.early.rates.counts(),
        ),
        row(format!("transactions/s over {long} s"), true, |of| of.late.rates.counts()),
    ];
    let head: Vec<_> = std::iter::once("").chain(systems.iter().map(|system| system.name.as_str())).collect();
    page.table(&head, &rows);
}
