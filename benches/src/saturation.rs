//! Outage and throughput while sysbench saturates the primary.

pub(crate) mod cluster;
pub(crate) mod switchover;

use crate::Arguments;
use crate::chart::Row;
use crate::page::Page;
use crate::samples::{Samples, format_ms};
use crate::system::{self, Kind, System};
use anyhow::Result;
use cluster::{ProbedCluster, WORKLOAD};
use std::time::Duration;
use xenon_testkit::Options;

const SHORT_LOAD_S: u64 = 30;

/// The crashes of one system after loads of one duration.
#[derive(Debug, Default)]
struct Crashes {
    outages_ms: Samples,
    /// Transactions per second before the crash.
    rates: Samples,
}

impl Crashes {
    async fn add_run(&mut self, system: &System, seconds: u64) -> Result<()> {
        let cluster = ProbedCluster::start(system).await?;
        let load = cluster.saturate().await?;
        let rate = load.throughput(Duration::from_secs(seconds)).await?;
        let killed = cluster.kill_primary().await?;
        drop(load);
        let outage_ms = cluster.outage_ms(killed).await?;
        eprintln!("{}, {seconds} s at {rate:.0} transactions/s: {}", system.name, format_ms(outage_ms));
        if let Some(leader) = cluster.cluster.leader().await {
            let promotion = cluster.cluster.status(leader).await?.last_promotion;
            eprintln!("  {:.0?}", promotion.map(|timing| timing.phases).unwrap_or_default());
        }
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
}

/// Measures MySQL beside Group Replication, and returns the rows of the chart.
pub(crate) async fn on_mysql(page: &mut Page, arguments: &Arguments, options: &Options) -> Vec<Row> {
    let systems = [
        System::of(Kind::Agents, options),
        System::through_ports(options),
        System::without_flow_control(options),
        System::of(Kind::Group, options),
        System::fastest_group(options),
    ];
    let results = measure(page, arguments, &systems).await;
    page.section(
        "Failover at full load",
        &format!(
            "`{WORKLOAD}` runs against the primary of a new cluster of three\n\
             MySQL {} servers, directly or through the ports of all nodes, until its mysqld is killed.\n\
             The outage is the longest wait of a probe that inserts a row every\n\
             10 ms on whichever node accepts it. The systems alternate in {} runs of {SHORT_LOAD_S} s; the longer load runs once.\n\
             \"Fastest\" is `group_replication_member_expel_timeout=0`.",
            options.base.version, arguments.saturation_runs,
        ),
    );
    let [ours, _, _, group, fastest] = &results;
    write_table(page, arguments, &systems, &results);
    check_targets(page, &systems, &results, group.early.outages_ms.median() / 10.0);
    let row = |title, of: fn(&Results) -> &Samples| Row {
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
    ]
}

pub(crate) async fn on_mariadb(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<()> {
    let options = system::on_mariadb(options)?;
    let systems = [
        System::of(Kind::Agents, &options),
        System::through_ports(&options),
        System::without_flow_control(&options),
    ];
    let results = measure(page, arguments, &systems).await;
    page.section(
        "MariaDB at full load",
        &format!(
            "The same method on MariaDB {}, with {} runs of {SHORT_LOAD_S} s.",
            options.base.version, arguments.saturation_runs,
        ),
    );
    let [_, _, unthrottled] = &results;
    write_table(page, arguments, &systems, &results);
    check_targets(page, &systems, &results, unthrottled.early.outages_ms.median() / 4.0);
    Ok(())
}

/// Crashes every system after the short load. The first system also gets the long load.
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
    page.keep("long load", all[0].late.add_run(&systems[0], arguments.long_load).await);
    all
}

/// Measures what a higher `flow-control.target` buys.
pub(crate) async fn compare_targets(page: &mut Page, options: &Options) -> Result<()> {
    let with_target = |ms: u64| {
        let mut system = System { name: format!("target {ms} ms"), ..System::of(Kind::Agents, options) };
        system.options.agent_keys.push(("flow-control".to_owned(), "target".to_owned(), ms.into()));
        system
    };
    let mut rows = Vec::new();
    for system in
        [with_target(1_000), with_target(3_000), with_target(10_000), System::without_flow_control(options)]
    {
        let mut crashes = Crashes::default();
        crashes.add_run(&system, SHORT_LOAD_S).await?;
        rows.push(vec![system.name, crashes.rates.counts(), crashes.outages_ms.times()]);
    }
    page.section(
        "Throughput against outage",
        &format!("The same load for {SHORT_LOAD_S} s on MySQL {}, with several values of `flow-control.target`. One run each.", options.base.version),
    );
    page.table(&["", "transactions/s", "outage after `kill -9`"], &rows);
    Ok(())
}

/// `target_ms` bounds the outages of the first two systems. The long load must not lengthen the outage.
fn check_targets(page: &mut Page, systems: &[System], results: &[Results], target_ms: f64) {
    for (system, Results { early, late }) in systems.iter().zip(results).take(2) {
        let name = format!("{} on {} at full load, kill -9", system.name, system.options.base.version);
        page.check_at_most(&name, early.outages_ms.median(), target_ms, "ms");
        let late_name = format!("{name} after the long load");
        let late_target_ms = target_ms.min(early.outages_ms.max());
        page.check_at_most(&late_name, late.outages_ms.median(), late_target_ms, "ms");
    }
}

fn write_table(page: &mut Page, arguments: &Arguments, systems: &[System], results: &[Results]) {
    let long = arguments.long_load;
    let outages = |seconds: u64, of: fn(&Results) -> &Samples| {
        let title = format!("`kill -9` after {seconds} s");
        std::iter::once(title).chain(results.iter().map(|results| of(results).times())).collect()
    };
    let rates = |seconds: u64, of: fn(&Results) -> &Samples| {
        let title = format!("transactions/s over {seconds} s");
        std::iter::once(title).chain(results.iter().map(|results| of(results).counts())).collect()
    };
    let rows: [Vec<String>; 4] = [
        outages(SHORT_LOAD_S, |of| &of.early.outages_ms),
        outages(long, |of| &of.late.outages_ms),
        rates(SHORT_LOAD_S, |of| &of.early.rates),
        rates(long, |of| &of.late.rates),
    ];
    let head: Vec<_> = std::iter::once("").chain(systems.iter().map(|system| system.name.as_str())).collect();
    page.table(&head, &rows);
}
