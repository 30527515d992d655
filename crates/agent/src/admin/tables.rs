//! Lists the server's tables for a comparison.

use crate::io::Context;
use std::time::Duration;
use xenon_api::{Reply, Response, TableEntry};

const TABLES_MAX: usize = 10_000;
/// The server may have to open each table for its size.
const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn list(context: &Context, database: Option<&str>) -> Reply {
    match context.mysql_client.base_tables(database, TABLES_MAX, TIMEOUT).await {
        Ok(Some(tables)) => {
            let entries = tables.into_iter().map(|table| TableEntry {
                database: table.database,
                name: table.name,
                engine: table.engine,
                bytes: table.bytes,
            });
            Reply::Ok(Response::Tables { tables: entries.collect() })
        }
        Ok(None) => Reply::refused(format!("there are more than {TABLES_MAX} tables"), "name one database"),
        Err(error) => Reply::refused(error.to_string(), "see xenoncli status"),
    }
}
