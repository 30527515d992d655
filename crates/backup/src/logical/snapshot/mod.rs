//! Fixes the donor's data and definitions at one GTID position, without a global lock or a table flush.
//!
//! Only tables without transactions are locked against writes. One session then opens an InnoDB snapshot whose position
//! is known ([`position`]), and takes a metadata lock on every other table. The binary log proves that no definition has
//! changed in between ([`log`]). Later DDL waits until its table has been read, or until the copy gives way ([`watch`]).

mod locks;
mod log;
mod position;
mod watch;

use std::collections::{BTreeSet, VecDeque};
use std::slice::Chunks;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use xenon_gtid::GtidSet;
use xenon_plan::SqlError;

use super::catalog::{Access, Scope, Table};
use super::connection::{Connection, Server};
use super::definition::Definition;
use super::objects::Objects;
use super::stop_words::StopWords;
use super::{WHAT, catalog};
use crate::CopyError;
pub(super) use locks::groups;
use watch::Watch;

/// Shorter than the recipient's idle timeout, so that the reason for a failure reaches it.
const RETRY_FOR: Duration = Duration::from_secs(45);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// An attempt that blocks no writes can search longer for a moment without commits and prepared XA branches.
const TRY_UNLOCKED_FOR: Duration = Duration::from_secs(3);
/// `ER_LOCK_WAIT_TIMEOUT`, `ER_LOCK_DEADLOCK`, and `ER_TABLE_DEF_CHANGED`.
const CONFLICTS: [u16; 3] = [1205, 1213, 1412];
/// The definitions of this many tables share a round trip.
const DEFINITIONS_PER_BATCH: usize = 100;
/// A release costs a round trip, so small tables share one in this interval. It is well below the time for giving way.
const RELEASE_INTERVAL: Duration = Duration::from_millis(200);

/// A session, and the tables that it protects from changes.
struct Reader {
    connection: Connection,
    tables: Vec<Table>,
}

pub(super) struct DonorSnapshot {
    pub(super) position: GtidSet,
    pub(super) objects: Objects,
    pub(super) tables: HeldTables,
}

/// The tables of a snapshot. Dropping them releases their locks.
pub(super) struct HeldTables {
    locked: Vec<Reader>,
    /// Rolling back to the savepoint `tN` releases the tables up to index N.
    transaction: Reader,
    /// Without this, the transaction holds all tables until its end.
    can_release: bool,
    watch: Watch,
}

/// The reason why one attempt failed.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error("an XA transaction stays prepared, see XA RECOVER")]
    PreparedXa,
    #[error("a transaction was being committed at every moment")]
    Commits,
    #[error("definitions or accounts were being changed")]
    Ddl,
    #[error("it has tables without transactions, and its applier never catches up")]
    ApplierBusy,
    #[error("{0}")]
    Conflict(String),
    /// Another attempt would not help.
    #[error(transparent)]
    Failed(CopyError),
}

impl From<SqlError> for Obstacle {
    fn from(error: SqlError) -> Self {
        if CONFLICTS.iter().any(|code| error.is_code(*code)) {
            return Self::Conflict(error.to_string());
        }
        Self::Failed(error.into())
    }
}

impl From<CopyError> for Obstacle {
    fn from(error: CopyError) -> Self {
        match error {
            CopyError::DonorBusy { cause, .. } => Self::Conflict(cause),
            error => Self::Failed(error),
        }
    }
}

impl DonorSnapshot {
    /// The tables will be read in an order in which they can be created with `stop_words`.
    pub(super) async fn open(
        server: &Server,
        scope: Scope,
        stop_words: &StopWords,
    ) -> Result<Self, CopyError> {
        Self::open_within(server, scope, stop_words, RETRY_FOR).await
    }

    /// Begins no further attempt after `limit`.
    pub(super) async fn open_within(
        server: &Server,
        scope: Scope,
        stop_words: &StopWords,
        limit: Duration,
    ) -> Result<Self, CopyError> {
        let deadline = Instant::now() + limit;
        loop {
            let mut locked_at: Option<Instant> = None;
            let obstacle = match Box::pin(Self::attempt(server, scope, stop_words, &mut locked_at)).await {
                Ok(snapshot) => return Ok(snapshot),
                Err(Obstacle::Failed(error)) => return Err(error),
                Err(obstacle) => obstacle,
            };
            // Failed attempts block writes for at most a quarter of the time.
            let locked_for = locked_at.map_or(Duration::ZERO, |at| at.elapsed());
            let pause = RETRY_INTERVAL.max(locked_for * 3);
            if Instant::now() + pause >= deadline {
                return Err(CopyError::DonorBusy { what: WHAT.to_owned(), cause: obstacle.to_string() });
            }
            sleep(pause).await;
        }
    }

    /// After a failure, closing the connections releases all locks. `locked_at` receives the time from which writes wait.
    async fn attempt(
        server: &Server,
        scope: Scope,
        stop_words: &StopWords,
        locked_at: &mut Option<Instant>,
    ) -> Result<Self, Obstacle> {
        let (mut control, connection) = tokio::try_join!(server.connect(), server.connect())?;
        position::wait_for_prepared_xa(&mut control).await?;
        let is_stalled = scope == Scope::Server && position::is_stalled(&mut control).await?;
        let listed = catalog::in_scope(&mut control, scope).await?;
        let expected = identities(&listed);
        let (to_lock, mut tables): (Vec<_>, Vec<_>) =
            listed.into_iter().partition(|it| it.access == Access::Locked);
        stop_words.sort(&mut tables);
        let mut transaction = Reader { connection, tables };
        let can_release = transaction.enable_release().await?;
        // The clients of a stalled primary wait for this very copy.
        let watched = if is_stalled { &[] } else { &transaction.tables[..] };
        let mut watch = Watch::start(server, transaction.connection.id(), watched).await?;
        let mut locked = locks::connect(server, to_lock).await?;

        if !locked.is_empty() {
            *locked_at = Some(Instant::now());
        }
        if let Err(obstacle) = locks::take(&mut locked, &mut control).await {
            drop(locked);
            require_same_tables(&mut control, scope, &expected).await?;
            return Err(obstacle);
        }
        let limit = if locked.is_empty() { TRY_UNLOCKED_FOR } else { position::TRY_FOR };
        let capture = async {
            let begun = position::begin(&mut transaction.connection, &mut control, is_stalled, limit).await?;
            let read = async {
                transaction.hold_definitions().await?;
                Objects::read(&mut control, scope).await
            };
            // A schema change explains an error about a missing object, so it is reported first.
            let objects = read.await;
            require_same_tables(&mut control, scope, &expected).await?;
            let position = begun.confirm(&mut control, &locked).await?;
            Ok::<_, Obstacle>((position, objects?))
        };
        let (position, objects) = watch.over(Box::pin(capture)).await?;
        Ok(Self { position, objects, tables: HeldTables { locked, transaction, can_release, watch } })
    }
}

fn identities(tables: &[Table]) -> BTreeSet<(String, Access)> {
    tables.iter().map(|table| (table.name.clone(), table.access)).collect()
}

async fn require_same_tables(
    control: &mut Connection,
    scope: Scope,
    expected: &BTreeSet<(String, Access)>,
) -> Result<(), Obstacle> {
    let found = identities(&catalog::in_scope(control, scope).await?);
    if found == *expected { Ok(()) } else { Err(Obstacle::Ddl) }
}

/// Returns a statement that takes the table's shared metadata lock, and reads nothing.
fn touch(table: &Table) -> String {
    format!("SELECT SQL_NO_CACHE 1 FROM {} LIMIT 0", table.name)
}

impl Reader {
    /// Returns whether the session can release tables before its transaction ends.
    async fn enable_release(&mut self) -> Result<bool, SqlError> {
        if self.connection.dialect.releases_locks_while_logging() {
            return Ok(true);
        }
        match self.connection.run("SET sql_log_bin = 0").await {
            Err(SqlError::AccessDenied { .. }) => Ok(false),
            result => result.map(|()| true),
        }
    }

    async fn hold_definitions(&mut self) -> Result<(), SqlError> {
        let tables = self.tables.iter().enumerate().rev();
        let statements: Vec<_> =
            tables.flat_map(|(index, it)| [format!("SAVEPOINT t{index}"), touch(it)]).collect();
        self.connection.all(&statements).await.map(drop)
    }
}

impl HeldTables {
    /// Returns the size of all rows according to the server's statistics.
    pub(super) fn estimated_bytes(&self) -> u64 {
        let readers = self.locked.iter().chain([&self.transaction]);
        readers.flat_map(|reader| &reader.tables).map(|table| table.bytes).sum()
    }

    /// Passes each table to `visit`, with the session that sees it at the snapshot's position, and then releases it.
    /// Locked tables come first.
    pub(super) async fn read(
        self,
        mut visit: impl AsyncFnMut(&mut Connection, &Table, Definition) -> Result<(), CopyError>,
    ) -> Result<(), CopyError> {
        let Self { locked, transaction, can_release, mut watch } = self;
        let released = watch.released();
        let read = async {
            for Reader { mut connection, tables } in locked {
                let mut definitions = Definitions::of(&tables);
                while let Some((table, definition)) = definitions.next(&mut connection).await? {
                    visit(&mut connection, table, definition).await?;
                }
                connection.run("UNLOCK TABLES").await?;
            }
            let Reader { mut connection, tables } = transaction;
            let mut definitions = Definitions::of(&tables);
            let mut released_at = Instant::now();
            let mut index = 0;
            while let Some((table, definition)) = definitions.next(&mut connection).await? {
                visit(&mut connection, table, definition).await?;
                let is_next_small = tables.get(index + 1).is_some_and(Table::is_small);
                if can_release && (!is_next_small || released_at.elapsed() >= RELEASE_INTERVAL) {
                    released.send_replace(index + 1);
                    connection.run(format!("ROLLBACK TO SAVEPOINT t{index}")).await?;
                    released_at = Instant::now();
                }
                index += 1;
            }
            Ok(())
        };
        watch.over(Box::pin(read)).await
    }
}

/// Iterates over held tables, and reads their definitions ahead.
struct Definitions<'a> {
    batches: Chunks<'a, Table>,
    ready: VecDeque<(&'a Table, Definition)>,
}

impl<'a> Definitions<'a> {
    fn of(tables: &'a [Table]) -> Self {
        Self { batches: tables.chunks(DEFINITIONS_PER_BATCH), ready: VecDeque::new() }
    }

    async fn next(
        &mut self,
        connection: &mut Connection,
    ) -> Result<Option<(&'a Table, Definition)>, SqlError> {
        if self.ready.is_empty()
            && let Some(batch) = self.batches.next()
        {
            "reading the definitions of tables".clone_into(&mut connection.what);
            let names: Vec<_> = batch.iter().map(|table| table.name.as_str()).collect();
            let definitions = Definition::read_all(connection, &names).await?;
            self.ready.extend(batch.iter().zip(definitions));
        }
        Ok(self.ready.pop_front())
    }
}
