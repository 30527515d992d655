//! T6: a stopping node keeps running while a working cluster needs it for its quorum.

use crate::{SECOND, ask, others, serves_for, status};
use std::time::Duration;
use xenon_api::{Code, Request};
use xenon_election::NodeId;
use xenon_sim::Scenario;

const HOLD: Duration = Duration::from_secs(12);

fn of_three_that_hold(scenario: impl Fn(&mut Scenario, usize)) {
    for shape in ["seed 1 nodes 3 containers 1", "seed 2 nodes 3 containers 1 mariadb 1"] {
        let mut cluster = Scenario::formed_with_stop_hold(shape, HOLD);
        cluster.run_until("all nodes are ready", 60 * SECOND, |it| (1..=3).all(|node| it.is_ready(node)));
        let leader = cluster.leader();
        scenario(&mut cluster, leader);
    }
}

/// Takes `down` away for `down_s` seconds, and then asks `stopping` to stop.
fn stop_beside_a_lost_node(cluster: &mut Scenario, down: usize, down_s: u64, stopping: usize) {
    cluster.fault(&format!("power-loss n{down} {down_s}000"));
    cluster.run_for(2 * SECOND);
    cluster.fault(&format!("agent-restart n{stopping} 1000"));
    serves_for(cluster, 2 * SECOND);
    assert!(is_held(cluster, stopping));
}

fn is_held(cluster: &Scenario, node: usize) -> bool {
    cluster.status(node).is_some_and(|status| status.warns_of(&[Code::StopHeld]))
}

#[test]
fn t6_a_stop_waits_until_the_lost_voter_is_back() {
    for stops_the_leader in [false, true] {
        of_three_that_hold(|cluster, leader| {
            let (down, replica) = others(leader);
            let stopping = if stops_the_leader { leader } else { replica };
            stop_beside_a_lost_node(cluster, down, 6, stopping);
            cluster.run_until("the node stops", 9 * SECOND, |it| it.status(stopping).is_none());
            assert!(cluster.runs(down));
            cluster.run_for(SECOND);
            serves_for(cluster, 2 * SECOND);
            cluster.heal();
        });
    }
}

#[test]
fn t6_a_hold_ends_with_its_time_a_second_signal_a_forced_rollout_or_the_stop_of_all() {
    type Release = fn(&mut Scenario, usize, usize);
    let releases: [(Release, u32); 4] = [
        (|cluster, _, _| serves_for(cluster, 10 * SECOND), 1),
        (|cluster, _, held| cluster.fault(&format!("agent-restart n{held} 1000")), 1),
        (|cluster, _, held| ask(cluster, held, Request::SkipStopHold), 1),
        (|cluster, leader, _| cluster.fault(&format!("agent-restart n{leader} 5000")), 3),
    ];
    for (release, seconds) in releases {
        of_three_that_hold(|cluster, leader| {
            let (down, held) = others(leader);
            stop_beside_a_lost_node(cluster, down, 300, held);
            release(cluster, leader, held);
            cluster.run_until("the hold ends", seconds * SECOND, |it| !is_held(it, held));
        });
    }
}

#[test]
fn t6_nothing_is_held_when_all_nodes_stop() {
    of_three_that_hold(|cluster, _| {
        (1..=3).for_each(|node| cluster.fault(&format!("agent-restart n{node} 15000")));
        cluster.run_until("clean shutdowns", 5 * SECOND, |it| (1..=3).all(|node| it.has_shut_down(node)));
    });
}

/// `kubectl apply` with `replicas: 1` deletes two pods before its Job has changed the membership.
#[test]
fn t6_two_of_three_nodes_that_stop_at_once_can_still_be_removed() {
    of_three_that_hold(|cluster, leader| {
        let (first, second) = others(leader);
        for node in [first, second] {
            cluster.fault(&format!("agent-restart n{node} 300000"));
        }
        serves_for(cluster, 3 * SECOND);
        let mut removed = [first, second];
        removed.sort_by_key(|node| is_held(cluster, *node));
        assert_eq!(removed.map(|node| is_held(cluster, node)), [false, true]);
        for node in removed {
            ask(
                cluster,
                leader,
                Request::ClusterRemove { nodes: vec![NodeId::new(format!("n{node}:8801"))] },
            );
            cluster.run_for(5 * SECOND);
        }
        assert_eq!(status(cluster, leader).members.len(), 1);
        assert!(cluster.has_shut_down(first) && cluster.has_shut_down(second));
        serves_for(cluster, 2 * SECOND);
    });
}
