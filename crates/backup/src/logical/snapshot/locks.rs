//! Locks the tables that have no snapshots.
//!
//! Each must stay unchanged from the snapshot's position until it has been read, so all are locked at once. A session
//! can only release all of its locks together. Large tables therefore get their own sessions, and are read last.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use xenon_mysql::link::named;
use xenon_plan::SqlError;

use super::{Obstacle, Reader};
use crate::logical::catalog::Table;
use crate::logical::connection::{Connection, Server};

const OWN_SESSIONS_MAX: usize = 7;
const APPLIER_WAIT: Duration = Duration::from_millis(50);
const APPLIER_INTERVAL: Duration = Duration::from_millis(1);

/// Divides tables, which are in the order of their reading, into those that are released together.
pub(in crate::logical) fn groups(mut tables: Vec<Table>) -> Vec<Vec<Table>> {
    let mut groups = Vec::new();
    while groups.len() < OWN_SESSIONS_MAX
        && let Some(table) = tables.pop_if(|table| !table.is_small() && !table.is_system)
    {
        groups.push(vec![table]);
    }
    if !tables.is_empty() {
        groups.push(tables);
    }
    groups.reverse();
    groups
}

pub(super) async fn connect(server: &Server, tables: Vec<Table>) -> Result<Vec<Reader>, SqlError> {
    let mut readers = Vec::new();
    for tables in groups(tables) {
        readers.push(Reader { connection: server.connect().await?, tables });
    }
    Ok(readers)
}

/// A read lock does not wait for reads, and leaves nothing behind when it times out.
pub(super) async fn take(readers: &mut [Reader], control: &mut Connection) -> Result<(), Obstacle> {
    for Reader { connection, tables } in readers.iter_mut().rev() {
        let locks: Vec<_> = tables.iter().map(|table| format!("{} READ", table.name)).collect();
        "locking the tables without transactions".clone_into(&mut connection.what);
        connection.run(format!("LOCK TABLES {}", locks.join(","))).await?;
    }
    let are_all_system = readers.iter().flat_map(|reader| &reader.tables).all(|table| table.is_system);
    if are_all_system || control.dialect.records_gtid_with_change() {
        return Ok(());
    }
    // MariaDB's applier unlocks a table before it logs the change and records the GTID.
    let deadline = Instant::now() + APPLIER_WAIT;
    while !is_applier_idle(control).await? {
        if Instant::now() >= deadline {
            return Err(Obstacle::ApplierBusy);
        }
        sleep(APPLIER_INTERVAL).await;
    }
    Ok(())
}

async fn is_applier_idle(connection: &mut Connection) -> Result<bool, SqlError> {
    let Some(status) = connection.rows("SHOW SLAVE STATUS").await?.pop() else { return Ok(true) };
    let field = |name| named(&status, &[name]).unwrap_or_default();
    let has_caught_up = field("Relay_Master_Log_File") == field("Master_Log_File")
        && field("Exec_Master_Log_Pos") == field("Read_Master_Log_Pos");
    if has_caught_up || field("Slave_SQL_Running") == "No" {
        return Ok(true);
    }
    // A delayed replica never catches up, but its workers rest while it waits.
    let working = "SELECT 1 FROM information_schema.PROCESSLIST WHERE COMMAND = 'Slave_worker' \
                   AND NOT STATE <=> 'Waiting for work from SQL thread' LIMIT 1";
    Ok(!field("SQL_Remaining_Delay").is_empty() && connection.rows(working).await?.is_empty())
}
