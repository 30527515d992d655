//! Runs sysbench and records its commits and errors.

use crate::load::ANSWER_TIMEOUT;
use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::timeout;
use xenon_testkit::{Account, LocalCluster};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/sysbench/retrying.lua");

/// One of sysbench's workloads with its parameters.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Workload {
    pub(crate) name: &'static str,
    pub(crate) threads: usize,
    pub(crate) options: &'static [&'static str],
}

impl std::fmt::Display for Workload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "sysbench {} --threads={} {}", self.name, self.threads, self.options.join(" "))
    }
}

/// Gives each thread a counter in [`LEDGER_TABLE`], which it compares with its own count in every transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ledger {
    /// Each thread also keeps to one table.
    OwnRows,
    SharedRows,
}

pub(crate) const LEDGER_TABLE: &str = "CREATE TABLE app.ledger (thread INT PRIMARY KEY, commits INT)";

/// The output of a run so far.
#[derive(Debug, Default)]
pub(crate) struct Record {
    /// The time and the thread of each commit.
    pub(crate) commits: Vec<(Instant, usize)>,
    /// The number of errors by code.
    pub(crate) errors: BTreeMap<usize, u64>,
    /// How often a thread's ledger has differed from the commits that it has seen succeed.
    pub(crate) miscounts: u64,
    last_message: String,
}

impl Record {
    /// Returns the longest gap that ends after `from` between two commits of the selected threads.
    pub(crate) fn longest_gap(&self, from: Instant, is_selected: impl Fn(usize) -> bool) -> Duration {
        let times =
            || self.commits.iter().rev().filter(|(_, thread)| is_selected(*thread)).map(|(at, _)| *at);
        let pairs = times().zip(times().skip(1)).take_while(|(later, _)| *later > from);
        pairs.map(|(later, earlier)| later - earlier).max().unwrap_or_default()
    }
}

/// A sysbench process, which runs until this value is dropped.
pub(crate) struct Load {
    threads: usize,
    pub(crate) record: watch::Receiver<Record>,
    process: Child,
}

impl Load {
    /// Spreads the threads over the addresses, and waits until all of them commit.
    pub(crate) async fn start(
        workload: Workload,
        cluster: &LocalCluster,
        addresses: &[String],
    ) -> Result<Self> {
        Self::start_with_ledger(workload, cluster, addresses, None).await
    }

    pub(crate) async fn start_with_ledger(
        workload: Workload,
        cluster: &LocalCluster,
        addresses: &[String],
        ledger: Option<Ledger>,
    ) -> Result<Self> {
        let mut process = command(workload, cluster, addresses)?
            .envs(ledger.map(|ledger| ("XENON_LEDGER", format!("{ledger:?}"))))
            .env("XENON_WORKLOAD", workload.name)
            .args([&format!("--threads={}", workload.threads), "--time=0", "--verbosity=0", SCRIPT, "run"])
            .stdout(Stdio::piped())
            .spawn()?;
        let mut lines = BufReader::new(process.stdout.take().context("a pipe")?).lines();
        let (sender, record) = watch::channel(Record::default());
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                sender.send_modify(|record| {
                    match line.split_once(' ').map(|(kind, number)| (kind, number.parse())) {
                        Some(("commit", Ok(thread))) => record.commits.push((Instant::now(), thread)),
                        Some(("error", Ok(code))) => *record.errors.entry(code).or_default() += 1,
                        Some(("miscount", _)) => record.miscounts += 1,
                        _ => record.last_message.clone_from(&line),
                    }
                });
            }
        });
        let mut load = Self { threads: workload.threads, record, process };
        load.wait_for_all_threads().await?;
        Ok(load)
    }

    /// Lets the load run for `duration`, and returns its transactions per second.
    pub(crate) async fn throughput(&self, duration: Duration) -> Result<f64> {
        let commits = || self.record.borrow().commits.len();
        let (before, begun) = (commits(), Instant::now());
        tokio::time::sleep(duration).await;
        self.record.has_changed().context("sysbench exited")?;
        Ok((commits() - before) as f64 / begun.elapsed().as_secs_f64())
    }

    /// Suspends or resumes the clients.
    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        let id = self.process.id().context("sysbench exited")?;
        let pid = Pid::from_raw(id.try_into()?).context("a process ID")?;
        Ok(kill_process(pid, signal)?)
    }

    /// Waits until every thread has committed again.
    pub(crate) async fn wait_for_all_threads(&mut self) -> Result<()> {
        let known = self.record.borrow().commits.len();
        let all = self.record.wait_for(|record| {
            (0..self.threads).all(|thread| record.commits.iter().skip(known).any(|(_, by)| *by == thread))
        });
        let failure = match timeout(ANSWER_TIMEOUT, all).await.map(|all| all.is_ok()) {
            Ok(true) => return Ok(()),
            Ok(false) => format!("ended with {}", timeout(ANSWER_TIMEOUT, self.process.wait()).await??),
            Err(_) => "stalled".to_owned(),
        };
        let Record { errors, last_message, .. } = &*self.record.borrow();
        bail!("sysbench {failure} after the errors {errors:?} and the message: {last_message}")
    }
}

/// Creates and fills sysbench's tables.
pub(crate) async fn prepare(workload: Workload, cluster: &LocalCluster, primary: String) -> Result<()> {
    let output = command(workload, cluster, &[primary])?.args([workload.name, "prepare"]).output();
    let output =
        timeout(ANSWER_TIMEOUT, output).await?.context("cannot start sysbench (scripts/setup bench)")?;
    ensure!(output.status.success(), "sysbench prepare: {}", String::from_utf8_lossy(&output.stdout));
    Ok(())
}

/// The addresses must have the same port, because sysbench combines every host with every port.
fn command(workload: Workload, cluster: &LocalCluster, addresses: &[String]) -> Result<Command> {
    let (hosts, ports): (Vec<_>, Vec<_>) =
        addresses.iter().filter_map(|address| address.split_once(':')).unzip();
    let (Account { user, password }, login) = (cluster.accounts().app, cluster.dir().join("sysbench.conf"));
    std::fs::write(&login, format!("mysql-user={user}\nmysql-password={password}\nmysql-db=app\n"))?;
    xenon_tests::make_private(&login)?;
    let mut command = Command::new("sysbench");
    command
        .arg(format!("--config-file={}", login.display()))
        .arg(format!("--mysql-host={}", hosts.join(",")))
        .arg(format!("--mysql-port={}", ports.first().context("an address")?))
        .args(workload.options)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    Ok(command)
}
