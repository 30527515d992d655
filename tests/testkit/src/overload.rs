//! Keeps a server busy with CPU-bound reads, which end by themselves after a few seconds.

use crate::{Flavor, LocalCluster, Process, Sql, wait_until};
use anyhow::{Context, Result, bail};
use std::time::Duration;
use tokio::task::JoinSet;

/// Enough to fill a thread pool of two groups.
const READS: usize = 6;
const READ_SECONDS: u64 = 4;
/// A thread pool starts the reads one after the other.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// The server counts as busy once it has computed for half a second.
const BUSY_TICKS: u64 = 50;

/// Reads that are running.
#[derive(Debug)]
pub(crate) struct SlowReads(JoinSet<Result<()>>);

impl SlowReads {
    /// Starts the reads, and returns when the server computes them.
    pub(crate) async fn start(cluster: &LocalCluster, index: usize) -> Result<Self> {
        let node = cluster.node(index)?;
        let mysqld = cluster.mysqld(index)?;
        // Connect first, because a full thread pool delays logins.
        let mut sessions = Vec::new();
        for _ in 0..READS {
            sessions.push(Sql::connect(&node, &cluster.accounts().app).await?);
        }
        let busy_ticks = cpu_ticks(mysqld).context("the server has exited")? + BUSY_TICKS;
        let mut reads = JoinSet::new();
        for mut session in sessions {
            let read = slow_read(cluster.base().flavor);
            reads.spawn(async move { session.run(&read, READ_TIMEOUT).await });
        }
        let is_busy = async || (cpu_ticks(mysqld)? >= busy_ticks).then_some(());
        wait_until(Duration::from_secs(READ_SECONDS), "the server computes the reads", is_busy).await?;
        if let Some(result) = reads.try_join_next() {
            bail!("a read has ended early: {:?}", result?);
        }
        Ok(Self(reads))
    }

    /// Waits for the reads. Their results do not matter: each one is interrupted by its time limit or by the agent.
    pub(crate) async fn finish(self) {
        self.0.join_all().await;
    }
}

fn slow_read(flavor: Flavor) -> String {
    let work = "BENCHMARK(200000000, SHA2('x', 512))";
    match flavor {
        Flavor::MySql => format!("SELECT /*+ MAX_EXECUTION_TIME({}) */ {work}", READ_SECONDS * 1_000),
        Flavor::MariaDb => format!("SET STATEMENT max_statement_time = {READ_SECONDS} FOR SELECT {work}"),
    }
}

/// Returns the time that a process has spent in user mode, in hundredths of a second.
fn cpu_ticks(process: Process) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", process.pid)).ok()?;
    stat.rsplit_once(')')?.1.split_ascii_whitespace().nth(11)?.parse().ok()
}
