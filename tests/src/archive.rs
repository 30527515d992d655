//! Backup stores, and the `xenoncli backup` commands as tests and benchmarks use them.

mod restored;
mod store;

pub use restored::RestoredServer;
pub use store::Store;

use crate::{HEALS, STATEMENT_TIMEOUT};
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;
use xenon_testkit::LocalCluster;

/// The timeout of a command, which allows for replaying a long chaos run.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(900);
const BACKUP_TIMEOUT: Duration = Duration::from_secs(120);

/// A transaction in the output of `xenoncli backup log`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Transaction {
    /// The GTID in the server's notation.
    pub gtid: String,
    /// The commit time in microseconds.
    pub unix_us: i64,
    /// The kind of statement, for DDL.
    pub statement: Option<String>,
}

impl Transaction {
    /// Returns the option that makes a restore stop before this transaction.
    pub fn before(&self) -> String {
        format!("--before={}", self.gtid)
    }
}

/// The output of `xenoncli backup list`.
#[derive(Debug, Deserialize)]
pub struct Catalog {
    /// The ID of the current history.
    pub history: Value,
    /// The recorded gaps.
    pub gaps: Vec<Value>,
    /// The backups.
    pub backups: Vec<Value>,
    windows: Vec<Window>,
}

#[derive(Debug, Deserialize)]
struct Window {
    from_unix_ms: i64,
    until_unix_ms: i64,
}

impl Catalog {
    /// Lists the cluster's store.
    ///
    /// # Errors
    /// The command fails.
    pub async fn read(cluster: &LocalCluster) -> Result<Self> {
        run(cluster, 0, &["backup", "list"]).await
    }

    /// Returns whether a time is shown as restorable.
    pub fn covers(&self, unix_ms: i64) -> bool {
        self.windows.iter().any(|window| (window.from_unix_ms..=window.until_unix_ms).contains(&unix_ms))
    }
}

/// Runs `xenoncli` with a node's configuration, and parses its JSON output.
///
/// # Errors
/// The command fails. The error includes its output.
pub async fn run<T: DeserializeOwned>(cluster: &LocalCluster, node: usize, arguments: &[&str]) -> Result<T> {
    let output =
        tokio::time::timeout(COMMAND_TIMEOUT, command(cluster, node)?.args(arguments).output()).await??;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(output.status.success(), "{arguments:?}: {stdout}{stderr}");
    serde_json::from_str(&stdout).with_context(|| format!("{arguments:?}: {stdout}"))
}

fn command(cluster: &LocalCluster, node: usize) -> Result<Command> {
    let mut command = Command::new(&cluster.bins().xenoncli);
    command.arg("-c").arg(cluster.node(node)?.config()).arg("--output=json");
    command.stdin(Stdio::null()).kill_on_drop(true);
    Ok(command)
}

/// Returns the archived transactions that changed a table, oldest first.
///
/// # Errors
/// The command fails.
pub async fn log(cluster: &LocalCluster, table: &str, since: &str) -> Result<Vec<Transaction>> {
    let arguments = ["backup", "log", "--limit=1000", "--table", table, "--since", since];
    let mut output: Value = run(cluster, 0, &arguments).await?;
    Ok(serde_json::from_value(output["transactions"].take())?)
}

/// Commits a transaction, and waits until the archive has it.
///
/// # Errors
/// The wait times out, or the transaction falls into a gap or before the start of a history.
pub async fn mark(cluster: &LocalCluster) -> Result<Transaction> {
    let table = format!("app.mark_{}", rand::random::<u64>());
    let since = (jiff::Timestamp::now() - Duration::from_secs(2)).to_string();
    let primary = cluster.wait_for_leader(HEALS).await?.value;
    let mut sql = cluster.admin(primary).await?;
    sql.run(&format!("CREATE TABLE {table} (id INT PRIMARY KEY)"), STATEMENT_TIMEOUT).await?;
    let committed_ms = jiff::Timestamp::now().as_millisecond().cast_unsigned();
    let has_passed = async || {
        let archive = cluster.status(primary).await.ok()?.archive?;
        (archive.until_unix_ms? > committed_ms).then_some(())
    };
    cluster.wait_until(BACKUP_TIMEOUT, &format!("{table} is archived"), has_passed).await?;
    log(cluster, &table, &since).await?.pop().with_context(|| format!("the archive lacks {table}"))
}

/// Waits for the backup that a cluster takes when its store has none.
///
/// # Errors
/// The wait times out.
pub async fn wait_for_first_backup(cluster: &LocalCluster) -> Result<()> {
    cluster.wait_for_backup(BACKUP_TIMEOUT).await.map(drop)
}

/// Waits until the cluster's current state is restorable. After a gap, that takes a new backup.
///
/// # Errors
/// The wait times out.
pub async fn wait_until_restorable(cluster: &LocalCluster) -> Result<()> {
    let plan = async || {
        run::<Value>(cluster, 0, &["backup", "drill", "--dry-run", &mark(cluster).await?.before()]).await
    };
    crate::wait_for_success(cluster, BACKUP_TIMEOUT, "the latest commit is restorable", plan).await.map(drop)
}
