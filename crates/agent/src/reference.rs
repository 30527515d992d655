//! Checks that the reference pages describe all event and report fields, and all doctor checks.

use schemars::{JsonSchema, SchemaGenerator};
use std::collections::BTreeSet;
use std::path::Path;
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

/// Returns the code at `path` without tests and whitespace.
fn compact_code(path: &Path) -> String {
    if path.is_dir() {
        let files = path.read_dir().unwrap().map(|entry| entry.unwrap().path());
        return files.filter(|file| !file.ends_with("tests.rs")).map(|file| compact_code(&file)).collect();
    }
    std::fs::read_to_string(path)
        .unwrap()
        .split("mod tests {")
        .take(1)
        .flat_map(str::split_whitespace)
        .collect()
}

#[test]
fn every_doctor_check_is_described() {
    let sources = [
        "src/admin",
        "src/http/doctor.rs",
        "../api/src/doctor",
        "../cli/src/commands/doctor",
        "../diagnosis/src/doctor",
        "../plan/src",
    ];
    let code: String = sources.iter().map(|path| compact_code(Path::new(path))).collect();
    // A check's name is a string literal after one of these.
    let before = ".ok( add( .is( check= check: CHECK:&str= unique( equal( finding(node, privileges(";
    let pieces: Vec<_> = code.split('"').collect();
    let named = pieces.windows(2).filter(|pair| before.split(' ').any(|it| pair[0].ends_with(it)));
    let mut checks: BTreeSet<_> = named.map(|pair| pair[1]).collect();
    checks.extend(xenon_options::SETTINGS.iter().map(|setting| setting.check));
    checks.extend(["rebuild", "backup"]);

    let rows = include_str!("../../../docs/repair/findings.md").lines();
    // The second column names the commands that report the finding.
    let is_doctors = |row: &&str| row.split('|').nth(2).is_some_and(|cell| cell.contains("doctor"));
    let described =
        rows.filter(is_doctors).filter_map(|row| row.strip_prefix("| `")?.split('`').next()).collect();
    assert_eq!(checks.symmetric_difference(&described).copied().collect::<Vec<_>>(), [""; 0]);
}
