//! Gives each copied full-text index of InnoDB the stop words of its original.
//!
//! A table takes its list from the settings of the session that creates it, and its definition does not show that list. If
//! the stop word table is missing at that moment, the server silently takes its built-in list.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use xenon_mysql::literal::quoted;
use xenon_mysqld::Table as Names;
use xenon_plan::SqlError;

use super::catalog::{Access, Table};
use super::connection::{Connection, Server, strings};
use super::definition::Definition;
use crate::data_dir::file_name::{decode, encode};

const INDEXED: &str = "SELECT DISTINCT TABLE_SCHEMA, TABLE_NAME FROM information_schema.STATISTICS \
     WHERE INDEX_TYPE = 'FULLTEXT' AND TABLE_SCHEMA NOT IN ('information_schema', 'performance_schema')";
const GLOBALS: &str = "SELECT @@global.innodb_ft_enable_stopword, @@global.innodb_ft_user_stopword_table, \
     @@global.innodb_ft_server_stopword_table";
/// The variable that selects a table is global, so two copies of one server must take turns.
const TAKE_TURN: &str = "SELECT GET_LOCK('xenon.innodb_ft_aux_table', 120)";
/// `ER_WRONG_VALUE_FOR_VAR`: InnoDB has no suitable table of that name.
const WRONG_VALUE: u16 = 1231;

/// The stop words of one table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum List {
    /// `innodb_ft_enable_stopword` was off.
    Empty,
    #[default]
    BuiltIn,
    Table(Names),
}

impl List {
    /// Returns the statement after which a session creates tables with this list. A session cannot override
    /// `innodb_ft_server_stopword_table` with the built-in list; [`StopWords::sort`] sees to that.
    pub(super) fn choice(&self) -> String {
        let table = match self {
            Self::Table(names) => innodb_name(names),
            Self::Empty | Self::BuiltIn => "NULL".to_owned(),
        };
        let is_enabled = u8::from(*self != Self::Empty);
        format!(
            "SET SESSION innodb_ft_enable_stopword = {is_enabled}, innodb_ft_user_stopword_table = {table}"
        )
    }

    /// Interprets the server's settings. A table that the server cannot use stands for the built-in list.
    async fn of(connection: &mut Connection, is_enabled: bool, table: &str) -> Result<Self, SqlError> {
        if !is_enabled {
            return Ok(Self::Empty);
        }
        let Some((schema, name)) = table.split_once('/') else { return Ok(Self::BuiltIn) };
        let list = Self::Table((decode(schema), decode(name)));
        match connection.run(list.choice()).await {
            Err(error) if error.is_code(WRONG_VALUE) => Ok(Self::BuiltIn),
            result => result.map(|()| list),
        }
    }

    fn table(&self) -> Option<&Names> {
        match self {
            Self::Table(names) => Some(names),
            Self::Empty | Self::BuiltIn => None,
        }
    }
}

impl fmt::Display for List {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("no stop words"),
            Self::BuiltIn => f.write_str("the built-in stop words"),
            Self::Table((schema, name)) => write!(f, "the stop words of {schema}.{name}"),
        }
    }
}

/// The lists of a server's tables.
#[derive(Debug, Default)]
pub(super) struct StopWords {
    lists: BTreeMap<Names, List>,
    /// The list that the global settings choose.
    global: List,
    /// The tables that hold stop words.
    tables: BTreeSet<Names>,
    /// The account may not read the lists, so each table is assumed to have the global one.
    is_assumed: bool,
}

impl StopWords {
    pub(super) async fn read(server: &Server) -> Result<Self, SqlError> {
        let mut connection = server.connect().await?;
        "reading the stop words of full-text indexes".clone_into(&mut connection.what);
        let [is_enabled, of_user, of_server] = strings(&connection.row(GLOBALS).await?);
        let table = if of_user.is_empty() { &of_server } else { &of_user };
        let global = List::of(&mut connection, is_enabled == "1", table).await?;
        let of_server = List::of(&mut connection, true, &of_server).await?;
        let mut words = Self { global, ..Self::default() };
        for row in connection.rows(INDEXED).await? {
            let [schema, name] = strings(&row);
            words.lists.insert((schema, name), words.global.clone());
        }
        if !words.lists.is_empty() {
            match words.read_lists(&mut connection).await {
                Err(SqlError::AccessDenied { .. }) => words.is_assumed = true,
                result => result?,
            }
        }
        let lists = words.lists.values().chain([&words.global, &of_server]);
        words.tables = lists.filter_map(List::table).cloned().collect();
        Ok(words)
    }

    /// The turn ends with the connection.
    async fn read_lists(&mut self, connection: &mut Connection) -> Result<(), SqlError> {
        let [has_turn] = strings(&connection.row(TAKE_TURN).await?);
        if has_turn != "1" {
            return Err(SqlError::unsupported(&connection.what, "another copy is reading them; try again"));
        }
        connection.run("SET @selected = @@global.innodb_ft_aux_table").await?;
        for (names, list) in &mut self.lists {
            match connection.run(format!("SET GLOBAL innodb_ft_aux_table = {}", innodb_name(names))).await {
                // The table is not InnoDB's, or has just been dropped.
                Err(error) if error.is_code(WRONG_VALUE) => continue,
                result => result?,
            }
            let rows = connection.rows("SELECT * FROM information_schema.INNODB_FT_CONFIG").await?;
            let config: BTreeMap<_, _> = rows.iter().map(strings).map(|[key, value]| (key, value)).collect();
            let value = |key: &str| config.get(key).map_or("", String::as_str);
            *list = List::of(connection, value("use_stopword") != "0", value("stopword_table_name")).await?;
        }
        match connection.run("SET GLOBAL innodb_ft_aux_table = @selected").await {
            // The operator's table no longer exists.
            Err(error) if error.is_code(WRONG_VALUE) => {
                connection.run("SET GLOBAL innodb_ft_aux_table = NULL").await
            }
            result => result,
        }
    }

    /// Returns the list with which a table must be created, if it has a full-text index of InnoDB.
    pub(super) fn of(&self, table: &Table, definition: &Definition) -> Option<&List> {
        if table.access != Access::Snapshot || !definition.has_full_text_index() {
            return None;
        }
        // A stop word table may come before the one that its own index names.
        if self.tables.contains(&table.names) {
            return Some(&List::BuiltIn);
        }
        Some(self.lists.get(&table.names).unwrap_or(&self.global))
    }

    /// Returns the list that the server's own settings give a new index.
    pub(super) fn of_new_index(&self) -> &List {
        &self.global
    }

    /// Moves the stop word tables before the tables that may use them, and behind those that must not find them.
    pub(super) fn sort(&self, tables: &mut [Table]) {
        if self.tables.is_empty() {
            return;
        }
        tables.sort_by_key(|table| {
            if self.tables.contains(&table.names) {
                1
            } else if table.is_system
                || table.access != Access::Snapshot
                || self.lists.get(&table.names) == Some(&List::BuiltIn)
            {
                0
            } else {
                2
            }
        });
    }

    /// Tells the operator if the lists are assumed.
    pub(super) fn note(&self) -> Option<String> {
        self.is_assumed.then(|| {
            format!(
                "the account may not set innodb_ft_aux_table, so every full-text index gets {}, as a new one on the \
                 source would; rebuild an index that was created under other settings",
                self.global
            )
        })
    }
}

/// Returns a table's name as InnoDB's variables take it, in quotes.
fn innodb_name((schema, name): &Names) -> String {
    quoted(&format!("{}/{}", encode(schema), encode(name)))
}
