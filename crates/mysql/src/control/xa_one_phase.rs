//! S3: decides the prepared branches of a crashed MariaDB primary whose XIDs are not in its binary log.
//!
//! Such a branch was either never logged, or it is a one-phase commit after InnoDB's last commit. The server's recovery
//! has committed all other transactions there. They held their locks at the same time as the branches, so a logged
//! transaction belongs to a branch exactly if its rows are still locked.

use std::collections::BTreeSet;

use tokio::time::Instant;
use xenon_binlog::rows::{Rows, TableName};
use xenon_mysqld::{LoggedPrepare, XaState};
use xenon_plan::SqlError;

use super::Control;
use super::xa_recovery::{WHAT, binlog_statement, blocking, prepare_statements};
use crate::link::{Link, Purpose};
use crate::literal::quoted;

const LOCK_WAIT_TIMEOUT: u16 = 1205;
const ROW_NOT_FOUND: u16 = 1032;
/// The branch that replays transactions. If a crash leaves it prepared, it is decided like any other.
const REDO_XID: &str = "'xenon-redo'";

impl Control {
    /// Ends the branches so that InnoDB matches the binary log. Returns false, and changes nothing, without evidence.
    pub(super) async fn decide_branches(
        &mut self,
        state: &XaState,
        xids: &BTreeSet<String>,
        tail: Option<Vec<LoggedPrepare>>,
        until: Instant,
    ) -> Result<bool, SqlError> {
        let owned = state.clone();
        let mut logged = blocking(until, move || owned.redo_list()).await?;
        if logged.is_empty() && !xids.is_empty() {
            let Some(tail) = tail else { return Ok(false) };
            for transaction in tail {
                match self.is_locked(transaction.clone(), until).await? {
                    Some(true) => logged.push(transaction),
                    Some(false) => {}
                    None => return Ok(false),
                }
            }
            if logged.len() == xids.len() {
                return self.end_branches("COMMIT", xids, until).await.map(|()| true);
            }
        }
        if logged.is_empty() {
            return self.end_branches("ROLLBACK", xids, until).await.map(|()| true);
        }
        // The server does not show which XID holds a lock, so all are rolled back and the logged ones are replayed.
        let save = |list: Vec<LoggedPrepare>| {
            let state = state.clone();
            blocking(until, move || state.save_redo_list(&list))
        };
        let replay = prepare_statements(REDO_XID, logged.clone(), until).await?;
        save(logged).await?;
        self.end_branches("ROLLBACK", xids, until).await?;
        self.run_unlogged(replay, until).await?;
        save(Vec::new()).await?;
        self.end_branches("COMMIT", &BTreeSet::from([REDO_XID.to_owned()]), until).await.map(|()| true)
    }

    pub(super) async fn end_branches(
        &mut self,
        verb: &str,
        xids: &BTreeSet<String>,
        until: Instant,
    ) -> Result<(), SqlError> {
        for xid in xids {
            self.run_unlogged(vec![format!("XA {verb} {xid}")], until).await?;
            tracing::info!("ran XA {verb} {xid} for a branch that a crash left prepared");
        }
        Ok(())
    }

    /// Returns whether the rows of a transaction are locked, or `None` if that cannot be determined.
    async fn is_locked(
        &mut self,
        transaction: LoggedPrepare,
        until: Instant,
    ) -> Result<Option<bool>, SqlError> {
        let Some(events) =
            blocking(until, move || Ok(transaction.read().ok().map(|parts| parts.concat()))).await?
        else {
            return Ok(None);
        };
        let Some((format, probes)) =
            Rows::read(&events).and_then(|rows| Some((rows.format, rows.lock_probes()?)))
        else {
            return Ok(None);
        };
        for (table, probe) in probes {
            let mut link = self.mysql_client.open(Purpose::Changing, until).await?;
            // Another engine could not roll the probe back. Without a key, the probe may meet the lock of another row.
            if !describes(&mut link, "TABLES", "ENGINE = 'InnoDB'", table, until).await?
                || !describes(&mut link, "COLUMNS", "COLUMN_KEY = 'PRI'", table, until).await?
            {
                continue;
            }
            let begin = format!(
                "SET SESSION sql_log_bin = 0, innodb_lock_wait_timeout = 0; {}; BEGIN",
                binlog_statement(format)
            );
            link.run(WHAT, begin, until).await?;
            let probed = link.run(WHAT, binlog_statement(&probe), until).await;
            link.run(WHAT, "ROLLBACK", until).await?;
            match probed {
                Err(error) if error.is_code(LOCK_WAIT_TIMEOUT) => return Ok(Some(true)),
                Err(error) if !error.is_code(ROW_NOT_FOUND) => {}
                _ => return Ok(Some(false)),
            }
        }
        Ok(None)
    }
}

/// Returns whether a view of the information schema has a matching row for the table.
async fn describes(
    link: &mut Link,
    view: &str,
    condition: &str,
    table: TableName<'_>,
    until: Instant,
) -> Result<bool, SqlError> {
    let [database, name] = [table.0, table.1].map(|name| quoted(&String::from_utf8_lossy(name)));
    let sql = format!(
        "SELECT 1 FROM information_schema.{view} WHERE TABLE_SCHEMA = {database} AND TABLE_NAME = {name} AND {condition}"
    );
    Ok(link.query(WHAT, sql, until).await?.iter().any(|rows| !rows.is_empty()))
}
