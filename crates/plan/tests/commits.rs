//! Detection of stalled commits (L6).

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test, in its helpers too")]

use crate::support::*;
use std::collections::BTreeSet;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::set_of;
use xenon_plan::disk::Disk;
use xenon_plan::observation::ServerState;
use xenon_plan::{
    ACK_LOST_AFTER_MS, CommitClock, CommitStall, Commits, NO_ACKS_TIMEOUT_MS, STUCK_MS, STUCK_ON_SLOW_DISK_MS,
};

/// A primary with this many sessions that wait for an acknowledgement.
fn primary_with_waiting(waiting_sessions: u32) -> ServerState {
    let mut seen = open_primary();
    server_of(&mut seen).executed = set("a:1-10,m:1-5");
    server_of(&mut seen).semi_sync_source.as_mut().unwrap().waiting_sessions = waiting_sessions;
    server_of(&mut seen).clone()
}

fn sessions(ids: &[u64]) -> BTreeSet<u64> {
    ids.iter().copied().collect()
}

/// Observes once a second, ticks four times as often.
fn watch(commits: &mut Commits, from_ms: u64, until_ms: u64, mut each_second: impl FnMut(&mut Commits)) {
    for now_ms in (from_ms..=until_ms).step_by(250) {
        if now_ms % 1_000 == 0 {
            each_second(commits);
        }
        commits.on_tick(now_ms);
    }
}

#[test]
fn distinguishes_lost_from_pending_acknowledgement() {
    struct Case {
        what: &'static str,
        waiting: u32,
        held: &'static str,
        lasts_ms: u64,
        unreleased: Option<&'static str>,
    }
    let case = |what, waiting, held, lasts_ms, unreleased| Case { what, waiting, held, lasts_ms, unreleased };
    let table = [
        case("the voters have it", 1, "a:1-11", ACK_LOST_AFTER_MS, Some("a:11")),
        case("the voters have its marker", 1, "a:1-10,m:6", ACK_LOST_AFTER_MS, Some("m:6")),
        case("not for long enough", 1, "a:1-11", ACK_LOST_AFTER_MS - 1_000, None),
        case("nobody has it", 1, "a:1-10", 60_000, None),
        case("nothing waits here", 0, "a:1-11", 60_000, None),
        case("what others have written waits at nobody", 1, "a:1-10,b:99", 60_000, None),
    ];
    for Case { what, waiting, held, lasts_ms, unreleased } in table {
        let mut commits = Commits::default();
        let (server, held) = (primary_with_waiting(waiting), set(held));
        // The first observation has nothing to be compared with, the second begins the wait.
        commits.on_observation(&server, &held, &uuid(MARKERS));
        watch(&mut commits, 1_000, 1_000 + lasts_ms, |commits| {
            commits.on_observation(&server, &held, &uuid(MARKERS))
        });
        assert_eq!(commits.unreleased().cloned(), unreleased.map(set), "{what}");
    }
}

/// MariaDB counts a waiting transaction as executed.
#[test]
fn an_acknowledgement_is_lost_where_the_voters_have_all_that_waits() {
    for (held, is_lost) in
        [("0-1-10,7-1-3", true), ("0-1-9,7-1-3", false), ("0-2-10,7-1-3", false), ("0-1-10,7-1-2", false)]
    {
        let mut commits = Commits::default();
        let held = set_of(held).unwrap();
        let executed = set_of("0-1-10,7-1-3").unwrap();
        let server = ServerState { waits_for_one: true, executed, ..primary_with_waiting(1) };
        commits.on_observation(&server, &held, &uuid(MARKERS));
        watch(&mut commits, 1_000, 1_000 + ACK_LOST_AFTER_MS, |commits| {
            commits.on_observation(&server, &held, &uuid(MARKERS))
        });
        assert_eq!(commits.unreleased().is_some(), is_lost, "{held}");
    }
}

#[test]
fn commits_that_have_waited_through_a_partition_are_released_as_soon_as_the_voters_report_them() {
    let mut commits = Commits::default();
    let server = primary_with_waiting(1);
    watch(&mut commits, 1_000, 60_000, |commits| {
        commits.on_observation(&server, &GtidSet::new(), &uuid(MARKERS))
    });
    commits.on_observation(&server, &set("a:1-11"), &uuid(MARKERS));
    assert_eq!(commits.unreleased(), Some(&set("a:11")));
    assert_eq!(commits.stall(&Disk::Healthy), None);
}

#[test]
fn stuck_commits_date_from_the_last_sign_that_none_was_stuck() {
    let mut clock = CommitClock::default();
    let server = primary_with_waiting(0);
    for (now_ms, are_committing, hung_since_ms) in
        [(1_000, false, None), (4_000, false, None), (7_000, true, Some(4_000)), (8_000, true, Some(4_000))]
    {
        clock.on_observation(now_ms, &server);
        clock.on_sessions(are_committing);
        assert_eq!(clock.hung_since_ms(&Disk::Healthy), hung_since_ms, "at {now_ms} ms");
    }
    clock.on_observation(9_000, &ServerState { executed: set("a:1-11,m:1-5"), ..server });
    assert_eq!(clock.hung_since_ms(&Disk::Healthy), None);
    assert_eq!(clock.hung_since_ms(&Disk::Full), Some(8_000));
}

#[test]
fn acknowledgement_stall_ends_only_with_progress() {
    let mut commits = Commits::default();
    let (mut server, held) = (primary_with_waiting(1), set("a:1-11"));
    commits.on_observation(&server, &held, &uuid(MARKERS));
    watch(&mut commits, 1_000, 1_000 + NO_ACKS_TIMEOUT_MS, |commits| {
        commits.on_observation(&server, &held, &uuid(MARKERS))
    });
    assert!(matches!(commits.stall(&Disk::Healthy), Some(CommitStall::NoAcknowledgements { .. })));
    server.executed = set("a:1-11,a:1010,m:1-5");
    commits.on_observation(&server, &held, &uuid(MARKERS));
    assert_eq!(commits.unreleased(), None);
    assert_eq!(commits.stall(&Disk::Healthy), None);
}

#[test]
fn a_wedge_is_the_same_commits_for_long_on_a_quick_disk() {
    struct Case {
        what: &'static str,
        disk: Disk,
        lasts_ms: u64,
        /// Sessions that commit at each second.
        committing: fn(u64) -> Vec<u64>,
        /// The binlog's size at each second.
        binlog_bytes: fn(u64) -> u64,
        stuck_for: bool,
    }
    let case = |what, disk, lasts_ms, committing, binlog_bytes, stuck_for| Case {
        what,
        disk,
        lasts_ms,
        committing,
        binlog_bytes,
        stuck_for,
    };
    let slow = Disk::Slow { waited_ms: 5_000 };
    let table = [
        case("stuck", Disk::Healthy, STUCK_MS, |_| vec![7, 8], |_| 100, true),
        case("not for long enough", Disk::Healthy, STUCK_MS - 1_000, |_| vec![7, 8], |_| 100, false),
        case("nobody commits", Disk::Healthy, 120_000, |_| vec![], |_| 100, false),
        case("others every time", Disk::Healthy, 120_000, |second| vec![second], |_| 100, false),
        case(
            "a huge transaction is being written",
            Disk::Healthy,
            120_000,
            |_| vec![7],
            |second| second,
            false,
        ),
        case("a huge transaction is being made durable", slow.clone(), 20_000, |_| vec![7], |_| 100, false),
        case("too long for that", slow, STUCK_ON_SLOW_DISK_MS, |_| vec![7], |_| 100, true),
        case("nobody knows the disk", Disk::Unknown, STUCK_ON_SLOW_DISK_MS, |_| vec![7], |_| 100, true),
    ];
    for Case { what, disk, lasts_ms, committing, binlog_bytes, stuck_for } in table {
        let mut commits = Commits::default();
        let mut second = 0;
        let server = primary_with_waiting(0);
        commits.on_observation(&server, &GtidSet::new(), &uuid(MARKERS));
        watch(&mut commits, 1_000, 1_000 + lasts_ms, |commits| {
            second += 1;
            commits.on_observation(&server, &GtidSet::new(), &uuid(MARKERS));
            commits.on_binlog(binlog_bytes(second));
            commits.on_sessions(&sessions(&committing(second)));
        });
        let found = matches!(commits.stall(&disk), Some(CommitStall::Stuck { .. }));
        assert_eq!(found, stuck_for, "{what}");
    }
}

#[test]
fn those_that_wait_for_a_replica_are_no_wedge() {
    let mut commits = Commits::default();
    let server = primary_with_waiting(1);
    commits.on_observation(&server, &GtidSet::new(), &uuid(MARKERS));
    watch(&mut commits, 1_000, 120_000, |commits| {
        commits.on_observation(&server, &GtidSet::new(), &uuid(MARKERS));
        // These sessions are queued behind the waiting one.
        commits.on_sessions(&sessions(&[7, 8]));
    });
    assert_eq!(commits.stall(&Disk::Healthy), None);
}

#[test]
fn sessions_are_asked_for_when_nothing_moves_and_now_and_then_only() {
    let mut commits = Commits::default();
    let server = primary_with_waiting(0);
    let asked: Vec<bool> = (0..8)
        .map(|_| {
            commits.on_observation(&server, &GtidSet::new(), &uuid(MARKERS));
            commits.wants_sessions()
        })
        .collect();
    assert_eq!(asked, [false, false, false, true, false, false, true, false]);
    commits.on_sessions(&sessions(&[7]));
    commits.on_missed_observation();
    assert!(commits.wants_sessions(), "some commit: each time from here on");
}

#[test]
fn a_long_wait_for_connected_replicas_is_reported() {
    for (waiting, clients, held, lasts_ms, expected) in [
        (1, 2, "a:1-10", 7_000, true),
        (1, 2, "a:1-10", 3_000, false),
        (0, 2, "a:1-10", 7_000, false),
        (1, 0, "a:1-10", 7_000, false),
        (1, 2, "a:1-11", 7_000, false),
    ] {
        let (mut commits, mut server) = (Commits::default(), primary_with_waiting(waiting));
        server.semi_sync_source.as_mut().unwrap().clients = clients;
        watch(&mut commits, 0, lasts_ms, |it| {
            it.on_observation(&server, &set(held), &xenon_gtid::Uuid::default())
        });
        assert_eq!(commits.wait_for_receivers(), expected, "{waiting} {clients} {held} {lasts_ms}");
    }
}
