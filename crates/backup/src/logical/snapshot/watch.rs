//! Ends a snapshot when a client has waited a second for it.
//!
//! DDL or a flush waits for the snapshot's hold on a table, and all later statements on that table queue up behind it.
//! The process list does not say whom a session waits for. The watch therefore touches the held tables as a client
//! would, and gives way only if that times out.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use super::touch;
use crate::CopyError;
use crate::logical::WHAT;
use crate::logical::catalog::{Access, Table};
use crate::logical::connection::{Connection, Server, strings};
use crate::logical::worker::Worker;

const INTERVAL: Duration = Duration::from_millis(150);
/// An applier may wait, as long as no client queues up behind it.
const WAITING: &str = "SELECT DISTINCT CONCAT_WS(' ', DB, LEFT(INFO, 2000)) FROM information_schema.PROCESSLIST \
     WHERE STATE IN ('Waiting for table metadata lock', 'Waiting for table flush') AND USER <> 'system user' LIMIT 200";
/// Each round touches this many tables besides those that a waiting statement names.
const SWEEP_TABLES: usize = 500;
const LOCK_WAIT_TIMEOUT: u16 = 1205;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Connecting,
    Watching,
    GivingWay,
}

/// Has its own thread, so that encoding rows does not delay it.
pub(super) struct Watch {
    /// Returns the table for which clients have waited.
    worker: Worker<String>,
    phase: watch::Receiver<Phase>,
    released: watch::Sender<usize>,
}

impl Watch {
    /// Watches the tables that `session` holds, and releases in this order.
    pub(super) async fn start(server: &Server, session: u32, tables: &[Table]) -> Result<Self, CopyError> {
        let (announce, mut phase) = watch::channel(Phase::Connecting);
        let (released, count) = watch::channel(0);
        let server = server.clone();
        let tables = tables.to_vec();
        let mut worker = Worker::spawn(move || async move {
            let mut connection = server.connect().await?;
            announce.send_replace(Phase::Watching);
            let table = blocked_table(&mut connection, &tables, &count).await?;
            announce.send_replace(Phase::GivingWay);
            // The server would not notice a closed connection before the running statement has ended.
            connection.kill(session).await;
            Ok(table)
        })?;
        if phase.changed().await.is_err() {
            worker.join().await?;
        }
        Ok(Self { worker, phase, released })
    }

    /// Returns the sender for the number of released tables.
    pub(super) fn released(&self) -> watch::Sender<usize> {
        self.released.clone()
    }

    /// Runs `work` unless the snapshot has to give way.
    pub(super) async fn over<T, E: From<CopyError>>(
        &mut self,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let table = tokio::select! {
            table = self.worker.join() => table?,
            result = work => {
                if result.is_ok() || *self.phase.borrow() != Phase::GivingWay {
                    return result;
                }
                self.worker.join().await?
            }
        };
        let cause = format!(
            "a schema change, lock or flush waited for {table}, so the copy was aborted to release it"
        );
        Err(CopyError::DonorBusy { what: WHAT.to_owned(), cause }.into())
    }
}

async fn blocked_table(
    connection: &mut Connection,
    tables: &[Table],
    released: &watch::Receiver<usize>,
) -> Result<String, CopyError> {
    let mut swept = 0;
    loop {
        let waiting = connection.rows(WAITING).await?;
        if waiting.is_empty() {
            swept = 0;
            sleep(INTERVAL).await;
            continue;
        }
        let text = waiting.iter().flat_map(strings::<1>).collect::<Vec<_>>().join(" ").to_lowercase();
        let mentioned: BTreeSet<&str> = words(&text).collect();
        let held = *released.borrow()..tables.len();
        let named = held.clone().filter(|index| is_mentioned(&tables[*index].names, &mentioned));
        let mut suspects: Vec<usize> = named.chain(held.clone().skip(swept).take(SWEEP_TABLES)).collect();
        // A MERGE table would wait for the writers of its locked members.
        suspects.retain(|index| tables[*index].access == Access::Snapshot);
        let statements: Vec<_> = suspects.iter().map(|index| touch(&tables[*index])).collect();
        // Another error means that a table was released and dropped, or it ends the next round too.
        if let (passed, Err(error)) = connection.until_error(&statements).await
            && error.is_code(LOCK_WAIT_TIMEOUT)
            && let Some(&index) = suspects.get(passed.len())
            && index >= *released.borrow()
        {
            return Ok(tables[index].name.clone());
        }
        swept += SWEEP_TABLES;
        if swept >= held.len() {
            swept = 0;
            sleep(INTERVAL).await;
        }
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && it != '_').filter(|word| !word.is_empty())
}

fn is_mentioned((schema, table): &(String, String), mentioned: &BTreeSet<&str>) -> bool {
    let has = |name: &str| words(&name.to_lowercase()).all(|word| mentioned.contains(word));
    has(schema) && (has(table) || has("database") || has("schema"))
}
