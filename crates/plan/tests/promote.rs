//! The steps that promote a server, and their order (L2).

use crate::support::*;
use xenon_plan::health::Verdict;
use xenon_plan::observation::ReceiverState;
use xenon_plan::{Address, DesiredRole, Opening, Process, Seen, Step, Variables, is_promoted, plan, unfit};

#[test]
fn l2_a_candidate_with_everything_applied() {
    let seen = elected();
    let expected = [
        Step::StopReplication,
        Step::SemiSyncSourceOn { acknowledgements: 1, only_while_connected: false },
        Step::AllowOwnWrites,
        Step::WriteMarker { markers: uuid(MARKERS), term: TERM },
        Step::SetVariables { role: Variables::Primary },
        Step::Open,
        Step::AddressUp,
    ];
    assert_eq!(steps(&primary(), &seen), expected);
    let plan = plan(&primary(), &seen);
    assert!(why(&plan, "semi-sync-source-on").contains("majority"));
    assert!(why(&plan, "write-marker").contains("majority follows this term"));
    assert!(why(&plan, "open").contains("marker is acknowledged"));
}

#[test]
fn t1_a_target_that_may_write_on_has_its_marker_after_the_first_clients() {
    let mut role = primary();
    if let DesiredRole::Primary { handed_over, .. } = &mut role {
        *handed_over = true;
    }
    let served = || Seen { opening: Opening::MayPrecedeMarker, ..replica_of("old") };
    for seen in [served(), Seen { account_checked: false, ..served() }] {
        assert_eq!(
            names(&role, &seen),
            ["stop-receiver", "semi-sync-source-on", "set-variables", "open", "address-up"]
        );
    }
    assert_eq!(
        names(&role, &replica_of("old"))[..4],
        ["stop-receiver", "semi-sync-source-on", "allow-own-writes", "write-marker"]
    );

    let mut open = Seen { opening: Opening::PrecededMarker, clients_first: true, ..open_primary() };
    let server = server_of(&mut open);
    (server.executed, server.replication) = (server.executed.subtract(&set("m:5")), Some(replication("old")));
    assert_eq!(names(&role, &open), [""; 0]);
    open.clients_first = false;
    assert_eq!(names(&role, &open), ["write-marker", "stop-replication"]);
    // Another client made the server writable, so its writes are unacknowledged.
    assert_eq!(names(&role, &Seen { opening: Opening::MayPrecedeMarker, ..open.clone() })[0], "close-writes");
    assert_eq!(names(&role, &Seen { opening: Opening::AfterMarker, ..open })[0], "close-writes");
}

#[test]
fn l2_mysql_57_raises_its_counters_before_it_opens() {
    let mut handed_over = primary();
    if let DesiredRole::Primary { handed_over, .. } = &mut handed_over {
        *handed_over = true;
    }
    let served = Seen { opening: Opening::MayPrecedeMarker, ..replica_of("old") };
    for (role, mut seen) in [(primary(), elected()), (handed_over, served)] {
        server_of(&mut seen).version = "5.7.20-log".into();
        let names = names(&role, &seen);
        assert!(names.contains(&"allow-own-writes"), "{names:?}");
        assert!(names.ends_with(&["raise-auto-increments", "open", "address-up"]), "{names:?}");
    }
}

#[test]
fn t1_the_old_source_is_forgotten_after_the_first_clients() {
    let mut seen = open_primary();
    server_of(&mut seen).replication = Some(replication("old"));
    seen.clients_first = true;
    assert_eq!(names(&primary(), &seen), [""; 0]);
    // The old primary also delays following, but disables writes at once.
    assert!(names(&follow("new"), &seen).contains(&"close-writes"));
    let mut old = replica_of("old");
    old.clients_first = true;
    assert_eq!(names(&follow("new"), &old), [""; 0]);
    for seen in [&mut seen, &mut old] {
        seen.clients_first = false;
    }
    assert_eq!(names(&primary(), &seen), ["stop-replication"]);
    assert_eq!(names(&follow("new"), &old)[..1], ["stop-receiver"]);
    replication_of(&mut seen).receiver = ReceiverState::Stopped;
    replication_of(&mut seen).applier_running = false;
    assert_eq!(names(&primary(), &seen), ["forget-source"]);
}

#[test]
fn l2_applies_relay_log_before_writing() {
    let mut seen = elected();
    replication_of(&mut seen).retrieved = set("b:5-12");
    assert_eq!(names(&primary(), &seen)[..2], ["wait-applied", "stop-replication"]);
    assert_eq!(steps(&primary(), &seen)[0], Step::WaitApplied { set: set("b:5-12") });

    replication_of(&mut seen).applier_running = false;
    assert_eq!(names(&primary(), &seen)[..3], ["start-applier", "wait-applied", "stop-replication"]);
}

#[test]
fn l2_reads_retrieved_set_after_receiver_stops() {
    for receiver in [ReceiverState::Running, ReceiverState::Connecting] {
        let mut seen = elected();
        replication_of(&mut seen).receiver = receiver;
        assert_eq!(names(&primary(), &seen), ["stop-receiver"], "{receiver:?}");
        assert!(why(&plan(&primary(), &seen), "stop-receiver").contains("term 5"));
    }
}

#[test]
fn l2_an_applier_that_stopped_with_an_error_is_not_passed_over() {
    let mut seen = elected();
    let replication = replication_of(&mut seen);
    replication.retrieved = set("b:5-12");
    replication.applier_running = false;
    replication.applier_error = "duplicate key".to_owned();
    seen.retry_due = false;
    assert_eq!(names(&primary(), &seen), [""; 0]);
    assert!(warnings(&primary(), &seen).contains("duplicate key"));
    seen.retry_due = true;
    assert_eq!(names(&primary(), &seen)[..2], ["start-applier", "wait-applied"]);
}

/// Replicas cannot log in either, and the marker waits for them.
#[test]
fn l2_primary_always_clears_offline_mode() {
    for offline_is_ours in [true, false] {
        let offline = |mut seen: Seen| {
            server_of(&mut seen).offline_mode = true;
            Seen { offline_is_ours, ..seen }
        };
        assert_eq!(names(&primary(), &offline(open_primary())), ["go-online"]);
        let names = names(&primary(), &offline(elected()));
        assert_eq!(names[2..5], ["allow-own-writes", "go-online", "write-marker"]);
    }
}

#[test]
fn l2_restores_read_only_before_waiting_for_applier() {
    let mut seen = elected();
    server_of(&mut seen).read_only = false;
    server_of(&mut seen).super_read_only = false;
    replication_of(&mut seen).retrieved = set("b:5-12");
    let names = names(&primary(), &seen);
    assert_eq!(
        names,
        [
            "close-writes",
            "wait-applied",
            "stop-replication",
            "semi-sync-source-on",
            "allow-own-writes",
            "write-marker",
            "set-variables",
            "open",
            "address-up"
        ]
    );
}

#[test]
fn d3_kills_server_that_stays_writable_before_marker() {
    let mut seen = elected();
    server_of(&mut seen).super_read_only = false;
    replication_of(&mut seen).retrieved = set("b:5-12");
    seen.drain_timed_out = true;
    assert_eq!(names(&primary(), &seen), ["kill-mysqld"]);
    assert!(why(&plan(&primary(), &seen), "kill-mysqld").contains("do not drain"));
}

#[test]
fn l2_the_applier_does_not_wait_for_acknowledgements() {
    // As on servers that had semi-sync switched on in their own config, on all nodes and for ever.
    let mut seen = elected();
    replication_of(&mut seen).retrieved = set("b:5-12");
    server_of(&mut seen).semi_sync_source = Some(semi_sync_source(true));
    let expected = [
        "semi-sync-source-off",
        "wait-applied",
        "stop-replication",
        "semi-sync-source-on",
        "allow-own-writes",
    ];
    assert_eq!(names(&primary(), &seen)[..5], expected);
    assert_eq!(names(&primary_with(0), &seen)[..4], [&expected[..3], &expected[4..]].concat());
    server_of(&mut seen).super_read_only = false;
    let closed_first = names(&primary(), &seen);
    assert_eq!(closed_first[..2], ["close-writes", "semi-sync-source-off"], "D2: drained before");
}

#[test]
fn l2_a_promotion_goes_on_where_it_was_interrupted() {
    // Semi-sync is on and the marker is not acknowledged yet.
    let mut seen = open_primary();
    seen.address = Address::Away;
    server_of(&mut seen).read_only = true;
    server_of(&mut seen).executed = set("b:1-10,m:1-4");
    assert_eq!(names(&primary(), &seen), ["write-marker", "open", "address-up"]);
    // The marker is acknowledged.
    server_of(&mut seen).executed = set("b:1-10,m:1-5");
    assert_eq!(names(&primary(), &seen), ["open", "address-up"]);
    server_of(&mut seen).super_read_only = true;
    assert_eq!(names(&primary(), &seen), ["allow-own-writes", "open", "address-up"]);
    // After an agent restart, a writable primary needs only the steps whose results the agent has forgotten.
    let mut seen = open_primary();
    seen.address = Address::Unknown;
    seen.account_checked = false;
    seen.variables = None;
    assert_eq!(names(&primary(), &seen), ["ensure-account", "set-variables", "address-up"]);
}

#[test]
fn l2_nothing_is_left_to_do_for_an_open_primary() {
    assert!(plan(&primary(), &open_primary()).is_empty());
    let seen = open_primary();
    assert!(is_promoted(seen.server.as_ref().unwrap(), TERM, &uuid(MARKERS)));
    assert!(!is_promoted(seen.server.as_ref().unwrap(), TERM + 1, &uuid(MARKERS)));
    assert!(!is_promoted(elected().server.as_ref().unwrap(), 4, &uuid(MARKERS)), "closed");
}

#[test]
fn l4_semi_sync_is_right_only_in_all_its_settings() {
    let wrong: [fn(&mut xenon_plan::observation::SemiSyncSource); 6] = [
        |source| source.enabled = false,
        |source| source.wait_for_replicas = 2,
        |source| source.timeout_ms = 10_000,
        |source| source.wait_no_replica = false,
        |source| source.after_sync = false,
        |source| source.operational = false,
    ];
    for (index, make_wrong) in wrong.into_iter().enumerate() {
        let mut seen = open_primary();
        make_wrong(server_of(&mut seen).semi_sync_source.as_mut().unwrap());
        assert_eq!(
            steps(&primary(), &seen),
            [Step::SemiSyncSourceOn { acknowledgements: 1, only_while_connected: false }],
            "{index}"
        );
        // Closed: before it is opened.
        server_of(&mut seen).read_only = true;
        server_of(&mut seen).super_read_only = true;
        assert_eq!(names(&primary(), &seen), ["semi-sync-source-on", "allow-own-writes", "open"], "{index}");
    }
    let seen = open_primary();
    assert_eq!(
        steps(&primary_with(2), &seen),
        [Step::SemiSyncSourceOn { acknowledgements: 2, only_while_connected: false }]
    );
}

#[test]
fn l4_warns_of_fallback_to_async() {
    let mut seen = open_primary();
    server_of(&mut seen).semi_sync_source.as_mut().unwrap().operational = false;
    assert!(warnings(&primary(), &seen).contains("without an acknowledgement"));
    // C5: semi-sync is inactive while no replica is connected, and resumes when one has caught up.
    let mut only_while_connected = primary();
    if let DesiredRole::Primary { only_while_connected, .. } = &mut only_while_connected {
        *only_while_connected = true;
    }
    server_of(&mut seen).semi_sync_source.as_mut().unwrap().wait_no_replica = false;
    assert!(plan(&only_while_connected, &seen).is_empty());
}

#[test]
fn l4_two_acknowledgements_come_from_replicas_that_are_there_before_semi_sync_is_on() {
    let mut seen = elected();
    let server = server_of(&mut seen);
    server.executed = set("b:1-10,m:1-4");
    let mut source = semi_sync_source(false);
    source.clients = 1;
    server.semi_sync_source = Some(source);
    assert_eq!(
        names(&primary_with(2), &seen)[..4],
        ["stop-replication", "await-replicas", "semi-sync-source-on", "allow-own-writes"]
    );
    assert!(!names(&primary(), &seen).contains(&"await-replicas"), "one is heard at once");
    server_of(&mut seen).executed = set("b:1-10");
    assert!(!names(&primary_with(2), &seen).contains(&"await-replicas"), "no replica can log in yet");
    server_of(&mut seen).executed = set("b:1-10,m:1-4");
    server_of(&mut seen).semi_sync_source.as_mut().unwrap().clients = 2;
    assert!(!names(&primary_with(2), &seen).contains(&"await-replicas"));
}

#[test]
fn l4_loads_missing_plugin_before_enabling_writes() {
    let mut seen = elected();
    server_of(&mut seen).semi_sync_source = None;
    let plan = plan(&primary(), &seen);
    assert!(why(&plan, "semi-sync-source-on").contains("plugin is not loaded"));
    let names = names(&primary(), &seen);
    let at = |name| names.iter().position(|other| *other == name).unwrap();
    assert!(at("semi-sync-source-on") < at("allow-own-writes"), "{names:?}");
}

#[test]
fn l4_a_cluster_of_one_voter_waits_for_nobody() {
    let mut seen = elected();
    assert!(!names(&primary_with(0), &seen).iter().any(|name| name.starts_with("semi-sync")));
    server_of(&mut seen).semi_sync_source = None;
    assert!(!names(&primary_with(0), &seen).iter().any(|name| name.starts_with("semi-sync")));
}

#[test]
fn c5_leader_in_every_quorum_releases_commits() {
    let seen = open_primary();
    assert_eq!(names(&primary_with(0), &seen), ["stop-waiting"]);
    let mut off = open_primary();
    server_of(&mut off).semi_sync_source = Some(semi_sync_source(false));
    assert!(plan(&primary_with(0), &off).is_empty());
    // Before writes are enabled, the marker needs no acknowledgement either.
    let mut closed = elected();
    server_of(&mut closed).semi_sync_source = Some(semi_sync_source(true));
    let names = names(&primary_with(0), &closed);
    assert!(names.contains(&"semi-sync-source-off") && !names.contains(&"stop-waiting"), "{names:?}");
}

#[test]
fn c5_two_voters_wait_only_while_a_replica_is_connected() {
    let only_while_connected = DesiredRole::Primary {
        term: TERM,
        markers: uuid(MARKERS),
        acknowledgements: 1,
        only_while_connected: true,
        closed: false,
        handed_over: false,
    };
    let mut seen = open_primary();
    assert_eq!(
        steps(&only_while_connected, &seen),
        [Step::SemiSyncSourceOn { acknowledgements: 1, only_while_connected: true }]
    );
    server_of(&mut seen).semi_sync_source.as_mut().unwrap().wait_no_replica = false;
    assert!(plan(&only_while_connected, &seen).is_empty());
    assert_eq!(
        steps(&primary(), &seen),
        [Step::SemiSyncSourceOn { acknowledgements: 1, only_while_connected: false }]
    );
}

#[test]
fn t1_closed_for_a_handover_and_nothing_else() {
    let closed = DesiredRole::Primary {
        term: TERM,
        markers: uuid(MARKERS),
        acknowledgements: 1,
        only_while_connected: false,
        closed: true,
        handed_over: false,
    };
    let mut seen = open_primary();
    seen.variables = None;
    assert_eq!(names(&closed, &seen), ["close-writes"]);
    assert!(why(&plan(&closed, &seen), "close-writes").contains("handover"));
    server_of(&mut seen).super_read_only = true;
    assert!(plan(&closed, &seen).is_empty());
}

#[test]
fn s3_a_primary_forgets_its_source_only_with_everything_applied() {
    let mut seen = open_primary();
    server_of(&mut seen).replication = Some(replication("old"));
    // Only the next observation shows what arrived before the receiver stopped.
    assert_eq!(names(&primary(), &seen), ["stop-replication"]);
    replication_of(&mut seen).receiver = ReceiverState::Stopped;
    assert_eq!(names(&primary(), &seen), ["stop-replication", "forget-source"]);
    replication_of(&mut seen).applier_running = false;
    assert_eq!(names(&primary(), &seen), ["forget-source"]);
    replication_of(&mut seen).retrieved = set("b:5-12");
    assert!(plan(&primary(), &seen).is_empty());
    assert!(warnings(&primary(), &seen).contains("2 received transaction(s)"));
}

#[test]
fn l6_sends_no_statement_to_stopping_or_dead_server() {
    let mut seen = elected();
    seen.health = Verdict::Dying;
    assert!(plan(&primary(), &seen).is_empty());
    let mut seen = elected();
    seen.process = Process::Down;
    assert!(plan(&primary(), &seen).is_empty());
    seen.process = Process::Running;
    seen.server = None;
    assert!(plan(&primary(), &seen).is_empty());
    // A primary that hangs or starts is handed over, never killed for being the leader.
    for health in [Verdict::Hung, Verdict::Starting, Verdict::Missing(1)] {
        let mut seen = open_primary();
        seen.health = health;
        assert!(plan(&primary(), &seen).is_empty(), "{health:?}");
    }
}

/// Applies only to MariaDB.
#[test]
fn f2_removes_blocking_gtids_before_applying() {
    let mut seen = elected();
    replication_of(&mut seen).retrieved = set("b:5-12");
    seen.harmless_here = set("b:9-10");
    assert_eq!(names(&primary(), &seen)[..2], ["wait-applied", "stop-replication"], "MySQL takes both");
    replication_of(&mut seen).applier_running = false;
    replication_of(&mut seen).applier_error = "error 1950: out of order".to_owned();
    assert!(unfit(&seen).is_some());
    server_of(&mut seen).has_ordered_gtids = true;
    assert_eq!(unfit(&seen), None, "it may lead, for it can mend that");
    assert_eq!(steps(&primary(), &seen), [Step::ForgetOwn { gtids: set("b:9-10") }]);
}

#[test]
fn hung_dump_thread_is_freed_without_releasing_commits() {
    let mut seen = open_primary();
    server_of(&mut seen).dump_thread_stuck = true;
    assert_eq!(steps(&primary(), &seen), [Step::KillMysqld]);

    seen.restart_obstacle = Some("the cluster is paused");
    let warned = plan(&primary(), &seen);
    assert_eq!((warned.steps.len(), warned.warnings.len()), (0, 1));

    let mut may_degrade = primary();
    if let DesiredRole::Primary { only_while_connected, .. } = &mut may_degrade {
        *only_while_connected = true;
    }
    assert_eq!(steps(&may_degrade, &seen), [Step::StopWaiting]);
}
