//! `maintenance`, and a pause with an end.

use crate::fixture::{Stage, lead};
use std::time::{SystemTime, UNIX_EPOCH};
use xenon_api::Request;

const HOUR_MS: u64 = 3600 * 1000;

/// Returns whether the time is this many hours from now.
fn is_in(hours: u64, unix_ms: u64) -> bool {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    let left = u128::from(unix_ms).saturating_sub(now);
    (u128::from(hours * HOUR_MS) - 60_000..=u128::from(hours * HOUR_MS)).contains(&left)
}

#[test]
fn a_node_is_taken_out_until_a_time() {
    let stage = Stage::cluster(3);
    let ids = stage.ids();
    let outcome = stage.run(0, &format!("maintenance {} --for 2h", ids[2]));
    assert_eq!((outcome.code, outcome.out.as_str()), (0, "maintenance is done\n"), "{outcome:?}");
    let told = stage.agents[2].told();
    assert!(
        matches!(told[..], [Request::Maintenance { until_unix_ms: Some(at) }] if is_in(2, at)),
        "{told:?}"
    );
    assert_eq!(stage.run(2, "maintenance --end -o json").json()["node"], ids[2].as_str());
    assert_eq!(stage.agents[2].told()[1..], [Request::Maintenance { until_unix_ms: None }]);
    assert!(stage.agents[0].told().is_empty() && stage.agents[1].told().is_empty());
    for wrong in [
        "maintenance",
        "maintenance --for 2h --end",
        "maintenance --for 2h --until 15:00",
        "maintenance --for x",
    ] {
        assert_eq!(stage.run(0, wrong).code, 2, "{wrong}");
    }
}

#[test]
fn a_primary_hands_over_first() {
    let stage = Stage::cluster(2);
    let target = stage.ids()[1].clone();
    let next = stage.agents[1].setter();
    stage.agents[0].script(move |request, _| {
        let hands_over = matches!(request, Request::Switchover { dry_run: false, .. });
        hands_over.then(|| {
            next(&lead);
            crate::fixture::handing_over(&target)
        })
    });
    let outcome = stage.run(0, "maintenance --for 30m");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    let told = stage.agents[0].told();
    assert!(
        matches!(told[..], [Request::Switchover { .. }, Request::Maintenance { until_unix_ms: Some(_) }]),
        "{told:?}"
    );
}

#[test]
fn a_pause_has_an_end_if_one_is_given() {
    let stage = Stage::cluster(1);
    assert_eq!(stage.run(0, "cluster pause --for 2h").code, 0);
    assert_eq!(stage.run(0, "cluster pause").code, 0);
    let told = stage.agents[0].told();
    let [Request::PauseUntil { until_unix_ms }, Request::Pause] = told[..] else { panic!("{told:?}") };
    assert!(is_in(2, until_unix_ms), "{until_unix_ms}");
}
