//! T1: client activity that blocks a switchover.

use xenon_plan::{SessionActivity, blockers};

fn work() -> SessionActivity {
    SessionActivity { session: 7, user: "app".to_owned(), ..SessionActivity::default() }
}

fn running(statement: &str, seconds: u64) -> SessionActivity {
    SessionActivity { statement: statement.to_owned(), seconds, ..work() }
}

fn said(work: SessionActivity) -> String {
    blockers(&[work]).into_iter().map(|found| format!("{}; {}", found.what, found.hint)).collect()
}

#[test]
fn t1_short_statements_do_not_block() {
    let short = running("insert into t values (1)", 0);
    let reads = running("SELECT sleep(100)", 90);
    let idle = SessionActivity { seconds: 3_000, ..work() };
    let just_begun = SessionActivity { rows_changed: 10, open_s: 0, ..work() };
    let only_reads = SessionActivity { rows_changed: 0, open_s: 500, ..work() };
    assert_eq!(blockers(&[short, reads, idle, just_begun, only_reads]), []);
}

#[test]
fn t1_reports_sessions_that_delay_closing() {
    assert!(said(running("alter table t add c int", 0)).contains("runs ALTER"));
    assert!(said(running("  UPDATE t SET a = 1", 4)).contains("session 7 of app runs UPDATE (4 s so far)"));
    let repairs = said(SessionActivity { locks_tables: true, ..running("REPAIR TABLE t", 0) });
    assert!(repairs.contains("runs REPAIR"), "{repairs}");
    let locks = said(SessionActivity { locks_tables: true, ..work() });
    assert!(locks.contains("LOCK TABLES") && locks.contains("KILL 7"), "{locks}");
    let backup = said(SessionActivity { holds_writes: true, ..work() });
    assert!(backup.contains("READ LOCK") && backup.contains("KILL 7"), "{backup}");
}

#[test]
fn t1_reports_open_transactions() {
    let open = said(SessionActivity { rows_changed: 3, open_s: 61, ..work() });
    assert!(open.contains("open for 61 s") && open.contains("3 row(s)"), "{open}");
}

#[test]
fn t1_never_suggests_killing_waiting_commit() {
    let behind = SessionActivity { commits: true, ..running("INSERT INTO t VALUES (1)", 3) };
    let waits = SessionActivity { waits_for_replica: true, ..behind.clone() };
    let found = blockers(&[behind.clone(), waits.clone(), running("drop table t", 1)]);
    assert_eq!(found.len(), 2, "{found:?}");
    assert!(found[0].what.starts_with("2 commit(s) wait for a replica"), "{found:?}");
    assert!(found[0].hint.contains("KILL does not end") && found[1].hint.contains("KILL 7"), "{found:?}");
    // Every commit waits for one for some milliseconds; and one that is stuck by itself is another matter.
    assert_eq!(blockers(&[SessionActivity { seconds: 0, ..waits }]), []);
    assert!(said(behind).contains("KILL 7"));
}

/// Killing the waiting sessions would not release the lock.
#[test]
fn t1_only_the_holder_of_a_read_lock_is_named() {
    let backup = SessionActivity { session: 8, holds_writes: true, ..running("SELECT * FROM t", 60) };
    let waits = SessionActivity { is_locked_out: true, ..running("INSERT INTO t VALUES (1)", 59) };
    let found = blockers(&[waits.clone(), waits, backup]);
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(found[0].what.contains("READ LOCK") && found[0].hint.contains("KILL 8"), "{found:?}");
}

#[test]
fn t1_a_crowd_is_counted() {
    let crowd: Vec<SessionActivity> =
        (0..9).map(|session| SessionActivity { session, ..running("drop table t", 1) }).collect();
    let found = blockers(&crowd);
    assert_eq!(found.len(), 6);
    assert!(found[5].what.starts_with("4 more"));
}
