//! Reports tables and settings with which one large statement holds up the replicas.

use super::Findings;
use xenon_api::Level;
use xenon_plan::{ServerSettings, SqlError};

/// The time for updating a whole table without a key grows with the square of its rows. Smaller tables are ignored.
pub const KEYLESS_ROWS_MIN: u64 = 10_000;
const NAMED_MAX: usize = 20;
const SYNCED_EVENT_BYTES: u64 = 1 << 20;

/// Reports large tables without a primary key, each with its number of rows.
pub fn primary_keys(tables: Result<Vec<(String, u64)>, SqlError>, found: &mut Findings) {
    let check = "primary-keys";
    let tables = match tables {
        Ok(tables) if tables.is_empty() => return found.ok(check, "every large table has a primary key"),
        Ok(tables) => tables,
        Err(error) => {
            let hint = "look for tables without a PRIMARY index in information_schema.STATISTICS";
            return found.add(check, Level::Unknown, error.to_string(), hint);
        }
    };
    let mut names: Vec<String> =
        tables.iter().take(NAMED_MAX).map(|(name, rows)| format!("{name} (about {rows} rows)")).collect();
    if tables.len() > NAMED_MAX {
        names.push(format!("and {} more", tables.len() - NAMED_MAX));
    }
    found.add(
        check,
        Level::Warn,
        format!(
            "these tables have no primary key, so one UPDATE or DELETE can delay the replicas and a failover for minutes: {}",
            names.join(", ")
        ),
        "on the primary, add a primary key or a unique key on NOT NULL columns",
    );
}

/// Warns if a large transaction causes many syncs of the relay log.
pub fn event_size(settings: &ServerSettings, found: &mut Findings) {
    let number = |name: &str| settings.variables.get(name)?.parse::<u64>().ok();
    if let (Some(1), Some(bytes)) = (number("sync_relay_log"), number("binlog_row_event_max_size"))
        && bytes < SYNCED_EVENT_BYTES
    {
        found.add(
            "row-event-size",
            Level::Warn,
            format!("sync_relay_log = 1 syncs every {bytes} bytes of a large transaction, and all other commits wait behind it"),
            format!("set binlog_row_event_max_size = {SYNCED_EVENT_BYTES} in the option file of every node, and restart mysqld"),
        );
    }
}
