//! Reads the rows of a table without loss, encodes them as SQL, and computes their checksum.

use mysql_async::Row;
use serde::{Deserialize, Serialize};
use xenon_mysql::literal::identifier;
use xenon_plan::SqlError;

use super::connection::{Connection, bytes, strings};
use super::json;
use crate::CopyError;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Encoding {
    /// The stored bytes, in the column's own character set.
    Bytes,
    /// The server's text form, such as that of a number or a date.
    Text,
    /// Read as a DOUBLE, because the server prints only six digits of a FLOAT.
    Float,
    /// The number of an ENUM or SET value, because labels can be empty or numeric. The checksum also covers the label.
    Ordinal,
    /// MySQL's binary JSON. The checksum ignores how its numbers are spelled.
    Json,
}

impl Encoding {
    fn of(column_type: &str) -> Self {
        match column_type.split(['(', ' ']).next().unwrap_or_default() {
            "float" | "double" => Self::Float,
            "enum" | "set" => Self::Ordinal,
            "json" => Self::Json,
            "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" | "date" | "time"
            | "datetime" | "timestamp" | "year" | "inet4" | "inet6" | "uuid" => Self::Text,
            _ => Self::Bytes,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Column {
    name: String,
    encoding: Encoding,
    /// A stored generated column is compared, but not inserted.
    generated: bool,
}

/// The stored columns of a table, including invisible ones.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RowFormat {
    table: String,
    columns: Vec<Column>,
}

/// A checksum that does not depend on the order of the rows.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checksum {
    rows: u64,
    sum: u64,
    /// One sum for each column, to name those that differ.
    columns: Vec<u64>,
}

impl RowFormat {
    pub(super) async fn read(connection: &mut Connection, table: &str) -> Result<Self, SqlError> {
        let column = |row| {
            let [name, column_type, _, _, _, extra] = strings(row);
            (!extra.contains("VIRTUAL GENERATED")).then(|| Column {
                name: identifier(&name),
                encoding: Encoding::of(&column_type),
                generated: extra.contains("STORED GENERATED"),
            })
        };
        let rows = connection.rows(format!("SHOW COLUMNS FROM {table}")).await?;
        Ok(Self { table: table.to_owned(), columns: rows.iter().filter_map(column).collect() })
    }

    /// Selects the columns, followed by the labels of the ENUM and SET columns.
    pub(super) fn select(&self) -> String {
        let expression = |Column { name, encoding, .. }: &Column| match encoding {
            Encoding::Float => format!("{name} * 1e0"),
            Encoding::Ordinal => format!("CAST({name} AS UNSIGNED)"),
            Encoding::Bytes | Encoding::Text | Encoding::Json => name.clone(),
        };
        let mut expressions: Vec<_> = self.columns.iter().map(expression).collect();
        let labelled = self.columns.iter().filter(|column| column.encoding == Encoding::Ordinal);
        expressions.extend(labelled.map(|column| column.name.clone()));
        format!("SELECT SQL_NO_CACHE {} FROM {}", expressions.join(","), self.table)
    }

    /// Returns the ENUM and SET labels of a selected row that are valid UTF-8.
    pub(super) fn labels<'a>(&self, row: &'a Row) -> impl Iterator<Item = &'a str> {
        (self.columns.len()..row.len()).filter_map(|index| str::from_utf8(bytes(row, index)?).ok())
    }

    /// Appends a row to an INSERT statement, and begins the statement if `sql` is empty.
    pub(super) fn append(&self, row: &Row, sql: &mut Vec<u8>) {
        let inserted = || self.columns.iter().enumerate().filter(|(_, column)| !column.generated);
        if sql.is_empty() {
            let names: Vec<_> = inserted().map(|(_, column)| column.name.as_str()).collect();
            sql.extend(format!("INSERT INTO {} ({}) VALUES (", self.table, names.join(",")).bytes());
        } else {
            sql.extend_from_slice(b",(");
        }
        for (position, (index, column)) in inserted().enumerate() {
            if position > 0 {
                sql.push(b',');
            }
            match (bytes(row, index), column.encoding) {
                (None, _) => sql.extend_from_slice(b"NULL"),
                (Some(number), Encoding::Ordinal) => sql.extend_from_slice(number),
                (Some(value), Encoding::Bytes) => append_literal(b"_binary'", value, sql),
                (Some(value), Encoding::Json) => json::append(value, sql),
                (Some(value), _) => append_literal(b"'", value, sql),
            }
        }
        sql.push(b')');
    }

    pub(super) fn add_to(&self, checksum: &mut Checksum, row: &Row) {
        self.add_values(checksum, |index| bytes(row, index));
    }

    fn add_values<'a>(&self, checksum: &mut Checksum, value: impl Fn(usize) -> Option<&'a [u8]>) {
        checksum.columns.resize(self.columns.len(), 0);
        let mut labels = self.columns.len()..;
        let mut row_crc = 0;
        for (index, (column, sum)) in self.columns.iter().zip(&mut checksum.columns).enumerate() {
            let crc = match column.encoding {
                Encoding::Json => extend_crc(0, value(index).map(json::normalize).as_deref()),
                Encoding::Ordinal => extend_crc(extend_crc(0, value(index)), labels.next().and_then(&value)),
                Encoding::Bytes | Encoding::Text | Encoding::Float => extend_crc(0, value(index)),
            };
            *sum = sum.wrapping_add(u64::from(crc));
            row_crc = crc32c::crc32c_append(row_crc, &crc.to_be_bytes());
        }
        checksum.rows += 1;
        checksum.sum = checksum.sum.wrapping_add(u64::from(row_crc));
    }

    fn differing_columns(&self, one: &Checksum, other: &Checksum) -> Vec<&str> {
        self.columns
            .iter()
            .enumerate()
            .filter(|(index, _)| one.columns.get(*index) != other.columns.get(*index))
            .map(|(_, column)| column.name.as_str())
            .collect()
    }
}

fn extend_crc(crc: u32, value: Option<&[u8]>) -> u32 {
    let length = value.map_or(u64::MAX, |value| value.len() as u64);
    crc32c::crc32c_append(crc32c::crc32c_append(crc, &length.to_be_bytes()), value.unwrap_or_default())
}

pub(super) fn append_literal(opening: &[u8], value: &[u8], sql: &mut Vec<u8>) {
    sql.extend_from_slice(opening);
    for &byte in value {
        if matches!(byte, b'\'' | b'\\') {
            sql.push(b'\\');
        }
        sql.push(byte);
    }
    sql.push(b'\'');
}

/// The donor's checksum of a table.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TableCheck {
    pub(super) format: RowFormat,
    pub(super) checksum: Checksum,
}

impl TableCheck {
    /// Reads the loaded table, and fails if its rows differ from the donor's.
    pub(super) async fn verify(&self, connection: &mut Connection) -> Result<(), CopyError> {
        connection.what = format!("verifying the logical copy of {}", self.format.table);
        let mut found = Checksum::default();
        let add = async |row| {
            self.format.add_to(&mut found, &row);
            Ok(())
        };
        connection.for_each(&self.format.select(), add).await?;
        if found == self.checksum {
            return Ok(());
        }
        let columns = self.format.differing_columns(&found, &self.checksum).join(", ");
        let place = if columns.is_empty() { columns } else { format!(" in column(s) {columns}") };
        let why = format!(
            "the {} loaded row(s) differ from the donor's {}{place}; use a physical copy method",
            found.rows, self.checksum.rows
        );
        Err(CopyError::impossible(&connection.what, why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_label_or_document_names_its_column() {
        let column = |name: &str, encoding| Column { name: name.to_owned(), encoding, generated: false };
        let columns = vec![column("e", Encoding::Ordinal), column("j", Encoding::Json)];
        let format = RowFormat { table: "t".to_owned(), columns };
        assert_eq!(format.select(), "SELECT SQL_NO_CACHE CAST(e AS UNSIGNED),j,e FROM t");
        let sum = |row: [&'static str; 3]| {
            let mut checksum = Checksum::default();
            format.add_values(&mut checksum, |index| Some(row[index].as_bytes()));
            checksum
        };
        let donor = sum(["1", "[1.50]", "😀"]);
        assert_eq!(donor, sum(["1", "[1.5]", "😀"]));
        assert_eq!(format.differing_columns(&donor, &sum(["1", "[1.5]", "?"])), ["e"]);
        assert_eq!(format.differing_columns(&donor, &sum(["1", "[1.6]", "😀"])), ["j"]);
    }
}
