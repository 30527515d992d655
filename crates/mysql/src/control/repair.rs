//! C6: applies a relay log that conflicts with local rows.
//!
//! An idempotent applier would skip the update of a missing row. So the applier stays strict. Whenever it stops, the agent
//! restores the rows that the failed transaction found on its source, without logging, and starts it again.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use xenon_binlog::rows::Rows;
use xenon_gtid::GtidSet;
use xenon_mysqld::{DiskLimits, first_unapplied};
use xenon_plan::SqlError;

use super::xa_recovery::binlog_statement;
use super::{Applied, Control};
use crate::link::{Purpose, until};
use crate::observe;

const WHAT: &str = "repairing rows that conflict with the relay log";
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for reading one transaction, and again for restoring its rows.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(300);
const OBSERVE_INTERVAL: Duration = Duration::from_millis(10);

impl Control {
    /// Commits undecided XA branches, or else applies the relay log for about `period`. The receiver must be stopped.
    ///
    /// # Errors
    /// The applier stops for a reason that the row images of the transaction cannot repair.
    pub async fn repair_data(&mut self, period: Duration) -> Result<Applied, SqlError> {
        if self.commit_undecided_xa(until(STATEMENT_TIMEOUT)).await? {
            return Ok(Applied::Applied);
        }
        let (end, mut restored_at) = (until(period), None);
        loop {
            let state = observe::observe(self.link()?, true, until(STATEMENT_TIMEOUT)).await?;
            let Some(replication) = state.replication.as_ref().filter(|_| !state.unapplied().is_empty())
            else {
                return Ok(Applied::Applied);
            };
            if !replication.applier_running && restored_at.as_ref() == Some(&state.executed) {
                return Err(needs_sql(&replication.applier_error));
            }
            if Instant::now() >= end {
                return Ok(Applied::TimedOut);
            }
            if !replication.applier_running {
                let mut restored = Ok(());
                if !replication.applier_error.is_empty() {
                    restored = self.restore_rows(state.executed.clone()).await;
                    restored_at = Some(state.executed);
                }
                let reset = match self.dialect()?.is_mariadb() {
                    true => "SET GLOBAL slave_exec_mode = STRICT",
                    false => "SET GLOBAL super_read_only = 1",
                };
                self.link()?.run(WHAT, reset, until(STATEMENT_TIMEOUT)).await?;
                // Also after a failure, because an operator may have removed the cause.
                self.start_applier(STATEMENT_TIMEOUT).await?;
                restored?;
            }
            sleep(OBSERVE_INTERVAL).await;
        }
    }

    async fn restore_rows(&mut self, executed: GtidSet) -> Result<(), SqlError> {
        let places = self.mysql_client.log_paths(STATEMENT_TIMEOUT).await?;
        let limits = DiskLimits { bytes_max: u64::MAX, deadline: RESTORE_TIMEOUT };
        let events = first_unapplied(places, executed, limits).await.map_err(needs_sql)?;
        let (format, statements) = Rows::read(&events)
            .and_then(|rows| Some((rows.format, rows.restore_preconditions()?)))
            .ok_or_else(|| needs_sql("the transaction is not logged as full, uncompressed row images"))?;
        let until = until(RESTORE_TIMEOUT);
        // `BINLOG` changes session state, so the connection is not reused.
        let mut link = self.mysql_client.open(Purpose::Changing, until).await?;
        let mode = match link.dialect().is_mariadb() {
            true => "SET GLOBAL slave_exec_mode = IDEMPOTENT",
            // A format description makes MySQL expect a GTID.
            false => {
                "SET gtid_next = AUTOMATIC; SET GLOBAL super_read_only = 0; SET SESSION rbr_exec_mode = IDEMPOTENT"
            }
        };
        let begin = format!("SET SESSION sql_log_bin = 0; {}; {mode}; BEGIN", binlog_statement(format));
        link.run(WHAT, begin, until).await?;
        for events in statements {
            link.run(WHAT, binlog_statement(&events), until).await?;
        }
        link.run(WHAT, "COMMIT", until).await?;
        tracing::info!("restored the rows that the next transaction of the relay log expects");
        Ok(())
    }
}

fn needs_sql(cause: impl std::fmt::Display) -> SqlError {
    SqlError::unsupported(WHAT, format!("{cause}. See \"Repair a stopped applier\" in docs/node-not-back.md"))
}
