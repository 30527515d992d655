//! Counts a replica's XA transactions, and aborts a CLONE that has deadlocked with one.

use std::time::Duration;

use xenon_dialect::Dialect;
use xenon_plan::{CloneCheck, CloneFindings, SqlError};

use crate::MysqlClient;
use crate::link::text;

const WHAT: &str = "checking whether CLONE blocks the applier";

/// Selects a CLONE before its last stage, if one worker is ending an XA transaction and another waits for its turn.
/// A worker in XA PREPARE or in a one-phase commit shows no statement, but its transaction is IDLE.
const DEADLOCKED: &str = "WITH workers AS (SELECT t.PROCESSLIST_INFO LIKE 'XA %' OR x.XA_STATE = 'IDLE' AS ends_xa, \
       IFNULL(t.PROCESSLIST_STATE, '') AS state \
       FROM performance_schema.threads t LEFT JOIN performance_schema.events_transactions_current x USING (THREAD_ID) \
       WHERE t.NAME IN ('thread/sql/replica_worker', 'thread/sql/slave_worker')) \
     SELECT PROCESSLIST_ID FROM performance_schema.threads WHERE PROCESSLIST_STATE = 'clone (page copy)' \
     AND EXISTS (SELECT 1 FROM workers WHERE ends_xa AND state NOT LIKE 'Waiting for%') \
     AND EXISTS (SELECT 1 FROM workers WHERE state LIKE 'Waiting for preceding%')";

impl MysqlClient {
    /// Runs the check. On MariaDB it only counts, because XA spoils a physical copy of any replica there.
    pub async fn check_clone(
        &self,
        check: CloneCheck,
        deadline: Duration,
    ) -> Result<CloneFindings, SqlError> {
        let sets = self.query_in_dialect(WHAT, |dialect| statements(dialect, check), deadline).await?;
        let rows = |set: usize| sets.get(set).into_iter().flatten();
        let xa_count = rows(0).find_map(|row| text(row, 1)?.parse().ok()).unwrap_or(0);
        let mut aborted = false;
        for id in rows(1).filter_map(|row| text(row, 0)?.parse::<u64>().ok()) {
            // The recipient would take a killed connection for a network failure, and reconnect.
            aborted |= self.query(WHAT, &format!("KILL QUERY {id}"), deadline).await.is_ok();
        }
        Ok(CloneFindings { xa_count, aborted })
    }
}

fn statements(dialect: &Dialect, check: CloneCheck) -> String {
    if dialect.has_mariadb_backup() {
        return "SHOW GLOBAL STATUS LIKE 'Com_xa_start'".to_owned();
    }
    if !dialect.has_clone() {
        return "DO 0".to_owned();
    }
    let count = format!(
        "SHOW GLOBAL STATUS WHERE Variable_name = 'Com_xa_start' AND @@{} > 1 AND @@{}",
        dialect.variable("replica_parallel_workers"),
        dialect.variable("replica_preserve_commit_order"),
    );
    if check.is_stalled { format!("{count}; {DEADLOCKED}") } else { count }
}
