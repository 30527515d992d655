//! Runs sysbench and records its commits and errors.

use crate::load::ANSWER_TIMEOUT;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::timeout;
use xenon_testkit::{Account, LocalCluster};

pub(super) const THREADS: usize = 16;
pub(super) const DATA: [&str; 3] = ["--tables=4", "--table-size=10000", "--rand-type=uniform"];
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/sysbench/read_write.lua");

/// The output of a run so far.
#[derive(Debug, Default)]
pub(super) struct Record {
    /// The time and the thread of each commit.
    pub(super) commits: Vec<(Instant, usize)>,
    /// The number of errors by code.
    pub(super) errors: BTreeMap<usize, u64>,
    last_message: String,
}

impl Record {
    /// Returns the longest gap that ends after `from` between two commits of the selected threads.
    pub(super) fn longest_gap(&self, from: Instant, is_selected: impl Fn(usize) -> bool) -> Duration {
        let times =
            || self.commits.iter().rev().filter(|(_, thread)| is_selected(*thread)).map(|(at, _)| *at);
        let pairs = times().zip(times().skip(1)).take_while(|(later, _)| *later > from);
        pairs.map(|(later, earlier)| later - earlier).max().unwrap_or_default()
    }
}

/// A sysbench process, which runs until this value is dropped.
pub(super) struct Load {
    pub(super) record: watch::Receiver<Record>,
    _process: Child,
}

impl Load {
    /// Spreads the threads over the addresses, and waits until all of them commit.
    pub(super) async fn start(cluster: &LocalCluster, addresses: &[String]) -> Result<Self> {
        let mut process = command(cluster, addresses)?
            .args([&format!("--threads={THREADS}"), "--time=0", "--verbosity=0", SCRIPT, "run"])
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
                        _ => record.last_message.clone_from(&line),
                    }
                });
            }
        });
        let mut load = Self { record, _process: process };
        load.wait_for_all_threads().await?;
        Ok(load)
    }

    /// Waits until every thread has committed again.
    pub(super) async fn wait_for_all_threads(&mut self) -> Result<()> {
        let known = self.record.borrow().commits.len();
        let all = self.record.wait_for(|record| {
            (0..THREADS).all(|thread| record.commits.iter().skip(known).any(|(_, by)| *by == thread))
        });
        let have_committed = timeout(ANSWER_TIMEOUT, all).await.is_ok_and(|all| all.is_ok());
        ensure!(have_committed, "sysbench exited or stalled after: {}", self.record.borrow().last_message);
        Ok(())
    }
}

/// Creates and fills sysbench's tables.
pub(super) async fn prepare(cluster: &LocalCluster, primary: String) -> Result<()> {
    let output = command(cluster, &[primary])?.args(["oltp_read_write", "prepare"]).output();
    let output =
        timeout(ANSWER_TIMEOUT, output).await?.context("cannot start sysbench (scripts/setup bench)")?;
    ensure!(output.status.success(), "sysbench prepare: {}", String::from_utf8_lossy(&output.stdout));
    Ok(())
}

/// The addresses must have the same port, because sysbench combines every host with every port.
fn command(cluster: &LocalCluster, addresses: &[String]) -> Result<Command> {
    let (hosts, ports): (Vec<_>, Vec<_>) =
        addresses.iter().filter_map(|address| address.split_once(':')).unzip();
    let (Account { user, password }, login) =
        (cluster.accounts().app, cluster.folder().join("sysbench.conf"));
    std::fs::write(&login, format!("mysql-user={user}\nmysql-password={password}\nmysql-db=app\n"))?;
    xenon_tests::make_private(&login)?;
    let mut command = Command::new("sysbench");
    command
        .arg(format!("--config-file={}", login.display()))
        .arg(format!("--mysql-host={}", hosts.join(",")))
        .arg(format!("--mysql-port={}", ports.first().context("an address")?))
        .args(DATA)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    Ok(command)
}
