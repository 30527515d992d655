//! The reasons why a node may not campaign, and their messages.

use crate::support::*;
use xenon_plan::health::Verdict;
use xenon_plan::{Process, Seen, unfit};

#[test]
fn fit() {
    for seen in [replica_of("old"), elected(), open_primary(), seen(fresh_server())] {
        assert_eq!(unfit(&seen), None);
    }
    let mut seen = replica_of("old");
    seen.health = Verdict::Missing(1);
    assert_eq!(unfit(&seen), None, "one miss is no hang");
    // A server started a moment ago: L2 starts its applier.
    replication_of(&mut seen).applier_running = false;
    assert_eq!(unfit(&seen), None);
}

#[test]
fn advice_for_undecided_xa_commits_each_branch() {
    let mut seen = elected();
    server_of(&mut seen).undecided_xa = ["'a'", "X'00ff','b',7"].map(str::to_owned).into();
    let why = unfit(&seen).expect("the server is unfit");
    assert!(why.contains(": SET sql_log_bin = 0; XA COMMIT 'a'; XA COMMIT X'00ff','b',7; ("), "{why}");
}

#[test]
fn reports_each_unfit_reason() {
    type Case = (fn(&mut Seen), &'static str);
    let table: [Case; 14] = [
        (|seen| seen.process = Process::Down, "does not run"),
        (|seen| seen.process = Process::StartDue, "does not run"),
        (|seen| seen.health = Verdict::Hung, "hangs"),
        (|seen| seen.health = Verdict::Dying, "shuts down"),
        (|seen| seen.health = Verdict::Dead, "dead"),
        (|seen| seen.health = Verdict::Starting, "still starting"),
        (|seen| seen.server = None, "has not answered yet"),
        (|seen| server_of(seen).gtid_mode_on = false, "set gtid_mode=ON"),
        (|seen| server_of(seen).log_bin = false, "set log_bin"),
        (|seen| server_of(seen).log_replica_updates = false, "log_replica_updates is off"),
        (|seen| server_of(seen).server_id = 0, "server_id is 0"),
        (
            |seen| replication_of(seen).left_out = "Replicate_Do_DB=shop".to_owned(),
            "its replication filters skip data (Replicate_Do_DB=shop)",
        ),
        (|seen| replication_of(seen).delay_s = 3_600, "SOURCE_DELAY is 3600 s"),
        (
            |seen| {
                replication_of(seen).applier_running = false;
                replication_of(seen).applier_error = "duplicate key".to_owned();
            },
            "its applier has stopped: duplicate key",
        ),
    ];
    for (make_unfit, says) in table {
        let mut seen = replica_of("old");
        make_unfit(&mut seen);
        let reason = unfit(&seen).unwrap_or_default();
        assert!(reason.contains(says), "{says}: {reason}");
    }
}
