//! Fills the time zone tables of new data from the host's zone files.
//!
//! The server's own loader is missing from some installations, and cannot read the compact zone files of newer systems.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use xenon_plan::SqlError;

use crate::MysqlClient;
use crate::link::{Purpose, until};
use crate::literal::quoted;

const WHAT: &str = "loading the time zones";
/// The IDs count down from here. Zones that an operator adds then get the same IDs on nodes with other zone files.
const FIRST_ID: usize = 1_000_000;
/// The end of the widest range of TIMESTAMP, in 2106.
const LAST_SECOND: i64 = u32::MAX as i64;
/// The server refuses a zone with more than 370 transitions.
const TRANSITIONS_MAX: usize = 360;
const ROWS_PER_STATEMENT: usize = 5_000;

/// An offset in seconds, whether it is daylight saving time, and its abbreviation.
type Offset = (i32, bool, String);
/// The offsets of a zone, each with the Unix time from which it applies.
type Rules = Vec<(i64, Offset)>;

impl MysqlClient {
    /// Loads the zones outside the binary log. A host without zone files gets only UTC.
    pub async fn load_time_zones(&self, deadline: Duration) -> Result<(), SqlError> {
        let statements = tokio::task::spawn_blocking(|| statements(host_zones())).await;
        let statements = statements.map_err(|error| SqlError::lost(WHAT, error.to_string()))?;
        let until = until(deadline);
        let mut link = self.open(Purpose::Changing, until).await?;
        link.run(WHAT, "SET SESSION sql_log_bin = 0", until).await?;
        for statement in statements {
            link.run(WHAT, statement, until).await?;
        }
        link.quit(until).await;
        Ok(())
    }
}

/// Returns the zones by their names in lower case, because the server ignores case. Blocking.
fn host_zones() -> BTreeMap<String, (String, TimeZone)> {
    let database = jiff::tz::db();
    let names = database.available().map(|name| name.to_string());
    let names = names
        .filter(|name| !name.starts_with("right/") && !name.starts_with("posix/") && name != "localtime");
    let zones = names.filter_map(|name| Some((name.clone(), database.get(&name).ok()?)));
    let zones: Vec<(String, TimeZone)> = zones.collect();
    if zones.is_empty() {
        tracing::warn!("this host has no time zone files (tzdata), so the new data has only UTC");
    }
    let zones = zones.into_iter().chain([("UTC".to_owned(), TimeZone::UTC)]);
    zones.map(|(name, zone)| (name.to_ascii_lowercase(), (name, zone))).collect()
}

/// The server converts no earlier time than 1970.
fn rules(zone: &TimeZone) -> Rules {
    let start = Timestamp::UNIX_EPOCH;
    let first = zone.to_offset_info(start);
    let first = (-86_400, (first.offset().seconds(), first.dst().is_dst(), first.abbreviation().to_owned()));
    let later = zone.following(start).map(|change| {
        let offset = (change.offset().seconds(), change.dst().is_dst(), change.abbreviation().to_owned());
        (change.timestamp().as_second(), offset)
    });
    let all = std::iter::once(first).chain(later);
    all.take_while(|(second, _)| *second <= LAST_SECOND).take(TRANSITIONS_MAX).collect()
}

fn statements(zones: BTreeMap<String, (String, TimeZone)>) -> Vec<String> {
    let mut names_by_rules: BTreeMap<Rules, Vec<String>> = BTreeMap::new();
    for (name, zone) in zones.into_values() {
        names_by_rules.entry(rules(&zone)).or_default().push(name);
    }
    let mut ids = Vec::new();
    let mut names = Vec::new();
    let mut types = Vec::new();
    let mut transitions = Vec::new();
    for (id, (rules, aliases)) in (FIRST_ID + 1 - names_by_rules.len()..).zip(&names_by_rules) {
        ids.push(format!("({id}, 'N')"));
        names.extend(aliases.iter().map(|name| format!("({}, {id})", quoted(name))));
        let mut offsets: Vec<&Offset> = Vec::new();
        for (second, offset) in rules {
            let index = offsets.iter().position(|known| *known == offset).unwrap_or(offsets.len());
            if index == offsets.len() {
                let (seconds, is_dst, abbreviation) = offset;
                types.push(format!(
                    "({id}, {index}, {seconds}, {}, {})",
                    u8::from(*is_dst),
                    quoted(abbreviation)
                ));
                offsets.push(offset);
            }
            transitions.push(format!("({id}, {second}, {index})"));
        }
    }
    let tables = [
        ("time_zone", ids),
        ("time_zone_name", names),
        ("time_zone_transition_type", types),
        ("time_zone_transition", transitions),
    ];
    let inserts = tables.iter().flat_map(|(table, rows)| {
        rows.chunks(ROWS_PER_STATEMENT)
            .map(move |rows| format!("INSERT INTO mysql.{table} VALUES {}", rows.join(",")))
    });
    inserts.collect()
}
