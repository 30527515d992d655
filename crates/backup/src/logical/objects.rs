//! Reads the definitions of everything but tables: schemas, tablespaces, routines, triggers, events and views.

use mysql_async::Row;
use xenon_dialect::Dialect;
use xenon_mysql::link::named;
use xenon_mysql::literal::{identifier, quoted};
use xenon_plan::SqlError;

use super::WHAT;
use super::accounts::{self, Account};
use super::catalog::{Scope, VIRTUAL_SCHEMAS};
use super::connection::{Connection, bytes, strings};
use super::definition::find;
use super::frame::{Frame, Kind};

/// Each query lists the type, schema, name and definer of objects, further settings for their creation, and the place
/// of a trigger among its like.
const ROUTINES: &str =
    "SELECT ROUTINE_TYPE, ROUTINE_SCHEMA, ROUTINE_NAME, DEFINER FROM information_schema.ROUTINES";
const VIEWS: &str = "SELECT 'VIEW', TABLE_SCHEMA, TABLE_NAME, DEFINER FROM information_schema.VIEWS";
const TRIGGERS: &str = "SELECT 'TRIGGER', TRIGGER_SCHEMA, TRIGGER_NAME, DEFINER, '', ACTION_ORDER \
     FROM information_schema.TRIGGERS ORDER BY ACTION_ORDER";
/// The server drops or disables a new event whose schedule has ended, so the session's clock is set back.
const EVENTS: &str = "SELECT 'EVENT', EVENT_SCHEMA, EVENT_NAME, DEFINER, \
     CONCAT('; SET timestamp = ', UNIX_TIMESTAMP(CREATED), ', GLOBAL server_id = ', ORIGINATOR) \
     FROM information_schema.EVENTS";
/// A running target keeps its own `server_id`.
const IMPORTED_EVENTS: &str = "SELECT 'EVENT', EVENT_SCHEMA, EVENT_NAME, DEFINER, \
     CONCAT('; SET timestamp = ', UNIX_TIMESTAMP(CREATED)) FROM information_schema.EVENTS";
/// The SQL modes that MySQL 8.0 has removed. The modes that they combine are listed separately.
const REMOVED_MODES: [&str; 11] = [
    "NO_AUTO_CREATE_USER",
    "DB2",
    "MAXDB",
    "MSSQL",
    "MYSQL323",
    "MYSQL40",
    "ORACLE",
    "POSTGRESQL",
    "NO_FIELD_OPTIONS",
    "NO_KEY_OPTIONS",
    "NO_TABLE_OPTIONS",
];

/// A view, routine, trigger or event, for a comparison.
#[derive(Debug)]
pub(super) struct Program {
    /// The keyword, such as `VIEW`.
    pub(super) kind: String,
    /// The schema and the name.
    pub(super) names: (String, String),
    pub(super) definition: Vec<u8>,
    pub(super) sql_mode: String,
    /// The place of a trigger among those that fire at the same moment.
    pub(super) order: String,
}

#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) before_tables: Vec<Frame>,
    pub(super) after_tables: Vec<Frame>,
    /// The accounts, unless the grant tables are copied.
    pub(super) accounts: Vec<Account>,
    pub(super) programs: Vec<Program>,
    /// The name and the default collation of each schema.
    pub(super) schemas: Vec<[String; 2]>,
    /// A note on each account that is left out.
    pub(super) notes: Vec<String>,
}

impl Objects {
    pub(super) async fn read(connection: &mut Connection, scope: Scope) -> Result<Self, SqlError> {
        let mut objects = Self::default();
        let dialect = connection.dialect;
        // MariaDB and MySQL 5.7 keep routines and events in system tables, whose rows are copied.
        let lists: &[&str] = match scope {
            Scope::Application => &[ROUTINES, TRIGGERS, IMPORTED_EVENTS, VIEWS],
            Scope::Server if dialect.has_data_dictionary() => &[ROUTINES, TRIGGERS, EVENTS, VIEWS],
            Scope::Server => &[TRIGGERS, VIEWS],
        };
        let mut listed: Vec<[String; 6]> =
            connection.all(lists).await?.iter().flatten().map(strings).collect();
        listed.retain(|[_, schema, _, definer, ..]| {
            let is_built_in = schema == "sys" && definer == "mysql.sys@localhost" && dialect.has_initialize();
            !is_built_in && scope.has_schema(schema)
        });
        let show = |[kind, schema, name, ..]: &[String; 6]| {
            format!("SHOW CREATE {kind} {}.{}", identifier(schema), identifier(name))
        };
        let shown = connection.all(&listed.iter().map(show).collect::<Vec<_>>()).await?;
        for (object, rows) in listed.into_iter().zip(shown) {
            objects.add_object(object, only_row(rows)?, dialect, scope)?;
        }
        objects.add_schemas(connection, scope).await?;
        objects.add_tablespaces(connection).await?;
        if scope == Scope::Application {
            objects.accounts = accounts::read(connection, &mut objects.notes).await?;
        }
        Ok(objects)
    }

    fn add_object(
        &mut self,
        listed: [String; 6],
        row: Row,
        dialect: Dialect,
        scope: Scope,
    ) -> Result<(), SqlError> {
        let [keyword, schema, name, _, more_settings, order] = listed;
        let names = (schema.clone(), name.clone());
        let schema = identifier(&schema);
        let name = format!("{schema}.{}", identifier(&name));
        let is_imported_event = keyword == "EVENT" && scope == Scope::Application;
        let (kind, column) = match keyword.as_str() {
            "VIEW" => (Kind::View, 1),
            "EVENT" => (Kind::Program, 3),
            _ => (Kind::Program, 2),
        };
        let definition = bytes(&row, column).ok_or_else(|| {
            SqlError::unsupported(WHAT, format!("the account may not read the definition of {name}"))
        })?;
        let definition = if is_imported_event { as_on_replica(definition) } else { definition.to_vec() };
        let sql_mode = named(&row, &["sql_mode"]).unwrap_or_default();
        self.programs.push(Program { kind: keyword, names, definition: definition.clone(), sql_mode, order });
        let mut settings = format!("USE {schema}{more_settings}");
        if let Some(collation) = named(&row, &["Database Collation"]) {
            settings.push_str(&format!("; ALTER DATABASE {schema} COLLATE {}", quoted(&collation)));
        }
        for variable in ["time_zone", "sql_mode", "collation_connection", "character_set_client"] {
            if let Some(mut value) = named(&row, &[variable]) {
                if variable == "sql_mode" && scope == Scope::Application && dialect.has_retired_sql_modes() {
                    value = without_retired_modes(&value);
                }
                settings.push_str(&format!("; SET {variable} = {}", quoted(&value)));
            }
        }
        self.after_tables.extend([
            Frame::new(Kind::Name, name),
            Frame::new(Kind::Settings, settings),
            Frame::new(kind, definition),
        ]);
        Ok(())
    }

    async fn add_schemas(&mut self, connection: &mut Connection, scope: Scope) -> Result<(), SqlError> {
        let sql = format!(
            "SELECT SCHEMA_NAME, DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA \
             WHERE SCHEMA_NAME NOT IN {VIRTUAL_SCHEMAS}"
        );
        let mut listed: Vec<[String; 2]> = connection.rows(sql).await?.iter().map(strings).collect();
        // MySQL creates its system schema itself, and rejects changes to it.
        listed.retain(|[name, _]| {
            scope.has_schema(name) && !(name == "mysql" && connection.dialect.has_initialize())
        });
        let show =
            |[name, _]: &[String; 2]| format!("SHOW CREATE DATABASE IF NOT EXISTS {}", identifier(name));
        let shown = connection.all(&listed.iter().map(show).collect::<Vec<_>>()).await?;
        self.schemas.clone_from(&listed);
        for ([name, collation], rows) in listed.into_iter().zip(shown) {
            let schema = identifier(&name);
            let [_, definition] = strings(&only_row(rows)?);
            // Creating a stored program may have changed the collation.
            let mut restore = format!("ALTER DATABASE {schema} COLLATE {}", quoted(&collation));
            if definition.ends_with("/* READ ONLY = 1 */") {
                restore.push_str(" READ ONLY = 1");
            }
            self.before_tables
                .extend([Frame::new(Kind::Name, schema.clone()), Frame::new(Kind::Sql, definition)]);
            self.after_tables.extend([Frame::new(Kind::Name, schema), Frame::new(Kind::Sql, restore)]);
        }
        Ok(())
    }

    /// General tablespaces get new files inside the copy.
    async fn add_tablespaces(&mut self, connection: &mut Connection) -> Result<(), SqlError> {
        for [name, id, block_size, encryption] in tablespaces(connection).await? {
            let name = identifier(&name);
            let mut sql = format!("CREATE TABLESPACE {name} ADD DATAFILE 'tablespace-{id}.ibd'");
            if block_size != "0" {
                sql.push_str(&format!(" FILE_BLOCK_SIZE = {block_size}"));
            }
            if encryption == "Y" {
                sql.push_str(" ENCRYPTION = 'Y'");
            }
            self.before_tables.extend([Frame::new(Kind::Name, name), Frame::new(Kind::Sql, sql)]);
        }
        Ok(())
    }
}

pub(super) fn without_retired_modes(sql_mode: &str) -> String {
    Vec::from_iter(sql_mode.split(',').filter(|mode| !REMOVED_MODES.contains(mode))).join(",")
}

fn only_row(mut rows: Vec<Row>) -> Result<Row, SqlError> {
    rows.pop().ok_or_else(|| SqlError::decode(WHAT, "a definition is missing"))
}

/// Lists the name, ID, block size and encryption of the general tablespaces.
pub(super) async fn tablespaces(connection: &mut Connection) -> Result<Vec<[String; 4]>, SqlError> {
    if !connection.dialect.has_general_tablespaces() {
        return Ok(Vec::new());
    }
    let from = match connection.dialect.has_data_dictionary() {
        false => "'N' FROM information_schema.INNODB_SYS_TABLESPACES",
        true => "ENCRYPTION FROM information_schema.INNODB_TABLESPACES",
    };
    let sql =
        format!("SELECT NAME, SPACE, ZIP_PAGE_SIZE, {from} WHERE SPACE_TYPE = 'General' AND NAME <> 'mysql'");
    Ok(connection.rows(sql).await?.iter().map(strings).collect())
}

/// M3: gives an enabled event the state that replication would give it, so that it runs only after the cutover.
fn as_on_replica(definition: &[u8]) -> Vec<u8> {
    const STATE_AFTER: &[u8] = b" PRESERVE ";
    let Some(at) = find(definition, STATE_AFTER) else { return definition.to_vec() };
    let (head, rest) = definition.split_at(at + STATE_AFTER.len());
    match rest.strip_prefix(b"ENABLE") {
        Some(rest) => [head, b"DISABLE ON SLAVE", rest].concat(),
        None => definition.to_vec(),
    }
}
