//! Checks that docs/reference/http-api.md matches the event and report types.

use schemars::{JsonSchema, SchemaGenerator};
use std::collections::BTreeSet;
use xenon_api::{Event, EventKind, Report};

/// The words in backticks in the first column of a table, found by its heading.
fn column(heading: &str) -> Vec<String> {
    let page = include_str!("../../../docs/reference/http-api.md");
    let (_, table) = page.split_once(heading).expect("the table is there");
    let rows = table.lines().skip(2).take_while(|line| line.starts_with("| "));
    let first = rows.filter_map(|row| row.split('|').nth(1));
    first.flat_map(|cell| cell.split('`').skip(1).step_by(2)).map(str::to_owned).collect()
}

fn fields<T: JsonSchema>() -> BTreeSet<String> {
    let schema = T::json_schema(&mut SchemaGenerator::default());
    let fields = schema.get("properties").and_then(|fields| fields.as_object()).expect("a struct");
    fields.keys().cloned().collect()
}

#[test]
fn every_kind_of_event_is_described() {
    assert_eq!(column("| kind | what it reports |"), EventKind::ALL.map(EventKind::word));
    // A new kind that ALL lacks is still in the schema.
    let schema = EventKind::json_schema(&mut SchemaGenerator::default()).to_value().to_string();
    assert_eq!(schema.matches("\"const\"").count(), EventKind::ALL.len(), "{schema}");
}

#[test]
fn every_field_of_events_and_reports_is_described() {
    let described = |heading: &str| column(heading).into_iter().collect::<BTreeSet<_>>();
    let event = described("## An event\n\n| field | what it is |");
    assert_eq!(event, fields::<Event>());
    let report = described("## A report\n\n| field | what it is |");
    assert_eq!(report, fields::<Report>());
}
