//! `--dry-run`: shows where a restore would stop, and verifies the pieces that it would replay.

use super::log::{lines, time_text, to_json};
use super::source::Source;
use super::workspace;
use crate::arguments::PointArguments;
use crate::failure::Outcome;
use crate::output::{self, Output};
use crate::views::Object;
use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use serde_json::json;
use std::path::Path;

/// The number of transactions that are shown on each side.
const NEIGHBOURS: usize = 5;

pub(super) async fn run(
    source: &Source,
    point: &PointArguments,
    basedir: Option<&Path>,
    output: Output,
) -> Outcome {
    let zone = point.until.as_ref().map_or_else(TimeZone::system, |time| time.time_zone().clone());
    let time = point.until.as_ref().map_or_else(Timestamp::now, Zoned::timestamp);
    let zone_name = time.to_zoned(zone.clone()).strftime("%:Q").to_string();
    workspace::using(workspace::for_reading(point.work_dir.as_deref()).await?, async |workspace| {
        // A dry run also works on a host without a server.
        let mysqld = source
            .mysqld(basedir, None, workspace)
            .ok()
            .filter(|_| basedir.is_some() || source.config().is_some());
        let plan = source.plan(point, mysqld.as_ref(), workspace).await?;
        let logs = workspace.logs();
        let applied = plan.last_applied(NEIGHBOURS, &logs).await?;
        // Damage after the target does not affect the restore.
        let omitted = plan.first_omitted(NEIGHBOURS, &logs).await.unwrap_or_else(|error| {
            output::note(&format!("xenoncli: warning: the omitted transactions cannot be shown: {error}"));
            Vec::new()
        });
        if output == Output::Json {
            return output::json(&Object::new(vec![
                ("ok", json!(true)),
                ("history", json!(plan.history)),
                ("backup", json!(plan.backup_id())),
                ("zone", json!(zone_name)),
                ("transactions", json!(plan.verify(&logs).await?)),
                ("gtid_executed", json!(plan.executed)),
                ("last_applied", to_json(&applied, &zone)),
                ("first_omitted", to_json(&omitted, &zone)),
            ]));
        }
        if point.until.is_some() {
            output::print(&format!("Target: {}, which is {time}", time_text(time, &zone)))?;
        }
        output::print(&format!(
            "Backup: {} of history {}\nTime zone: {zone_name}",
            plan.backup_id(),
            plan.history
        ))?;
        for (title, entries) in [("Last restored", applied), ("First omitted", omitted)] {
            let list =
                if entries.is_empty() { "none".to_owned() } else { lines(&entries, &zone).join("\n  ") };
            output::print(&format!("{title}:\n  {list}"))?;
        }
        let count = plan.verify(&logs).await?;
        output::print(&format!(
            "{count} transaction(s) would be replayed, and their pieces are intact. Nothing was changed."
        ))
    })
    .await
}
