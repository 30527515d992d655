//! S3.27: a skipped transaction is told from the other ways in which `gtid_purged` grows.

use crate::support::*;
use xenon_gtid::GtidSet;
use xenon_plan::skipped_gtids;

fn numbers(text: &str) -> GtidSet {
    if text.is_empty() { GtidSet::new() } else { set(&format!("b:{text}")) }
}

/// Before the restart, the server had executed 1-10 and received 1-15.
fn skipped_after_restart(executed: &str, purged: &str, retrieved: &str) -> GtidSet {
    let mut seen = replica_of("old");
    replication_of(&mut seen).retrieved = numbers(retrieved);
    let server = server_of(&mut seen);
    server.executed = numbers(executed);
    server.purged = numbers(purged);
    skipped_gtids(&numbers("1-10"), &numbers("1-15"), server)
}

#[test]
fn finds_skipped_transactions() {
    for (case, executed, purged, retrieved, skipped) in [
        ("before the applier starts", "1-10:12:14", "1-3:12:14", "1-15", "12:14"),
        ("after the applier has passed it", "1-20", "12", "1-20", "12"),
        ("received after the last record", "1-16:18", "18", "1-20", "18"),
        ("the relay logs are discarded", "1-10:12", "12", "", "12"),
        ("every binary log has expired", "1-10:12-13", "1-10:12-13", "", "12-13"),
        ("after an unobserved purge", "1-40", "1-30:35", "1-40", "35"),
    ] {
        assert_eq!(skipped_after_restart(executed, purged, retrieved), numbers(skipped), "{case}");
    }
}

#[test]
fn accepts_purges_and_imports() {
    for (case, executed, purged, retrieved) in [
        ("old logs have expired", "1-15", "1-8", "1-15"),
        ("applied and purged without an agent", "1-40", "1-30", "1-40"),
        ("an old gap in the purged set", "1-15", "1-3:5", "1-15"),
        ("a gap in the source's history", "1-20:25-40", "1-20:25-30", "1-20:25-40"),
        ("an imported dump", "1-10:100-200", "100-200", "1-15"),
        ("a reset and a dump of the source", "1-30", "1-30", ""),
    ] {
        assert_eq!(skipped_after_restart(executed, purged, retrieved), GtidSet::new(), "{case}");
    }
}
