//! S3: completes MariaDB's crash recovery for XA transactions.
//!
//! MariaDB writes `XA PREPARE`, `XA COMMIT` and `XA ROLLBACK` to the binary log first and to InnoDB afterwards, and its
//! crash recovery does not reconcile the two. After a crash in between, the GTID counts as executed although the branch
//! is missing or still prepared. The agent repeats such statements without logging them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine};
use tokio::sync::Mutex;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, timeout_at};
use xenon_binlog::TransactionKind;

use super::Control;
use crate::SqlError;
use crate::client_activity::xid_of;
use crate::disk::{DiskError, LoggedBranches, LoggedXa, xa_before_crash};
use crate::link::{Link, Purpose, text};

const WHAT: &str =
    "recovering XA transactions after a crash (if this keeps failing, run xenoncli mysql rebuildme)";

/// The commit counter comes last, so that it covers the answers before it.
const STATE: &str = "XA RECOVER; SELECT @@log_bin_index, @@datadir; \
     SHOW GLOBAL STATUS LIKE 'Binlog_snapshot_file'; SHOW GLOBAL STATUS LIKE 'Binlog_commits'";

/// A server that has committed nothing since it started.
#[derive(Clone, PartialEq, Eq)]
struct Started {
    prepared: BTreeSet<String>,
    index: PathBuf,
    data_dir: PathBuf,
    /// Each start opens another file.
    binlog: String,
}

impl Started {
    async fn read(link: &mut Link, until: Instant) -> Result<Option<Self>, SqlError> {
        let sets = link.ask(WHAT, STATE, until).await?;
        let value = |set: usize, column| text(sets.get(set)?.first()?, column);
        let started = || {
            value(3, 1).filter(|commits| commits == "0")?;
            let prepared = sets.first()?.iter().filter_map(xid_of).collect();
            Some(Self {
                prepared,
                index: value(1, 0)?.into(),
                data_dir: value(1, 1)?.into(),
                binlog: value(2, 1)?,
            })
        };
        Ok(started())
    }
}

type ScanTask = JoinHandle<Result<LoggedBranches, DiskError>>;

/// A scan of the binary log. It continues after a caller's deadline, so that a retry gets its result.
#[derive(Default)]
pub(crate) struct XaScan(Mutex<Option<(Started, ScanTask)>>);

impl XaScan {
    async fn result(&self, server: &Started) -> Result<LoggedBranches, SqlError> {
        let mut scan = self.0.lock().await;
        scan.take_if(|(scanned, _)| scanned != server);
        let (_, task) = scan.get_or_insert_with(|| {
            let Started { index, data_dir, .. } = server.clone();
            (server.clone(), spawn_blocking(move || xa_before_crash(&index, &data_dir)))
        });
        let ended = task.await;
        *scan = None;
        // An unreadable log, such as an encrypted one, must not stop the many servers that never use XA.
        Ok(ended.map_err(failure)?.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot check XA transactions against the binary log; if clients use XA and mysqld has crashed, rebuild this node");
            LoggedBranches::new()
        }))
    }
}

impl Control {
    /// Makes the prepared branches of a MariaDB server match its binary log. Call this before the server applies or
    /// writes anything. It is safe to repeat, and does nothing once the server has committed a transaction.
    pub(crate) async fn recover_xa(&mut self, until: Instant) -> Result<(), SqlError> {
        let link = self.link()?;
        if link.is_xa_recovered {
            return Ok(());
        }
        if let Some(server) = Started::read(link, until).await? {
            let logged = timeout_at(until, link.notes.xa_scan.result(&server)).await.map_err(failure)??;
            if Started::read(link, until).await?.as_ref() == Some(&server) {
                self.repeat_interrupted(logged, &server.prepared, until).await?;
            }
        }
        self.link()?.is_xa_recovered = true;
        Ok(())
    }

    async fn repeat_interrupted(
        &mut self,
        logged: LoggedBranches,
        prepared: &BTreeSet<String>,
        until: Instant,
    ) -> Result<(), SqlError> {
        let mut logged = Vec::from_iter(logged);
        // Finished branches release their locks first.
        logged.sort_by_key(|(xid, _)| !prepared.contains(xid));
        for (xid, last) in logged {
            let kind = last.transaction.kind;
            let statements = match (kind, prepared.contains(&xid)) {
                (TransactionKind::XaCommit, true) => vec![format!("XA COMMIT {xid}")],
                (TransactionKind::XaRollback, true) => vec![format!("XA ROLLBACK {xid}")],
                (TransactionKind::XaPrepare, false) => prepare_statements(&xid, last, until).await?,
                _ => continue,
            };
            // `BINLOG` changes session state, so the connection is not reused. `pseudo_slave_mode` detaches the branch.
            let mut link = self.mysql_client.open(Purpose::Changing, until).await?;
            link.run(WHAT, "SET SESSION sql_log_bin = 0, pseudo_slave_mode = 1", until).await?;
            for statement in statements {
                link.run(WHAT, statement, until).await?;
            }
            tracing::info!(%xid, statement = ?kind, "completed an XA statement that a crash had interrupted");
        }
        Ok(())
    }
}

async fn prepare_statements(xid: &str, logged: LoggedXa, until: Instant) -> Result<Vec<String>, SqlError> {
    let read = timeout_at(until, spawn_blocking(move || logged.events())).await.map_err(failure)?;
    let events = read.map_err(failure)?.map_err(failure)?;
    let mut binlog = events.into_iter().map(|events| format!("BINLOG '{}'", BASE64_STANDARD.encode(events)));
    let mut statements = Vec::from_iter(binlog.next());
    statements.push(format!("XA START {xid}"));
    statements.extend(binlog);
    statements.extend([format!("XA END {xid}"), format!("XA PREPARE {xid}")]);
    Ok(statements)
}

fn failure(error: impl std::fmt::Display) -> SqlError {
    SqlError::unsupported(WHAT, format!("reading the binary log: {error}"))
}
