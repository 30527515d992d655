//! Flow control in whole clusters: when it throttles, and that no throttle is left behind.

use crate::{SECOND, another_serves, in_each, of_three, others};
use xenon_sim::Scenario;

/// Runs a scenario on both server families, with a primary that has just begun to throttle.
fn while_throttling(scenario: impl Fn(&mut Scenario, usize)) {
    for nodes in ["nodes 3", "nodes 3 mariadb 1"] {
        in_each(nodes, |cluster, leader| {
            cluster.run_for(2 * SECOND);
            for replica in <[usize; 2]>::from(others(leader)) {
                cluster.fault(&format!("applier-slow n{replica} 8000"));
            }
            cluster.run_until("throttling", 6 * SECOND, |it| it.is_throttled(leader));
            scenario(cluster, leader);
            cluster.run_for(25 * SECOND);
            assert!((1..=3).all(|node| !cluster.is_throttled(node)));
            cluster.heal();
        });
    }
}

#[test]
fn throttle_ends_with_the_overload() {
    while_throttling(|_, _| {});
}

#[test]
fn restarted_agent_removes_the_throttle() {
    for down_ms in [100, 5000] {
        while_throttling(|cluster, leader| cluster.fault(&format!("agent-kill n{leader} {down_ms}")));
    }
}

#[test]
fn deposed_leader_removes_the_throttle() {
    while_throttling(|cluster, leader| cluster.fault(&format!("agent-hang n{leader} 5000")));
}

#[test]
fn slow_spare_replica_neither_throttles_nor_slows_a_failover() {
    of_three(|cluster, leader| {
        let (slow, fast) = others(leader);
        cluster.fault(&format!("applier-slow n{slow} 60000"));
        cluster.run_for(15 * SECOND);
        assert_eq!(cluster.logged(leader, "flow control"), 0);
        cluster.fault(&format!("server-kill n{leader}"));
        assert_eq!(another_serves(cluster, leader, SECOND), fast);
    });
}
