//! Switchovers whose target falls behind, and what `--wait` makes of that.

use crate::{SECOND, ask, of_three, others, serves_for, status};
use std::time::Duration;
use xenon_api::Request;
use xenon_election::NodeId;
use xenon_sim::Scenario;

fn named(cluster: &Scenario, node: usize) -> Option<NodeId> {
    Some(status(cluster, node).id)
}

fn scheduled(cluster: &Scenario, target: usize) -> Request {
    let at_unix_ms = cluster.unix_ms_in(Duration::from_millis(20));
    Request::PlanSwitchover { target: named(cluster, target), at_unix_ms, wait_ms: 20_000 }
}

#[test]
fn a_scheduled_switchover_that_is_cancelled_while_it_waits_does_not_happen() {
    of_three(|cluster, leader| {
        let (target, _) = others(leader);
        cluster.fault(&format!("applier-slow n{target} 5000"));
        cluster.run_for(2 * SECOND);
        ask(cluster, leader, scheduled(cluster, target));
        cluster.run_until("its time has come", SECOND, |it| it.logged(leader, "beginning ") > 0);
        ask(cluster, leader, Request::CancelSwitchover);
        serves_for(cluster, 8 * SECOND);
        assert!(cluster.is_open(leader), "the primary has moved");

        ask(cluster, leader, scheduled(cluster, target));
        cluster.run_until("the next one happens", 3 * SECOND, |it| it.is_open(target));
    });
}
