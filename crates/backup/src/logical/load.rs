//! The recipient's side: loads a stream into a new data directory, and verifies the rows.

use std::path::Path;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use xenon_plan::SqlError;
use xenon_plan::import::ImportProgress;

use super::accounts::Account;
use super::connection::{Connection, SESSION, Server};
use super::frame::{Frame, Kind, malformed};
use super::inserters::Inserters;
use super::rows::TableCheck;
use super::table_rules;
use super::worker::Worker;
use super::{WHAT, read_back};
use crate::{CopyError, Scratch, ScratchOptions};

const START_TIMEOUT: Duration = Duration::from_secs(300);
const STOP_TIMEOUT: Duration = Duration::from_secs(600);
const QUEUED_CHUNKS_MAX: usize = 16;
const NO_SUCH_TABLE: u16 = 1146;
/// The errors of a view that refers to a missing table, column or function, or to another such view.
const STALE_VIEW: [u16; 4] = [NO_SUCH_TABLE, 1054, 1305, 1356];
/// The errors of a view on a function or a view whose definer lacks a privilege, or does not exist.
const DEFINER_DENIED: [u16; 4] = [1142, 1143, 1370, 1449];
/// The missing table that the placeholder of an invalid view selects from.
pub(super) const PLACEHOLDER_TABLE: &str = "xenon_invalid_view";
/// The donor's tables are accepted as they are, and in any order.
pub(super) const NO_CHECKS: &str = "SET foreign_key_checks = 0, innodb_strict_mode = 0, lock_wait_timeout = 300 \
     /*M! , check_constraint_checks = 0 */";

/// A logical copy that is being loaded. Dropping it kills its server.
#[derive(Debug)]
pub struct Load {
    scratch: Scratch,
    chunks: mpsc::Sender<Vec<u8>>,
    /// Returns the notes.
    worker: Worker<Vec<String>>,
}

impl Load {
    /// Creates the data directory `data` inside the work directory, and starts a scratch server on it.
    pub async fn start(options: &ScratchOptions, data: &Path) -> Result<Self, CopyError> {
        let scratch = Scratch::start_blank(options, data, START_TIMEOUT).await?;
        let server = Server::of(scratch.mysql_client()).await?;
        let (chunks, receiver) = mpsc::channel(QUEUED_CHUNKS_MAX);
        let worker = Worker::spawn(move || load_into_scratch(server, receiver))?;
        Ok(Self { scratch, chunks, worker })
    }

    /// Loads the next bytes of the stream.
    ///
    /// # Errors
    /// An earlier statement has failed.
    pub async fn write(&mut self, chunk: Vec<u8>) -> Result<(), CopyError> {
        match self.chunks.send(chunk).await {
            Ok(()) => Ok(()),
            Err(_) => self.worker.join().await.and(Err(malformed())),
        }
    }

    /// Waits until all tables are loaded and verified, and shuts the scratch server down. Returns a note on each
    /// view that is invalid on the donor.
    ///
    /// # Errors
    /// The stream was truncated, a statement has failed, or a table differs from the donor's.
    pub async fn finish(mut self) -> Result<Vec<String>, CopyError> {
        drop(self.chunks);
        let notes = self.worker.join().await?;
        self.scratch.stop(STOP_TIMEOUT).await?;
        Ok(notes)
    }
}

async fn load_into_scratch(
    server: Server,
    chunks: mpsc::Receiver<Vec<u8>>,
) -> Result<Vec<String>, CopyError> {
    let mut connection = server.connect().await?;
    if !server.dialect.has_initialize() {
        // Under another collation, the views of `sys` cannot be created (seen on MariaDB 11.8).
        connection.run("CREATE DATABASE IF NOT EXISTS performance_schema COLLATE utf8mb3_general_ci").await?;
    }
    let mut loader = Loader::start(&server, &mut connection, &[], None).await?;
    let progress = watch::Sender::default();
    let checks = loader.load(chunks, &progress).await?;
    read_back::verify(&server, checks, &progress).await?;
    Ok(loader.notes)
}

/// A view or a stored program, with the session settings under which it was defined.
struct Definition {
    name: String,
    settings: Vec<u8>,
    sql: Vec<u8>,
}

pub(super) struct Loader<'a> {
    inserters: Inserters,
    /// A rehearsal collects the server's refusals here, and continues.
    rejected: Option<&'a mut Vec<SqlError>>,
    pub(super) connection: &'a mut Connection,
    accounts: &'a [Account],
    name: String,
    settings: Vec<u8>,
    views: Vec<Definition>,
    /// Tables are verified at the end, when the donor holds no more locks.
    checks: Vec<TableCheck>,
    /// The views that could not be created.
    pub(super) stale_views: Vec<String>,
    /// The known differences from the donor.
    pub(super) notes: Vec<String>,
}

impl<'a> Loader<'a> {
    /// Creates the accounts. They get their privileges when the objects exist.
    pub(super) async fn start(
        server: &Server,
        connection: &'a mut Connection,
        accounts: &'a [Account],
        rejected: Option<&'a mut Vec<SqlError>>,
    ) -> Result<Self, SqlError> {
        connection.run(NO_CHECKS).await?;
        table_rules::lift_all(connection).await?;
        let mut loader = Self {
            inserters: Inserters::new(server),
            rejected,
            connection,
            accounts,
            name: String::new(),
            settings: Vec::new(),
            views: Vec::new(),
            checks: Vec::new(),
            stale_views: Vec::new(),
            notes: Vec::new(),
        };
        for account in accounts {
            let created = account.create(loader.connection).await;
            loader.judge(created)?;
        }
        Ok(loader)
    }

    /// Runs a stream, and returns the checks that its tables must pass.
    pub(super) async fn load(
        &mut self,
        mut chunks: mpsc::Receiver<Vec<u8>>,
        progress: &watch::Sender<ImportProgress>,
    ) -> Result<Vec<TableCheck>, CopyError> {
        let mut buffer = Vec::new();
        while let Some(chunk) = chunks.recv().await {
            progress.send_modify(|progress| progress.done += chunk.len() as u64);
            buffer.extend(chunk);
            while let Some(frame) = Frame::take(&mut buffer)? {
                let is_last = frame.kind == Kind::End;
                self.apply(frame).await?;
                if is_last {
                    return Ok(std::mem::take(&mut self.checks));
                }
            }
        }
        Err(CopyError::impossible(WHAT, "the stream is truncated; copy again"))
    }

    pub(super) async fn apply(&mut self, frame: Frame) -> Result<(), CopyError> {
        match self.run(frame).await {
            Err(CopyError::Sql(error)) => Ok(self.judge(Err(error))?),
            result => result,
        }
    }

    fn judge(&mut self, result: Result<(), SqlError>) -> Result<(), SqlError> {
        match (result, &mut self.rejected) {
            (Err(error), Some(rejected)) if error.leaves_session_usable() => {
                rejected.push(error);
                Ok(())
            }
            (result, _) => result,
        }
    }

    async fn run(&mut self, Frame { kind, payload }: Frame) -> Result<(), CopyError> {
        if kind != Kind::Sql {
            self.inserters.finish().await?;
        }
        match kind {
            Kind::Name => self.name = String::from_utf8(payload).map_err(|_| malformed())?,
            Kind::Settings => self.settings = payload,
            Kind::Sql => {
                // The first plain statement ends the list of views.
                self.create_views().await?;
                self.connection.what = context(&self.name);
                self.inserters.run(self.connection, payload).await?;
            }
            Kind::SystemTable => match self.connection.run(format!("DELETE FROM {}", self.name)).await {
                Err(error) if error.is_code(NO_SUCH_TABLE) => self.connection.run(payload).await?,
                result => result?,
            },
            Kind::Program => self.create(&self.definition(payload)).await?,
            Kind::View => self.views.push(self.definition(payload)),
            Kind::Check => self.checks.push(serde_json::from_slice(&payload).map_err(|_| malformed())?),
            Kind::End => {
                self.create_views().await?;
                let notes = self.grant().await?;
                self.notes.extend(notes);
            }
        }
        Ok(())
    }

    /// Grants the privileges whose objects exist, and returns notes on the others.
    async fn grant(&mut self) -> Result<Vec<String>, SqlError> {
        let mut notes = Vec::new();
        for account in self.accounts {
            let granted = account.grant(self.connection).await;
            self.judge(granted.map(|note| notes.extend(note)))?;
        }
        Ok(notes)
    }

    fn definition(&self, sql: Vec<u8>) -> Definition {
        Definition { name: self.name.clone(), settings: self.settings.clone(), sql }
    }

    async fn create(&mut self, definition: &Definition) -> Result<(), SqlError> {
        self.connection.what = context(&definition.name);
        let mut result = self.connection.run(&definition.settings).await;
        if result.is_ok() {
            result = self.connection.run(&definition.sql).await;
        }
        self.connection.run(format!("{SESSION}; {NO_CHECKS}")).await?;
        result
    }

    /// Creates the views in rounds, because a view needs those that it selects from. It also needs the privileges of their
    /// definers, and a privilege on a view needs that view.
    async fn create_views(&mut self) -> Result<(), SqlError> {
        while !self.views.is_empty() {
            if self.create_possible_views().await? {
                continue;
            }
            self.grant().await?;
            if self.create_possible_views().await? {
                continue;
            }
            for view in std::mem::take(&mut self.views) {
                self.create_placeholder(view).await?;
            }
        }
        Ok(())
    }

    /// Tries each remaining view once, and returns whether any was created.
    async fn create_possible_views(&mut self) -> Result<bool, SqlError> {
        let round = std::mem::take(&mut self.views);
        let count = round.len();
        for view in round {
            match self.create(&view).await {
                Err(error) if STALE_VIEW.iter().chain(&DEFINER_DENIED).any(|code| error.is_code(*code)) => {
                    self.views.push(view);
                }
                result => self.judge(result)?,
            }
        }
        Ok(self.views.len() < count)
    }

    /// Creates a view that is as invalid as the donor's, so that a later `DROP VIEW` or `ALTER VIEW` still replicates.
    async fn create_placeholder(&mut self, view: Definition) -> Result<(), SqlError> {
        let sql = format!(
            "CREATE TABLE mysql.{PLACEHOLDER_TABLE} (x INT); \
             CREATE SQL SECURITY INVOKER VIEW {} AS SELECT x FROM mysql.{PLACEHOLDER_TABLE}; \
             DROP TABLE mysql.{PLACEHOLDER_TABLE}",
            view.name
        );
        self.connection.run(sql).await?;
        self.notes.push(format!(
            "the view {} refers to a missing table, column or function; the copy has a placeholder",
            view.name
        ));
        self.stale_views.push(view.name);
        Ok(())
    }
}

fn context(name: &str) -> String {
    format!("loading {name} into the logical copy")
}
