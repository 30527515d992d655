//! Copies an outside server's databases and accounts into a running server, and compares the two later (M1).
//!
//! The copy is the ordinary logical export without the system schemas, so it also crosses release series. Nothing is
//! written to the target's binary log, and the position is set last. A target with GTIDs therefore has a whole copy.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::watch;
use xenon_gtid::GtidSet;
use xenon_mysql::MysqlClient;
use xenon_mysql::literal::{identifier, quoted};
use xenon_plan::SqlError;

use super::WHAT;
use super::accounts::{self, AccountName};
use super::catalog::{self, Access, Scope, Table};
use super::connection::{Connection, Server, strings};
use super::definition::Definition;
use super::export::{Output, send_snapshot};
use super::load::Loader;
use super::objects::Objects;
use super::rows::{RowFormat, TableCheck};
use super::snapshot::DonorSnapshot;
use super::worker::Worker;
use crate::CopyError;

const TIMEOUT: Duration = Duration::from_secs(60);

/// The progress of an import's copy, in bytes of its stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ImportProgress {
    /// The loaded bytes.
    pub done: u64,
    /// The real size of the tables that have been read, plus the estimates for the others. `None` before the snapshot.
    pub total: Option<u64>,
}

/// The options of an import's copy.
#[derive(Debug)]
pub struct ImportCopy {
    /// The target's own accounts, which are neither replaced nor dropped.
    pub kept_accounts: BTreeSet<AccountName>,
    /// The limit in MiB a second; 0 means none.
    pub throttle_mib_s: u32,
    /// Receives the progress.
    pub progress: watch::Sender<ImportProgress>,
}

/// Replaces all databases of `target` with those of `source`, verifies the rows, and sets the position. Returns notes
/// for the operator. Clients cannot write to the target meanwhile.
pub async fn import_data(
    source: &MysqlClient,
    target: &MysqlClient,
    options: ImportCopy,
) -> Result<Vec<String>, CopyError> {
    target.control(TIMEOUT).await?.allow_own_writes(TIMEOUT).await?;
    let from = Server::of(source).await?;
    let to = Server::of(target).await?;
    let has_gtid_sets = to.dialect.has_gtid_sets();
    let (position, notes) = Worker::spawn(move || copy(from, to, options))?.join().await?;
    if !has_gtid_sets {
        target.control(TIMEOUT).await?.continue_log(&position, TIMEOUT).await?;
    } else if !position.is_empty() {
        let sql = format!("SET GLOBAL gtid_purged = {}", quoted(&position.to_string()));
        target.query_once("setting the position of the copy", |_| sql, TIMEOUT).await?;
    }
    Ok(notes)
}

/// Removes an incomplete copy.
pub async fn remove_import(
    target: &MysqlClient,
    kept_accounts: BTreeSet<AccountName>,
) -> Result<(), CopyError> {
    target.control(TIMEOUT).await?.allow_own_writes(TIMEOUT).await?;
    let to = Server::of(target).await?;
    let remove = move || async move { clear(&mut unlogged(&to).await?, &kept_accounts).await };
    Worker::spawn(remove)?.join().await
}

pub(super) async fn unlogged(target: &Server) -> Result<Connection, CopyError> {
    let mut connection = target.connect().await?;
    connection.run("SET sql_log_bin = 0, foreign_key_checks = 0, lock_wait_timeout = 300").await?;
    Ok(connection)
}

async fn copy(
    source: Server,
    target: Server,
    options: ImportCopy,
) -> Result<(GtidSet, Vec<String>), CopyError> {
    let mut connection = unlogged(&target).await?;
    clear(&mut connection, &options.kept_accounts).await?;
    let restore = prepare_target(&source, &mut connection).await?;
    let copied = Box::pin(transfer(&source, &target, &mut connection, &options)).await;
    target.connect().await?.all(&restore).await?;
    copied
}

/// Makes the target accept what the source has accepted. Returns the statements that restore its global settings.
pub(super) async fn prepare_target(
    source: &Server,
    target: &mut Connection,
) -> Result<Vec<String>, SqlError> {
    // An older server omits a collation that is its own default.
    if !source.dialect.has_0900_collations() && target.dialect.has_0900_collations() {
        target.run("SET default_collation_for_utf8mb4 = utf8mb4_general_ci").await?;
    }
    target.run("SET @xenon = 0 /*M!110202 , character_set_collations = '' */").await?;
    let mut restore = Vec::new();
    // Functions need not be declared deterministic, and passwords arrive as hashes, which no plugin can validate.
    for (name, wanted) in [("log_bin_trust_function_creators", "ON"), ("strict_password_validation", "OFF")] {
        if let Some(row) = target.rows(format!("SHOW GLOBAL VARIABLES LIKE '{name}'")).await?.first() {
            let [_, value] = strings(row);
            restore.push(format!("SET GLOBAL {name} = {value}"));
            target.run(format!("SET GLOBAL {name} = {wanted}")).await?;
        }
    }
    Ok(restore)
}

async fn transfer(
    source: &Server,
    target: &Server,
    connection: &mut Connection,
    options: &ImportCopy,
) -> Result<(GtidSet, Vec<String>), CopyError> {
    let mut snapshot = DonorSnapshot::open(source, Scope::Application).await?;
    let position = snapshot.position.clone();
    let mut notes = std::mem::take(&mut snapshot.objects.notes);
    let mut accounts = std::mem::take(&mut snapshot.objects.accounts);
    accounts.retain(|account| !account.is_in(&options.kept_accounts));
    let (mut output, chunks) = Output::open();
    let on_total = |bytes| options.progress.send_modify(|progress| progress.total = Some(bytes));
    let on_chunk = |bytes: usize| options.progress.send_modify(|progress| progress.done += bytes as u64);
    let export = async {
        send_snapshot(snapshot, &mut output, options.throttle_mib_s, on_total).await?;
        output.finish().await?;
        on_total(output.written);
        Ok::<_, CopyError>(())
    };
    let load = async {
        let mut loader = Loader::start(target, connection, &accounts, None).await?;
        loader.load(chunks, on_chunk).await?;
        Ok(loader)
    };
    let ((), loader) = tokio::try_join!(Box::pin(export), Box::pin(load))?;
    if !loader.stale_views.is_empty() {
        let mut source = source.connect().await?;
        for view in &loader.stale_views {
            require_invalid(&mut source, view).await?;
        }
    }
    notes.extend(loader.notes);
    Ok((position, notes))
}

/// A placeholder may replace only a view that does not work on the source either.
pub(super) async fn require_invalid(source: &mut Connection, view: &str) -> Result<(), CopyError> {
    match source.rows(format!("SELECT 1 FROM {view} LIMIT 0")).await {
        Err(SqlError::Server { .. } | SqlError::AccessDenied { .. }) => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => {
            let cause = format!(
                "the view {view} works on the source, but cannot be created here; check that the definers of what it \
                 uses have their privileges on the nodes"
            );
            Err(CopyError::impossible(WHAT, cause))
        }
    }
}

/// Drops what an earlier attempt has left.
async fn clear(target: &mut Connection, kept_accounts: &BTreeSet<AccountName>) -> Result<(), CopyError> {
    "removing an incomplete copy".clone_into(&mut target.what);
    for row in target.rows("SELECT SCHEMA_NAME FROM information_schema.SCHEMATA").await? {
        let [name] = strings(&row);
        if !Scope::Application.has_schema(&name) {
            continue;
        }
        let schema = identifier(&name);
        if target.dialect.has_read_only_schemas() {
            target.run(format!("ALTER DATABASE {schema} READ ONLY = 0")).await?;
        }
        target.run(format!("DROP DATABASE {schema}")).await?;
    }
    for [name, ..] in super::objects::tablespaces(target).await? {
        target.run(format!("DROP TABLESPACE {}", identifier(&name))).await?;
    }
    Ok(accounts::drop_others(target, kept_accounts).await?)
}

/// The checksums of an outside server's tables at one position.
#[derive(Debug)]
pub struct Checksums {
    /// The position.
    pub position: GtidSet,
    tables: Vec<(String, TableCheck)>,
    /// Definitions differ between release series, so other objects are compared by their names.
    objects: BTreeSet<String>,
}

impl Checksums {
    /// Reads all tables in one snapshot.
    pub async fn of(source: &MysqlClient) -> Result<Checksums, CopyError> {
        let server = Server::of(source).await?;
        Worker::spawn(move || Self::read(server))?.join().await
    }

    async fn read(server: Server) -> Result<Checksums, CopyError> {
        let DonorSnapshot { position, objects, tables: held } =
            DonorSnapshot::open(&server, Scope::Application).await?;
        let mut tables = Vec::new();
        let add = async |connection: &mut Connection, table: &Table| {
            // A provider need not log all writes to its own tables.
            if !table.is_system {
                tables.push(checksum(connection, table).await?);
            }
            Ok(())
        };
        held.read(add).await?;
        Ok(Checksums { position, tables, objects: objects.names })
    }

    /// Returns the number of tables.
    pub fn tables(&self) -> usize {
        self.tables.len()
    }

    /// Describes each table that differs, and each other object that is missing, on a server which stands still at the same position.
    pub async fn compare(self, target: &MysqlClient) -> Result<Vec<String>, CopyError> {
        let server = Server::of(target).await?;
        Worker::spawn(move || self.differences(server))?.join().await
    }

    async fn differences(self, server: Server) -> Result<Vec<String>, CopyError> {
        let mut connection = unlogged(&server).await?;
        let found = catalog::in_scope(&mut connection, Scope::Application).await?;
        let mut others: BTreeSet<String> =
            found.into_iter().filter(|table| !table.is_system).map(|table| table.name).collect();
        let mut differences = Vec::new();
        for (name, check) in &self.tables {
            connection.what = format!("comparing {name}");
            if !others.remove(name) {
                differences.push(format!("{name}: the table is missing"));
            } else if let Some(difference) = check.difference(&mut connection).await? {
                differences.push(format!("{name}: {difference}"));
            }
        }
        differences.extend(others.iter().map(|name| format!("{name}: the source has no such table")));
        "listing the stored programs, views and accounts".clone_into(&mut connection.what);
        let mut own = Objects::read(&mut connection, Scope::Application).await?.names;
        // The node may have an account for a host name, and ignore it.
        own.extend(accounts::names(&mut connection).await?.iter().map(accounts::describe));
        differences.extend(self.objects.difference(&own).map(|name| format!("{name} is missing")));
        Ok(differences)
    }
}

async fn checksum(connection: &mut Connection, table: &Table) -> Result<(String, TableCheck), CopyError> {
    connection.what = format!("reading {} for a comparison", table.name);
    let definition = Definition::read(connection, &table.name).await?;
    let rows =
        if table.access == Access::NoRows { format!("{} LIMIT 0", table.name) } else { table.name.clone() };
    let format = RowFormat::of(&rows, &definition, connection.dialect);
    let checksum = format.checksum(connection).await?;
    Ok((table.name.clone(), TableCheck { format, checksum }))
}
