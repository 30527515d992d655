//! Counts lost commits in real binary logs of MariaDB, which `binlog/tests/fixtures/make-mariadb` wrote.

#![allow(clippy::unwrap_used, reason = "a panic here is a failed test")]

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::{first_number, set_of};
use xenon_mysqld::{
    DiskLimits, Dropped, REWIND_REASON, count_lost_commits, errant_tail, quarantine_tail, quarantined_commits,
};
use xenon_plan::LogPaths;
use xenon_plan::lost_commits::LostCommits;

const LIMITS: DiskLimits = DiskLimits { bytes_max: 1 << 20, deadline: Duration::from_secs(60) };
/// The position before the marker of term 1, with the other domain's only transaction.
const BEFORE_MARKER: &str = "0-1-8,3-1-1";

fn fixtures() -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../binlog/tests/fixtures/mariadb-10.11");
    (1..=3).map(|number| dir.join(format!("bin.00000{number}"))).collect()
}

/// Returns the position after the marker and this many further transactions.
fn after_marker(transactions: u64) -> GtidSet {
    set_of(&format!("0-1-{},3-1-1", first_number(1) + transactions)).unwrap()
}

async fn count(files: &[PathBuf], known: &GtidSet, expected: &GtidSet) -> LostCommits {
    let dir = TempDir::new().unwrap();
    let index = dir.path().join("index");
    fs::write(&index, files.iter().map(|path| format!("{}\n", path.display())).collect::<String>()).unwrap();
    let paths = LogPaths {
        data_dir: dir.path().to_owned(),
        binlog_index: Some(index),
        relay_log_index: PathBuf::new(),
        log_replica_updates: true,
        follows: false,
        purged: GtidSet::new(),
        server_uuid: None,
    };
    count_lost_commits(&paths, known, &expected.subtract(known), LIMITS, None).await.unwrap()
}

#[tokio::test]
async fn counts_commits_and_not_gtids() {
    let all = after_marker(19);
    let lost = count(&fixtures(), &set_of(BEFORE_MARKER).unwrap(), &all).await;
    assert!(!lost.more && lost.tables.contains("t.a"), "{lost:?}");
    assert!(lost.first_unix_ms.is_some() && lost.first_unix_ms <= lost.last_unix_ms, "{lost:?}");
    // After the marker come XA PREPARE, XA COMMIT, a one-phase commit, XA PREPARE and XA ROLLBACK.
    for (transactions, commits) in [(0, 0), (1, 0), (2, 1), (3, 2), (5, 2)] {
        let rest = count(&fixtures(), &after_marker(transactions), &all).await;
        assert_eq!(lost.count - rest.count, commits, "the first {transactions} after the marker");
    }
    assert!(count(&fixtures(), &all, &all).await.is_none());
}

#[tokio::test]
async fn commits_outside_the_binary_log_make_the_count_a_lower_bound() {
    let known = set_of(BEFORE_MARKER).unwrap();
    let in_relay_log = count(&fixtures(), &known, &after_marker(25)).await;
    assert!(in_relay_log.more && in_relay_log.count > 0, "{in_relay_log:?}");
    let purged = count(fixtures().split_at(2).1, &known, &after_marker(19)).await;
    assert!(purged.more, "{purged:?}");
}

#[tokio::test]
async fn the_quarantine_has_the_same_count_until_its_directory_is_moved() {
    let meta = TempDir::new().unwrap();
    let known = set_of(BEFORE_MARKER).unwrap();
    let (tail, _) =
        errant_tail(meta.path(), fixtures(), known.clone(), GtidSet::new(), LIMITS).await.unwrap();
    let keep = |reason: &str| {
        let dropped = Dropped {
            reason: reason.to_owned(),
            why: String::new(),
            node: String::new(),
            server_uuid: String::new(),
        };
        let tail = tail.as_ref().unwrap();
        let unacknowledged = if reason == REWIND_REASON { tail.gtids.clone() } else { GtidSet::new() };
        let evidence = xenon_plan::repeat::Evidence { is_given_up: false, unacknowledged };
        quarantine_tail(meta.path(), tail, dropped, &evidence).unwrap()
    };
    keep(REWIND_REASON);
    let dir = keep("rebuild");
    let before = count(&fixtures(), &known, &after_marker(19)).await;
    let listed = quarantined_commits(meta.path()).map(|(dir, commits)| (dir, commits.count, commits.tables));
    assert_eq!(listed.collect::<Vec<_>>(), [(dir.clone(), before.count, before.tables)]);
    fs::rename(dir, meta.path().join("reviewed")).unwrap();
    assert_eq!(quarantined_commits(meta.path()).count(), 0);
}
