//! Checks where a failed applier would resume.
//!
//! When a relay log file ends inside or shortly after a failing transaction, the parallel applier can move its position
//! past the start of that transaction. Restarted there, it skips the transaction without an error (seen on 10.11).

use tokio::time::Instant;
use xenon_binlog::{FIRST_EVENT, ListedEvent, LogKind};
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::{Position, set_of};
use xenon_mysqld::{is_applied, last_in_domain};
use xenon_plan::SqlError;

use super::observe::Applied;
use super::relay_logs::LISTING_FAILED;
use super::replication::status;
use crate::link::{Link, named};
use crate::log_events::list_sql;

/// Events that belong to no transaction.
const HOUSEKEEPING: [&str; 6] =
    ["Format_desc", "Rotate", "Gtid_list", "Binlog_checkpoint", "Start_encryption", "Stop"];

/// Returns whether the applier has stopped with an error, and might not resume at the first unapplied transaction.
pub(super) async fn would_skip(link: &mut Link, what: &str, until: Instant) -> Result<bool, SqlError> {
    let failed = status(link, what, until).await?.and_then(|row| {
        named(&row, &["Last_SQL_Errno"]).filter(|errno| errno != "0")?;
        let received = named(&row, &["Gtid_IO_Pos"]).and_then(|text| set_of(&text)).unwrap_or_default();
        Some((named(&row, &["Relay_Log_File"])?, named(&row, &["Relay_Log_Pos"])?.parse().ok()?, received))
    });
    let Some((file, offset, received)) = failed else { return Ok(false) };
    let applied = Applied::of(what, link.query(what, Applied::SQL, until).await?.first())?.from_source;
    let is_safe = match next_event(link, what, file, offset, until).await? {
        Some(event) => event.kind == "Gtid" && continues(&applied, &event.info),
        None => is_applied(&received, &applied),
    };
    Ok(!is_safe)
}

/// Returns the first event of any transaction at or after a position, which may be at the end of its file.
async fn next_event(
    link: &mut Link,
    what: &str,
    mut file: String,
    mut offset: u64,
    until: Instant,
) -> Result<Option<ListedEvent>, SqlError> {
    let is_data = |event: &ListedEvent| !HOUSEKEEPING.contains(&event.kind.as_str());
    loop {
        let events = match link.events(what, list_sql(LogKind::Relay, &file, offset, 16), until).await {
            Err(error) if error.is_code(LISTING_FAILED) => return Ok(None),
            events => events?,
        };
        match (events.into_iter().find(is_data), next_file(&file)) {
            (None, Some(next)) => (file, offset) = (next, FIRST_EVENT),
            (event, _) => return Ok(event),
        }
    }
}

fn next_file(name: &str) -> Option<String> {
    let (base, number) = name.rsplit_once('.')?;
    Some(format!("{base}.{:06}", number.parse::<u32>().ok()?.checked_add(1)?))
}

/// Returns whether no number lies between `applied` and the GTID in an event's description.
fn continues(applied: &GtidSet, info: &str) -> bool {
    info.split(' ')
        .find_map(Position::parse)
        .is_some_and(|next| next.number <= last_in_domain(applied, next.domain).saturating_add(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resumes_only_at_the_next_number() {
        let applied = set_of("0-1-7,3-1-50").unwrap();
        for info in ["BEGIN GTID 0-1-8 cid=4", "GTID 0-2-7", "XA START X'78',X'',1 GTID 3-1-51"] {
            assert!(continues(&applied, info), "{info}");
        }
        for info in ["BEGIN GTID 0-1-9", "GTID 0-2-1099511627776", ""] {
            assert!(!continues(&applied, info), "{info}");
        }
        assert_eq!(next_file("db.1-relay.999999").as_deref(), Some("db.1-relay.1000000"));
    }
}
