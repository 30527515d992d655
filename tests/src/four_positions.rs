//! MHA's demonstration scenario: the primary crashes while it and its three replicas are at four different positions.

use crate::{COMES_UP, strike};
use anyhow::{Context, Result, bail, ensure};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use xenon_api::{Reply, Request, Response};
use xenon_election::Standing;
use xenon_testkit::{Fault, FaultTarget, LocalCluster, Options, Signal, Sql};

/// One call or statement.
const CALL: Duration = Duration::from_secs(10);
/// Timeout for the failover.
const LEADS: Duration = Duration::from_secs(60);

/// The cluster after the failover. The preferred replica was not the most recent one, the oldest replica responded
/// late, and only the old primary had the last transaction.
pub struct FourPositions {
    /// Four nodes; the old primary comes back by itself.
    pub cluster: LocalCluster,
    /// The node with the highest priority of those that were left.
    pub preferred: usize,
    /// The first node that accepted writes after the crash.
    pub first: usize,
    /// The time from the crash until writes were accepted.
    pub took: Duration,
    /// A client whose commit was waiting.
    waiting: JoinHandle<Result<()>>,
}

impl FourPositions {
    /// Runs the scenario until a new primary accepts writes. `options` must specify four nodes.
    ///
    /// # Errors
    /// The wait times out.
    pub async fn begin(options: Options) -> Result<Self> {
        let cluster = LocalCluster::create(options)?;
        let old = cluster.serve(COMES_UP).await?;
        // The fourth node joins as a learner. Until it votes, two replicas elect a leader without a rescue.
        let all_vote = async || {
            let members = cluster.status(old).await.ok()?.members;
            members.iter().all(|member| member.standing == Standing::Voter).then_some(())
        };
        cluster.wait_until(COMES_UP, "all four nodes vote", all_vote).await?;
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
        // Suspend the agent, which would restart the receiver.
        let oldest_agent = cluster.strike(Fault::Stop(oldest, FaultTarget::Agent)).await?;
        at[2].run(stop, CALL).await?;
        sql.run("INSERT INTO app.t VALUES (2)", CALL).await?;
        // The steps until the crash must fit into one lease. Requiring only one acknowledgement lets the replicas
        // diverge: a waiting commit would keep the next one out of the binary log.
        let preferred_agent = cluster.strike(Fault::Stop(preferred, FaultTarget::Agent)).await?;
        at[1].run(stop, CALL).await?;
        sql.run("SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = 1", CALL).await?;
        sql.run("INSERT INTO app.t VALUES (3)", CALL).await?;
        let latest_agent = cluster.strike(Fault::Stop(latest, FaultTarget::Agent)).await?;
        at[0].run(stop, CALL).await?;
        let waiting = tokio::spawn(async move { client.run("INSERT INTO app.t VALUES (4)", LEADS).await });
        // Wait until row 4 is in the primary's binary log.
        let waits = "SELECT COUNT(*) FROM performance_schema.processlist WHERE state LIKE '%semi-sync%'";
        let until = Instant::now() + CALL;
        while sql.row::<(u64,)>(waits, CALL).await?.0 != 1 {
            ensure!(Instant::now() < until, "no commit waits");
        }
        let dead = strike(cluster.mysqld(old)?, Signal::KILL)?;
        for agent in [latest_agent, preferred_agent] {
            cluster.heal(agent).await?;
        }
        // Resume the oldest replica late. Three live nodes would form a quorum without rescuing the unacknowledged row
        // 4.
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

    /// Checks that a node has all four rows.
    ///
    /// # Errors
    /// A row is missing, or the query fails.
    pub async fn has_all(&self, node: usize) -> Result<()> {
        // The handover to the preferred node kills the sessions on the first new primary.
        let read = async || {
            let mut sql = self.cluster.admin(node).await.ok()?;
            sql.rows::<(u64,)>("SELECT id FROM app.t ORDER BY id", CALL).await.ok()
        };
        let rows = self.cluster.wait_until(LEADS, "the server answers the query", read).await?.value;
        ensure!(rows == [(1,), (2,), (3,), (4,)], "node{} has {rows:?}", node + 1);
        Ok(())
    }

    /// Stops the cluster.
    ///
    /// # Errors
    /// The cleanup fails.
    pub fn end(self) -> Result<()> {
        self.waiting.abort();
        self.cluster.end()
    }
}

/// Returns whether the node has rescued transactions from a dead primary.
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
