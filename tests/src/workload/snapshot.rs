//! Reads the workload's data from every node, once nothing changes it any more.

use super::{Deployment, STATEMENT_TIMEOUT};
use anyhow::{Result, ensure};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use xenon_testkit::Sql;

/// Account and amount of each entry, by the id of its transfer.
pub(super) type Entries = BTreeMap<usize, Vec<(u32, i64)>>;

const NAMES: &str =
    "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'bank'";
const PROGRAMS: [&str; 2] = [
    "SELECT routine_name, CONCAT_WS(' ', definer, security_type, routine_definition) \
     FROM information_schema.routines WHERE routine_schema = 'bank'",
    "SELECT trigger_name, CONCAT_WS(' ', definer, action_timing, event_manipulation, event_object_table, action_statement) \
     FROM information_schema.triggers WHERE trigger_schema = 'bank'",
];
const RUNNING: &str = "SELECT info FROM information_schema.processlist \
     WHERE user = 'bank' AND info IS NOT NULL";
const APPLYING_XA: &str = "SELECT info FROM information_schema.processlist \
     WHERE user = 'system user' AND info LIKE 'XA %'";

/// The database `bank` on one node.
#[derive(Debug, Default)]
pub(super) struct Snapshot {
    pub(super) balances: BTreeMap<u32, i64>,
    pub(super) ledger: Entries,
    pub(super) audit: Entries,
    /// Each revision, with the number of documents that have it.
    pub(super) revisions: Vec<(usize, u32)>,
    /// The names of all tables and columns.
    pub(super) names: BTreeSet<String>,
    pub(super) checksums: BTreeMap<String, Option<u64>>,
    /// The definitions of tables, procedures and triggers.
    pub(super) definitions: BTreeMap<String, String>,
    pub(super) prepared: Vec<String>,
}

/// Returns the index of the primary and a snapshot of each node.
pub(super) async fn of_all_nodes(
    cluster: &impl Deployment,
    bound: Duration,
) -> Result<(usize, Vec<Snapshot>)> {
    let settled = async || write_barrier(cluster).await;
    let (primary, barrier) =
        cluster.eventually(bound, "the workload's last transactions end", settled).await?;
    let mut snapshots = Vec::new();
    for node in 0..cluster.size() {
        let caught_up = async || read_after(&mut cluster.admin(node).await?, barrier).await;
        snapshots.push(cluster.eventually(bound, &format!("node{} catches up", node + 1), caught_up).await?);
    }
    Ok((primary, snapshots))
}

/// Writes a row after the workload's last commit. Replicas preserve the commit order, so they log the row last.
async fn write_barrier(cluster: &impl Deployment) -> Result<(usize, u64)> {
    let primary = cluster.primary().await?;
    let mut sql = cluster.admin(primary).await?;
    let running: Vec<String> = sql.rows(RUNNING, STATEMENT_TIMEOUT).await?;
    ensure!(running.is_empty(), "statements still run on the primary: {running:?}");
    let prepared = prepared_branches(&mut sql).await?;
    ensure!(prepared.is_empty(), "XA branches are still prepared on the primary: {prepared:?}");
    let barrier: u64 = rand::random();
    sql.run(&format!("INSERT INTO bank.barriers VALUES ({barrier})"), STATEMENT_TIMEOUT).await?;
    Ok((primary, barrier))
}

pub(super) async fn prepared_branches(sql: &mut Sql) -> Result<Vec<String>> {
    let rows: Vec<(i64, i64, i64, String)> = sql.rows("XA RECOVER", STATEMENT_TIMEOUT).await?;
    Ok(rows.into_iter().map(|(.., xid)| xid).collect())
}

/// Fails until the node has applied everything up to the barrier.
///
/// MariaDB's parallel applier orders an `XA COMMIT` only in the binary log. Its rows can become visible after the barrier's.
async fn read_after(sql: &mut Sql, barrier: u64) -> Result<Snapshot> {
    sql.row::<u64>(&format!("SELECT id FROM bank.barriers WHERE id = {barrier}"), STATEMENT_TIMEOUT).await?;
    let applying: Vec<String> = sql.rows(APPLYING_XA, STATEMENT_TIMEOUT).await?;
    ensure!(applying.is_empty(), "the applier still ends XA branches: {applying:?}");
    read(sql).await
}

pub(super) async fn read(sql: &mut Sql) -> Result<Snapshot> {
    let mut snapshot = Snapshot {
        balances: BTreeMap::from_iter(
            sql.rows("SELECT id, balance FROM bank.accounts", STATEMENT_TIMEOUT).await?,
        ),
        ledger: entries(sql, "ledger").await?,
        audit: entries(sql, "audit").await?,
        revisions: sql
            .rows("SELECT revision, COUNT(*) FROM bank.documents GROUP BY 1", STATEMENT_TIMEOUT)
            .await?,
        prepared: prepared_branches(sql).await?,
        ..Snapshot::default()
    };
    let (tables, columns): (BTreeSet<String>, BTreeSet<String>) =
        sql.rows::<(String, String)>(NAMES, STATEMENT_TIMEOUT).await?.into_iter().unzip();
    snapshot.names = &tables | &columns;
    for table in tables {
        let (_, checksum): (String, Option<u64>) =
            sql.row(&format!("CHECKSUM TABLE bank.{table}"), STATEMENT_TIMEOUT).await?;
        let (_, definition): (String, String) =
            sql.row(&format!("SHOW CREATE TABLE bank.{table}"), STATEMENT_TIMEOUT).await?;
        // A transaction that rolls back advances the counter on its own server only.
        let words: Vec<&str> =
            definition.split_whitespace().filter(|word| !word.starts_with("AUTO_INCREMENT=")).collect();
        snapshot.definitions.insert(table.clone(), words.join(" "));
        snapshot.checksums.insert(table, checksum);
    }
    for query in PROGRAMS {
        snapshot.definitions.extend(sql.rows::<(String, String)>(query, STATEMENT_TIMEOUT).await?);
    }
    Ok(snapshot)
}

async fn entries(sql: &mut Sql, table: &str) -> Result<Entries> {
    let query = format!("SELECT transfer, account, amount FROM bank.{table} ORDER BY id");
    let mut entries = Entries::new();
    for (transfer, account, amount) in sql.rows::<(usize, u32, i64)>(&query, STATEMENT_TIMEOUT).await? {
        entries.entry(transfer).or_default().push((account, amount));
    }
    Ok(entries)
}
