//! Reads the definitions of everything but tables: schemas, tablespaces, routines, triggers, events and views.

use xenon_mysql::link::named;
use xenon_mysql::literal::{identifier, quoted};
use xenon_plan::SqlError;

use super::WHAT;
use super::catalog::VIRTUAL_SCHEMAS;
use super::connection::{Connection, bytes, strings};
use super::frame::{Frame, Kind};

/// Each query lists the type, schema, name and definer of objects, and further settings for their creation.
const ROUTINES: &str =
    "SELECT ROUTINE_TYPE, ROUTINE_SCHEMA, ROUTINE_NAME, DEFINER FROM information_schema.ROUTINES";
const VIEWS: &str = "SELECT 'VIEW', TABLE_SCHEMA, TABLE_NAME, DEFINER FROM information_schema.VIEWS";
const TRIGGERS: &str = "SELECT 'TRIGGER', TRIGGER_SCHEMA, TRIGGER_NAME, DEFINER FROM information_schema.TRIGGERS ORDER BY ACTION_ORDER";
/// The server drops or disables a new event whose schedule has ended, so the session's clock is set back.
const EVENTS: &str = "SELECT 'EVENT', EVENT_SCHEMA, EVENT_NAME, DEFINER, \
     CONCAT('; SET timestamp = ', UNIX_TIMESTAMP(CREATED), ', GLOBAL server_id = ', ORIGINATOR) \
     FROM information_schema.EVENTS";

#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) before_tables: Vec<Frame>,
    pub(super) after_tables: Vec<Frame>,
}

impl Objects {
    pub(super) async fn read(connection: &mut Connection) -> Result<Self, SqlError> {
        let mut objects = Self::default();
        let dialect = connection.dialect;
        // MariaDB and MySQL 5.7 keep routines and events in system tables, whose rows are copied.
        let lists: &[&str] = match dialect.has_data_dictionary() {
            false => &[TRIGGERS, VIEWS],
            true => &[ROUTINES, TRIGGERS, EVENTS, VIEWS],
        };
        for list in lists {
            for row in connection.rows(list).await? {
                objects.add_object(connection, strings(&row)).await?;
            }
        }
        objects.add_schemas(connection).await?;
        if dialect.has_general_tablespaces() {
            objects.add_tablespaces(connection).await?;
        }
        Ok(objects)
    }

    async fn add_object(&mut self, connection: &mut Connection, listed: [String; 5]) -> Result<(), SqlError> {
        let [kind, schema, name, definer, more_settings] = listed;
        if schema == "sys" && definer == "mysql.sys@localhost" && connection.dialect.has_initialize() {
            return Ok(());
        }
        let schema = identifier(&schema);
        let name = format!("{schema}.{}", identifier(&name));
        let row = connection.row(format!("SHOW CREATE {kind} {name}")).await?;
        let (kind, column) = match kind.as_str() {
            "VIEW" => (Kind::View, 1),
            "EVENT" => (Kind::Program, 3),
            _ => (Kind::Program, 2),
        };
        let definition = bytes(&row, column).ok_or_else(|| {
            SqlError::unsupported(WHAT, format!("mysql.admin may not read the definition of {name}"))
        })?;
        let mut settings = format!("USE {schema}{more_settings}");
        if let Some(collation) = named(&row, &["Database Collation"]) {
            settings.push_str(&format!("; ALTER DATABASE {schema} COLLATE {}", quoted(&collation)));
        }
        for variable in ["time_zone", "sql_mode", "collation_connection", "character_set_client"] {
            if let Some(value) = named(&row, &[variable]) {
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

    async fn add_schemas(&mut self, connection: &mut Connection) -> Result<(), SqlError> {
        let sql = format!(
            "SELECT SCHEMA_NAME, DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA \
             WHERE SCHEMA_NAME NOT IN {VIRTUAL_SCHEMAS}"
        );
        for row in connection.rows(sql).await? {
            let [name, collation] = strings(&row);
            // Older servers list every directory, such as lost+found, with this prefix.
            let is_directory = name.starts_with("#mysql50#");
            // MySQL creates its system schema itself, and rejects changes to it.
            if is_directory || name == "mysql" && connection.dialect.has_initialize() {
                continue;
            }
            let schema = identifier(&name);
            let [_, definition] =
                strings(&connection.row(format!("SHOW CREATE DATABASE IF NOT EXISTS {schema}")).await?);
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
        let from = match connection.dialect.has_data_dictionary() {
            false => "'N' FROM information_schema.INNODB_SYS_TABLESPACES",
            true => "ENCRYPTION FROM information_schema.INNODB_TABLESPACES",
        };
        let sql = format!(
            "SELECT NAME, SPACE, ZIP_PAGE_SIZE, {from} WHERE SPACE_TYPE = 'General' AND NAME <> 'mysql'"
        );
        for row in connection.rows(sql).await? {
            let [name, id, block_size, encryption] = strings(&row);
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
