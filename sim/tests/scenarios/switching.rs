//! Switchovers whose target falls behind, and what `--wait` makes of that.

use crate::{SECOND, ask, falls_behind, of_three, others, serves_for, status};
use std::cell::Cell;
use std::time::Duration;
use xenon_api::{Reply, Request};
use xenon_election::NodeId;
use xenon_sim::Scenario;

/// Runs a scenario with a leader that has yet to hear that the target is behind. The scenario gets both.
fn with_a_target_that_falls_behind(scenario: impl Fn(&mut Scenario, usize, usize)) {
    of_three(|cluster, leader| {
        let (target, third) = others(leader);
        cluster.run_for(2 * SECOND);
        falls_behind(cluster, target, third);
        scenario(cluster, leader, target);
    });
}

fn named(cluster: &Scenario, node: usize) -> Option<NodeId> {
    Some(status(cluster, node).id)
}

fn switchover(cluster: &Scenario, target: usize, wait_ms: u64) -> Request {
    Request::Switchover { target: named(cluster, target), dry_run: false, wait_ms }
}

fn scheduled(cluster: &Scenario, target: usize) -> Request {
    let at_unix_ms = cluster.unix_ms_in(Duration::from_millis(20));
    Request::PlanSwitchover { target: named(cluster, target), at_unix_ms, wait_ms: 20_000 }
}

#[test]
fn t1_a_wait_outlasts_a_handover_that_is_given_up_before_writes_close() {
    with_a_target_that_falls_behind(|cluster, leader, target| {
        ask(cluster, leader, switchover(cluster, target, 20_000));
        cluster.run_until("the target serves", SECOND, |it| it.is_open(target));
        assert_eq!(cluster.logged(leader, "given up: "), 1);
        assert_eq!(cluster.logged(leader, "closing writes for"), 1);
        let is_reported = |it: &Scenario| status(it, target).last_promotion.is_some();
        cluster.run_until("its report", SECOND, is_reported);
        let report = status(cluster, target).last_promotion;
        assert!(report.as_ref().is_some_and(|it| it.cause.contains("asked by")), "{report:?}");
    });
}

#[test]
fn t1_scheduled_switchover_also_waits() {
    let aborted = Cell::new(0);
    with_a_target_that_falls_behind(|cluster, leader, target| {
        ask(cluster, leader, scheduled(cluster, target));
        cluster.run_until("the target serves", 10 * SECOND, |it| it.is_open(target));
        aborted.set(aborted.get() + cluster.logged(leader, "given up: "));
    });
    assert!(aborted.get() > 0, "no handover was given up");
}

#[test]
fn t1_a_wait_that_ends_meanwhile_is_refused_with_the_blocker() {
    with_a_target_that_falls_behind(|cluster, leader, target| {
        let reply = cluster.command(leader, switchover(cluster, target, 1_000));
        assert!(matches!(&reply, Reply::Refused(no) if no.what.contains("2.0 s behind")), "{reply:?}");
        serves_for(cluster, 5 * SECOND);
        assert_eq!(cluster.logged(leader, "given up: "), 1);
        assert_eq!(cluster.logged(leader, "closing writes for"), 0);
    });
}

#[test]
fn t1_a_wait_closes_writes_only_once() {
    of_three(|cluster, leader| {
        let (target, _) = others(leader);
        cluster.run_for(2 * SECOND);
        ask(cluster, leader, scheduled(cluster, target));
        cluster.run_until("it begins", SECOND, |it| it.logged(leader, "handing over to") > 0);
        cluster.fault(&format!("long-statement n{leader} 4000"));
        cluster.run_until("it is given up", 4 * SECOND, |it| it.logged(leader, "given up: ") > 0);
        serves_for(cluster, 6 * SECOND);
        assert_eq!(cluster.logged(leader, "closing writes for"), 1);
    });
}

#[test]
fn a_scheduled_switchover_that_is_cancelled_while_it_waits_does_not_happen() {
    of_three(|cluster, leader| {
        let (target, _) = others(leader);
        cluster.fault(&format!("applier-slow n{target} 5000"));
        cluster.run_for(2 * SECOND);
        ask(cluster, leader, scheduled(cluster, target));
        cluster.run_until("the scheduled time is reached", SECOND, |it| it.logged(leader, "beginning ") > 0);
        ask(cluster, leader, Request::CancelSwitchover);
        serves_for(cluster, 8 * SECOND);
        assert!(cluster.is_open(leader), "the primary has moved");

        ask(cluster, leader, scheduled(cluster, target));
        cluster.run_until("the next one happens", 3 * SECOND, |it| it.is_open(target));
    });
}
