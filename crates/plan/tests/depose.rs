//! The steps that demote a primary (D1–D3).

use crate::support::*;
use xenon_plan::disk::Disk;
use xenon_plan::health::Verdict;
use xenon_plan::{Address, DesiredRole, OldSessions, Process, Step, plan};

#[test]
fn d1_address_then_writes_then_sessions() {
    let seen = open_primary();
    assert_eq!(
        steps(&fenced(), &seen),
        [Step::AddressDown, Step::GoOffline, Step::CloseWrites, Step::KillSessions, Step::GoOnline]
    );
    let plan = plan(&fenced(), &seen);
    assert!(why(&plan, "address-down").contains("must not hold the address: no majority"));
    assert_eq!(why(&plan, "close-writes"), "no majority");
    assert!(why(&plan, "kill-sessions").contains("look for the new primary"));
}

#[test]
fn d1_plans_only_remaining_steps() {
    let mut seen = open_primary();
    seen.address = Address::Moving;
    assert_eq!(names(&fenced(), &seen), ["go-offline", "close-writes", "kill-sessions", "go-online"]);
    seen.address = Address::Away;
    server_of(&mut seen).read_only = true;
    assert_eq!(
        names(&fenced(), &seen),
        ["go-offline", "close-writes", "kill-sessions", "go-online"],
        "read_only alone is not closed"
    );
    server_of(&mut seen).super_read_only = true;
    assert_eq!(names(&fenced(), &seen), ["kill-sessions"]);
    seen.sessions = OldSessions::Gone;
    assert!(plan(&fenced(), &seen).is_empty());
    seen.address = Address::Unknown;
    assert_eq!(names(&fenced(), &seen), ["address-down"]);
}

#[test]
fn d1_closing_needs_no_observation() {
    // Deposed right after its opening, or half-way through a step that was aborted: nothing was observed since.
    for role in [fenced(), follow("new")] {
        let steps = plan(&role, &open_primary()).without_observation().steps;
        let names: Vec<_> = steps.iter().map(|planned| planned.step.name()).collect();
        assert_eq!(names, ["address-down", "go-offline", "close-writes", "kill-sessions"], "{role:?}");
    }
    // S3: a plan from a stale observation could discard transactions that have arrived since.
    assert!(plan(&follow("new"), &replica_of("old")).without_observation().is_empty());
}

#[test]
fn d3_a_server_whose_binlog_a_kill_would_tear_is_killed_on_a_full_disk() {
    for (can_tear, disk, is_killed) in
        [(true, Disk::Full, true), (false, Disk::Full, false), (true, Disk::Healthy, false)]
    {
        let mut seen = open_primary();
        seen.faults.disk = disk;
        server_of(&mut seen).kill_can_tear_binlog = can_tear;
        let steps = steps(&fenced(), &seen);
        assert_eq!(steps == [Step::AddressDown, Step::KillMysqld], is_killed, "{steps:?}");
    }
}

#[test]
fn d2_semi_sync_is_left_on_while_fenced() {
    let mut seen = open_primary();
    server_of(&mut seen).super_read_only = true;
    for waiting_sessions in [0, 1] {
        server_of(&mut seen).semi_sync_source.as_mut().unwrap().waiting_sessions = waiting_sessions;
        assert!(!names(&fenced(), &seen).iter().any(|name| name.starts_with("semi-sync")));
    }
}

#[test]
fn d3_commits_that_do_not_drain() {
    let mut seen = open_primary();
    seen.address = Address::Away;
    seen.drain_timed_out = true;
    assert_eq!(names(&fenced(), &seen), ["kill-mysqld"]);
    assert!(why(&plan(&fenced(), &seen), "kill-mysqld").contains("cannot be closed: no majority"));
    // Drained after all.
    server_of(&mut seen).super_read_only = true;
    seen.health = Verdict::Serving;
    assert_eq!(names(&fenced(), &seen), ["kill-sessions"]);
}

#[test]
fn d2_shutdown_must_not_acknowledge_waiting_commits() {
    let mut seen = open_primary();
    seen.address = Address::Away;
    seen.health = Verdict::Dying;
    assert_eq!(names(&fenced(), &seen), ["kill-mysqld"]);
    assert!(why(&plan(&fenced(), &seen), "kill-mysqld").contains("would acknowledge its waiting commits"));
    // A server that was handed over, or never was the primary, shuts down in its own time.
    server_of(&mut seen).super_read_only = true;
    seen.sessions = OldSessions::Gone;
    assert!(plan(&fenced(), &seen).is_empty());
}

#[test]
fn d3_a_server_that_hangs_and_may_be_open() {
    let mut seen = open_primary();
    seen.health = Verdict::Hung;
    assert_eq!(names(&fenced(), &seen), ["address-down", "kill-mysqld"]);
    assert!(why(&plan(&fenced(), &seen), "kill-mysqld").contains("hangs"));
    // The server was observed read-only, but was the primary a moment ago: the observation may be older than its
    // opening.
    server_of(&mut seen).super_read_only = true;
    seen.address = Address::Away;
    assert_eq!(names(&fenced(), &seen), ["kill-mysqld"]);
    // Never observed.
    seen.sessions = OldSessions::Gone;
    seen.server = None;
    assert_eq!(names(&fenced(), &seen), ["kill-mysqld"]);
}

#[test]
fn d3_spares_hung_replica_and_starting_server() {
    for role in [fenced(), follow("new")] {
        let mut seen = replica_of("old");
        seen.health = Verdict::Hung;
        assert!(plan(&role, &seen).is_empty());
        assert!(warnings(&role, &seen).contains("hangs"));
        for health in [Verdict::Missing(1), Verdict::Starting] {
            seen.health = health;
            assert!(!names(&role, &seen).contains(&"kill-mysqld"), "{health:?}");
        }
        // A long crash recovery is not a hang.
        seen.health = Verdict::Starting;
        seen.server = None;
        assert!(plan(&role, &seen).is_empty());
    }
}

#[test]
fn i5_releases_address_of_dead_or_dying_server() {
    let roles = [
        fenced(),
        follow("new"),
        xenon_plan::DesiredRole::Removed,
        xenon_plan::DesiredRole::Invalid { errant: set("a:1") },
    ];
    for role in roles {
        let mut seen = open_primary();
        seen.health = Verdict::Dying;
        assert_eq!(names(&role, &seen), ["address-down", "kill-mysqld"], "{role:?}");
        seen.health = Verdict::Dead;
        seen.process = Process::Down;
        seen.server = None;
        assert_eq!(names(&role, &seen), ["address-down"], "{role:?}");
        // A stale observation of a dead server yields no steps.
        seen.server = open_primary().server;
        assert_eq!(names(&role, &seen), ["address-down"], "{role:?}");
    }
}

#[test]
fn d4_a_suspended_leader_is_closed_like_a_deposed_one_but_not_killed() {
    let suspended = DesiredRole::Suspended { reason: "no majority".to_owned() };
    let mut seen = open_primary();
    assert_eq!(names(&suspended, &seen), ["address-down", "go-offline", "close-writes", "kill-sessions"]);
    seen.address = Address::Away;
    seen.drain_timed_out = true;
    assert_eq!(names(&suspended, &seen), ["go-offline"], "its commits may yet be acknowledged");
    server_of(&mut seen).offline_mode = true;
    seen.offline_is_ours = true;
    assert!(plan(&suspended, &seen).is_empty());
    // If the term continues, clients are admitted. Otherwise mysqld is killed if its commits cannot drain (D3).
    assert_eq!(names(&primary(), &seen), ["go-online", "address-up"]);
    assert_eq!(names(&fenced(), &seen), ["kill-mysqld"]);
}

#[test]
fn d4_a_suspended_leader_may_be_read_only_after_its_commits_have_drained() {
    let suspended = DesiredRole::Suspended { reason: "no majority".to_owned() };
    for (reads_without_primary, is_closed, is_admitted) in
        [(true, true, true), (true, false, false), (false, true, false)]
    {
        let mut seen = open_primary();
        seen.reads_without_primary = reads_without_primary;
        seen.offline_is_ours = true;
        seen.drain_timed_out = !is_closed;
        server_of(&mut seen).offline_mode = true;
        server_of(&mut seen).super_read_only = is_closed;
        let steps = names(&suspended, &seen);
        assert_eq!(steps.contains(&"go-online"), is_admitted, "{steps:?}");
    }
}

#[test]
fn d4_a_server_that_was_sent_offline_comes_back_once_it_is_closed() {
    let mut seen = replica_of("new");
    server_of(&mut seen).offline_mode = true;
    assert!(plan(&follow("new"), &seen).is_empty(), "an operator did it");
    seen.offline_is_ours = true;
    assert_eq!(names(&follow("new"), &seen), ["go-online"]);
}

#[test]
fn d4_kills_suspended_leader_during_shutdown() {
    let suspended = DesiredRole::Suspended { reason: "no majority".to_owned() };
    let mut seen = open_primary();
    seen.address = Address::Away;
    seen.health = Verdict::Dying;
    assert_eq!(names(&suspended, &seen), ["kill-mysqld"]);
    seen.health = Verdict::Hung;
    assert!(plan(&suspended, &seen).steps.is_empty());
    assert!(warnings(&suspended, &seen).contains("left alone"));
}
