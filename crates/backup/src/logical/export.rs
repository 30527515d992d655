//! The donor's side: encodes a snapshot as a stream.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use xenon_mysql::literal::quoted;
use xenon_mysql::{MysqlClient, mariadb_set_position_sql};

use super::WHAT;
use super::catalog::{Scope, Table};
use super::connection::{Connection, Server, strings};
use super::definition::Definition;
use super::frame::{Frame, Kind, malformed};
use super::rows::TableCheck;
use super::snapshot::{DonorSnapshot, Reader};
use super::support::logical_copy_obstacle;
use super::table::{Sink, export_content};
use super::worker::{Worker, cancelled};
use crate::{CopyError, StreamLimits};

const CHECK_TIMEOUT: Duration = Duration::from_secs(80);
const CHUNK_BYTES: usize = 64 << 10;
/// Small non-transactional tables fit into the queue, so their locks do not depend on the recipient's speed.
const QUEUED_CHUNKS_MAX: usize = 256;
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Statements queue up behind DDL that waits for the copy. On a primary, the copy gives way to them.
const BLOCKED_CLIENTS: &str = "SELECT ID FROM information_schema.PROCESSLIST WHERE NOT @@global.read_only \
     AND STATE = 'Waiting for table metadata lock' AND TIME >= 5 LIMIT 1";

/// A logical copy that is being read from a server. Dropping it releases its locks.
#[derive(Debug)]
pub struct Export {
    chunks: mpsc::Receiver<Vec<u8>>,
    worker: Worker,
}

impl Export {
    /// Starts the export. A `throttle_mib_s` of 0 means no limit.
    ///
    /// # Errors
    /// The server cannot be reached, or cannot be copied logically.
    pub async fn start(client: &MysqlClient, throttle_mib_s: u32) -> Result<Self, CopyError> {
        if let Some(why) = logical_copy_obstacle(client, CHECK_TIMEOUT).await? {
            return Err(CopyError::impossible(WHAT, why));
        }
        let server = Server::of(client).await?;
        let (output, chunks) = Output::open();
        Ok(Self { chunks, worker: Worker::spawn(move || export(server, output, throttle_mib_s))? })
    }

    /// Returns the next bytes, or `None` once the whole copy has been returned.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, CopyError> {
        match self.chunks.recv().await {
            Some(chunk) => Ok(Some(chunk)),
            None => self.worker.join().await.map(|()| None),
        }
    }
}

async fn export(server: Server, mut output: Output, throttle_mib_s: u32) -> Result<(), CopyError> {
    let snapshot = DonorSnapshot::open(&server, Scope::Server).await?;
    let set_position = match server.dialect.has_gtid_sets() {
        false => mariadb_set_position_sql(&snapshot.position),
        true => format!("SET GLOBAL gtid_purged = {}", quoted(&snapshot.position.to_string())),
    };
    send_snapshot(snapshot, &mut output, throttle_mib_s).await?;
    output.send([Frame::new(Kind::Name, "the GTID position"), Frame::new(Kind::Sql, set_position)]).await?;
    output.finish().await
}

/// Sends all definitions and rows, and releases the snapshot.
pub(super) async fn send_snapshot(
    snapshot: DonorSnapshot,
    output: &mut Output,
    throttle_mib_s: u32,
) -> Result<(), CopyError> {
    let DonorSnapshot { objects, mut locked, transaction, .. } = snapshot;
    output.send(objects.before_tables).await?;
    for table in &locked.tables {
        export_table(&mut locked.connection, table, output).await?;
    }
    locked.connection.run("UNLOCK TABLES").await?;
    // The throttle starts here, because writers were waiting for the locked tables.
    output.throttle(throttle_mib_s);
    tokio::select! {
        result = export_transaction(transaction, output) => result?,
        result = watch_clients(locked.connection) => result?,
    }
    output.send(objects.after_tables).await
}

async fn export_transaction(mut reader: Reader, output: &mut Output) -> Result<(), CopyError> {
    for (index, table) in reader.tables.iter().enumerate() {
        export_table(&mut reader.connection, table, output).await?;
        reader.connection.run(format!("ROLLBACK TO SAVEPOINT t{index}")).await?;
    }
    Ok(())
}

/// Returns only with an error.
pub(super) async fn watch_clients(mut connection: Connection) -> Result<(), CopyError> {
    WHAT.clone_into(&mut connection.what);
    loop {
        sleep(WATCH_INTERVAL).await;
        if let Some(row) = connection.rows(BLOCKED_CLIENTS).await?.first() {
            let [session] = strings(row);
            let cause =
                format!("session {session} waits for a metadata lock, so the copy was aborted to release it");
            return Err(CopyError::DonorBusy { what: WHAT.to_owned(), cause });
        }
    }
}

async fn export_table(
    connection: &mut Connection,
    table: &Table,
    output: &mut Output,
) -> Result<(), CopyError> {
    connection.what = format!("reading {} for a logical copy", table.name);
    let definition = Definition::read(connection, &table.name).await?;
    let kind = if table.is_system { Kind::SystemTable } else { Kind::Sql };
    let frames = [
        Frame::new(Kind::Name, table.name.clone()),
        Frame::new(Kind::Sql, format!("USE {}", table.schema)),
        Frame::new(kind, definition.sql.clone()),
    ];
    output.send(frames).await?;
    Box::pin(export_content(connection, table, &definition, &table.name, output)).await.map(drop)
}

impl Sink for Output {
    async fn statement(&mut self, sql: Vec<u8>) -> Result<(), CopyError> {
        self.send([Frame::new(Kind::Sql, sql)]).await
    }

    async fn check(&mut self, check: TableCheck) -> Result<(), CopyError> {
        let check = serde_json::to_vec(&check).map_err(|_| malformed())?;
        self.send([Frame::new(Kind::Check, check)]).await
    }
}

/// Cuts frames into pieces of equal size, and paces them.
pub(super) struct Output {
    sender: mpsc::Sender<Vec<u8>>,
    buffer: Vec<u8>,
    chunk_interval: Duration,
    due: Instant,
}

impl Output {
    /// Returns an output, and the receiver of its pieces.
    pub(super) fn open() -> (Output, mpsc::Receiver<Vec<u8>>) {
        let (sender, chunks) = mpsc::channel(QUEUED_CHUNKS_MAX);
        (Output { sender, buffer: Vec::new(), chunk_interval: Duration::ZERO, due: Instant::now() }, chunks)
    }

    /// Ends the stream.
    pub(super) async fn finish(&mut self) -> Result<(), CopyError> {
        self.send([Frame::new(Kind::End, "")]).await?;
        self.flush().await
    }

    fn throttle(&mut self, mib_s: u32) {
        let at_one_mib_s = Duration::from_micros((CHUNK_BYTES as u64 * 1_000_000) >> 20);
        self.chunk_interval = at_one_mib_s.checked_div(mib_s).unwrap_or_default();
        self.due = Instant::now();
    }

    async fn send(&mut self, frames: impl IntoIterator<Item = Frame>) -> Result<(), CopyError> {
        for frame in frames {
            self.write(&frame.header()?).await?;
            self.write(&frame.payload).await?;
        }
        Ok(())
    }

    async fn write(&mut self, mut bytes: &[u8]) -> Result<(), CopyError> {
        while !bytes.is_empty() {
            if self.buffer.len() == CHUNK_BYTES {
                self.flush().await?;
            }
            let (head, rest) = bytes.split_at(bytes.len().min(CHUNK_BYTES - self.buffer.len()));
            self.buffer.extend_from_slice(head);
            bytes = rest;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), CopyError> {
        self.due += self.chunk_interval;
        if self.due > Instant::now() {
            sleep_until(self.due).await;
        }
        let idle = StreamLimits::default().idle;
        match timeout(idle, self.sender.send(std::mem::take(&mut self.buffer))).await {
            Ok(sent) => sent.map_err(|_| cancelled()),
            Err(_) => Err(CopyError::TooSlow {
                what: WHAT.to_owned(),
                state: "the recipient has accepted no data",
                after_ms: idle.as_secs() * 1000,
            }),
        }
    }
}
