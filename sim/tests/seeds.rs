//! Runs a few hundred seeds, the saved regression schedules and the mutants that are caught quickly.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a failed unwrap here is a failed test")]

use xenon_sim::{Batch, Constraints, LogOptions, Schedule, Subject, fleet, run, schedule_of};

/// Seeds of the clean batch.
const SEEDS: u64 = 200;

fn batch(from: u64, count: u64, subject: Subject) -> Batch {
    Batch { from, count, wanted: Constraints::default(), subject, stops_at_failure: true, threads: 0 }
}

#[test]
fn the_invariants_hold_in_some_hundred_runs() {
    let summary = batch(1, SEEDS, Subject::real()).run(&|line| println!("{line}"));
    assert_eq!(summary.failures, []);
    assert!(summary.elections > SEEDS && summary.acknowledged > SEEDS * 100, "{summary:?}");
    assert!(summary.answers.iter().all(|count| *count >= 10), "{summary:?}");
}

#[test]
fn the_invariants_hold_with_two_sites() {
    let wanted = Constraints { sites: true, ..Constraints::default() };
    let summary = Batch { wanted, ..batch(1, SEEDS / 10, Subject::real()) }.run(&|line| println!("{line}"));
    assert_eq!(summary.failures, []);
    assert!(summary.elections > SEEDS / 5, "{summary:?}");
}

#[test]
fn the_invariants_hold_in_imports() {
    let wanted = Constraints { import: true, ..Constraints::default() };
    let summary = Batch { wanted, ..batch(1, SEEDS / 5, Subject::real()) }.run(&|line| println!("{line}"));
    assert_eq!(summary.failures, []);
    assert!(summary.elections > SEEDS / 5, "{summary:?}");
}

#[test]
fn mistakes_in_the_cutover_and_the_revert_are_found() {
    let wanted = Constraints { import: true, ..Constraints::default() };
    let mutants = Subject::mutants();
    for (name, invariants) in [
        ("found-before-final-set", &["I2"][..]),
        ("reopen-after-founding", &["I2", "I14"]),
        ("revert-before-final-set", &["I14"]),
    ] {
        let (_, subject) = mutants.iter().find(|(known, _)| *known == name).unwrap();
        let summary = Batch { wanted, ..batch(1, SEEDS, *subject) }.run(&|_| {});
        let (_, broken) = summary.failures.first().expect(name);
        assert!(invariants.iter().any(|invariant| broken.contains(invariant)), "{name}: {broken}");
    }
}

#[test]
fn the_advice_works_after_disasters() {
    let wanted = Constraints { disaster: true, ..Constraints::default() };
    let summary = Batch { wanted, ..batch(1, SEEDS / 10, Subject::real()) }.run(&|line| println!("{line}"));
    assert_eq!(summary.failures, []);
    assert!(summary.elections > SEEDS / 10, "{summary:?}");
}

#[test]
fn runs_are_deterministic() {
    for seed in [3, 7, 53] {
        let schedule = schedule_of(seed, Constraints::default());
        let view = LogOptions { log: true, messages: true };
        let once = run(&schedule, Subject::real(), view);
        assert_eq!(once, run(&schedule, Subject::real(), view));
        assert!(once.lines.len() > 50);
        assert_ne!(
            once.lines,
            run(&schedule_of(seed + 1, Constraints::default()), Subject::real(), view).lines
        );
    }
}

/// Logging must not change the outcome.
#[test]
fn the_log_changes_nothing() {
    let schedule = schedule_of(53, Constraints::default());
    let told = run(&schedule, Subject::real(), LogOptions { log: true, messages: false });
    let untold = run(&schedule, Subject::real(), LogOptions::default());
    assert_eq!(told.took_us, untold.took_us);
    assert_eq!(told.messages, untold.messages);
}

#[test]
fn even_kept_schedules_are_clean() {
    replay_every_second_schedule(0);
}

#[test]
fn odd_kept_schedules_are_clean() {
    replay_every_second_schedule(1);
}

/// Replays half of the regression schedules. All of them take nearly a minute on one core.
fn replay_every_second_schedule(first: usize) {
    let entries = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/schedules")).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    for path in paths.iter().skip(first).step_by(2) {
        let text = std::fs::read_to_string(path).unwrap();
        let schedule: Schedule = text.parse().unwrap();
        let violation = run(&schedule, Subject::real(), LogOptions::default()).violation;
        assert!(violation.is_none(), "{}: {violation:?}", path.display());
    }
}

/// The seed limit per mutant. Most are caught within a hundred.
const MUTANT_SEEDS: u64 = 1_000;
/// The mutants that are caught within that limit. Each search starts at a seed that has caught the mutant.
const QUICK_MUTANTS: [(&str, u64); 8] = [
    ("write-passes-read-only", 274),
    ("freeze-before-vote", 39),
    ("compare-positions", 25),
    ("compare-data", 25),
    ("semi-sync-off-before-the-drain", 16),
    ("open-before-the-marker", 2),
    ("no-semi-sync", 1),
    ("point-before-applying", 27),
];

/// MariaDB: n3 has not received what n2 has acknowledged and not applied when n2 restarts and the primary is gone.
const RELAY_LOGS_COUNT: &str = "seed 1 nodes 3 mariadb 1 length 20000
    5000 applier-slow n2 15000
    6000 cut n1 n3 servers 14000
    7500 server-kill n2
    7501 leader-lost";

/// MariaDB: of five votes three are enough, and only one of the other two has what a commit waited for.
const FIVE_VOTE: &str = "seed 84 nodes 5 mariadb 1 length 20072
    9486 split n2+n4+n5 all 11934";

/// MariaDB: the only node that could acknowledge the new leader's marker needs a copy first.
const COPY_BESIDE_A_MARKER: &str = "seed 2 nodes 3 mariadb 1 length 45000
    6000 power-loss n3 36000
    40000 host-lost n1";

/// n3 has to fetch transactions from n2, which cannot apply them.
const RESCUE_TIMEOUT: &str = "seed 2 nodes 3 length 20000
    5000 applier-broken n2 15000
    6000 cut n1 n3 servers 14000
    7500 leader-lost";

/// MariaDB: a primary's commits wait when it is deposed, and it is rewound.
const CUT_OFF: &str = "seed 3 nodes 3 mariadb 1 length 15000
    6000 split n1 all 5000";

/// MariaDB: the primary is lost with commits that no replica has received.
const WAITING_COMMITS: &str = "seed 3 nodes 3 mariadb 1 length 15000
    8000 cut n1 n2 servers 5000
    8000 cut n1 n3 servers 5000
    9800 leader-lost";

/// The primary is shut down after it has lost its replicas. Its agent is a little late, and its host does not return.
const SHUTDOWN_WITHOUT_REPLICAS: &str = "seed 1 nodes 3 length 20000
    7900 server-kill n2
    7900 server-kill n3
    8400 cut n1 n2 servers 5000
    8400 cut n1 n3 servers 5000
    8500 server-stop n1
    8500 agent-hang n1 1000
    9400 host-lost n1";

/// A replica accepts no connections, and is then given the highest priority.
const PREFERRED_AND_CLOSED: &str = "seed 1 nodes 3 length 40000
    8000 port-closed n2 40000
    9000 prefer n2 10";

/// MariaDB: the first successor accepts no connections when the primary's host is lost.
const CLOSED_SUCCESSOR: &str = "seed 1 nodes 3 mariadb 1 length 60000
    8000 port-closed n2 60000
    8100 leader-lost";

/// MariaDB: the votes move to a site of two nodes.
const SITE_SWITCHOVER: &str = "seed 1 nodes 5 standby 2 mariadb 1 length 35000
    15000 switch-site n4";

/// MariaDB: a lost voter goes first, which leaves two. The leader has tried its server before the move (G2.5). Without the
/// delay, the next voter may arrive before the leader has next adjusted its server.
const MOVE_OF_TWO_VOTERS: &str = "seed 1 nodes 6 standby 3 mariadb 1 length 30000
    9000 power-loss n3 19000
    14000 delay 100 10000
    15000 switch-site n4";

/// The active site is lost, and restarts behind the cut link after the other has been promoted.
const LOST_SITE: &str = "seed 1 nodes 6 standby 3 length 45000
    15000 split n1+n2+n3 all 30000
    15000 power-loss n1 12000
    15000 power-loss n2 12000
    15000 power-loss n3 12000
    19000 promote n4";

/// The secret changes while the lost site is down. That site then restarts, and the link works.
const ROTATED_WITHOUT_A_SITE: &str = "seed 1 nodes 4 standby 2 length 30000
    15000 power-loss n1 12000
    15000 power-loss n2 12000
    19000 promote n3
    25000 change-secret";

/// A member is down while the secret changes. No notice tells it of the other side, because it was not given up.
const MISSED_ROTATION: &str = "seed 1 nodes 3 length 20000
    8000 power-loss n3 6000
    10000 change-secret";

/// The standby site lags when the active one loses its majority.
const LAGGING_STANDBY: &str = "seed 1 nodes 5 standby 2 disaster 1 length 18000
    15000 split n1+n2+n3 servers 2500
    17000 host-lost n1
    17000 host-lost n2";

/// The primary crashes just after the agent of n5 was paused with a read lease, and hands over at once.
const LEASE_OUT_OF_REACH: &str = "seed 1 nodes 5 length 12000
    8000 agent-hang n5 3000
    8001 server-kill n1";

/// MariaDB: both replicas have logged a FLUSH of their own when the primary's host is lost.
const FLUSHED_SUCCESSORS: &str = "seed 1 nodes 3 mariadb 1 length 15000
    8000 flush n2
    8000 flush n3
    11000 leader-lost";

/// The leader that cannot open has no marker, so its voter can still be elected.
#[test]
fn a_failed_promotion_does_not_improve_the_rank() {
    let (_, mutant) =
        Subject::mutants().into_iter().find(|(name, _)| *name == "marker-before-replicas").unwrap();
    let schedule = CLOSED_SUCCESSOR.parse().unwrap();
    let [real, mutant] =
        [Subject::real(), mutant].map(|subject| run(&schedule, subject, LogOptions::default()));
    assert_eq!((real.violation, real.elections), (None, 3));
    assert!(real.acknowledged > 2 * mutant.acknowledged, "{} and {}", real.acknowledged, mutant.acknowledged);
}

#[test]
fn an_operator_decides_when_a_majority_is_rolled_back() {
    for mariadb in [0, 1] {
        let schedule = format!(
            "seed 1 nodes 3 mariadb {mariadb} length 40000
            6000 roll-back n1 25000
            6000 roll-back n2 25000
            7000 power-loss n3 24000"
        );
        let outcome = run(&schedule.parse().unwrap(), Subject::real(), LogOptions::default());
        assert_eq!((outcome.violation, outcome.decisions), (None, 1), "mariadb {mariadb}");
    }
}

#[test]
fn a_lost_site_that_has_missed_a_rotation_rejoins() {
    let outcome = run(&ROTATED_WITHOUT_A_SITE.parse().unwrap(), Subject::real(), LogOptions::default());
    assert_eq!((outcome.violation, outcome.decisions), (None, 0));
}

/// This mutant violates no invariant, because a leader with stuck commits eventually steps down.
#[test]
fn commits_that_nobody_releases_cost_a_failover() {
    let schedule = "seed 1 nodes 3 mariadb 1 length 10000\n8000 lost-acks 100 2000".parse().unwrap();
    let (_, mutant) = Subject::mutants().into_iter().find(|(name, _)| *name == "release-nothing").unwrap();
    let elections =
        [Subject::real(), mutant].map(|subject| run(&schedule, subject, LogOptions::default()).elections);
    assert_eq!(elections, [1, 2]);
}

#[test]
fn fixed_schedules_catch_rare_mutants() {
    let mutants = Subject::mutants();
    for (name, text, invariant) in [
        ("forget-relay-files", RELAY_LOGS_COUNT, "I2"),
        ("fourth-voter", FIVE_VOTE, "I2"),
        ("count-unacknowledged-marker", COPY_BESIDE_A_MARKER, "L2"),
        ("marker-waits-for-ever", COPY_BESIDE_A_MARKER, "I8"),
        ("chosen-node-leads", include_str!("../schedules/all-may-lack-rows.txt"), "I8"),
        ("rescue-with-a-hole", RESCUE_TIMEOUT, "W2"),
        ("archive-waiting-commits", WAITING_COMMITS, "I9"),
        ("expire-needed-backup", "seed 1 nodes 3 length 40000", "I13"),
        ("prove-successor", PREFERRED_AND_CLOSED, "I11"),
        ("trust-logins", "seed 1 nodes 3 length 30000\n8000 port-closed n1 30000", "I12"),
        (
            "trust-logins",
            "seed 1 nodes 3 length 30000\n8000 port-closed n2 30000\n8000 port-closed n3 30000",
            "I12",
        ),
        ("await-read-leases", LEASE_OUT_OF_REACH, "I15"),
        (
            "answer-after-marker",
            include_str!("../schedules/commit-in-doubt-across-unopened-terms.txt"),
            "I18",
        ),
        ("check-marker", include_str!("../schedules/marker-behind-a-rewound-tail.txt"), "I18"),
        ("offer-checked-logs-only", include_str!("../schedules/rescue-behind-a-rewound-tail.txt"), "I18"),
        ("answer-in-later-term", WAITING_COMMITS, "I18"),
        ("keep-own-flush", FLUSHED_SUCCESSORS, "I16"),
        ("no-idle-readers", SHUTDOWN_WITHOUT_REPLICAS, "I2"),
        ("kill-hard", CUT_OFF, "I2"),
        ("site-majority-first", SITE_SWITCHOVER, "G2"),
        ("wait-during-site-move", MOVE_OF_TWO_VOTERS, "G3"),
        ("promoted-site-votes", LOST_SITE, "G4"),
        ("confirm-site-after-restart", LOST_SITE, "I3"),
        ("other-secret-counts-as-lost", MISSED_ROTATION, "I17"),
        ("advise-first-standby", LAGGING_STANDBY, "I17"),
        ("pass-over-own", CUT_OFF, "I6"),
        ("keep-own-flush", "seed 1 nodes 3 mariadb 1 length 8000\n6000 flush n3", "I6"),
        (
            "forget-schedule",
            "seed 1 nodes 3 length 15000\n6000 switchover best 5000\n7000 agent-kill n1 100",
            "T1",
        ),
    ] {
        let schedule: Schedule = text.parse().unwrap();
        assert_eq!(run(&schedule, Subject::real(), LogOptions::default()).violation, None, "{name}");
        let (_, subject) = mutants.iter().find(|(known, _)| *known == name).unwrap();
        let violation = run(&schedule, *subject, LogOptions::default()).violation.expect(name);
        assert_eq!(violation.invariant, invariant, "{name}: {violation:?}");
    }
}

#[test]
fn planted_mistakes_are_found() {
    let mutants = Subject::mutants();
    for (name, from) in QUICK_MUTANTS {
        let (_, subject) = mutants.iter().find(|(known, _)| *known == name).unwrap();
        let summary = batch(from, MUTANT_SEEDS, *subject).run(&|_| {});
        let (seed, broken) = summary.failures.first().unwrap_or_else(|| panic!("{name} is not found"));
        println!("{name}: seed {seed}: {broken}");
    }
}

#[test]
fn every_cluster_of_a_fleet_gets_a_new_primary() {
    let fleet = fleet(5);
    assert_eq!((fleet.failovers_ms.len(), fleet.broken), (5, 0));
    // No failover may precede the end of the lost leader's lease.
    assert!(fleet.failovers_ms.iter().all(|ms| (800..5_000).contains(ms)), "{fleet:?}");
}
