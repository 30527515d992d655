//! S3: checks that MariaDB relay logs continue the applied position without a gap.
//!
//! A parallel applier can move its position past a transaction that it has not committed, and then purge the file in which
//! that transaction begins. A MariaDB GTID implies all earlier ones, so applying any later transaction would hide the loss.

use std::path::PathBuf;

use xenon_binlog::Summary;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::{first_number, last_of_domains, server_of, term_of};

/// File numbers restart with each change of source, and the receiver begins the second file when it connects.
const FIRST_RECEIVED_FILE: u32 = 2;

/// Returns the last sequence number of a domain, or 0.
#[must_use]
pub fn last_in_domain(set: &GtidSet, domain: u32) -> u64 {
    last_of_domains(set).iter().find(|last| last.domain == domain).map_or(0, |last| last.number)
}

/// Returns whether `applied` has reached `received` in every domain, whichever servers wrote the transactions.
#[must_use]
pub fn is_applied(received: &GtidSet, applied: &GtidSet) -> bool {
    last_of_domains(received).iter().all(|last| last.number <= last_in_domain(applied, last.domain))
}

/// Returns whether a transaction after `applied` may have been purged. Both lists start with the oldest relay log.
pub(super) fn has_gap(files: &[PathBuf], summaries: &[Summary], applied: &GtidSet) -> bool {
    let oldest = files.first().and_then(|path| path.extension()?.to_str()?.parse::<u32>().ok());
    if oldest <= Some(FIRST_RECEIVED_FILE) {
        return false;
    }
    let mut is_suspect = false;
    for summary in summaries.iter().filter(|summary| summary.mariadb) {
        // The source's GTID list covers everything before it, including a partial transaction.
        if let Some(previous) = &summary.previous {
            is_suspect = !is_applied(previous, applied);
        }
        is_suspect |= summary.head.is_partial;
        if let Some(first) = summary.head.first {
            let last = server_of(&first.uuid).map_or(0, |(domain, _)| last_in_domain(applied, domain));
            // The numbers jump at a term's marker, so only the events before it can show a gap.
            let is_marker = first.number == first_number(term_of(first.number));
            return first.number > last.saturating_add(1) && (is_suspect || !is_marker);
        }
    }
    is_suspect
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_binlog::{Head, LogKind, scan};
    use xenon_gtid::Gtid;
    use xenon_gtid::mariadb::{set_of, uuid_of};

    fn file(previous: Option<&str>, is_partial: bool, first: Option<u64>) -> Summary {
        let head = Head { is_partial, first: first.map(|number| Gtid::untagged(uuid_of(0, 2), number)) };
        let empty = scan(LogKind::Relay, &[], |_| ()).unwrap();
        Summary { mariadb: true, previous: previous.and_then(set_of), head, ..empty }
    }

    #[test]
    fn finds_gaps_by_numbers_lists_and_partial_transactions() {
        let (applied, marker) = (set_of("0-1-7").unwrap(), Some(first_number(1)));
        for (summaries, expected) in [
            (vec![file(None, true, Some(8))], false),
            (vec![file(None, false, Some(9))], true),
            (vec![file(None, false, marker)], false),
            (vec![file(None, true, marker)], true),
            (vec![file(Some("0-1-8"), false, marker)], true),
            (vec![file(None, false, None)], false),
            (vec![file(None, true, None), file(None, false, None)], true),
            (vec![file(None, true, None), file(Some("0-3-5,0-1-7"), false, None)], false),
            (vec![file(Some("0-1-7,3-1-1"), false, None)], true),
        ] {
            assert_eq!(has_gap(&["relay.000003".into()], &summaries, &applied), expected, "{summaries:?}");
            assert!(!has_gap(&["relay.000002".into()], &summaries, &applied));
        }
    }
}
