//! `backup list`: shows the restorable periods, backups and gaps of each history.

use super::log::time_text;
use super::source::Source;
use crate::access::Access;
use crate::arguments::StoreArguments;
use crate::failure::Outcome;
use crate::output::{self, Output, printable};
use crate::views::Object;
use jiff::tz::TimeZone;
use serde_json::{Value, json};
use xenon_archive::{Backup, Catalog};
use xenon_restore::timestamp_of_ms;

pub(super) async fn run(arguments: &StoreArguments, access: &Access, output: Output) -> Outcome {
    let source = Source::open(access, arguments).await?;
    let all: Vec<_> = source.archive.histories().await?.into_iter().map(|history| history.id).collect();
    if output == Output::Json {
        let catalog = match source.history.as_ref().or(all.last()) {
            Some(id) => Some(source.archive.catalog(id).await?),
            None => None,
        };
        let list = |of: fn(&Catalog) -> Value| catalog.as_ref().map_or(json!([]), of);
        return output::json(&Object::new(vec![
            ("history", json!(catalog.as_ref().map(|catalog| &catalog.history.id))),
            ("histories", json!(all)),
            ("windows", list(|catalog| json!(catalog.windows))),
            ("backups", list(|catalog| catalog.backups.iter().map(backup_json).collect())),
            ("gaps", list(|catalog| json!(catalog.gaps))),
        ]));
    }
    if all.is_empty() {
        return output::print("the store has no backups yet");
    }
    for id in source.history.map_or(all, |id| vec![id]) {
        output::print(&printable(&text(&source.archive.catalog(&id).await?)))?;
    }
    Ok(())
}

fn backup_json(backup: &Backup) -> Value {
    json!({
        "id": backup.id,
        "history": backup.info.history,
        "node": backup.info.node,
        "unix_ms": backup.info.unix_ms,
        "bytes": backup.bytes,
        "gtid_executed": backup.info.executed,
        "server_version": backup.info.server_version,
        "usable": backup.is_usable(),
        "defect": backup.defect.as_ref().map(ToString::to_string),
    })
}

fn text(catalog: &Catalog) -> String {
    let time = |unix_ms| time_text(timestamp_of_ms(unix_ms), &TimeZone::system());
    let mut lines = vec![format!("History {}, begun {}", catalog.history.id, time(catalog.history.unix_ms))];
    for window in &catalog.windows {
        lines.push(format!("restorable  {} to {}", time(window.from_unix_ms), time(window.until_unix_ms)));
    }
    if !catalog.is_current {
        lines.push(
            "its end is not restorable, because no backup leads there; --history selects another history"
                .to_owned(),
        );
    }
    for gap in &catalog.gaps {
        lines.push(format!(
            "gap         {} to {}: {}",
            time(gap.from_unix_ms),
            time(gap.until_unix_ms),
            gap.reason
        ));
    }
    for backup in &catalog.backups {
        let mut line = format!("backup      {}", backup.id);
        if backup.position().is_some() {
            line += &format!(", {} MiB, from {}", backup.bytes >> 20, backup.info.node);
        }
        if let Some(defect) = &backup.defect {
            line += &format!("; {defect}");
        }
        lines.push(line);
    }
    lines.join("\n  ")
}
