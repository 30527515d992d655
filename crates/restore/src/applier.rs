//! Sets up the temporary server's applier for each batch.
//!
//! A backup has MEMORY tables without their rows, so the applier must ignore changes to those rows. The server's filter
//! would also ignore DDL on the tables, which therefore runs in batches of its own.

use std::collections::BTreeSet;

use xenon_binlog::{Statement, Transaction, TransactionKind};
use xenon_dialect::Dialect;
use xenon_mysql::MysqlClient;
use xenon_mysql::link::text;
use xenon_mysql::literal::identifier;
use xenon_mysqld::Table;

use crate::error::Result;
use crate::replay::STATEMENT_TIMEOUT;

const WHAT: &str = "preparing the replay";
const MEMORY_TABLES: &str = "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE ENGINE = 'MEMORY' \
     AND TABLE_TYPE = 'BASE TABLE' AND TABLE_SCHEMA NOT IN ('information_schema', 'performance_schema')";

/// The applier's settings for a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// The applier ignores the rows of MEMORY tables, if the backup has any.
    Ordinary,
    /// The applier has no filter.
    Definitions,
    /// The applier has no filter, and ignores `DATA DIRECTORY`, which would write among the production server's files.
    /// MySQL adds that mode to every routine that it creates meanwhile (seen on 9.7).
    ExternalTable,
}

impl Mode {
    /// Chooses the mode of a transaction. `events` reads the beginning of a DDL transaction.
    pub(crate) fn of(
        transaction: &Transaction,
        has_memory_tables: bool,
        events: impl FnOnce() -> Result<Vec<u8>>,
    ) -> Result<Self> {
        if transaction.kind != TransactionKind::Ddl {
            return Ok(Self::Ordinary);
        }
        let events = events()?;
        let names_directory = events.windows(9).any(|word| word.eq_ignore_ascii_case(b"DIRECTORY"));
        // The checksum's bytes do not affect the kind of a statement.
        let may_define_table =
            Statement::first_in(&events, false).is_none_or(|statement| !statement.tables.is_empty());
        Ok(if (names_directory || transaction.compressed) && may_define_table {
            Self::ExternalTable
        } else if has_memory_tables {
            Self::Definitions
        } else {
            Self::Ordinary
        })
    }
}

pub(crate) struct Applier {
    client: MysqlClient,
    mode: Option<Mode>,
    /// The tables that the current mode ignores, as MariaDB's channel takes them.
    pub(crate) mariadb_filter: String,
    /// Every table whose rows the applier has ignored.
    pub(crate) ignored: BTreeSet<Table>,
}

impl Applier {
    pub(crate) async fn new(client: &MysqlClient) -> Result<Self> {
        // The backup of a replica has that replica's channels, but not their relay logs.
        let reset = |dialect: &Dialect| format!("RESET {} ALL", dialect.keywords().replica);
        client.query_once("removing the backup's replication channels", reset, STATEMENT_TIMEOUT).await?;
        let ignored = memory_tables(client).await?.into_iter().collect();
        Ok(Self { client: client.clone(), mode: None, mariadb_filter: String::new(), ignored })
    }

    /// Continues on a restarted server, which has lost its settings and the rows of all MEMORY tables.
    pub(crate) async fn on_restart(&mut self, client: &MysqlClient) -> Result {
        self.client = client.clone();
        self.mode = None;
        self.ignored.extend(memory_tables(client).await?);
        Ok(())
    }

    /// A MEMORY table that is created later gets all of its rows from the replay, unless it follows one from the backup.
    pub(crate) fn has_memory_tables(&self) -> bool {
        !self.ignored.is_empty()
    }

    /// Changes the settings. No applier may be running.
    pub(crate) async fn set_mode(&mut self, mode: Mode) -> Result {
        if self.mode.replace(mode) == Some(mode) {
            return Ok(());
        }
        let mut tables = Vec::new();
        if mode == Mode::Ordinary && self.has_memory_tables() {
            tables = memory_tables(&self.client).await?;
        }
        self.client.query_once(WHAT, |dialect| settings(dialect, mode, &tables), STATEMENT_TIMEOUT).await?;
        let names: Vec<_> = tables.iter().map(|(schema, name)| format!("{schema}.{name}")).collect();
        self.mariadb_filter = names.join(",");
        self.ignored.extend(tables);
        Ok(())
    }
}

async fn memory_tables(client: &MysqlClient) -> Result<Vec<Table>> {
    let rows = client.query_once(WHAT, |_| MEMORY_TABLES.to_owned(), STATEMENT_TIMEOUT).await?.concat();
    Ok(rows.iter().filter_map(|row| text(row, 0).zip(text(row, 1))).collect())
}

fn settings(dialect: &Dialect, mode: Mode, ignored: &[Table]) -> String {
    if !dialect.has_change_replication_filter() {
        // The channel gets its filter when it is created.
        return "DO 0".to_owned();
    }
    let names: Vec<_> =
        ignored.iter().map(|(schema, name)| format!("{}.{}", identifier(schema), identifier(name))).collect();
    let no_directory = if mode == Mode::ExternalTable { ",NO_DIR_IN_CREATE" } else { "" };
    format!(
        "CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = ({}); SET GLOBAL sql_mode = 'NO_ENGINE_SUBSTITUTION{no_directory}'",
        names.join(", ")
    )
}
