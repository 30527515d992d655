//! A failed applier counts as broken even between restart attempts.

use crate::support::*;
use xenon_plan::observation::ServerState;
use xenon_plan::{ApplierWatch, relay_log_is_torn, unfit};

/// A replica that has received b:1-12, with the given applied set and applier error.
fn replica(executed: &str, error: Option<&str>) -> ServerState {
    let mut seen = replica_of("old");
    server_of(&mut seen).executed = set(executed);
    replication_of(&mut seen).retrieved = set("b:5-12");
    replication_of(&mut seen).applier_running = error.is_none();
    replication_of(&mut seen).applier_error = error.unwrap_or_default().to_owned();
    server_of(&mut seen).clone()
}

#[test]
fn broken_until_it_makes_progress() {
    let stopped = || replica("b:1-10", Some("error 1062"));
    let tried_again = || replica("b:1-10", None);
    let goes_on = || replica("b:1-11", None);
    type Observations = Vec<ServerState>;
    let table: [(&str, Observations, bool); 7] = [
        ("never", vec![tried_again(), goes_on()], false),
        ("stopped", vec![stopped()], true),
        ("tried again, for long", [vec![stopped()], vec![tried_again(); 60]].concat(), true),
        ("goes on", vec![stopped(), goes_on()], true),
        ("goes on, for long", [vec![stopped()], vec![goes_on(); 7]].concat(), false),
        (
            "stops again",
            [vec![stopped()], vec![goes_on(); 4], vec![stopped()], vec![goes_on(); 4]].concat(),
            true,
        ),
        ("all is applied", vec![stopped(), replica("b:1-12", None)], false),
    ];
    for (what, observations, expected) in table {
        let mut watch = ApplierWatch::default();
        for (second, server) in (0..).zip(&observations) {
            watch.on_observation(second * 1_000, server);
        }
        assert_eq!(watch.error().is_some(), expected, "{what}");
    }
}

#[test]
fn retried_applier_keeps_node_unfit() {
    let mut seen = replica_of("old");
    seen.faults.applier = Some("error 1062".to_owned());
    assert_eq!(unfit(&seen), Some("its applier has stopped: error 1062".to_owned()));
    assert!(warnings(&follow("old"), &seen).contains("error 1062"));
}

#[test]
fn distinguishes_torn_relay_log_from_apply_error() {
    for torn in [
        // 9.7.4, after a loss of power.
        "corrupted data in log event",
        "error 13124: Replica failed to initialize applier metadata structure from the repository",
        "Relay log read failure: Could not parse relay log event entry. The possible reasons are: the source's binary \
         log is",
        "Event crc check failed! Most likely there is event corruption.",
    ] {
        assert!(relay_log_is_torn(torn), "{torn}");
    }
    for other in ["", "error 1062: Duplicate entry '1' for key 't.PRIMARY'", "Table 'app.log' doesn't exist"]
    {
        assert!(!relay_log_is_torn(other), "{other}");
    }
}
