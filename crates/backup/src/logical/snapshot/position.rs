//! Opens an InnoDB snapshot, and proves its GTID position while other sessions commit.
//!
//! MariaDB reports a snapshot's place in the binary log. On MySQL, a transaction gets its GTID, is logged, becomes
//! visible, and only then enters `gtid_executed`. A snapshot is at that set if no transaction was between those steps.

use std::time::Duration;

use mysql_async::Row;
use tokio::time::{Instant, sleep};
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::{Position, insert, last_of_domains, set_of};
use xenon_mysql::link::text;
use xenon_mysql::literal::quoted;
use xenon_plan::SqlError;

use super::log::{self, Audit, PLACE, Place};
use super::{Obstacle, Reader};
use crate::CopyError;
use crate::logical::WHAT;
use crate::logical::connection::{Connection, strings};

pub(super) const BEGIN: &str = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY";
/// The position includes the GTID of a prepared branch, but a snapshot does not see its rows.
const PREPARED: &str = "XA RECOVER";
const EXECUTED: &str = "SELECT @@global.gtid_executed";
/// Statements whose effect can be visible before they are logged, or the reverse.
const UNSETTLED: &str = "SELECT 1 FROM information_schema.PROCESSLIST \
     WHERE LEFT(INFO, 100) REGEXP '^[[:space:]]*(DROP|RENAME|XA[[:space:]]+PREPARE)' \
     AND IFNULL(STATE, '') NOT LIKE 'Waiting for%lock' AND IFNULL(STATE, '') NOT LIKE '%semi-sync%' LIMIT 1";

/// One try on MySQL. The last statement fails if the snapshot is exact, and that error ends a batch of tries on the
/// server. The chance of finding a moment between two commits thus does not depend on the link.
const PROBE: [&str; 5] = [
    "SET @executed = @@global.gtid_executed",
    PREPARED,
    BEGIN,
    "SET @owned = @@global.gtid_owned",
    "SET @stop = (SELECT 1 UNION ALL SELECT 2 FROM DUAL WHERE @owned = '' AND @executed = @@global.gtid_executed)",
];
/// `ER_SUBQUERY_NO_1_ROW`.
const PROBE_SUCCEEDED: u16 = 1242;
const PROBES: usize = 300;
/// Tries are much cheaper than attempts, but tables may be locked meanwhile.
pub(super) const TRY_FOR: Duration = Duration::from_millis(500);
const TRY_INTERVAL: Duration = Duration::from_millis(10);

const AWAITS_ACK: &str =
    "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for semi-sync ACK%'";
/// DDL that waits for its commit may be visible already.
const RUNNING_DDL: &str = "SELECT 1 FROM performance_schema.metadata_locks \
     WHERE LOCK_TYPE = 'EXCLUSIVE' AND OBJECT_TYPE <> 'USER LEVEL LOCK' LIMIT 1";

/// An open snapshot. The binary log after it must still be checked.
pub(super) enum Begun {
    /// MySQL.
    AtSet { executed: GtidSet, since: Place },
    /// MySQL, while nothing can commit.
    Stalled { executed: GtidSet },
    /// MariaDB, with `gtid_binlog_state` and `gtid_slave_pos` from before the snapshot.
    AtPlace { place: Place, logged: String, applied: String },
}

/// On MySQL, a commit that waits for an acknowledgement keeps its GTID, but also blocks every other commit.
pub(super) async fn is_stalled(control: &mut Connection) -> Result<bool, SqlError> {
    if control.dialect.has_snapshot_position() {
        return Ok(false);
    }
    let sql = format!(
        "{AWAITS_ACK} AND TIME >= 2 AND @@binlog_order_commits AND EXISTS (SELECT 1 \
         FROM performance_schema.setup_instruments WHERE NAME = 'wait/lock/metadata/sql/mdl' AND ENABLED = 'YES')"
    );
    Ok(!control.rows(sql).await?.is_empty())
}

/// Keeps an attempt from locking tables while a branch stays prepared.
pub(super) async fn wait_for_prepared_xa(connection: &mut Connection) -> Result<(), Obstacle> {
    let deadline = Instant::now() + TRY_FOR;
    while !connection.rows(PREPARED).await?.is_empty() {
        if Instant::now() >= deadline {
            return Err(Obstacle::PreparedXa);
        }
        sleep(TRY_INTERVAL).await;
    }
    Ok(())
}

fn require_empty(rows: &[Row], obstacle: Obstacle) -> Result<(), Obstacle> {
    if rows.is_empty() { Ok(()) } else { Err(obstacle) }
}

/// Opens the snapshot in the session `reader`. Begins no further try after `limit`.
pub(super) async fn begin(
    reader: &mut Connection,
    control: &mut Connection,
    is_stalled: bool,
    limit: Duration,
) -> Result<Begun, Obstacle> {
    prepare(reader).await?;
    if is_stalled {
        let [executed, _] = reader.several([EXECUTED, BEGIN]).await?;
        return Ok(Begun::Stalled { executed: set_in(&executed)? });
    }
    let deadline = Instant::now() + limit;
    let mut may_rotate = true;
    loop {
        match try_begin(reader, control, &mut may_rotate).await {
            // After a rotation in vain, only the next attempt may cause another one.
            Err(Obstacle::PreparedXa | Obstacle::Commits) if may_rotate && Instant::now() < deadline => {
                sleep(TRY_INTERVAL).await
            }
            result => return result,
        }
    }
}

/// Sets the isolation level, and checks that the binary log has all changes.
async fn prepare(reader: &mut Connection) -> Result<(), Obstacle> {
    let keywords = reader.dialect.keywords();
    let logging = format!("SELECT @@global.log_bin, @@global.{}", keywords.log_replica_updates);
    let applier =
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE USER = 'system user' AND COMMAND <> 'Daemon'";
    let [_, logging, appliers] = reader
        .several(["SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ", &logging, applier])
        .await?;
    let [logs, logs_applied] = logging.first().map(strings).unwrap_or_default();
    if logs == "1" && (logs_applied == "1" || appliers.is_empty()) {
        return Ok(());
    }
    let why =
        format!("the binary log lacks transactions; enable log_bin and {}", keywords.log_replica_updates);
    Err(CopyError::impossible(WHAT, why).into())
}

async fn try_begin(
    reader: &mut Connection,
    control: &mut Connection,
    may_rotate: &mut bool,
) -> Result<Begun, Obstacle> {
    if reader.dialect.has_snapshot_position() {
        return begin_on_mariadb(reader, control).await;
    }
    let since = Place::end(control).await?;
    let executed = begin_on_mysql(reader, control, may_rotate).await?;
    let [unsettled, prepared] = control.several([UNSETTLED, PREPARED]).await?;
    require_settled(&unsettled, &prepared)?;
    Ok(Begun::AtSet { executed, since })
}

/// A branch that was prepared at the position is afterwards being prepared, listed, or ended in the log.
fn require_settled(unsettled: &[Row], prepared: &[Row]) -> Result<(), Obstacle> {
    require_empty(prepared, Obstacle::PreparedXa)?;
    require_empty(unsettled, Obstacle::Commits)
}

/// Takes one round trip, because the gaps between XA transactions can be shorter than that.
async fn begin_on_mariadb(reader: &mut Connection, control: &mut Connection) -> Result<Begun, Obstacle> {
    let lists = "SELECT @@global.gtid_binlog_state, @@global.gtid_slave_pos";
    let statements =
        [BEGIN, PLACE, PLACE, PLACE, lists, PREPARED, BEGIN, PLACE, PLACE, PLACE, UNSETTLED, PREPARED];
    let [_, first, second, third, lists, prepared_before, _, readings @ .., unsettled, prepared] =
        reader.several(statements).await?;
    require_empty(&prepared_before, Obstacle::PreparedXa)?;
    require_settled(&unsettled, &prepared)?;
    let place = Place::agreed(readings)?;
    Place::agreed([first, second, third])?.scan(&place, control, Audit::just_before_snapshot).await?;
    let [logged, applied] = lists.first().map(strings).unwrap_or_default();
    Ok(Begun::AtPlace { place, logged, applied })
}

async fn begin_on_mysql(
    reader: &mut Connection,
    control: &mut Connection,
    may_rotate: &mut bool,
) -> Result<GtidSet, Obstacle> {
    if let Some(executed) = probe(reader, "SET @first = @@global.gtid_executed").await? {
        return Ok(executed);
    }
    // A rotation would wait for a stalled commit, and block the agent's questions about the log.
    let stalled = format!("{AWAITS_ACK} AND @first = @@global.gtid_executed");
    if !*may_rotate || !reader.rows(stalled).await?.is_empty() {
        return Err(Obstacle::Commits);
    }
    *may_rotate = false;
    // Commits overlap on a busy server, except while it changes to the next log file. The user lock makes that
    // rotation begin together with the probes.
    let name = format!("'xenon-copy-{}'", reader.id());
    let release = format!("DO RELEASE_LOCK({name})");
    reader.run(format!("DO GET_LOCK({name}, 0)")).await?;
    let rotate = control.run(format!("DO GET_LOCK({name}, 5); {release}; FLUSH LOCAL BINARY LOGS"));
    let (rotated, probed) = tokio::join!(rotate, probe(reader, &release));
    match (probed?, rotated) {
        (Some(executed), _) => Ok(executed),
        (None, Ok(())) => begin_at_end_of_log(reader, control).await,
        (None, Err(SqlError::AccessDenied { .. })) => Err(Obstacle::Commits),
        (None, Err(error)) => Err(error.into()),
    }
}

/// Runs the statement `first` and a batch of probes. Returns the position if one has succeeded.
async fn probe(reader: &mut Connection, first: &str) -> Result<Option<GtidSet>, Obstacle> {
    let statements = [vec![first], PROBE.repeat(PROBES)].concat();
    let (results, outcome) = reader.until_error(&statements).await;
    match outcome {
        Ok(()) => return Ok(None),
        Err(error) if error.is_code(PROBE_SUCCEEDED) => {}
        Err(error) => return Err(error.into()),
    }
    // Of a probe's statements, only XA RECOVER returns rows.
    let mut last_probe = results.iter().rev().take(PROBE.len() - 1);
    last_probe.try_for_each(|rows| require_empty(rows, Obstacle::PreparedXa))?;
    Ok(Some(set_in(&reader.rows("SELECT @executed").await?)?))
}

/// An applier owns its GTID during the whole transaction, so probes fail on a busy replica. A snapshot is also exact
/// if everything that is logged after it was executed before it. The current log file must be new, because it is read.
async fn begin_at_end_of_log(reader: &mut Connection, control: &mut Connection) -> Result<GtidSet, Obstacle> {
    let deadline = Instant::now() + TRY_FOR;
    let mut read_to = Place::end(control).await?.start_of_file();
    let mut logged = GtidSet::new();
    let status = reader.dialect.keywords().binlog_status;
    while Instant::now() < deadline {
        let [executed, prepared, _, end] = reader.several([EXECUTED, PREPARED, BEGIN, status]).await?;
        let end = Place::of_status(&end)?;
        read_to
            .scan(&end, control, |event| {
                if let Some(gtids) = log::gtids(event)? {
                    logged = logged.union(&gtids);
                }
                Ok(())
            })
            .await?;
        read_to = end;
        let executed = set_in(&executed)?;
        if prepared.is_empty() && executed.contains_set(&logged) {
            return Ok(executed);
        }
    }
    Err(Obstacle::Commits)
}

impl Begun {
    /// Returns the position, if the definitions that have been read by now and the locked tables belong to it.
    pub(super) async fn confirm(
        self,
        control: &mut Connection,
        locked: &[Reader],
    ) -> Result<GtidSet, Obstacle> {
        let mut audit = Audit::new(locked.iter().flat_map(|reader| &reader.tables).map(|table| &table.names));
        match self {
            Self::Stalled { executed } => {
                let is_still_stalled = is_stalled(control).await?;
                let [ddl, prepared, now] = control.several([RUNNING_DDL, PREPARED, EXECUTED]).await?;
                require_empty(&ddl, Obstacle::Ddl)?;
                require_empty(&prepared, Obstacle::PreparedXa)?;
                if is_still_stalled && set_in(&now)? == executed {
                    Ok(executed)
                } else {
                    Err(Obstacle::Commits)
                }
            }
            Self::AtSet { executed, since } => {
                let end = Place::end(control).await?;
                let mut is_later = false;
                since
                    .scan(&end, control, |event| {
                        if let Some(gtids) = log::gtids(event)? {
                            is_later = !executed.contains_set(&gtids);
                        }
                        if is_later { audit.after_snapshot(event) } else { Ok(()) }
                    })
                    .await?;
                Ok(executed)
            }
            Self::AtPlace { place, logged, applied } => {
                let end = Place::end(control).await?;
                place.scan(&end, control, |event| audit.after_snapshot(event)).await?;
                let sql = format!("SELECT BINLOG_GTID_POS({}, {})", quoted(&place.file), place.offset);
                let last = text(&control.row(sql).await?, 0).ok_or(Obstacle::Commits)?;
                Ok(mariadb_position(&last, &logged, &applied).ok_or_else(unparsable)?)
            }
        }
    }
}

/// Adds the earlier writers to the last GTID of each domain. `logged` can have transactions that are not committed yet.
fn mariadb_position(last: &str, logged: &str, applied: &str) -> Option<GtidSet> {
    let mut position = set_of(&format!("{last},{applied}"))?;
    let ends = last_of_domains(&position);
    for writer in logged.split(',').filter_map(Position::parse) {
        if ends.iter().any(|end| end.domain == writer.domain && writer.number <= end.number) {
            insert(&mut position, writer);
        }
    }
    Some(position)
}

fn set_in(rows: &[Row]) -> Result<GtidSet, SqlError> {
    rows.first().and_then(|row| text(row, 0)?.parse().ok()).ok_or_else(unparsable)
}

pub(super) fn unparsable() -> SqlError {
    SqlError::decode(WHAT, "the position cannot be parsed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mariadb_position_has_earlier_writers_but_no_commit_in_progress() {
        let position = mariadb_position("0-2-70", "0-1-50,0-2-71,5-2-1", "9-3-4");
        assert_eq!(position, set_of("0-1-50,0-2-70,9-3-4"));
    }
}
