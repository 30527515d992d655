//! New nodes beside a server without an agent, which serves the transfer workload.

use crate::sites::{RECOVERS, ROUND_TRIP};
use crate::workload::{Servers, Workload};
use crate::{COMES_UP, HEALS, make_private, xenoncli};
use anyhow::Result;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};
use xenon_api::{ImportPhase, ImportStatus};
use xenon_testkit::{Account, Installation, LocalCluster, Node, OUTSIDE_INDEX, SlowLink, Sql};

/// The option that makes a MariaDB server a Galera node.
pub const GALERA_ON: &str = "wsrep-on=ON";

/// The data of each version has its own passwords, and MySQL 8.0 has changed these defaults.
const BETWEEN_SERIES: &str =
    "root,app,character_set_server,collation_server,explicit_defaults_for_timestamp,local_infile";

/// The link to the source, and its workload.
#[derive(Debug, Clone, Copy)]
pub struct Conditions {
    /// The round-trip time of the link; zero means no relay in between.
    pub round_trip: Duration,
    /// The workload has XA transactions.
    pub has_xa: bool,
}

/// An import's source and nodes, with a slow link between them.
pub struct Import {
    /// The new nodes.
    pub cluster: LocalCluster,
    /// The application, whose clients write to whichever server accepts that.
    pub workload: Workload,
    source: (Node, Account),
    /// The value of `--accept`.
    accepted: Option<&'static str>,
    link: Option<SlowLink>,
}

impl Import {
    /// Starts the source with these additional options, its clients, and the agents of a cluster that is on hosts.
    ///
    /// # Errors
    /// A server does not start.
    pub async fn begin(cluster: LocalCluster, base: &Installation, lines: &[String]) -> Result<Self> {
        let has_xa = !lines.iter().any(|line| line == GALERA_ON);
        Self::begin_under(cluster, base, lines, Conditions { round_trip: ROUND_TRIP, has_xa }).await
    }

    /// Like [`Import::begin`], with another link or workload.
    ///
    /// # Errors
    /// A server does not start.
    pub async fn begin_under(
        cluster: LocalCluster,
        base: &Installation,
        lines: &[String],
        conditions: Conditions,
    ) -> Result<Self> {
        let source = cluster.start_outside(base, lines)?;
        let nodes = 0..cluster.nodes().len();
        let link = link(&cluster, conditions.round_trip)?;
        write_login(&cluster, &source.0, &source.1)?;
        cluster.start_agents()?;
        for node in nodes.clone() {
            let answers = async || cluster.status(node).await.ok().filter(|status| status.mysql.alive);
            cluster.wait_until(COMES_UP, "the node's server answers", answers).await?;
        }
        let servers = Servers::of(&cluster, nodes).and(source.clone());
        let workload = match conditions.has_xa {
            true => Workload::start(&servers, 48).await?,
            false => Workload::start_without_xa(&servers, 48).await?,
        };
        let accepted = (base.version != cluster.base().version).then_some(BETWEEN_SERIES);
        let import = Self { cluster, workload, source, accepted, link };
        import.wait_for_writes().await?;
        Ok(import)
    }

    /// Replaces the link to the source.
    ///
    /// # Errors
    /// The link cannot be made.
    pub fn set_round_trip(&mut self, round_trip: Duration) -> Result<()> {
        self.link = None;
        self.link = link(&self.cluster, round_trip)?;
        Ok(())
    }

    /// Returns the source's address and files.
    pub fn source_node(&self) -> Node {
        self.source.0.clone()
    }

    /// Returns the source's administrator.
    pub fn source_account(&self) -> Account {
        self.source.1.clone()
    }

    /// Chooses the account with which the agents log in at the source.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn log_in_as(&self, account: &Account) -> Result<()> {
        write_login(&self.cluster, &self.source.0, account)
    }

    /// Connects to the source as its administrator.
    ///
    /// # Errors
    /// The source does not answer.
    pub async fn source_admin(&self) -> Result<Sql> {
        Sql::connect(&self.source.0, &self.source.1).await
    }

    /// Compares the source with the clients' journal, and leaves the clients stopped.
    ///
    /// # Errors
    /// The data is wrong.
    pub async fn check_source(&mut self) -> Result<String> {
        let source = Servers::of(&self.cluster, []).and(self.source.clone());
        self.workload.check(&source, HEALS).await
    }

    /// The source alone.
    pub fn source(&self) -> Servers<'_> {
        Servers::of(&self.cluster, []).and(self.source.clone())
    }

    /// Runs `xenoncli import STEP --from FILE NODES` with more words.
    ///
    /// # Errors
    /// The command fails.
    pub fn run_from_source(&self, step: &str, more: &[&str]) -> Result<String> {
        let others: Vec<String> =
            self.cluster.nodes().into_iter().skip(1).map(|node| node.endpoint).collect();
        let (login, others) = (login_file(&self.cluster).display().to_string(), others.join(","));
        let mut words = vec!["import", step, "--from", &login];
        words.extend(more);
        words.extend(self.accepted.into_iter().flat_map(|names| ["--accept", names]));
        words.extend((!others.is_empty()).then_some(others.as_str()));
        xenoncli(&self.cluster, 0, &words)
    }

    /// Waits until a node's import satisfies a condition.
    ///
    /// # Errors
    /// The wait times out.
    pub async fn wait_for(
        &self,
        node: usize,
        what: &str,
        holds: impl Fn(&ImportStatus) -> bool,
    ) -> Result<()> {
        let observed = async || self.cluster.status(node).await.ok()?.import.filter(|import| holds(import));
        self.cluster.wait_until(RECOVERS, &format!("node{} {what}", node + 1), observed).await.map(drop)
    }

    /// Waits until all nodes replicate from the source.
    ///
    /// # Errors
    /// The wait times out.
    pub async fn wait_until_following(&self) -> Result<()> {
        let follows = |import: &ImportStatus| {
            import.phase == ImportPhase::Following && import.problem.is_none() && import.lag_s == Some(0)
        };
        for node in 0..self.cluster.nodes().len() {
            self.wait_for(node, "follows the source", follows).await?;
        }
        Ok(())
    }

    /// Waits until all clients commit.
    ///
    /// # Errors
    /// The wait times out.
    pub async fn wait_for_writes(&self) -> Result<()> {
        self.workload.wait_for_progress(&self.cluster, HEALS).await
    }

    /// Cuts over, and returns the longest write pause.
    ///
    /// # Errors
    /// The command fails.
    pub async fn cut_over(&self) -> Result<Duration> {
        let begun = SystemTime::now();
        xenoncli(&self.cluster, 0, &["import", "cutover", "--yes"])?;
        self.wait_for_writes().await?;
        Ok(self.workload.longest_pause_since(begun))
    }

    /// Compares the nodes with the clients' journal, and lets the clients go on.
    ///
    /// # Errors
    /// The data is wrong.
    pub async fn check_nodes(&mut self) -> Result<String> {
        let summary = self.workload.check(&self.cluster, RECOVERS).await?;
        self.workload.resume();
        Ok(summary)
    }
}

fn link(cluster: &LocalCluster, round_trip: Duration) -> Result<Option<SlowLink>> {
    if round_trip.is_zero() {
        return Ok(None);
    }
    let nodes = (0..cluster.nodes().len()).collect();
    cluster.slow_link(vec![nodes, vec![OUTSIDE_INDEX]], round_trip).map(Some)
}

/// Returns the path of the login at the source.
pub fn login_file(cluster: &LocalCluster) -> PathBuf {
    cluster.dir().join("old.cnf")
}

fn write_login(cluster: &LocalCluster, source: &Node, Account { user, password }: &Account) -> Result<()> {
    let Node { address, mysql_port, .. } = source;
    let text = format!("[client]\nhost={address}\nport={mysql_port}\nuser={user}\npassword={password}\n");
    std::fs::write(login_file(cluster), text)?;
    make_private(&login_file(cluster))
}
