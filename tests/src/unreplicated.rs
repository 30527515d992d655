//! Crashes a primary whose binary log ends with unreplicated transactions (its tail).

use crate::{Story, strike};
use anyhow::{Context, Result, bail, ensure};
use std::time::{Duration, Instant};
use xenon_api::NodeState;
use xenon_dialect::Dialect;
use xenon_testkit::{Fault, FaultTarget, Signal, Sql};

const STATEMENT: Duration = Duration::from_secs(5);
/// Timeout for a statement that waits for an acknowledgement until the crash.
const WAITS: Duration = Duration::from_secs(20);
/// Timeout for a commit to reach the binary log.
const WRITTEN: Duration = Duration::from_secs(10);
/// Matches sessions whose commit is logged but has not returned.
const IS_WAITING: &str = "state LIKE 'Waiting for semi-sync ACK%' OR state = 'waiting for handler commit'";
/// Selects the IDs of the connections with which the agent keeps a shutdown from releasing commits (D2).
pub const IDLE_READERS: &str = "SELECT ID FROM information_schema.PROCESSLIST \
     WHERE COMMAND = 'Binlog Dump' AND IS_USED_LOCK(CONCAT('xenon_idle_reader_', ID)) = ID";

/// The way in which mysqld is terminated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// SIGKILL.
    Killed,
    /// SIGKILL for both the agent and mysqld. The agent is restarted afterwards.
    HostLost,
    /// SIGTERM, then SIGKILL after this delay. Without the agent, the shutdown returns success to waiting commits.
    InterruptedShutdown(Duration),
    /// An interrupted shutdown while the agent is down.
    InterruptedShutdownWithoutAgent(Duration),
}

/// The record of a primary's crash.
#[derive(Debug)]
pub struct Crash {
    /// The time of the signal.
    pub at: Instant,
    /// The server's UUID before the crash.
    pub server_uuid: String,
    /// The number of statements that returned success.
    pub acknowledged_count: usize,
    /// The number of earlier rewinds on this node.
    before: usize,
}

impl Story {
    /// Runs each list of statements in its own session, so that each last statement is logged but not replicated. Then
    /// kills the primary's mysqld.
    ///
    /// # Errors
    /// A statement fails, or does not wait for an acknowledgement.
    pub async fn die_with_tail(&self, leader: usize, sessions: &[&[&str]]) -> Result<Crash> {
        let died = self.end_with_tail(leader, sessions, End::Killed).await?;
        ensure!(died.acknowledged_count == 0, "a statement without an acknowledgement was told OK");
        Ok(died)
    }

    /// Like [`Story::die_with_tail`], with a choice of termination. A killed agent is restarted.
    ///
    /// # Errors
    /// A statement fails, or does not wait for an acknowledgement.
    pub async fn end_with_tail(&self, leader: usize, sessions: &[&[&str]], end: End) -> Result<Crash> {
        let others: Vec<_> = (0..self.cluster.nodes().len()).filter(|node| *node != leader).collect();
        let mut admin = self.cluster.admin(leader).await?;
        let server_uuid: String = admin.row("SELECT @@server_uuid", STATEMENT).await?;
        let mut writers = Vec::new();
        for statements in sessions {
            let mut sql = self.cluster.admin(leader).await?;
            let (last, before) = statements.split_last().context("a statement")?;
            for statement in before {
                sql.run(statement, STATEMENT).await?;
            }
            writers.push((sql, (*last).to_owned()));
        }
        let before = self.rewinds(leader).await?;
        let mut at = Vec::new();
        for node in &others {
            at.push(self.cluster.admin(*node).await?);
        }
        // Suspend the agents, which would restart the receivers. The remaining steps must fit into one lease.
        let mut stopped = Vec::new();
        for node in &others {
            stopped.push(self.strike(Fault::Stop(*node, FaultTarget::Agent)).await?);
        }
        let stops = at.iter_mut().map(|sql| sql.run("STOP REPLICA IO_THREAD", STATEMENT));
        futures_util::future::try_join_all(stops).await?;
        // Once the background clients wait, only these statements grow the binary log. Session states are less
        // reliable: a queued XA PREPARE shows as "starting".
        let clients = self.clients.len() as u64;
        wait_on_session(&mut admin, "the clients wait", async |admin| Ok(waiting(admin).await? >= clients))
            .await?;
        let mut running = Vec::new();
        for (mut sql, statement) in writers {
            let before = written(&mut admin).await?;
            let what = format!("'{statement}' is in the binlog");
            running.push(tokio::spawn(async move { sql.run(&statement, WAITS).await }));
            wait_on_session(&mut admin, &what, async |admin| Ok(written(admin).await? != before)).await?;
        }
        if !matches!(end, End::Killed | End::HostLost) {
            wait_without_replicas(&mut admin).await?;
        }
        let mysqld = self.cluster.mysqld(leader)?;
        let alone = matches!(end, End::InterruptedShutdownWithoutAgent(_) | End::HostLost);
        if alone {
            self.cluster.kill_agent(leader)?;
        }
        if matches!(end, End::InterruptedShutdownWithoutAgent(_)) {
            // The server would notice the end of the agent's readers only at its next commit.
            for id in admin.rows::<u64>(IDLE_READERS, STATEMENT).await? {
                admin.run(&format!("KILL {id}"), STATEMENT).await?;
            }
            wait_without_replicas(&mut admin).await?;
        }
        let at = match end {
            End::Killed | End::HostLost => strike(mysqld, Signal::KILL)?,
            End::InterruptedShutdown(after) | End::InterruptedShutdownWithoutAgent(after) => {
                let at = strike(mysqld, Signal::TERM)?;
                tokio::time::sleep(after).await;
                // Its agent may have been quicker.
                let _ = mysqld.signal(Signal::KILL);
                at
            }
        };
        let mut acknowledged_count = 0;
        for task in running {
            acknowledged_count += usize::from(task.await?.is_ok());
        }
        for struck in stopped {
            self.cluster.heal(struck).await?;
        }
        if alone {
            self.cluster.start_agent(leader)?;
        }
        Ok(Crash { at, server_uuid, acknowledged_count, before })
    }

    /// Counts a node's rewind events.
    async fn rewinds(&self, node: usize) -> Result<usize> {
        let events = self.events(node).await?;
        Ok(events.iter().filter(|event| event.text.starts_with("rewound: ")).count())
    }

    /// Waits until the crashed node is rewound and replicates. Returns the time since the crash.
    ///
    /// # Errors
    /// The wait times out, or the node kept its `server_uuid` or its tail.
    pub async fn rewound(&self, node: usize, died: &Crash, bound: Duration) -> Result<Duration> {
        let what = format!("node{} is rewound", node + 1);
        let rewound = async || (self.rewinds(node).await.ok()? > died.before).then_some(());
        self.cluster.wait_until(bound, &what, rewound).await?;
        println!(
            "node{} answers again, rewound, after {:.0} ms",
            node + 1,
            died.at.elapsed().as_secs_f64() * 1e3
        );
        let what = format!("node{} follows again", node + 1);
        let replicates = async || {
            let status = self.cluster.status(node).await.ok()?;
            let replication = status.mysql.replication.as_ref()?;
            let runs = replication.io_running && replication.sql_running;
            (status.state == NodeState::Follower && runs).then_some(status)
        };
        let waited = self.cluster.wait_until(bound, &what, replicates).await?;
        let took = died.at.elapsed();
        println!("node{} follows again after {:.0} ms", node + 1, took.as_secs_f64() * 1e3);
        let mut sql = self.cluster.admin(node).await?;
        let now: String = sql.row("SELECT @@server_uuid", STATEMENT).await?;
        ensure!(now != died.server_uuid, "it kept its server_uuid");
        ensure!(waited.value.errant.is_empty(), "it is errant: {}", waited.value.errant);
        Ok(took)
    }

    /// Waits until a node has no warnings, so that its vote counts normally again (S3).
    ///
    /// # Errors
    /// The wait times out.
    pub async fn trusted_again(&self, node: usize, bound: Duration) -> Result<()> {
        let what = format!("node{} is in no trouble", node + 1);
        let well = async || self.cluster.status(node).await.ok()?.warnings.is_empty().then_some(());
        self.cluster.wait_until(bound, &what, well).await.map(drop)
    }
}

/// A shutdown releases waiting commits only when no replica is connected.
async fn wait_without_replicas(admin: &mut Sql) -> Result<()> {
    let sql = "SELECT variable_value FROM performance_schema.global_status WHERE variable_name = \
               'Rpl_semi_sync_source_clients'";
    wait_on_session(admin, "replicas that have left are no longer counted", async |admin| {
        let own = admin.rows::<u64>(IDLE_READERS, STATEMENT).await?.len();
        Ok(admin.row::<(String,)>(sql, STATEMENT).await?.0 == own.to_string())
    })
    .await
}

async fn wait_on_session(
    admin: &mut Sql,
    what: &str,
    mut is_so: impl AsyncFnMut(&mut Sql) -> Result<bool>,
) -> Result<()> {
    let until = Instant::now() + WRITTEN;
    while !is_so(admin).await? {
        if Instant::now() > until {
            let sql = "SELECT COALESCE(state, ''), COALESCE(info, '') FROM performance_schema.processlist \
                       WHERE command = 'Query'";
            let seen: Vec<(String, String)> = admin.rows(sql, STATEMENT).await?;
            bail!("not within {} s: {what}: {seen:?}", WRITTEN.as_secs());
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

/// Commits that wait for an acknowledgement.
async fn waiting(admin: &mut Sql) -> Result<u64> {
    let sql = format!("SELECT COUNT(*) FROM performance_schema.processlist WHERE {IS_WAITING}");
    Ok(admin.row::<(u64,)>(&sql, STATEMENT).await?.0)
}

/// Returns the current binary log file and position.
pub(crate) async fn written(admin: &mut Sql) -> Result<(String, u64)> {
    let (version,) = admin.row::<(String,)>("SELECT @@version", STATEMENT).await?;
    let status = Dialect::parse(&version).context("a server version")?.keywords().binlog_status;
    let row: mysql_async::Row = admin.row(status, STATEMENT).await?;
    row.get(0).zip(row.get(1)).context("a file and a position")
}
