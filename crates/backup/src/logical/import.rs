//! Copies an outside server's databases and accounts into a running server (M1).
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
use xenon_plan::import::ImportProgress;

use super::accounts::{self, AccountName};
use super::catalog::Scope;
use super::connection::{Connection, Server, strings};
use super::export::{Output, send_snapshot};
use super::frame::{Frame, Kind};
use super::load::Loader;
use super::snapshot::DonorSnapshot;
use super::stop_words::StopWords;
use super::worker::Worker;
use super::{WHAT, read_back};
use crate::CopyError;

const TIMEOUT: Duration = Duration::from_secs(60);

/// The options of an import's copy.
#[derive(Debug)]
pub struct ImportCopy {
    /// The target's own accounts, which are neither replaced nor dropped.
    pub kept_accounts: BTreeSet<AccountName>,
    /// The limit in MiB a second; 0 means none.
    pub throttle_mib_s: u32,
    /// Receives the progress.
    pub progress: watch::Sender<ImportProgress>,
    /// Receives the position of the snapshot, from which the source must keep its binary logs.
    pub position: watch::Sender<Option<GtidSet>>,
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
    let leniency = prepare_target(&source, &mut connection).await?;
    let copied = Box::pin(transfer(&source, &target, &mut connection, &leniency, &options)).await;
    target.connect().await?.run(&leniency.end).await?;
    copied
}

/// The statements that change the target's global settings for accounts and stored programs, and that restore them. They
/// are not in force while rows are copied, so that an interrupted copy does not leave them behind.
pub(super) struct Leniency {
    pub(super) begin: String,
    end: String,
}

/// Makes the session accept what the source has accepted.
pub(super) async fn prepare_target(source: &Server, target: &mut Connection) -> Result<Leniency, SqlError> {
    // An older server omits a collation that is its own default.
    if !source.dialect.has_0900_collations() && target.dialect.has_0900_collations() {
        target.run("SET default_collation_for_utf8mb4 = utf8mb4_general_ci").await?;
    }
    target.run("SET @xenon = 0 /*M!110202 , character_set_collations = '' */").await?;
    let mut begin = Vec::new();
    let mut end = Vec::new();
    // Functions need not be declared deterministic, and passwords arrive as hashes, which no plugin can validate.
    for (name, wanted) in [("log_bin_trust_function_creators", "ON"), ("strict_password_validation", "OFF")] {
        if let Some(row) = target.rows(format!("SHOW GLOBAL VARIABLES LIKE '{name}'")).await?.first() {
            let [_, value] = strings(row);
            begin.push(format!("SET GLOBAL {name} = {wanted}"));
            end.push(format!("SET GLOBAL {name} = {value}"));
        }
    }
    Ok(Leniency { begin: begin.join(";"), end: end.join(";") })
}

async fn transfer(
    source: &Server,
    target: &Server,
    connection: &mut Connection,
    leniency: &Leniency,
    options: &ImportCopy,
) -> Result<(GtidSet, Vec<String>), CopyError> {
    let stop_words = StopWords::read(source).await?;
    let mut snapshot = DonorSnapshot::open(source, Scope::Application, &stop_words).await?;
    let position = snapshot.position.clone();
    let mut notes = std::mem::take(&mut snapshot.objects.notes);
    notes.extend(stop_words.note());
    let mut accounts = std::mem::take(&mut snapshot.objects.accounts);
    accounts.retain(|account| !account.is_in(&options.kept_accounts));
    let begin =
        [Frame::new(Kind::Name, "the stored programs"), Frame::new(Kind::Sql, leniency.begin.as_str())];
    snapshot.objects.after_tables.splice(..0, begin);
    options.position.send_replace(Some(position.clone()));
    let (mut output, chunks) = Output::open(options.progress.clone());
    let export = async {
        send_snapshot(snapshot, &stop_words, &mut output, options.throttle_mib_s).await?;
        output.finish().await
    };
    let load = async {
        connection.run(&leniency.begin).await?;
        let mut loader = Loader::start(target, connection, &accounts, None).await?;
        loader.connection.run(&leniency.end).await?;
        let checks = loader.load(chunks, &options.progress).await?;
        loader.connection.run(&leniency.end).await?;
        read_back::verify(target, checks, &options.progress).await?;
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
    if !is_valid_view(source, view).await? {
        return Ok(());
    }
    let cause = format!(
        "the view {view} works on the source, but cannot be created here; check that the definers of what it uses have \
         their privileges on the nodes"
    );
    Err(CopyError::impossible(WHAT, cause))
}

pub(super) async fn is_valid_view(connection: &mut Connection, view: &str) -> Result<bool, SqlError> {
    match connection.rows(format!("SELECT 1 FROM {view} LIMIT 0")).await {
        Err(SqlError::Server { .. } | SqlError::AccessDenied { .. }) => Ok(false),
        rows => rows.map(|_| true),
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
