//! A primary and its replicas as people run them without Xenon, under the transfer workload.

use crate::sites::RECOVERS;
use crate::workload::{Servers, Workload};
use crate::{COMES_UP, HEALS, STATEMENT_TIMEOUT, xenoncli};
use anyhow::{Context, Result};
use mysql_async::Row;
use std::fs;
use std::time::{Duration, SystemTime};
use xenon_testkit::{Account, Flavor, LocalCluster, Node};

/// The options that such servers have. All others have the server's defaults, which include neither GTIDs before
/// MySQL 9.5 nor the logging of replicated transactions on MariaDB.
const KEPT_OPTIONS: [&str; 16] = [
    "datadir",
    "socket",
    "pid-file",
    "log-error",
    "bind-address",
    "port",
    "server-id",
    "report-host",
    "innodb-buffer-pool-size",
    "log-bin",
    "relay-log",
    "tmpdir",
    "loose-mysqlx",
    "user",
    "basedir",
    "skip-name-resolve",
];

/// Servers that replicate by file position, with agents that have formed no cluster. The first is the primary.
pub struct Unmanaged {
    /// The nodes.
    pub cluster: LocalCluster,
    /// The application.
    pub workload: Workload,
    /// Each node's recommended option file.
    recommended: Vec<String>,
}

impl Unmanaged {
    /// Starts the servers of a new cluster with few options, then their clients, and then their agents.
    ///
    /// # Errors
    /// A server does not start or replicate.
    pub async fn begin(cluster: LocalCluster) -> Result<Self> {
        let mut recommended = Vec::new();
        for (index, node) in cluster.nodes().iter().enumerate() {
            let file = fs::read_to_string(node.defaults_file())?;
            let is_kept = |line: &&str| {
                line.split_once('=')
                    .is_none_or(|(name, _)| KEPT_OPTIONS.contains(&name.replace('_', "-").as_str()))
            };
            let mut lines: Vec<&str> = file.lines().filter(is_kept).collect();
            lines.extend(["loose-gtid-mode=OFF", "loose-enforce-gtid-consistency=OFF"]);
            lines.extend((index > 0).then_some("read-only=ON"));
            fs::write(node.defaults_file(), lines.join("\n") + "\n")?;
            cluster.start_without_agent(index, node, cluster.base())?;
            recommended.push(file);
        }
        replicate_by_position(&cluster).await?;
        let workload = Workload::start(&Servers::of(&cluster, 0..recommended.len()), 48).await?;
        workload.wait_for_progress(&cluster, HEALS).await?;
        cluster.start_agents()?;
        for node in 0..recommended.len() {
            let answers = async || cluster.status(node).await.ok().filter(|status| status.mysql.alive);
            cluster.wait_until(COMES_UP, "the agent reaches its server", answers).await?;
        }
        workload.wait_for_progress(&cluster, HEALS).await?;
        Ok(Self { cluster, workload, recommended })
    }

    /// Writes the recommended option files, and restarts nothing.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn complete_option_files(&self) -> Result<()> {
        for (node, file) in self.cluster.nodes().iter().zip(&self.recommended) {
            fs::write(node.defaults_file(), file)?;
        }
        Ok(())
    }

    /// Keeps the application's privileged procedure from writing on a MariaDB replica.
    ///
    /// # Errors
    /// The statement fails.
    pub async fn close_write_paths(&self) -> Result<()> {
        let alter = "ALTER PROCEDURE bank.privileged_transfer SQL SECURITY INVOKER";
        self.cluster.admin(0).await?.run(alter, STATEMENT_TIMEOUT).await
    }

    /// Runs `xenoncli adopt NODES` with one more word.
    ///
    /// # Errors
    /// The command fails.
    pub fn run(&self, flag: &str) -> Result<String> {
        let others: Vec<String> =
            self.cluster.nodes().into_iter().skip(1).map(|node| node.endpoint).collect();
        xenoncli(&self.cluster, 0, &["adopt", &others.join(","), flag])
    }

    /// Adopts the servers, and returns the longest write pause.
    ///
    /// # Errors
    /// The command fails.
    pub async fn adopt(&self) -> Result<Duration> {
        let begun = SystemTime::now();
        self.run("--yes")?;
        self.cluster.wait_until_settled(RECOVERS).await?;
        self.workload.wait_for_progress(&self.cluster, HEALS).await?;
        Ok(self.workload.longest_pause_since(begun))
    }
}

async fn replicate_by_position(cluster: &LocalCluster) -> Result<()> {
    let Node { address, mysql_port, .. } = cluster.node(0)?;
    let Account { user, password } = cluster.accounts().admin;
    let (show, change, source, last) = match cluster.base().flavor {
        Flavor::MariaDb => ("SHOW MASTER STATUS", "CHANGE MASTER TO", "MASTER", "MASTER_USE_GTID = no"),
        Flavor::MySql if cluster.base().version.starts_with("5.7") => {
            ("SHOW MASTER STATUS", "CHANGE MASTER TO", "MASTER", "MASTER_AUTO_POSITION = 0")
        }
        Flavor::MySql => {
            ("SHOW BINARY LOG STATUS", "CHANGE REPLICATION SOURCE TO", "SOURCE", "GET_SOURCE_PUBLIC_KEY = 1")
        }
    };
    let status: Row = cluster.admin(0).await?.row(show, STATEMENT_TIMEOUT).await?;
    let (file, position) =
        status.get::<String, _>(0).zip(status.get::<u64, _>(1)).context("no binary log")?;
    let statement = format!(
        "{change} {source}_HOST = '{address}', {source}_PORT = {mysql_port}, {source}_USER = '{user}', \
         {source}_PASSWORD = '{password}', {source}_LOG_FILE = '{file}', {source}_LOG_POS = {position}, {last}"
    );
    for replica in 1..cluster.nodes().len() {
        let mut sql = cluster.admin(replica).await?;
        sql.ask::<Row>(&statement, STATEMENT_TIMEOUT).await?;
        sql.run("START REPLICA", STATEMENT_TIMEOUT).await?;
    }
    Ok(())
}
