//! Fixes the donor's data and definitions at one GTID position.
//!
//! Commits are stopped briefly. Meanwhile one session locks the non-transactional tables, and another one opens an InnoDB
//! snapshot and takes a metadata lock on every other table. DDL therefore waits until its table has been copied.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::set_of;
use xenon_mysql::link::named;
use xenon_plan::SqlError;

use super::catalog::{Access, Scope, Table};
use super::connection::{Connection, Server, strings};
use super::objects::Objects;
use super::{WHAT, catalog};
use crate::CopyError;

/// Shorter than the recipient's idle timeout, so that the reason for a failure reaches it.
const RETRY_FOR: Duration = Duration::from_secs(45);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The longest time for which commits are stopped.
const LOCK_MAX: Duration = Duration::from_secs(10);
/// `ER_LOCK_WAIT_TIMEOUT` and `ER_LOCK_DEADLOCK`.
const LOCK_CONFLICTS: [u16; 2] = [1205, 1213];

/// A flush waits for running statements, and blocks the other users of their tables even after it has timed out.
const LONG_STATEMENTS: &str = "SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND IN ('Query', 'Execute') \
     AND TIME >= 2 AND USER <> 'system user' AND STATE NOT LIKE 'Waiting for%' \
     AND STATE <> 'User lock' LIMIT 1";
/// On MySQL, a commit that waits for an acknowledgement blocks the global read lock, but also every other commit.
const STALLED_COMMITS: &str = "SELECT ID FROM information_schema.PROCESSLIST \
     WHERE STATE LIKE 'Waiting for semi-sync ACK%' AND TIME >= 2 AND @@binlog_order_commits AND EXISTS (SELECT 1 \
     FROM performance_schema.setup_instruments WHERE NAME = 'wait/lock/metadata/sql/mdl' AND ENABLED = 'YES')";
/// DDL that waits for its commit may be visible already.
const RUNNING_DDL: &str = "SELECT 1 FROM performance_schema.metadata_locks \
     WHERE LOCK_TYPE = 'EXCLUSIVE' AND OBJECT_TYPE <> 'USER LEVEL LOCK' LIMIT 1";

/// A session, and the tables that it protects from changes.
pub(super) struct Reader {
    pub(super) connection: Connection,
    pub(super) tables: Vec<Table>,
}

pub(super) struct DonorSnapshot {
    pub(super) position: GtidSet,
    pub(super) objects: Objects,
    pub(super) locked: Reader,
    /// Rolling back to the savepoint `tN` releases the tables up to index N.
    pub(super) transaction: Reader,
}

/// The reason why one attempt failed.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error("session {0} runs a long statement")]
    LongStatement(String),
    #[error("an XA transaction stays prepared, see XA RECOVER")]
    PreparedXa,
    #[error("transactions or DDL were being committed")]
    Commits,
    #[error("its only applier thread is never idle, so set slave_parallel_threads above 0")]
    ApplierBusy,
    #[error(transparent)]
    Sql(#[from] SqlError),
}

impl DonorSnapshot {
    pub(super) async fn open(server: &Server, scope: Scope) -> Result<Self, CopyError> {
        let deadline = Instant::now() + RETRY_FOR;
        loop {
            let mut locked_at: Option<Instant> = None;
            let obstacle = match Self::attempt(server, scope, &mut locked_at).await {
                Ok(snapshot) => return Ok(snapshot),
                Err(Obstacle::Sql(error)) if !LOCK_CONFLICTS.iter().any(|code| error.is_code(*code)) => {
                    return Err(error.into());
                }
                Err(obstacle) => obstacle,
            };
            // Failed attempts stop the donor's commits for at most a quarter of the time.
            // Only the lock counts: over a slow link, the logins would leave too few attempts between XA transactions.
            let locked_for = locked_at.map_or(Duration::ZERO, |at| at.elapsed());
            let pause = RETRY_INTERVAL.max(locked_for * 3);
            if Instant::now() + pause >= deadline {
                return Err(CopyError::DonorBusy { what: WHAT.to_owned(), cause: obstacle.to_string() });
            }
            sleep(pause).await;
        }
    }

    /// After a failure, closing the connections releases all locks. `locked_at` receives the time of the first lock.
    async fn attempt(
        server: &Server,
        scope: Scope,
        locked_at: &mut Option<Instant>,
    ) -> Result<Self, Obstacle> {
        let mut guard = server.connect().await?;
        require_no_prepared_xa(&mut guard).await?;
        let (locked, transaction) = (server.connect().await?, server.connect().await?);
        let is_stalled = server.dialect.waiting_commit_blocks_read_lock()
            && !guard.rows(STALLED_COMMITS).await?.is_empty();
        if !is_stalled && let Some(row) = guard.rows(LONG_STATEMENTS).await?.first() {
            let [session] = strings(row);
            return Err(Obstacle::LongStatement(session));
        }
        *locked_at = Some(Instant::now());
        let capture = async {
            if !is_stalled {
                // The server releases the lock by itself if this agent hangs.
                guard
                    .run(format!("SET wait_timeout = {}; FLUSH TABLES WITH READ LOCK", LOCK_MAX.as_secs()))
                    .await?;
            }
            let snapshot = Self::capture(&mut guard, locked, transaction, scope).await?;
            let may_have_changed = is_stalled
                && (!guard.rows(RUNNING_DDL).await?.is_empty()
                    || guard.rows(STALLED_COMMITS).await?.is_empty());
            if may_have_changed || position(&mut guard).await? != snapshot.position {
                return Err(Obstacle::Commits);
            }
            guard.run("UNLOCK TABLES").await?;
            Ok(snapshot)
        };
        timeout(LOCK_MAX, capture).await.map_err(|_| SqlError::Timeout {
            what: "locking all tables for a logical copy".to_owned(),
            after_ms: LOCK_MAX.as_secs() * 1000,
        })?
    }

    async fn capture(
        guard: &mut Connection,
        mut locked: Connection,
        mut transaction: Connection,
        scope: Scope,
    ) -> Result<Self, Obstacle> {
        let is_applier_settled = is_between_transactions(guard).await?;
        let position = position(guard).await?;
        require_no_prepared_xa(guard).await?;
        let (to_lock, others): (Vec<_>, Vec<_>) = catalog::in_scope(guard, scope)
            .await?
            .into_iter()
            .partition(|table| table.access == Access::Locked);
        if !is_applier_settled && to_lock.iter().any(|table| !table.is_system) {
            return Err(Obstacle::ApplierBusy);
        }
        // MySQL 8.0.20 rejects SHOW CREATE TRIGGER in the session that holds the global read lock.
        let objects = Objects::read(&mut locked, scope).await?;
        if !to_lock.is_empty() {
            let locks: Vec<_> = to_lock.iter().map(|table| format!("{} READ", table.name)).collect();
            locked.run(format!("LOCK TABLES {}", locks.join(","))).await?;
        }
        transaction.run("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
        transaction.run("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY").await?;
        for (index, table) in others.iter().enumerate().rev() {
            transaction
                .run(format!("SAVEPOINT t{index}; SELECT SQL_NO_CACHE 1 FROM {} LIMIT 0", table.name))
                .await?;
        }
        Ok(Self {
            position,
            objects,
            locked: Reader { connection: locked, tables: to_lock },
            transaction: Reader { connection: transaction, tables: others },
        })
    }
}

/// The global read lock can stop MariaDB's serial applier after a non-transactional change, but before it records the GTID.
/// Parallel workers pause between transactions, and MySQL records the GTID with the change.
async fn is_between_transactions(connection: &mut Connection) -> Result<bool, SqlError> {
    if connection.dialect.records_gtid_with_change() {
        return Ok(true);
    }
    let Some(status) = connection.rows("SHOW SLAVE STATUS").await?.pop() else { return Ok(true) };
    let [workers] = strings(&connection.row("SELECT @@slave_parallel_threads").await?);
    let field = |name| named(&status, &[name]).unwrap_or_default();
    let is_parallel = workers != "0" && field("Parallel_Mode") != "none";
    let is_idle = field("Relay_Master_Log_File") == field("Master_Log_File")
        && field("Exec_Master_Log_Pos") == field("Read_Master_Log_Pos");
    Ok(is_parallel || is_idle || field("Slave_SQL_Running") == "No")
}

/// The position includes the GTID of a prepared branch, but a snapshot does not see its rows.
async fn require_no_prepared_xa(connection: &mut Connection) -> Result<(), Obstacle> {
    if connection.rows("XA RECOVER").await?.is_empty() { Ok(()) } else { Err(Obstacle::PreparedXa) }
}

async fn position(connection: &mut Connection) -> Result<GtidSet, SqlError> {
    let position = if connection.dialect.has_gtid_sets() {
        let [text] = strings(&connection.row("SELECT @@global.gtid_executed").await?);
        text.parse().ok()
    } else {
        let [text] =
            strings(&connection.row("SELECT CONCAT(@@gtid_binlog_state, ',', @@gtid_slave_pos)").await?);
        set_of(&text)
    };
    position.ok_or_else(|| SqlError::decode(WHAT, "the GTID position cannot be parsed"))
}
