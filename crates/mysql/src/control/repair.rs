//! C6: applies a relay log that conflicts with local rows.
//!
//! An idempotent applier would skip the update of a missing row. So the applier stays strict. Whenever it stops, the agent
//! restores the rows that the failed transaction found on its source, without logging, and starts it again.
//!
//! If the agent cannot read those rows, or the conflict is in a foreign key, it saves the relay logs and applies that one
//! transaction in idempotent mode. The operator has accepted that this skips the changes that still conflict.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use xenon_binlog::rows::Rows;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::last_of_domains;
use xenon_mysqld::{DiskLimits, first_unapplied, save_relay_logs};
use xenon_plan::Conflict;
use xenon_plan::SqlError;
use xenon_plan::observation::ServerState;

use super::Control;
use super::xa_recovery::binlog_statement;
use crate::link::{Purpose, text, until};
use crate::observe;

const WHAT: &str = "repairing rows that conflict with the relay log";
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for reading one transaction, and again for restoring its rows.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(300);
const LIMITS: DiskLimits = DiskLimits { bytes_max: u64::MAX, deadline: RESTORE_TIMEOUT };
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The outcome of one period of a repair.
#[derive(Debug)]
pub enum RepairProgress {
    /// The XA branches are committed, or the relay log is applied.
    Done,
    /// The applier needs more time.
    Running,
    /// The applier runs one transaction in idempotent mode. The text tells the operator where to find it.
    Idempotent(String),
}

impl Control {
    /// Commits undecided XA branches, or else applies the relay log for about `period`. The receiver must be stopped.
    ///
    /// # Errors
    /// The applier stops for another reason than a conflict between rows.
    pub async fn repair_data(&mut self, period: Duration) -> Result<RepairProgress, SqlError> {
        if self.commit_undecided_xa(until(STATEMENT_TIMEOUT)).await? {
            return Ok(RepairProgress::Done);
        }
        let (end, mut attempted) = (until(period), None);
        loop {
            let state = observe::observe(self.link()?, true, until(STATEMENT_TIMEOUT)).await?;
            let Some(replication) = state.replication.as_ref().filter(|_| !state.unapplied().is_empty())
            else {
                return self.restore_settings(&state).await.map(|()| RepairProgress::Done);
            };
            if !replication.applier_running {
                let failure = (state.executed.clone(), replication.applier_errno);
                if attempted.replace(failure.clone()) == Some(failure) {
                    return Err(needs_sql(&replication.applier_error));
                }
                let conflict = Conflict::of(replication.applier_errno, &replication.applier_error);
                let is_resolved = match conflict {
                    Some(Conflict::Row | Conflict::ForeignKey) => self
                        .restore_rows(state.executed.clone())
                        .await
                        .map(|restored| restored && conflict == Some(Conflict::Row)),
                    Some(Conflict::GtidOrder) | None => Ok(true),
                };
                self.restore_settings(&state).await?;
                if matches!(is_resolved, Ok(false)) {
                    return self.apply_one_idempotently(&state).await.map(RepairProgress::Idempotent);
                }
                // Also after a failure, because an operator may have removed the cause.
                self.start_applier(STATEMENT_TIMEOUT).await?;
                is_resolved?;
            }
            if Instant::now() >= end {
                return Ok(RepairProgress::Running);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Makes the server read-only and its applier strict again, also after an interrupted attempt.
    async fn restore_settings(&mut self, state: &ServerState) -> Result<(), SqlError> {
        let until = until(STATEMENT_TIMEOUT);
        if !self.dialect()?.is_mariadb() {
            self.link()?.run(WHAT, "SET GLOBAL super_read_only = 1", until).await?;
        } else if state.is_idempotent {
            self.mariadb_log_skipped(WHAT, until).await?;
        }
        self.set_exec_mode("STRICT").await
    }

    async fn set_exec_mode(&mut self, mode: &str) -> Result<(), SqlError> {
        let link = self.link()?;
        let sql = format!("SET GLOBAL {} = {mode}", link.dialect().variable("replica_exec_mode"));
        link.run(WHAT, sql, until(STATEMENT_TIMEOUT)).await
    }

    async fn apply_one_idempotently(&mut self, state: &ServerState) -> Result<String, SqlError> {
        let places = self.mysql_client.log_paths(STATEMENT_TIMEOUT).await?;
        let saved = save_relay_logs(places, LIMITS).await.map_err(needs_sql)?;
        self.set_exec_mode("IDEMPOTENT").await?;
        let transaction = if self.dialect()?.is_mariadb() {
            self.mariadb_start_applier(true, STATEMENT_TIMEOUT).await?;
            let last: Vec<String> =
                last_of_domains(&state.executed).iter().map(ToString::to_string).collect();
            format!("the transaction after {}", last.join(","))
        } else {
            // A GTID set has no order between its intervals, so the failed transaction can be the first of any.
            let (unapplied, mut next) = (state.unapplied(), GtidSet::new());
            for interval in unapplied.intervals() {
                next.insert_range(interval.uuid, interval.tag, interval.first, interval.first);
            }
            let later = unapplied.subtract(&next);
            let stop =
                if later.is_empty() { String::new() } else { format!("UNTIL SQL_BEFORE_GTIDS = '{later}'") };
            let rest = format!(" SQL_THREAD {stop} FOR CHANNEL ''");
            self.replica_statement(WHAT, "START", &rest, STATEMENT_TIMEOUT).await?;
            next.to_string()
        };
        Ok(format!(
            "conflicting changes of {transaction} are skipped; the relay logs are saved as {}",
            saved.display()
        ))
    }

    /// Returns false, and changes nothing, unless the transaction has readable, full row images that fit in a statement.
    async fn restore_rows(&mut self, executed: GtidSet) -> Result<bool, SqlError> {
        let places = self.mysql_client.log_paths(STATEMENT_TIMEOUT).await?;
        let events = first_unapplied(places, executed, LIMITS).await.map_err(needs_sql)?;
        let rows = events.as_deref().and_then(Rows::read);
        let Some((format, statements)) =
            rows.and_then(|rows| Some((rows.format, rows.restore_preconditions()?)))
        else {
            return Ok(false);
        };
        let until = until(RESTORE_TIMEOUT);
        let sets = self.link()?.query(WHAT, "SELECT @@global.max_allowed_packet", until).await?;
        let packet_bytes =
            sets.iter().flatten().find_map(|row| text(row, 0)?.parse().ok()).unwrap_or(usize::MAX);
        if statements.iter().any(|events| binlog_statement(events).len() >= packet_bytes) {
            return Ok(false);
        }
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
        Ok(true)
    }
}

fn needs_sql(cause: impl std::fmt::Display) -> SqlError {
    SqlError::unsupported(WHAT, format!("{cause}. See docs/repair/node.md"))
}
