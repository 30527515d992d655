//! Tries an import without its rows: opens the real snapshot, and loads all definitions and accounts into a temporary
//! server with the node's program, settings and plugins.

use std::collections::BTreeSet;
use std::time::Duration;

use xenon_mysql::MysqlClient;
use xenon_mysql::link::text;
use xenon_mysqld::MysqldOptions;
use xenon_plan::SqlError;

use super::accounts;
use super::catalog::{self, Access, Scope, Table};
use super::connection::Server;
use super::definition::Definition;
use super::export::creation;
use super::frame::{Frame, Kind};
use super::import::{prepare_target, require_invalid, unlogged};
use super::load::Loader;
use super::objects::Objects;
use super::snapshot::{DonorSnapshot, groups};
use super::stop_words::StopWords;
use super::worker::Worker;
use crate::task::blocking;
use crate::{CopyError, Layout, Scratch, ScratchOptions, ServerRecord, WorkDir};

const WORK: &str = "xenon-trial";
const BUFFER_POOL_MIB: u32 = 64;
const TIMEOUT: Duration = Duration::from_secs(60);
const SNAPSHOT_LIMIT: Duration = Duration::from_secs(5);
/// `ER_UNKNOWN_TIME_ZONE`. The temporary server has no zone tables.
const UNKNOWN_ZONE: u16 = 1298;
/// The node's plugins that definitions and accounts depend on, and whether it has named time zones.
const EXTENSIONS: &str = "SELECT DISTINCT PLUGIN_LIBRARY FROM information_schema.PLUGINS \
     WHERE PLUGIN_LIBRARY IS NOT NULL AND PLUGIN_STATUS = 'ACTIVE' \
     AND PLUGIN_TYPE IN ('AUTHENTICATION', 'FTPARSER', 'DATA TYPE', 'FUNCTION'); \
     SELECT 1 FROM mysql.time_zone_name LIMIT 1";

/// A table whose writers wait during a copy or a comparison.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockedTable {
    /// The quoted name, with the schema.
    pub name: String,
    /// The size of its rows.
    pub bytes: u64,
    /// The size of the rows that are read before it is released.
    pub bytes_until_release: u64,
}

/// Lists the source's tables without transactions, in the order of their release.
pub async fn locked_tables(source: &MysqlClient) -> Result<Vec<LockedTable>, CopyError> {
    let mut connection = Server::of(source).await?.connect().await?;
    let mut tables = catalog::in_scope(&mut connection, Scope::Application).await?;
    tables.retain(|table| table.access == Access::Locked);
    let mut locked = Vec::new();
    let mut bytes_until_release = 0;
    for group in groups(tables) {
        bytes_until_release += group.iter().map(|table| table.bytes).sum::<u64>();
        locked.extend(group.into_iter().map(|Table { name, bytes, .. }| LockedTable {
            name,
            bytes,
            bytes_until_release,
        }));
    }
    Ok(locked)
}

/// Opens the snapshot of an import, and releases it at once.
pub async fn rehearse_snapshot(source: &MysqlClient) -> Result<(), CopyError> {
    let server = Server::of(source).await?;
    let open = move || async move {
        DonorSnapshot::open_within(&server, Scope::Application, &StopWords::default(), SNAPSHOT_LIMIT)
            .await
            .map(drop)
    };
    Worker::spawn(open)?.join().await
}

/// The result of loading the definitions and accounts.
#[derive(Debug, Default)]
pub struct Rehearsal {
    /// Each definition, account or grant that the server has rejected.
    pub failures: Vec<String>,
    /// The ways in which the copy will differ from the source.
    pub notes: Vec<String>,
    /// Everything was tried within the limit.
    pub is_complete: bool,
}

/// Loads the definitions and accounts of `source` into a temporary server like `node`, for at most `limit`. One node can
/// run only one rehearsal at a time.
pub async fn rehearse_definitions(
    source: &MysqlClient,
    node: &MysqlClient,
    mysqld: MysqldOptions,
    limit: Duration,
) -> Result<Rehearsal, CopyError> {
    let from = Server::of(source).await?;
    let record = ServerRecord::read(node, &mysqld).await?;
    let sets = node.query_once("listing the plugins", |_| EXTENSIONS.to_owned(), TIMEOUT).await?;
    let libraries = sets.first().into_iter().flatten().filter_map(|row| text(row, 0));
    let plugins: Vec<_> = libraries.map(|library| format!("--plugin-load-add={library}")).collect();
    let has_zones = sets.get(1).is_some_and(|rows| !rows.is_empty());

    let work = open_work_dir(mysqld.clone()).await?;
    let options =
        ScratchOptions { record: Some(record), ..ScratchOptions::new(mysqld, work.clone(), BUFFER_POOL_MIB) };
    let rehearse = async {
        let scratch =
            Scratch::start_disposable(&options, &work.path().join("data"), &plugins, TIMEOUT).await?;
        let to = Server::of(scratch.mysql_client()).await?;
        let found = Worker::spawn(move || load(from, to, has_zones, limit))?.join().await;
        scratch.kill().await?;
        found
    };
    let result = Box::pin(rehearse).await;
    Scratch::kill_stale(work.path()).await?;
    blocking(move || work.remove()).await?;
    result
}

/// Also removes what an interrupted rehearsal has left.
async fn open_work_dir(mysqld: MysqldOptions) -> Result<WorkDir, CopyError> {
    let work = blocking(move || {
        let layout = Layout::of(&mysqld)?;
        WorkDir::open(layout.work_parent(), &layout.entry_name(WORK), &layout.data)
    })
    .await?;
    Scratch::kill_stale(work.path()).await?;
    crate::rebuild_dir::clear(&work).await?;
    Ok(work)
}

async fn load(
    source: Server,
    target: Server,
    has_zones: bool,
    limit: Duration,
) -> Result<Rehearsal, CopyError> {
    let mut found = Rehearsal::default();
    let mut rejected = Vec::new();
    let work = Box::pin(try_everything(&source, &target, &mut rejected, &mut found));
    if let Ok(result) = tokio::time::timeout(limit, work).await {
        result?;
        found.is_complete = true;
    }
    rejected.retain(|error| !(has_zones && error.is_code(UNKNOWN_ZONE)));
    // Grants are tried more than once.
    let distinct: BTreeSet<_> = rejected.iter().map(describe).collect();
    // A view on a rejected table is no further obstacle.
    if !distinct.is_empty() {
        found.failures = distinct.into_iter().collect();
    }
    Ok(found)
}

/// The error's own text could name the agent's configuration.
fn describe(error: &SqlError) -> String {
    match error {
        SqlError::Server { what, code, message, .. } | SqlError::AccessDenied { what, code, message } => {
            format!("{what} fails with error {code}: {message}")
        }
        error => error.to_string(),
    }
}

async fn try_everything(
    source: &Server,
    target: &Server,
    rejected: &mut Vec<SqlError>,
    found: &mut Rehearsal,
) -> Result<(), CopyError> {
    let mut reader = source.connect().await?;
    let Objects { before_tables: mut frames, after_tables, mut accounts, notes, .. } =
        Objects::read(&mut reader, Scope::Application).await?;
    found.notes = notes;
    let tables = catalog::in_scope(&mut reader, Scope::Application).await?;
    let statements: Vec<_> = tables.iter().map(|table| format!("SHOW CREATE TABLE {}", table.name)).collect();
    for (table, shown) in tables.iter().zip(reader.each(&statements).await?) {
        // No snapshot is open, so a table may have been dropped. The rehearsal of the snapshot finds unreadable ones.
        if let Ok(rows) = shown {
            frames.extend(creation(table, Definition::statement(&rows)));
        }
    }
    frames.extend(after_tables);
    frames.push(Frame::new(Kind::End, ""));

    let mut connection = unlogged(target).await?;
    let leniency = prepare_target(source, &mut connection).await?;
    connection.run(leniency.begin).await?;
    let own = accounts::names(&mut connection).await?.into_iter().collect();
    accounts.retain(|account| !account.is_in(&own));
    let mut loader = Loader::start(target, &mut connection, &accounts, Some(rejected)).await?;
    for frame in frames {
        loader.apply(frame).await?;
    }
    found.notes.extend(loader.notes);
    for view in &loader.stale_views {
        match require_invalid(&mut reader, view).await {
            Err(CopyError::Impossible { why, .. }) => found.failures.push(why),
            result => result?,
        }
    }
    Ok(())
}
