//! `backup log`: lists archived transactions.

use super::source::Source;
use super::workspace;
use crate::access::Access;
use crate::arguments::LogArguments;
use crate::failure::Outcome;
use crate::output::{self, Output, advise, printable};
use crate::views::Object;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};
use xenon_dialect::identifier;
use xenon_restore::{LogEntry, LogFilter, read_log};

pub(super) async fn run(arguments: LogArguments, access: &Access, output: Output) -> Outcome {
    let LogArguments { since, until, table, ddl, limit, store } = arguments;
    let source = Source::open(access, &store).await?;
    let filter = LogFilter { since, until, table, only_ddl: ddl, within: None, limit: limit as usize };
    workspace::using(workspace::for_reading(None).await?, async |workspace| {
        let (entries, notes) =
            read_log(&source.archive, source.history.as_deref(), &filter, &workspace.logs()).await?;
        notes.iter().for_each(|text| output::note(&format!("Note: {text}")));
        if entries.len() == filter.limit {
            advise(&format!("These are the newest {limit} matches. For older ones, use --until or --limit."));
        }
        if entries.is_empty()
            && let Some((schema, name)) = &filter.table
            && name.contains('.')
        {
            let table = format!("{}.{}", identifier(schema), identifier(name));
            advise(&printable(&format!(
                "The table was read as {table}. If the database's name has a dot, quote it with backticks."
            )));
        }
        let zone = TimeZone::system();
        match output {
            Output::Table if entries.is_empty() => output::print("no archived transaction matches"),
            Output::Table => output::print(&lines(&entries, &zone).join("\n")),
            Output::Json => output::json(&Object::new(vec![("transactions", to_json(&entries, &zone))])),
        }
    })
    .await
}

/// Formats a time so that `--until` accepts it.
pub(super) fn time_text(time: Timestamp, zone: &TimeZone) -> String {
    let digits = if time.subsec_nanosecond() == 0 { 0 } else { 6 };
    format!("{:.digits$}", time.display_with_offset(zone.to_offset(time)))
}

/// Formats the name of a database or table so that `--table` accepts it.
fn name_text(name: &str) -> String {
    if name.contains(['.', '`', ',', ' ']) { identifier(name) } else { name.to_owned() }
}

fn tables(entry: &LogEntry) -> Vec<String> {
    let names =
        entry.tables.iter().map(|(schema, name)| format!("{}.{}", name_text(schema), name_text(name)));
    names.chain(entry.has_unknown_tables.then(|| "?".to_owned())).collect()
}

pub(super) fn lines(entries: &[LogEntry], zone: &TimeZone) -> Vec<String> {
    let line = |entry: &LogEntry| {
        let (time, kind) = (time_text(entry.time, zone), entry.statement.as_deref().unwrap_or("rows"));
        let changes = if entry.changes.is_empty() {
            String::new()
        } else {
            format!("  ({})", entry.changes.join(", "))
        };
        printable(
            format!(
                "{time}  {}  {:>8} B  {kind} {}{changes}",
                entry.gtid,
                entry.bytes,
                tables(entry).join(", ")
            )
            .trim_end(),
        )
    };
    entries.iter().map(line).collect()
}

pub(super) fn to_json(entries: &[LogEntry], zone: &TimeZone) -> Value {
    let object = |entry: &LogEntry| {
        json!({
            "gtid": printable(&entry.gtid.to_string()),
            "time": time_text(entry.time, zone),
            "unix_us": entry.time.as_microsecond(),
            "bytes": entry.bytes,
            "statement": entry.statement,
            "changes": entry.changes,
            "tables": tables(entry),
        })
    };
    entries.iter().map(object).collect()
}

#[cfg(test)]
mod tests {
    use super::name_text;

    #[test]
    fn quotes_only_ambiguous_names() {
        for (name, text) in [("订单", "订单"), ("*", "*"), ("a.b", "`a.b`"), ("a`b", "`a``b`")] {
            assert_eq!(name_text(name), text);
        }
    }
}
