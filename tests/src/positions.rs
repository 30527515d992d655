//! The scenario in which MHA shows what it saves: an old primary and three replicas, at four positions when it dies.

use crate::{COMES_UP, strike};
use anyhow::{Context, Result, bail, ensure};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use xenon_api::{Reply, Request, Response};
use xenon_testkit::{Fault, FaultTarget, LocalCluster, Options, Signal, Sql};

/// One call or statement.
const CALL: Duration = Duration::from_secs(10);
/// Another one leads within this.
const LEADS: Duration = Duration::from_secs(60);

/// The old primary has died, and another one leads. The preferred one was not the most recent, the oldest answered late, and the
/// old primary had something that nobody else had.
pub struct FourPositions {
    /// Four nodes; the old primary comes back by itself.
    pub cluster: LocalCluster,
    /// The node with the highest priority of those that were left.
    pub preferred: usize,
    /// Who took writes first after the death.
    pub first: usize,
    /// From the death until it did.
    pub took: Duration,
    /// A client whose commit was waiting.
    waiting: JoinHandle<Result<()>>,
}

impl FourPositions {
    /// Tells it up to the moment at which another one takes writes. `options`: of four nodes.
    ///
    /// # Errors
    /// Something does not come about within its bound; with the logs.
    pub async fn begin(options: Options) -> Result<Self> {
        let cluster = LocalCluster::create(options)?;
        let old = cluster.serve(COMES_UP).await?;
        let others: Vec<usize> = (0..4).filter(|node| *node != old).collect();
        let [latest, preferred, oldest] = others[..] else { bail!("three others") };
        let endpoint = cluster.node(old)?.endpoint;
        for (node, priority) in [(old, 100), (preferred, 90), (latest, 50), (oldest, 50)] {
            let node = cluster.node(node)?.id();
            let request = Request::SetPriority { node, priority: Some(priority) };
            // One change of members at a time (C1).
            cluster
                .wait_until(CALL, "the priority is set", async || {
                    cluster.caller().demand(&endpoint, request.clone(), CALL).await.ok()
                })
                .await?;
        }
        let mut sql = cluster.admin(old).await?;
        sql.run("CREATE TABLE app.t (id INT PRIMARY KEY)", CALL).await?;
        sql.run("INSERT INTO app.t VALUES (1)", CALL).await?;
        let mut client = cluster.admin(old).await?;
        let mut at: Vec<Sql> = Vec::new();
        for node in [latest, preferred, oldest] {
            at.push(cluster.admin(node).await?);
        }
        let stop = "STOP REPLICA IO_THREAD FOR CHANNEL ''";
        // Nobody but the scenario starts a receiver of the oldest any more.
        let oldest_agent = cluster.strike(Fault::Stop(oldest, FaultTarget::Agent)).await?;
        at[2].run(stop, CALL).await?;
        sql.run("INSERT INTO app.t VALUES (2)", CALL).await?;
        // From here to the death less than a lease passes. One acknowledgement is enough for a moment, as it never is by right:
        // else a commit that waits would keep the next one out of the binary log, and no two could be behind each other.
        let preferred_agent = cluster.strike(Fault::Stop(preferred, FaultTarget::Agent)).await?;
        at[1].run(stop, CALL).await?;
        sql.run("SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = 1", CALL).await?;
        sql.run("INSERT INTO app.t VALUES (3)", CALL).await?;
        let latest_agent = cluster.strike(Fault::Stop(latest, FaultTarget::Agent)).await?;
        at[0].run(stop, CALL).await?;
        let waiting = tokio::spawn(async move { client.run("INSERT INTO app.t VALUES (4)", LEADS).await });
        // It is in the primary's binary log, and nowhere else.
        let waits = "SELECT COUNT(*) FROM performance_schema.processlist WHERE state LIKE '%semi-sync%'";
        let until = Instant::now() + CALL;
        while sql.row::<(u64,)>(waits, CALL).await?.0 != 1 {
            ensure!(Instant::now() < until, "no commit waits");
        }
        let dead = strike(cluster.mysqld(old)?, Signal::KILL)?;
        for agent in [latest_agent, preferred_agent] {
            cluster.heal(agent).await?;
        }
        // The oldest answers late: three that live would be a majority by themselves, and nobody was told that row 4 is there.
        cluster
            .wait_until(LEADS, "what the old primary alone has is fetched", async || {
                (has_rescued(&cluster, latest).await || has_rescued(&cluster, preferred).await).then_some(())
            })
            .await?;
        cluster.heal(oldest_agent).await?;
        let first = cluster
            .wait_until(LEADS, "another one leads, with a vote of the dead one", async || {
                for node in [latest, preferred, oldest] {
                    let status = cluster.status(node).await.ok()?;
                    if status.leads() && status.mysql.writable {
                        return Some(node);
                    }
                }
                None
            })
            .await?
            .value;
        let took = dead.elapsed();
        let scenario = Self { cluster, preferred, first, took, waiting };
        scenario.has_all(first).await?;
        Ok(scenario)
    }

    /// A node has what the old primary had, what it alone had included.
    ///
    /// # Errors
    /// It lacks something, or does not answer.
    pub async fn has_all(&self, node: usize) -> Result<()> {
        let mut sql = self.cluster.admin(node).await?;
        let rows = sql.rows::<(u64,)>("SELECT id FROM app.t ORDER BY id", CALL).await?;
        ensure!(rows == [(1,), (2,), (3,), (4,)], "node{} has {rows:?}", node + 1);
        Ok(())
    }

    /// Ends the cluster.
    ///
    /// # Errors
    /// Something of it stays.
    pub fn end(self) -> Result<()> {
        self.waiting.abort();
        self.cluster.end()
    }
}

/// It has fetched something from a dead primary.
async fn has_rescued(cluster: &LocalCluster, node: usize) -> bool {
    let found = async {
        let endpoint = &cluster.node(node)?.endpoint;
        let mut after = 0;
        loop {
            let request = Request::Events { after, wait_ms: 0 };
            let reply = cluster.caller().call(endpoint, request, CALL).await?;
            let Reply::Ok(Response::Events(page)) = reply else { bail!("no events") };
            after = page.events.last().context("no such event")?.seq;
            if page.events.iter().any(|event| event.text.contains("rescued ")) {
                return Ok(());
            }
        }
    };
    found.await.is_ok()
}
