//! Dumps tables as a script that the `mysql` client can import into a running cluster.
//!
//! The script sets no GTIDs, keeps the binary log on and drops nothing, so an import replicates like any other write. It
//! loads each table under a temporary name, so no row can reach a table that exists.

use std::io::Write;
use std::time::{SystemTime, UNIX_EPOCH};

use xenon_mysql::MysqlClient;
use xenon_mysql::literal::{identifier, quoted};

use super::catalog::{self, Table};
use super::connection::{Connection, Server, strings};
use super::definition::{Definition, RowSource};
use super::script::{SESSION, STRICT, Script, StrictMode};
use super::stop_words::{List, StopWords};
use super::table::export_content;
use super::table_rules;
use super::triggers::Triggers;
use crate::CopyError;

/// Lists the objects of a schema that a dump lacks.
const OTHER_OBJECTS: [&str; 3] = [
    "SELECT 'view', TABLE_NAME FROM information_schema.VIEWS WHERE TABLE_SCHEMA",
    "SELECT LOWER(ROUTINE_TYPE), ROUTINE_NAME FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA",
    "SELECT 'event', EVENT_NAME FROM information_schema.EVENTS WHERE EVENT_SCHEMA",
];

/// The tables of a dump, and their names after the import.
#[derive(Debug, Clone, Copy)]
pub struct DumpRequest<'a> {
    /// The schema and name of each table. The name `*` selects a whole schema.
    pub tables: &'a [xenon_mysqld::Table],
    /// Another schema for the tables. Their triggers and their foreign keys to other schemas are omitted, because those
    /// would tie them to the live tables.
    pub into: Option<&'a str>,
    /// Another name for the only table. Its triggers and foreign keys are omitted.
    pub rename: Option<&'a str>,
}

impl DumpRequest<'_> {
    /// Returns the schema and name of a table after the import.
    fn target<'a>(&'a self, table: &'a Table) -> (&'a str, &'a str) {
        (self.into.unwrap_or(&table.names.0), self.rename.unwrap_or(&table.names.1))
    }
}

/// The result of a dump.
#[derive(Debug, Clone, Default)]
pub struct Dumped {
    /// The number of rows.
    pub rows: u64,
    /// Descriptions of what the selected schemas and tables have, and the script lacks.
    pub omitted: Vec<String>,
    /// The tables that a cluster accepts only while `innodb_strict_mode` is off.
    pub not_strict: Vec<String>,
    /// The conditions under which the imported full-text indexes get their original stop words.
    pub stop_words: Vec<String>,
}

/// Dumps tables of a temporary server, on which it also loads and compares each of them. Writes to `out` block.
///
/// # Errors
/// Nothing is written if a table does not exist. If an import would change data, the script is complete, and the error
/// names the cause.
pub async fn dump_tables(
    client: &MysqlClient,
    request: DumpRequest<'_>,
    out: &mut dyn Write,
) -> Result<Dumped, CopyError> {
    let server = Server::of(client).await?;
    let mut connection = server.connect().await?;
    let mut dumped = Dumped::default();
    let mut tables = resolve(&mut connection, request, &mut dumped.omitted).await?;
    let stop_words = StopWords::read(&server).await?;
    stop_words.sort(&mut tables);
    let stamp = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros();
    let temporary = format!("xenon_import_{stamp:x}");
    let mut trial = server.connect().await?;
    trial.run(format!("CREATE DATABASE {temporary}; USE {temporary}; {SESSION}")).await?;
    // The checks compare the stored bytes, as the source's session reads them.
    trial.run(format!("{STRICT}, character_set_results = binary")).await?;

    let mut script = Script::new(out, trial);
    script.reset_session()?;
    for table in &tables {
        let (schema, name) = request.target(table);
        let is_absent = format!("NOT {}", exists(schema, name));
        // This statement only raises the server's own error for a table that exists.
        let raise = format!("CREATE TABLE {}.{} (x INT PRIMARY KEY)", identifier(schema), identifier(name));
        script.unless(&is_absent, &raise)?;
        script.require(&is_absent)?;
    }
    for table in &tables {
        if let Some(list) = stop_words.of(table, &Definition::read(&mut connection, &table.name).await?) {
            let imported = imported_list(list, &tables, request);
            script.write_statement(imported.choice().as_bytes())?;
            let (schema, name) = &table.names;
            if let List::Table(words) = list
                && !tables.iter().any(|other| other.names == *words)
            {
                dumped
                    .stop_words
                    .push(format!("{schema}.{name} needs {list}, so that table must exist first"));
            }
            if list != stop_words.of_new_index() {
                dumped.stop_words.push(format!(
                    "{schema}.{name} has {list}, unlike the server; make that the global setting of every server \
                     first, because the replicas index the table with their own"
                ));
            }
        }
        Box::pin(dump_table(&mut connection, table, request, &temporary, &mut script, &mut dumped)).await?;
    }
    script.write_statement(b"SET SESSION TRANSACTION READ WRITE")?;
    if script.differences.is_empty() {
        return Ok(dumped);
    }
    let why = format!(
        "{}. To correct the script before you import it, take it from standard output (without --to)",
        script.differences.join("; ")
    );
    Err(CopyError::impossible("an exact dump", why))
}

/// Returns a list under the name that its table has after the import.
fn imported_list(list: &List, tables: &[Table], request: DumpRequest<'_>) -> List {
    let List::Table(words) = list else { return list.clone() };
    let Some(table) = tables.iter().find(|table| table.names == *words) else { return list.clone() };
    let (schema, name) = request.target(table);
    List::Table((schema.to_owned(), name.to_owned()))
}

/// Expands `*`, removes duplicates, and checks that the tables exist and that their new names differ.
async fn resolve(
    connection: &mut Connection,
    request: DumpRequest<'_>,
    omitted: &mut Vec<String>,
) -> Result<Vec<Table>, CopyError> {
    let mut tables: Vec<Table> = Vec::new();
    for (schema, name) in request.tables {
        connection.what = format!("dumping {schema}.{name}");
        let mut filter = format!("TABLE_SCHEMA = {}", quoted(schema));
        if name == "*" {
            for list in OTHER_OBJECTS {
                let rows = connection.rows(format!("{list} = {}", quoted(schema))).await?;
                omitted.extend(
                    rows.iter().map(strings).map(|[kind, name]| format!("the {kind} {schema}.{name}")),
                );
            }
        } else {
            filter.push_str(&format!(" AND TABLE_NAME = {}", quoted(name)));
        }
        let found = catalog::tables(connection, &filter).await?;
        if found.is_empty() {
            let why = "no such table exists at this point, and views are not dumped; xenoncli backup log shows when a \
                       table was created and dropped";
            return Err(CopyError::impossible(&connection.what, why));
        }
        for table in found {
            match tables.iter().find(|other| request.target(other) == request.target(&table)) {
                Some(other) if other.names == table.names => {}
                Some(other) => {
                    let why = format!(
                        "{} and {} would get the same name; dump them separately",
                        other.name, table.name
                    );
                    return Err(CopyError::impossible(&connection.what, why));
                }
                None => tables.push(table),
            }
        }
    }
    for table in &tables {
        // The definition omits the schema of a MERGE table's members if it is the table's own.
        connection.run(format!("USE {}", table.schema)).await?;
        let definition = Definition::read(connection, &table.name).await?;
        let is_alias = match definition.row_source() {
            RowSource::Own => false,
            RowSource::SameSchema => request.rename.is_some(),
            RowSource::Elsewhere => request.rename.is_some() || request.into.is_some(),
        };
        if is_alias {
            let why = "its rows are in other tables, so under another name it would read and change the live ones; \
                       dump those tables instead";
            return Err(CopyError::impossible(&format!("dumping {}", table.name), why));
        }
    }
    for table in tables.iter().filter(|table| table.is_versioned) {
        omitted.push(format!("the history of {}.{}", table.names.0, table.names.1));
    }
    Ok(tables)
}

async fn dump_table(
    connection: &mut Connection,
    table: &Table,
    request: DumpRequest<'_>,
    temporary: &str,
    script: &mut Script<'_>,
    dumped: &mut Dumped,
) -> Result<(), CopyError> {
    connection.what = format!("dumping {}.{}", table.names.0, table.names.1);
    script.trial.what.clone_from(&connection.what);
    connection.run(format!("USE {}", table.schema)).await?;
    let [collation] = strings(&connection.row("SELECT @@collation_database").await?);
    let (schema, name) = request.target(table);
    let target = identifier(schema);
    let header =
        format!("{SESSION};\nCREATE DATABASE IF NOT EXISTS {target} COLLATE {collation};\nUSE {target}");
    script.write_statement(header.as_bytes())?;

    let mut definition = Definition::read(connection, &table.name).await?;
    if request.rename.is_some() {
        definition.detach_constraints();
    } else if schema != table.names.0 {
        let keys = definition.detach_from_other_schemas();
        if keys > 0 {
            let (schema, name) = &table.names;
            dumped.omitted.push(format!("{keys} foreign key(s) from {schema}.{name} to other databases"));
        }
    }
    if connection.dialect.has_data_dictionary() {
        table_rules::lift_in_script(script, &definition)?;
    }
    if script.create_table(definition.renamed(temporary)).await? == StrictMode::OnlyOff {
        dumped.not_strict.push(format!("{}.{}", table.names.0, table.names.1));
    }
    let rows = export_content(connection, table, &definition, temporary, script).await?;
    script.end_trial(temporary).await?;

    // A MERGE table counts the rows of others.
    if rows > 0 {
        script.require(&format!("(SELECT COUNT(*) FROM {temporary}) = {rows}"))?;
    }
    let keeps_name = request.into.is_none() && request.rename.is_none();
    let triggers = if keeps_name { Triggers::read(connection, name).await? } else { Triggers::default() };
    triggers.create_on(temporary, script)?;
    script.write_statement(format!("RENAME TABLE {temporary} TO {}", identifier(name)).as_bytes())?;
    script.require(&format!("NOT {} AND {}", exists(schema, temporary), exists(schema, name)))?;
    if !connection.dialect.has_data_dictionary() {
        triggers.repair_after_rename(name, script)?;
    }
    dumped.rows += rows;
    Ok(())
}

fn exists(schema: &str, name: &str) -> String {
    format!(
        "EXISTS (SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = {} AND TABLE_NAME = {})",
        quoted(schema),
        quoted(name)
    )
}
