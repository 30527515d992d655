//! Primaries that die with transactions in their binlog that nobody else has.

use crate::{Story, strike};
use anyhow::{Context, Result, bail, ensure};
use std::time::{Duration, Instant};
use xenon_api::NodeState;
use xenon_dialect::Dialect;
use xenon_testkit::{Fault, FaultTarget, Signal, Sql};

const STATEMENT: Duration = Duration::from_secs(5);
/// A statement that waits for its acknowledgement is given up after this: its server is dead by then.
const WAITS: Duration = Duration::from_secs(20);
/// A commit is in the binlog within this.
const WRITTEN: Duration = Duration::from_secs(10);
/// States in which a commit is in the binlog and not told OK.
const IS_WAITING: &str = "state LIKE 'Waiting for semi-sync ACK%' OR state = 'waiting for handler commit'";

/// What ends its mysqld.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// SIGKILL.
    Killed,
    /// Its agent, and with it by SIGKILL the server: its host is lost, and comes back.
    HostLost,
    /// SIGTERM, and SIGKILL so much later: an orderly shutdown that is cut short. It tells waiting commits OK by itself.
    CutShort(Duration),
    /// The same, while no agent watches.
    CutShortAlone(Duration),
}

/// A primary that died so.
#[derive(Debug)]
pub struct Died {
    /// When its mysqld was killed.
    pub at: Instant,
    /// What it was called.
    pub server_uuid: String,
    /// So many of the statements were told OK.
    pub told_ok: usize,
    /// How often it had been rewound before.
    before: usize,
}

impl Story {
    /// Runs each list of statements in a session of its own on the primary of three, so that the last of each is in its
    /// binlog and on no replica; then kills its mysqld. The others elect when this returns.
    ///
    /// # Errors
    /// A statement is refused, or does not come to wait.
    pub async fn die_with_tail(&self, leader: usize, sessions: &[&[&str]]) -> Result<Died> {
        let died = self.end_with_tail(leader, sessions, End::Killed).await?;
        ensure!(died.told_ok == 0, "a statement without an acknowledgement was told OK");
        Ok(died)
    }

    /// As [`Story::die_with_tail`], by another end. One without an agent has it again when this returns.
    ///
    /// # Errors
    /// A statement is refused, or does not come to wait.
    pub async fn end_with_tail(&self, leader: usize, sessions: &[&[&str]], end: End) -> Result<Died> {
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
        // Their agents would start the receivers again. From here to the end less than a lease passes.
        let mut stopped = Vec::new();
        for node in &others {
            stopped.push(self.strike(Fault::Stop(*node, FaultTarget::Agent)).await?);
        }
        let stops = at.iter_mut().map(|sql| sql.run("STOP REPLICA IO_THREAD", STATEMENT));
        futures_util::future::try_join_all(stops).await?;
        // From when the story's own clients wait, the binlog grows by nothing but these statements. What a session shows says less:
        // an XA PREPARE that waits behind others is "starting".
        let clients = self.clients.len() as u64;
        comes_true(&mut admin, "the clients wait", async |admin| Ok(waiting(admin).await? >= clients))
            .await?;
        let mut running = Vec::new();
        for (mut sql, statement) in writers {
            let before = written(&mut admin).await?;
            let what = format!("'{statement}' is in the binlog");
            running.push(tokio::spawn(async move { sql.run(&statement, WAITS).await }));
            comes_true(&mut admin, &what, async |admin| Ok(written(admin).await? != before)).await?;
        }
        if !matches!(end, End::Killed | End::HostLost) {
            // Only then a shutdown tells waiting commits OK.
            let sql = "SELECT variable_value FROM performance_schema.global_status WHERE variable_name = \
                       'Rpl_semi_sync_source_clients'";
            let until = Instant::now() + WRITTEN;
            while admin.row::<(String,)>(sql, STATEMENT).await?.0 != "0" {
                ensure!(Instant::now() < until, "replicas that have left are still counted");
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
        let mysqld = self.cluster.mysqld(leader)?;
        let alone = matches!(end, End::CutShortAlone(_) | End::HostLost);
        if alone {
            self.cluster.kill_agent(leader)?;
        }
        let at = match end {
            End::Killed | End::HostLost => strike(mysqld, Signal::KILL)?,
            End::CutShort(after) | End::CutShortAlone(after) => {
                let at = strike(mysqld, Signal::TERM)?;
                tokio::time::sleep(after).await;
                // Its agent may have been quicker.
                let _ = mysqld.signal(Signal::KILL);
                at
            }
        };
        let mut told_ok = 0;
        for task in running {
            told_ok += usize::from(task.await?.is_ok());
        }
        for struck in stopped {
            self.cluster.heal(struck).await?;
        }
        if alone {
            self.cluster.start_agent(leader)?;
        }
        Ok(Died { at, server_uuid, told_ok, before })
    }

    /// How often a node's agent has told of a rewind.
    async fn rewinds(&self, node: usize) -> Result<usize> {
        let events = self.events(node).await?;
        Ok(events.iter().filter(|event| event.text.starts_with("rewound: ")).count())
    }

    /// Waits until a node that died so follows again, its tail cut off. Gives the time since its death.
    ///
    /// # Errors
    /// It does not; with the logs. Or it kept its `server_uuid`, or the tail.
    pub async fn rewound(&self, node: usize, died: &Died, bound: Duration) -> Result<Duration> {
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

    /// Waits until a rewound node's vote counts as any other's again (S3): until then the next crash needs everybody.
    ///
    /// # Errors
    /// It does not; with the logs.
    pub async fn trusted_again(&self, node: usize, bound: Duration) -> Result<()> {
        let what = format!("node{} is in no trouble", node + 1);
        let well = async || self.cluster.status(node).await.ok()?.warnings.is_empty().then_some(());
        self.cluster.wait_until(bound, &what, well).await.map(drop)
    }
}

async fn comes_true(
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

/// Where the binlog ends.
pub(crate) async fn written(admin: &mut Sql) -> Result<(String, u64)> {
    let (version,) = admin.row::<(String,)>("SELECT @@version", STATEMENT).await?;
    let status = Dialect::parse(&version).context("a server version")?.keywords().binlog_status;
    let row: mysql_async::Row = admin.row(status, STATEMENT).await?;
    row.get(0).zip(row.get(1)).context("a file and a position")
}
