//! Values that the recipient computes again: generated columns, the indexes on them, and checks.
//!
//! An expression over a TIMESTAMP depends on the zone of the session that wrote the row. Such a row is therefore loaded
//! under the offset that the donor's zone has at that time. Unlike a zone, an offset has no ambiguous hour, and means the
//! same on every server.

use std::collections::BTreeMap;

use xenon_mysql::link::named;
use xenon_mysql::literal::identifier;

use super::connection::{Connection, bytes};
use super::definition::{ColumnInfo, Definition, find, parenthesized};
use super::rows::{Checksum, RowFormat};
use crate::CopyError;

const UTC: &str = "'+00:00'";
const SERVER_ZONE: &str = "@@global.time_zone";

/// An index, and those of its columns that only the index stores.
pub(super) struct VirtualIndex<'a> {
    name: String,
    columns: Vec<&'a ColumnInfo>,
}

impl VirtualIndex<'_> {
    /// Returns a format that reads the values from the index.
    pub(super) fn format(&self, table: &str) -> RowFormat {
        RowFormat::compared(format!("{table} FORCE INDEX ({})", self.name), &self.columns)
    }

    /// Reads the index under the zone in which its rows were written. While clients write, InnoDB computes a value again,
    /// and skips the entry if the result differs (seen on MariaDB 10.11).
    pub(super) async fn checksum(
        &self,
        connection: &mut Connection,
        table: &str,
        is_in_server_zone: bool,
    ) -> Result<Checksum, CopyError> {
        if !is_in_server_zone {
            return self.format(table).checksum(connection).await;
        }
        connection.run(format!("SET time_zone = {SERVER_ZONE}")).await?;
        let checksum = self.format(table).checksum(connection).await?;
        connection.run(format!("SET time_zone = {UTC}")).await?;
        Ok(checksum)
    }
}

pub(super) async fn virtual_indexes<'a>(
    connection: &mut Connection,
    table: &str,
    definition: &'a Definition,
) -> Result<Vec<VirtualIndex<'a>>, CopyError> {
    if !definition.columns.iter().any(ColumnInfo::is_virtual) {
        return Ok(Vec::new());
    }
    let mut indexes = BTreeMap::<String, Vec<_>>::new();
    for row in connection.rows(format!("SHOW INDEX FROM {table}")).await? {
        let field = |name| named(&row, &[name]).unwrap_or_default();
        let is_readable = field("Index_type") == "BTREE"
            && field("Sub_part").is_empty()
            && field("Visible") != "NO"
            && field("Ignored") != "YES";
        let name = identifier(&field("Column_name"));
        if is_readable
            && let Some(column) = definition.columns.iter().find(|it| it.name == name && it.is_virtual())
        {
            indexes.entry(identifier(&field("Key_name"))).or_default().push(column);
        }
    }
    Ok(indexes.into_iter().map(|(name, columns)| VirtualIndex { name, columns }).collect())
}

/// Returns an expression for the offset in seconds under which a row is loaded, or `None` for UTC.
pub(super) async fn row_offset(
    connection: &mut Connection,
    table: &str,
    definition: &Definition,
    indexes: &[VirtualIndex<'_>],
) -> Result<Option<String>, CopyError> {
    let generated = definition.columns.iter().filter_map(|column| definition.generation(column));
    let functional = definition.lines().filter(|line| is_functional_key(line));
    let expressions: Vec<_> = generated.chain(functional).chain(definition.enforced_checks()).collect();
    let is_used =
        |column: &&ColumnInfo| expressions.iter().any(|text| find(text, column.name.as_bytes()).is_some());
    let used = definition.columns.iter().filter(|column| column.data_type == "timestamp").filter(is_used);
    let offsets: Vec<_> = used
        .map(|ColumnInfo { name, .. }| {
            format!("TIMESTAMPDIFF(SECOND, {name}, CONVERT_TZ({name}, {UTC}, {SERVER_ZONE}))")
        })
        .collect();
    if offsets.is_empty() {
        return Ok(None);
    }
    // Many applications write in UTC, whatever the server's zone is.
    let in_server_zone = mismatches(connection, SERVER_ZONE, table, definition, indexes).await?;
    if in_server_zone > 0 && mismatches(connection, UTC, table, definition, indexes).await? < in_server_zone {
        return Ok(None);
    }
    Ok(Some(format!("COALESCE({}, 0)", offsets.join(", "))))
}

fn is_functional_key(line: &[u8]) -> bool {
    let is_key = line.starts_with(b"  KEY ") || line.starts_with(b"  UNIQUE KEY ");
    is_key && (find(line, b"((").is_some() || find(line, b",(").is_some())
}

/// Counts the stored values and the indexes that differ from their expression in this zone, and the failing checks.
async fn mismatches(
    connection: &mut Connection,
    zone: &str,
    table: &str,
    definition: &Definition,
    indexes: &[VirtualIndex<'_>],
) -> Result<u64, CopyError> {
    connection.run(format!("SET time_zone = {zone}")).await?;
    let mut count = 0;
    for column in definition.columns.iter().filter(|column| column.is_stored_generated()) {
        let expression = definition.generation(column).and_then(parenthesized).map(str::from_utf8);
        let Some(Ok(expression)) = expression else { continue };
        let compare = async |row| {
            count += u64::from(bytes(&row, 0) != Some(b"1"));
            Ok(())
        };
        connection
            .for_each(&format!("SELECT {} <=> {expression} FROM {table}", column.name), compare)
            .await?;
    }
    for condition in definition.enforced_checks().filter_map(|condition| str::from_utf8(condition).ok()) {
        let violation = async |_| {
            count += 1;
            Ok(())
        };
        connection.for_each(&format!("SELECT 1 FROM {table} WHERE NOT {condition}"), violation).await?;
    }
    for index in indexes {
        let computed = RowFormat::compared(format!("{table} USE INDEX ()"), &index.columns);
        count += u64::from(
            index.format(table).checksum(connection).await? != computed.checksum(connection).await?,
        );
    }
    connection.run(format!("SET time_zone = {UTC}")).await?;
    Ok(count)
}
