//! Lists the donor's tables, and decides how each one is read.

use xenon_mysql::literal::identifier;
use xenon_plan::SqlError;

use super::connection::{Connection, strings};

/// Schemas without stored data.
pub(super) const VIRTUAL_SCHEMAS: &str = "('information_schema', 'performance_schema')";

/// Tables in `mysql` whose rows describe one server: its logs, replication state and InnoDB statistics.
const LOCAL_TABLES: [&str; 11] = [
    "general_log",
    "slow_log",
    "gtid_executed",
    "gtid_slave_pos",
    "slave_master_info",
    "slave_relay_log_info",
    "slave_worker_info",
    "innodb_index_stats",
    "innodb_table_stats",
    "transaction_registry",
    "ndb_binlog_index",
];

/// The other tables that a server or its plugins keep in `mysql`. A `*` stands for any ending.
const BUILT_IN_TABLES: &str = "audit_log_* backup_* column_* columns_priv component db default_roles engine_cost event \
     firewall_* func general_log* global_grants global_priv gtid_* help_* host index_stats innodb_* ndb_* \
     password_* plugin proc procs_priv proxies_priv replication_* role_edges roles_mapping server_cost servers \
     slow_log* spider_* table_stats tables_priv time_zone* user wsrep_* xenon_*";

/// The schemas that every server has for itself.
const SYSTEM_SCHEMAS: [&str; 5] = ["mysql", "sys", "information_schema", "performance_schema", "ndbinfo"];

const LARGE_BYTES: u64 = 1 << 20;

/// The extent of a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Everything, for a new data directory of the same series.
    Server,
    /// The databases and accounts, for a running server that keeps its own system schemas.
    Application,
}

impl Scope {
    pub(super) fn has_schema(self, name: &str) -> bool {
        // Older servers list every directory, such as lost+found, with this prefix.
        !name.starts_with("#mysql50#") && (self == Scope::Server || !SYSTEM_SCHEMAS.contains(&name))
    }

    /// A managed service logs its writes to its own tables in `mysql`, so a replica needs them.
    fn has_table(self, (schema, name): &(String, String)) -> bool {
        let matches = |pattern: &str| {
            pattern.strip_suffix('*').map_or(name == pattern, |start| name.starts_with(start))
        };
        let is_built_in =
            || LOCAL_TABLES.contains(&name.as_str()) || BUILT_IN_TABLES.split_ascii_whitespace().any(matches);
        self.has_schema(schema) || schema == "mysql" && !is_built_in()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Access {
    /// The table has no snapshots, so it is read under a table lock.
    Locked,
    /// The table is read in the snapshot transaction.
    Snapshot,
    /// Only the definition is copied.
    NoRows,
}

#[derive(Debug, Clone)]
pub(super) struct Table {
    /// The schema and the name.
    pub(super) names: (String, String),
    /// The quoted schema.
    pub(super) schema: String,
    /// The quoted name, with the schema.
    pub(super) name: String,
    pub(super) access: Access,
    pub(super) is_system: bool,
    pub(super) is_versioned: bool,
    /// The size of the rows according to the server's statistics.
    pub(super) bytes: u64,
    /// The number of rows according to the same statistics.
    pub(super) rows: u64,
    is_sequence: bool,
    is_in_memory: bool,
}

impl Table {
    /// Returns whether the statistics promise that the table is read in a moment.
    pub(super) fn is_small(&self) -> bool {
        self.bytes < LARGE_BYTES
    }
}

/// Lists the tables of a copy. Small ones come before large ones, so that most tables are released early.
pub(super) async fn in_scope(connection: &mut Connection, scope: Scope) -> Result<Vec<Table>, SqlError> {
    let mut found = tables(connection, "TRUE").await?;
    found.retain(|table| scope.has_table(&table.names));
    found.sort_by_key(|table| (!table.is_system, !table.is_sequence, table.bytes));
    // A running target keeps the rows of MEMORY tables, and needs them to apply the source's changes.
    for table in found.iter_mut().filter(|table| table.is_in_memory && scope == Scope::Application) {
        table.access = Access::Locked;
    }
    Ok(found)
}

/// Lists the tables that match `filter`: system tables first, then sequences, which the defaults of other tables can refer to.
pub(super) async fn tables(connection: &mut Connection, filter: &str) -> Result<Vec<Table>, SqlError> {
    let sql = format!(
        "SELECT TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE, UPPER(ENGINE), DATA_LENGTH, TABLE_ROWS \
         FROM information_schema.TABLES WHERE TABLE_TYPE <> 'VIEW' AND TABLE_SCHEMA NOT IN {VIRTUAL_SCHEMAS} AND {filter} \
         ORDER BY TABLE_SCHEMA <> 'mysql', TABLE_TYPE <> 'SEQUENCE', 1, 2"
    );
    let mut tables = Vec::new();
    for row in connection.rows(sql).await? {
        let [schema, name, kind, engine, bytes, rows] = strings(&row);
        let is_local = schema == "mysql" && LOCAL_TABLES.contains(&name.as_str());
        let is_help = schema == "mysql" && name.starts_with("help_");
        // MySQL creates these when it initialises the new data directory.
        if (is_local || is_help) && connection.dialect.has_initialize() {
            continue;
        }
        let access = match engine.as_str() {
            _ if is_local => Access::NoRows,
            // A restart empties MEMORY tables, and the other two engines store no rows.
            "MEMORY" | "BLACKHOLE" | "MRG_MYISAM" => Access::NoRows,
            "INNODB" if kind != "SEQUENCE" => Access::Snapshot,
            _ => Access::Locked,
        };
        tables.push(Table {
            schema: identifier(&schema),
            name: format!("{}.{}", identifier(&schema), identifier(&name)),
            access,
            is_system: schema == "mysql" || schema == "sys",
            is_versioned: kind == "SYSTEM VERSIONED",
            bytes: bytes.parse().unwrap_or(0),
            rows: rows.parse().unwrap_or(0),
            is_sequence: kind == "SEQUENCE",
            is_in_memory: engine == "MEMORY",
            names: (schema, name),
        });
    }
    Ok(tables)
}
