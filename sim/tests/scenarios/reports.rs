//! The old primary and the outage in the report of a promotion.

use crate::{SECOND, ask, in_each, of_three, others, status};
use std::cell::Cell;
use std::time::Duration;
use xenon_api::{ReportKind, Request};
use xenon_sim::Scenario;

const STEP: Duration = Duration::from_millis(10);

/// Runs for `time`, and returns the longest time without an acknowledged commit.
fn longest_gap(cluster: &mut Scenario, time: Duration) -> Duration {
    let mut longest = Duration::ZERO;
    let mut gap = Duration::ZERO;
    for _ in 0..time.as_millis() / STEP.as_millis() {
        let before = cluster.acknowledged();
        cluster.run_for(STEP);
        gap = if cluster.acknowledged() == before { gap + STEP } else { Duration::ZERO };
        longest = longest.max(gap);
    }
    longest
}

#[test]
fn reported_outage_includes_the_time_for_which_commits_hung() {
    const HANG: Duration = Duration::from_secs(3);
    // The simulated clients take this long to find a primary that has opened.
    const SEARCH: Duration = Duration::from_millis(300);
    for nodes in ["nodes 3", "nodes 3 mariadb 1"] {
        for fault in ["server-kill", "host-lost"] {
            in_each(nodes, |cluster, leader| {
                cluster.run_for(3 * SECOND);
                cluster.fault(&format!("split n{leader} servers {}", (HANG + STEP).as_millis()));
                let hung = longest_gap(cluster, HANG);
                cluster.fault(&format!("{fault} n{leader}"));
                let waited = hung + longest_gap(cluster, 10 * SECOND);
                let reported_ms = cluster.last_promotion().and_then(|head| head.outage_at_most_ms);
                let reported = Duration::from_secs_f64(reported_ms.unwrap_or(0.0) / 1e3);
                let expected = waited - SEARCH..waited + 2 * SECOND;
                assert!(expected.contains(&reported), "{nodes}, {fault}: {reported:?} for {waited:?}");
            });
        }
    }
}

#[test]
fn loss_of_a_new_primary_before_its_first_heartbeat_is_a_failover() {
    let returns = Cell::new(0);
    of_three(|cluster, old| {
        let (target, third) = others(old);
        let id = status(cluster, target).id;
        cluster.run_for(2 * SECOND);
        let at_unix_ms = cluster.unix_ms_in(SECOND);
        ask(cluster, old, Request::PlanSwitchover { target: Some(id.clone()), at_unix_ms, wait_ms: 0 });
        cluster.run_until("the target serves", 5 * SECOND, |it| it.is_open(target));
        cluster.fault(&format!("host-lost n{target}"));
        cluster.run_until("another node serves", 10 * SECOND, |it| it.is_open(old) || it.is_open(third));
        cluster.run_for(SECOND);
        returns.set(returns.get() + u32::from(cluster.is_open(old)));
        let reported = cluster.last_promotion().map(|head| (head.kind, head.old_primary.clone()));
        assert_eq!(reported, Some((ReportKind::Failover, Some(id))));
    });
    assert!(returns.get() > 0, "the old primary was never elected again");
}

#[test]
fn a_crash_in_a_pause_is_reported() {
    const LAST_PROBE_AGE: Duration = Duration::from_secs(2);
    for nodes in ["nodes 3", "nodes 3 mariadb 1"] {
        in_each(nodes, |cluster, leader| {
            ask(cluster, leader, Request::Pause);
            cluster.run_for(3 * SECOND);
            // The simulator omits the probes of a healthy server, from which the agent knows when it last served.
            cluster.fault(&format!("server-hang n{leader} 300"));
            cluster.run_for(LAST_PROBE_AGE);
            cluster.fault(&format!("server-kill n{leader}"));
            let waited = longest_gap(cluster, 15 * SECOND);
            let reported_ms = cluster.last_promotion().and_then(|head| head.outage_at_most_ms);
            let reported = Duration::from_secs_f64(reported_ms.unwrap_or(0.0) / 1e3);
            let expected = waited..waited + LAST_PROBE_AGE + SECOND / 2;
            assert!(expected.contains(&reported), "{nodes}: {reported:?} for {waited:?}");
        });
    }
}
