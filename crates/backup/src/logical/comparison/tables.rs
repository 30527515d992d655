//! Outlines a table: its columns, indexes, constraints, options and partitions.

use xenon_dialect::lexer::Syntax;

use super::canonical::{ANY, canonical, lower_case, remove, starts_with, words};
use super::outline::{Outline, Part};
use crate::logical::definition::{ColumnInfo, Definition, find};

/// A server may omit these defaults. InnoDB ignores the type of an index.
const IMPLIED_IN_KEYS: [&[&str]; 4] =
    [&["on", ANY, "restrict"], &["on", ANY, "no", "action"], &["using", "btree"], &["using", "hash"]];
/// The counter, the place of the files and a default differ between equal tables.
const IGNORED_OPTIONS: [&[&str]; 3] =
    [&["auto_increment", "=", ANY], &[ANY, "directory", "=", ANY], &["encryption", "=", "'N"]];

pub(super) fn outline(name: &str, (schema, table): &(String, String), definition: &Definition) -> Outline {
    let mut parts = Vec::new();
    for column in &definition.columns {
        parts.extend(column_parts(column, schema, definition));
    }
    let order = definition.columns.iter().map(|column| column.name.clone());
    parts.push(Part::new("the order of the columns", order.collect()));
    let body = definition.lines().skip(1).take_while(|line| !line.starts_with(b")"));
    let keys = body.filter(|line| !line.starts_with(b"  `"));
    parts.extend(keys.map(|line| key_part(without_comma(line), schema)));
    let mut tail = definition.lines().skip_while(|line| !line.starts_with(b")"));
    parts.extend(option_parts(tail.next().unwrap_or_default()));
    parts.extend(partition_parts(&tail.collect::<Vec<_>>().join(&b'\n'), schema));
    Outline { label: name.to_owned(), name: format!("{schema}.{table}"), parts: Some(parts) }
}

fn without_comma(line: &[u8]) -> &[u8] {
    line.strip_suffix(b",").unwrap_or(line)
}

fn column_parts(column: &ColumnInfo, schema: &str, definition: &Definition) -> [Part; 2] {
    let ColumnInfo { name, full_type, collation, .. } = column;
    let mut type_words = canonical(full_type.as_bytes(), schema, Syntax::default());
    type_words.push(lower_case(collation.as_bytes()));
    let of_type =
        Part::new(format!("the type of {name}"), type_words).shown_as(&format!("{full_type} {collation}"));

    let start = format!("  {name} ");
    let line = definition.lines().find_map(|line| line.strip_prefix(start.as_bytes()));
    let line = without_comma(line.unwrap_or_default());
    let attributes = line.strip_prefix(full_type.as_bytes()).unwrap_or(line);
    let attribute_words = canonical(attributes, schema, Syntax::default());
    let has_expression = find(attributes, b" (").is_some();
    let is_series_specific = has_expression || find(attributes, b" DEFAULT 0x").is_some();
    let of_attributes = Part::new(format!("the column {name}"), attribute_words)
        .shown_as(&String::from_utf8_lossy(line))
        .series_specific_if(is_series_specific);
    [of_type, of_attributes]
}

/// Outlines an index or a constraint.
fn key_part(line: &[u8], schema: &str) -> Part {
    let text = String::from_utf8_lossy(line);
    let label = text.split(" (").next().unwrap_or_default().trim();
    let mut key_words = canonical(line, schema, Syntax::default());
    for phrase in IMPLIED_IN_KEYS {
        remove(&mut key_words, phrase);
    }
    // MySQL 5.7 ignores DESC.
    let is_series_specific = [" CHECK (", "((", ",(", " DESC"].iter().any(|part| text.contains(part));
    Part::new(label, key_words).shown_as(&text).series_specific_if(is_series_specific)
}

fn option_parts(line: &[u8]) -> [Part; 2] {
    let text = String::from_utf8_lossy(line.strip_prefix(b")").unwrap_or(line));
    let mut options = words(text.as_bytes(), Syntax::default());
    let collation = options.windows(3).find(|phrase| starts_with(phrase, &["collate", "="]));
    let collation = collation.unwrap_or_default().to_vec();
    remove(&mut options, &["collate", "=", ANY]);
    for phrase in IGNORED_OPTIONS {
        remove(&mut options, phrase);
    }
    [
        Part::new("the list of options", options).shown_as(&text),
        // Each series omits its own default.
        Part::new("the default collation", collation).series_specific_if(true),
    ]
}

fn partition_parts(clause: &[u8], schema: &str) -> Vec<Part> {
    let mut clause = canonical(clause, schema, Syntax::default());
    remove(&mut clause, &[ANY, "directory", "=", ANY]);
    let mut parts = Vec::new();
    for pair in clause.windows(2) {
        match [pair[0].as_str(), pair[1].as_str()] {
            ["partitions", count] => parts.push(Part::new(format!("{count} partitions"), Vec::new())),
            ["partition", name] if name != "by" => {
                parts.push(Part::new(format!("the partition {name}"), Vec::new()))
            }
            _ => {}
        }
    }
    parts.push(Part::new("the partitioning", clause).series_specific_if(true));
    parts
}
