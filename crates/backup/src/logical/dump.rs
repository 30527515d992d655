//! Writes tables as an SQL script that the `mysql` client can import into a running cluster.
//!
//! The script sets no GTIDs, keeps the binary log on and drops nothing, so an import replicates like any other write.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;

use xenon_mysql::MysqlClient;
use xenon_mysql::link::named;
use xenon_mysql::literal::{identifier, quoted};
use xenon_mysqld::Table;

use super::connection::{Connection, Server, bytes, strings};
use super::export::{STATEMENT_BYTES, without_archive_counter};
use super::rows::RowFormat;
use crate::CopyError;

const SESSION: &str = "SET NAMES utf8mb4;\nSET time_zone = '+00:00', foreign_key_checks = 0, autocommit = 1, \
     sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,NO_ENGINE_SUBSTITUTION'";
/// Ends the definition of a trigger, which can contain semicolons.
const DELIMITER: &str = ";;;";

/// Dumps tables of a server that has no writers, and returns the number of rows. Writes to `out` block.
///
/// The table name `*` selects a whole schema. With `into`, the script creates the tables in that schema, and omits their
/// triggers, which could change the original tables.
///
/// # Errors
/// Nothing is written if a table does not exist. If the server cannot print a label that rows use, the script is
/// complete, and the error says what to correct in it.
pub async fn dump_tables(
    client: &MysqlClient,
    tables: &[Table],
    into: Option<&str>,
    out: &mut dyn Write,
) -> Result<u64, CopyError> {
    let mut connection = Server::of(client).await?.connect().await?;
    let (mut rows, mut misprinted) = (0, Vec::new());
    for (schema, name) in resolve(&mut connection, tables).await? {
        connection.what = format!("dumping {schema}.{name}");
        connection.run(format!("USE {}", identifier(&schema))).await?;
        let [collation] = strings(&connection.row("SELECT @@collation_database").await?);
        let target = identifier(into.unwrap_or(&schema));
        let header = format!(
            "{SESSION};\nCREATE DATABASE IF NOT EXISTS {target} COLLATE {collation};\nUSE {target};\n"
        );
        write(out, &[header.as_bytes()])?;
        let (count, lost) = dump_table(&mut connection, &identifier(&name), out).await?;
        rows += count;
        misprinted.extend((!lost.is_empty()).then(|| format!("{lost} in {schema}.{name}")));
        if into.is_none() {
            dump_triggers(&mut connection, &name, out).await?;
        }
    }
    if !misprinted.is_empty() {
        let why = format!(
            "the server prints ? for these characters of ENUM or SET labels: {}. Take the script from standard output \
             (without --to), and correct its CREATE TABLE statements before you import it",
            misprinted.join(", ")
        );
        return Err(CopyError::impossible("an exact dump", why));
    }
    Ok(rows)
}

/// Expands `*`, removes duplicates, and checks that the tables exist.
async fn resolve(connection: &mut Connection, wanted: &[Table]) -> Result<Vec<Table>, CopyError> {
    let mut tables = Vec::new();
    for (schema, name) in wanted {
        connection.what = format!("dumping {schema}.{name}");
        let only = if name == "*" { String::new() } else { format!("AND TABLE_NAME = {}", quoted(name)) };
        let sql = format!(
            "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE <> 'VIEW' AND TABLE_SCHEMA = {} {only} \
             ORDER BY TABLE_TYPE <> 'SEQUENCE', 1",
            quoted(schema)
        );
        let found = connection.rows(sql).await?;
        if found.is_empty() {
            let why = "no such table exists at this point; xenoncli backup log shows when it was created and dropped";
            return Err(CopyError::impossible(&connection.what, why));
        }
        for [name] in found.iter().map(strings) {
            let table = (schema.clone(), name);
            if !tables.contains(&table) {
                tables.push(table);
            }
        }
    }
    Ok(tables)
}

/// Returns the number of rows, and the four-byte characters of their labels that the table's definition lacks.
async fn dump_table(
    connection: &mut Connection,
    table: &str,
    out: &mut dyn Write,
) -> Result<(u64, String), CopyError> {
    let definition = connection.row(format!("SHOW CREATE TABLE {table}")).await?;
    let definition = bytes(&definition, 1).unwrap_or_default();
    write_statement(out, &without_archive_counter(definition))?;
    let format = RowFormat::read(connection, table).await?;
    let (mut rows, mut insert, mut wide) = (0, Vec::new(), BTreeSet::new());
    let encode = async |row| {
        rows += 1;
        wide.extend(format.labels(&row).flat_map(str::chars).filter(|it| it.len_utf8() == 4));
        format.append(&row, &mut insert);
        if insert.len() >= STATEMENT_BYTES {
            write_statement(out, &std::mem::take(&mut insert))?;
        }
        Ok(())
    };
    connection.for_each(&format.select(), encode).await?;
    if !insert.is_empty() {
        write_statement(out, &insert)?;
    }
    let definition = String::from_utf8_lossy(definition);
    Ok((rows, wide.into_iter().filter(|it| !definition.contains(*it)).collect()))
}

async fn dump_triggers(
    connection: &mut Connection,
    table: &str,
    out: &mut dyn Write,
) -> Result<(), CopyError> {
    let sql = format!(
        "SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = DATABASE() \
         AND EVENT_OBJECT_TABLE = {} ORDER BY ACTION_ORDER",
        quoted(table)
    );
    for [name] in connection.rows(sql).await?.iter().map(strings) {
        let row = connection.row(format!("SHOW CREATE TRIGGER {}", identifier(&name))).await?;
        let settings = ["sql_mode", "collation_connection", "character_set_client"].map(|variable| {
            format!("{variable} = {}", quoted(&named(&row, &[variable]).unwrap_or_default()))
        });
        let before = format!("SET {};\nDELIMITER {DELIMITER}\n", settings.join(", "));
        let after = format!("\n{DELIMITER}\nDELIMITER ;\n");
        write(out, &[before.as_bytes(), bytes(&row, 2).unwrap_or_default(), after.as_bytes()])?;
    }
    Ok(())
}

/// Escapes two bytes of string literals: the client rejects NUL, and drops a carriage return before a line feed.
fn write_statement(out: &mut dyn Write, sql: &[u8]) -> Result<(), CopyError> {
    for part in sql.split_inclusive(|byte| matches!(byte, 0 | b'\r')) {
        match part {
            [text @ .., 0] => write(out, &[text, b"\\0"])?,
            [text @ .., b'\r'] => write(out, &[text, b"\\r"])?,
            text => write(out, &[text])?,
        }
    }
    write(out, &[b";\n"])
}

fn write(out: &mut dyn Write, parts: &[&[u8]]) -> Result<(), CopyError> {
    let written = parts.iter().try_for_each(|part| out.write_all(part));
    written.map_err(|error| CopyError::io("cannot write", Path::new("the dump"), error))
}
