//! Faults of a responsive server, and their consequences (L6).

use crate::support::*;
use xenon_gtid::Gtid;
use xenon_plan::disk::Disk;
use xenon_plan::health::Verdict;
use xenon_plan::{
    Address, CommitStall, DataDirState, DesiredRole, Faults, LockedOut, OldSessions, Process, Seen, Step,
    plan, unfit,
};

fn moved() -> DataDirState {
    DataDirState::Moved("/old".to_owned())
}

#[test]
fn fatal_faults_make_node_unfit_and_warn() {
    type Case = (fn(&mut Faults), &'static str, &'static str);
    let table: [Case; 9] = [
        (
            |faults| faults.disk = Disk::Full,
            "the disk of /data is full",
            "delete files that do not belong to the server",
        ),
        (|faults| faults.disk = Disk::ReadOnly, "the disk of /data is read-only", "dmesg"),
        (|faults| faults.disk = Disk::Failing("EIO".to_owned()), "the disk of /data fails: EIO", "dmesg"),
        (
            |faults| faults.disk = Disk::Stalled { waited_ms: 8_500 },
            "has not finished a write for 8 s",
            "dmesg",
        ),
        (|faults| faults.dir = moved(), "its data directory /data was moved to /old", "move it back"),
        (
            |faults| faults.dir = DataDirState::Missing,
            "its data directory /data holds no data",
            "rebuild this node",
        ),
        (
            |faults| faults.dir = DataDirState::Deleted,
            "its data directory /data was deleted",
            "rebuild this node",
        ),
        (
            |faults| faults.commit_stall = Some(CommitStall::Stuck { sessions: 3, waited_ms: 8_000 }),
            "no commit has ended for 8 s, 3 of them under way",
            "SHOW ENGINE INNODB STATUS",
        ),
        (
            |faults| faults.commit_stall = Some(CommitStall::NoAcknowledgements { waited_ms: 15_000 }),
            "have waited for 15 s",
            "",
        ),
    ];
    for (make, why, hint) in table {
        let mut seen = replica_of("old");
        seen.faults.data_dir = "/data".to_owned();
        seen.faults.disk_dir = "/data".to_owned();
        make(&mut seen.faults);
        let said = unfit(&seen).unwrap_or_default();
        assert!(said.contains(why), "{why}: {said}");
        assert_eq!(seen.faults.cannot_serve(), Some(said));
        for role in [follow("old"), fenced(), primary(), DesiredRole::Hold] {
            let warnings = warnings(&role, &seen);
            assert!(warnings.contains(hint), "{hint}: {warnings}");
        }
    }
}

#[test]
fn a_lost_data_dir_is_a_better_reason_than_a_server_that_does_not_run() {
    let mut seen = Seen { process: Process::Down, server: None, ..replica_of("old") };
    assert_eq!(unfit(&seen).as_deref(), Some("its mysqld does not run"));
    seen.faults.dir = DataDirState::Missing;
    assert!(unfit(&seen).is_some_and(|why| why.contains("was deleted or moved away")));
    assert!(warnings(&DesiredRole::Hold, &seen).contains("mysqld is not started"));
    // A disk fault is not a separate reason, because it may or may not have caused the crash.
    seen.faults.dir = DataDirState::Unknown;
    seen.faults.disk = Disk::Full;
    assert_eq!(unfit(&seen).as_deref(), Some("its mysqld does not run"));
}

#[test]
fn minor_faults_only_warn() {
    for disk in [Disk::Low { free_bytes: 700 << 20 }, Disk::Slow { waited_ms: 4_000 }] {
        let mut seen = open_primary();
        seen.faults.disk = disk.clone();
        assert_eq!(unfit(&seen), None);
        assert!(plan(&primary(), &seen).is_empty());
        assert!(warnings(&primary(), &seen).contains(&disk.to_string()), "{disk}");
    }
    assert_eq!(Disk::Low { free_bytes: 700 << 20 }.to_string(), "has only 700 MiB left");
}

#[test]
fn a_voter_whose_data_dir_is_lost_acknowledges_nothing_more() {
    for dir in [DataDirState::Deleted, moved()] {
        let mut seen = replica_of("old");
        seen.faults.dir = dir;
        assert_eq!(names(&follow("old"), &seen), ["semi-sync-replica", "stop-receiver", "start-receiver"]);
        assert_eq!(steps(&follow("old"), &seen)[0], Step::SemiSyncReplica { on: false });
    }
}

#[test]
fn lost_acknowledgements_are_released_by_a_later_transaction() {
    let release = |number: u64| Step::ReleaseCommits { gtid: Gtid::untagged(uuid(OWN), number) };
    let mut seen = open_primary();
    seen.faults.unreleased = Some(set("a:11-12"));
    assert_eq!(steps(&primary(), &seen), [release(1_012)], "far ahead of what is known");
    let plan = plan(&primary(), &seen);
    assert!(why(&plan, "release-commits").contains("a later one releases them"), "{plan:?}");
    assert!(plan.warnings.iter().any(|it| it.code == xenon_plan::Code::AcknowledgementLost), "{plan:?}");
    // An earlier release transaction of this server counts.
    server_of(&mut seen).executed = set("a:1-10,a:1012,m:1-5");
    assert_eq!(steps(&primary(), &seen), [release(2_012)]);
}

#[test]
fn a_marker_whose_acknowledgement_was_lost_is_released_before_it_is_written_again() {
    let mut seen = elected();
    seen.faults.unreleased = Some(set(&format!("m:{TERM}")));
    let names = names(&primary(), &seen);
    let place = |name: &str| names.iter().position(|step| *step == name);
    assert!(place("release-commits").is_some_and(|at| Some(at + 1) == place("write-marker")), "{names:?}");
}

#[test]
fn only_writable_primary_releases_commits() {
    type Case = (DesiredRole, fn() -> Seen);
    let closed = DesiredRole::Primary {
        term: TERM,
        markers: uuid(MARKERS),
        acknowledgements: 1,
        only_while_connected: false,
        closed: true,
        handed_over: false,
    };
    let table: [Case; 4] = [
        (closed, open_primary),
        (fenced(), open_primary),
        (primary(), elected),
        (follow("old"), || replica_of("old")),
    ];
    for (role, make) in table {
        let mut seen = make();
        seen.faults.unreleased = Some(set("a:11"));
        assert!(!names(&role, &seen).contains(&"release-commits"), "{role:?}");
    }
}

#[test]
fn d3_clients_that_have_taken_every_connection_do_not_keep_a_deposed_server_open() {
    let mut seen = open_primary();
    seen.faults.locked_out = Some(LockedOut::NoConnections);
    assert!(plan(&primary(), &seen).is_empty(), "by itself it is no reason to depose it");
    assert!(warnings(&primary(), &seen).contains("max_connections"));
    assert!(names(&fenced(), &seen).contains(&"kill-mysqld"));
    // After a restart of the agent nothing is known of it.
    seen.server = None;
    seen.sessions = OldSessions::Gone;
    assert!(names(&follow("new"), &seen).contains(&"kill-mysqld"));
    // The agent does know if the server was started read-only, or was always a replica.
    seen.kept_closed = true;
    assert!(!names(&follow("new"), &seen).contains(&"kill-mysqld"));
    let mut seen = replica_of("old");
    seen.faults.locked_out = Some(LockedOut::NoConnections);
    assert!(!names(&follow("old"), &seen).contains(&"kill-mysqld"));
}

#[test]
fn d3_a_deposed_primary_that_lets_its_agent_in_no_more_is_not_left_open() {
    let mut seen = open_primary();
    seen.faults.locked_out = Some(LockedOut::Refused("access denied (error 1045)".to_owned()));
    assert!(plan(&primary(), &seen).is_empty(), "its clients are served");
    let told = warnings(&primary(), &seen);
    assert!(told.contains("error 1045") && told.contains("mysql.passwd"), "{told}");
    seen.address = Address::Away;
    // A session from before may do.
    assert_eq!(names(&fenced(), &seen)[..2], ["go-offline", "close-writes"]);
    seen.server = None;
    assert_eq!(unfit(&seen).as_deref(), Some("its mysqld denies its agent access"));
    for role in [fenced(), follow("new")] {
        seen.may_be_primary = false;
        assert_eq!(names(&role, &seen), ["kill-mysqld"], "{role:?}");
        // The agent was restarted, and nobody else has campaigned since.
        seen.may_be_primary = true;
        assert!(plan(&role, &seen).is_empty(), "{role:?}");
        assert!(warnings(&role, &seen).contains("until another node campaigns"));
    }
    // Killed, and started again read-only: once is enough.
    (seen.may_be_primary, seen.sessions, seen.kept_closed) = (false, OldSessions::Gone, true);
    assert!(plan(&fenced(), &seen).is_empty());
}

#[test]
fn d3_unreachable_deposed_primary_does_not_count_as_starting() {
    let mut seen = open_primary();
    (seen.server, seen.health, seen.address) = (None, Verdict::Starting, Address::Away);
    assert!(plan(&follow("new"), &seen).is_empty(), "it may be recovering");
    seen.faults.locked_out = Some(LockedOut::Unreachable("No such file or directory".to_owned()));
    assert_eq!(names(&follow("new"), &seen), ["kill-mysqld"]);
    assert!(warnings(&fenced(), &seen).contains("mysql.socket"));
    assert_eq!(unfit(&seen).as_deref(), Some("its agent cannot connect to its mysqld"));
    seen.may_be_primary = true;
    assert!(plan(&follow("new"), &seen).is_empty(), "its clients may be served by right");
}

#[test]
fn warns_of_broken_applier_in_every_role() {
    for role in [follow("old"), fenced(), DesiredRole::Hold, DesiredRole::Invalid { errant: set("b:9") }] {
        let mut seen = replica_of("old");
        replication_of(&mut seen).applier_running = false;
        replication_of(&mut seen).applier_error = "error 1062: duplicate key".to_owned();
        let warnings = warnings(&role, &seen);
        assert_eq!(warnings.matches("error 1062: duplicate key").count(), 1, "{role:?}: {warnings}");
        assert!(warnings.contains("may not lead"), "{warnings}");
    }
}

#[test]
fn an_unsupported_server_gets_no_password_advice() {
    let locked_out = Some(LockedOut::Unsupported("MySQL 5.6.51 is too old".to_owned()));
    let warnings = format!("{:?}", Faults { locked_out, ..Faults::default() }.warnings());
    assert!(warnings.contains("5.6.51 is too old") && !warnings.contains("mysql.passwd"), "{warnings}");
}
