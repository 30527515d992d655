//! Measures the cost of flow control to clients, against a cluster without it.

mod shared_row;

use crate::Arguments;
use crate::load::{applied, server};
use crate::page::Page;
use crate::samples::{Samples, format_ms};
use crate::saturation::cluster::WORKLOAD;
use crate::sysbench::load::{Load, Workload, prepare};
use crate::system::{self, Kind, System};
use anyhow::Result;
use shared_row::{Rates, Route};
use std::time::Duration;
use tokio::time::sleep;
use xenon_testkit::{LocalCluster, Options, Process, Signal};

const STARVED_TIME: Duration = Duration::from_secs(30);
/// The starved server runs for the first time, and is stopped for the second.
const STARVED_CYCLE: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(90)];
const READERS: Workload = Workload { name: "oltp_read_only", threads: 8, ..WORKLOAD };
const LIGHT_WORKLOAD: Workload = Workload { threads: 2, ..WORKLOAD };
/// The light load runs in more and shorter rounds, because the speed of a shared machine drifts by more than its target.
const LIGHT_ROUNDS_PER_RUN: usize = 6;
const LIGHT_TIME: Duration = Duration::from_secs(2);
/// The target for the backlog at the end of a batch job through the port.
const TARGET_MS: f64 = 1_000.0;

/// A cluster with sysbench's tables.
struct Subject {
    cluster: LocalCluster,
    primary: usize,
}

impl Subject {
    async fn start(system: &System) -> Result<Subject> {
        let cluster = system.start().await?;
        let primary = system.primary(&cluster).await?;
        prepare(WORKLOAD, &cluster, server(&cluster, primary)?).await?;
        let subject = Subject { cluster, primary };
        shared_row::prepare(&subject).await?;
        applied(&subject.cluster, primary).await?;
        Ok(subject)
    }

    /// Returns the transactions per second of a workload on the primary.
    async fn throughput(&self, workload: Workload, time: Duration) -> Result<f64> {
        let load = Load::start(workload, &self.cluster, &[server(&self.cluster, self.primary)?]).await?;
        load.throughput(time).await
    }

    async fn with_starved_replica(&self) -> Result<f64> {
        let replica = (self.primary + 1) % self.cluster.nodes().len();
        let readers = Load::start(READERS, &self.cluster, &[server(&self.cluster, replica)?]).await?;
        let mysqld = self.cluster.mysqld(replica)?;
        let rate = tokio::select! {
            rate = self.throughput(WORKLOAD, STARVED_TIME) => rate,
            failure = starve(mysqld) => failure,
        };
        mysqld.signal(Signal::CONT)?;
        drop(readers);
        rate
    }

    /// Waits until the last load has left nothing behind.
    async fn settle(&self) -> Result<()> {
        applied(&self.cluster, self.primary).await?;
        let is_calm = async || {
            let flow = self.cluster.status(self.primary).await.ok()?.flow_control?;
            (flow.delay_us == 0 && !flow.misses_target).then_some(())
        };
        self.cluster.wait_until(system::COMES_UP, "flow control is idle", is_calm).await.map(drop)
    }
}

/// Returns only when a signal fails.
async fn starve(mysqld: Process) -> Result<f64> {
    loop {
        for (signal, time) in [Signal::CONT, Signal::STOP].into_iter().zip(STARVED_CYCLE) {
            mysqld.signal(signal)?;
            sleep(time).await;
        }
    }
}

/// The samples of one cluster.
#[derive(Default)]
struct Results {
    through_port: Rates,
    direct: Rates,
    starved: Samples,
    light: Samples,
}

impl Results {
    async fn add_round(&mut self, subject: &Subject, case: Case) -> Result<()> {
        match case {
            Case::BatchThroughPort => self.through_port.add_run(subject, Route::Port).await?,
            Case::BatchDirect => self.direct.add_run(subject, Route::Direct).await?,
            Case::Starved => self.starved.push(subject.with_starved_replica().await?),
            Case::Light => {
                let rate = subject.throughput(LIGHT_WORKLOAD, LIGHT_TIME).await?;
                eprintln!("  {rate:.0} transactions/s");
                self.light.push(rate);
            }
        }
        Ok(())
    }
}

/// Returns the results with flow control and without it.
async fn compare(options: &Options, arguments: &Arguments) -> Result<[Results; 2]> {
    let options = Options { has_client_ports: true, ..options.clone() };
    let systems = [System::of(Kind::Agents, &options), System::without_flow_control(&options)];
    let cases = Case::ALL.into_iter().filter(|case| arguments.wants_part("flow-control", case.name()));
    let cases: Vec<_> = cases.collect();
    let mut all = [Results::default(), Results::default()];
    for run in 0..arguments.saturation_runs as usize {
        // Each run has new clusters, so that an accidental difference between two of them does not affect all runs.
        let mut subjects = Vec::new();
        for index in [run % 2, (run + 1) % 2] {
            subjects.push((index, Subject::start(&systems[index]).await?));
        }
        for &case in &cases {
            let rounds = if case == Case::Light { LIGHT_ROUNDS_PER_RUN } else { 1 };
            for round in 0..rounds {
                for (index, subject) in [&subjects[round % 2], &subjects[(round + 1) % 2]] {
                    eprintln!("{} on {}: {}", case.name(), options.base.version, systems[*index].name);
                    all[*index].add_round(subject, case).await?;
                    subject.settle().await?;
                }
            }
        }
    }
    Ok(all)
}

/// A part of this section, which `--only` accepts too.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Case {
    Light,
    BatchThroughPort,
    BatchDirect,
    Starved,
}

impl Case {
    pub(crate) const ALL: [Case; 4] = [Case::Light, Case::BatchThroughPort, Case::BatchDirect, Case::Starved];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Case::Light => "light-load",
            Case::BatchThroughPort => "batch-port",
            Case::BatchDirect => "batch-direct",
            Case::Starved => "starved",
        }
    }
}

pub(crate) async fn measure(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<()> {
    let mariadb = system::on_mariadb(options)?;
    let families = [compare(options, arguments).await?, compare(&mariadb, arguments).await?];
    page.section(
        "What flow control costs",
        &format!(
            "Two clusters, one with flow control and one without, take turns in each case. Each of {} runs has new clusters. The ratio is that of the two\n\
             medians.\n\n\
             - **Batch job:** {}\n\
             - **Starved replica:** one replica serves {} readers, and is stopped for {} ms of every {}.\n  \
             `{WORKLOAD}` runs directly against the primary for {} s.\n\
             - **Light load:** the same with {} threads and no starved replica, in {LIGHT_ROUNDS_PER_RUN} rounds of {} s for each run.",
            arguments.saturation_runs,
            shared_row::method(),
            READERS.threads,
            STARVED_CYCLE[1].as_millis(),
            STARVED_CYCLE.iter().sum::<Duration>().as_millis(),
            STARVED_TIME.as_secs(),
            LIGHT_WORKLOAD.threads,
            LIGHT_TIME.as_secs(),
        ),
    );
    let servers = [format!("MySQL {}", options.base.version), format!("MariaDB {}", mariadb.base.version)];
    for (server, results) in servers.iter().zip(&families) {
        page.table(&[server, "with flow control", "without", "ratio"], &rows(results));
        check_targets(page, server, results);
    }
    Ok(())
}

fn rows([on, off]: &[Results; 2]) -> [Vec<String>; 9] {
    let rates = |title: &str, of: fn(&Results) -> &Samples| {
        let on = of(on).median();
        let off = of(off).median();
        vec![title.to_owned(), format!("{on:.1}"), format!("{off:.1}"), format!("{:.2}", on / off)]
    };
    let times = |title: &str, of: fn(&Results) -> &Samples| {
        vec![title.to_owned(), format_ms(of(on).median()), format_ms(of(off).median()), "–".to_owned()]
    };
    [
        rates("batch job through the port: shared row, commits/s", |of| &of.through_port.shared_row),
        rates("batch job through the port: statements/s", |of| &of.through_port.batch),
        times("batch job through the port: backlog at the end", |of| &of.through_port.final_backlog_ms),
        times("batch job through the port: largest backlog in the status", |of| {
            &of.through_port.largest_backlog_ms
        }),
        rates("direct batch job: shared row, commits/s", |of| &of.direct.shared_row),
        rates("direct batch job: statements/s", |of| &of.direct.batch),
        times("direct batch job: backlog at the end", |of| &of.direct.final_backlog_ms),
        rates("starved replica: transactions/s", |of| &of.starved),
        rates("light load: transactions/s", |of| &of.light),
    ]
}

fn check_targets(page: &mut Page, server: &str, [on, off]: &[Results; 2]) {
    let mut check_rate = |case: &str, target: f64, of: fn(&Results) -> &Samples| {
        let name = format!("flow control on {server}, {case}");
        page.check_ratio_at_least(&name, of(on).median() / of(off).median(), target);
    };
    check_rate("shared row beside a batch job through the port", 1.0, |of| &of.through_port.shared_row);
    check_rate("batch job through the port", 0.7, |of| &of.through_port.batch);
    check_rate("shared row beside a direct batch job", 0.5, |of| &of.direct.shared_row);
    check_rate("starved replica", 0.8, |of| &of.starved);
    check_rate("light load", 0.95, |of| &of.light);
    let name = format!("flow control on {server}, backlog after a batch job through the port");
    page.check_at_most(&name, on.through_port.final_backlog_ms.median(), TARGET_MS, "ms");
}
