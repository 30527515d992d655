//! T6: nodes that stop together with their servers, and the readiness that paces a rollout.

use crate::{SECOND, another_serves, in_each, others, serves_for, status};
use std::time::Duration;
use xenon_election::Standing;
use xenon_sim::Scenario;

const SHAPES: [(usize, &str); 6] =
    [(3, ""), (3, "mariadb 1"), (5, ""), (5, "mariadb 1"), (2, ""), (3, "witness 1")];

fn in_containers(nodes: usize, shape: &str, scenario: impl Fn(&mut Scenario, usize)) {
    in_each(&format!("nodes {nodes} containers 1 {shape}"), |cluster, leader| {
        all_become_ready(cluster, nodes);
        scenario(cluster, leader);
        cluster.heal();
    });
}

fn all_become_ready(cluster: &mut Scenario, nodes: usize) {
    cluster.run_until("all nodes are ready", 60 * SECOND, |it| (1..=nodes).all(|node| it.is_ready(node)));
}

/// Runs until the condition holds, and fails if no commit is acknowledged for two seconds.
fn serves_until(cluster: &mut Scenario, what: &str, condition: impl Fn(&Scenario) -> bool) {
    for _ in 0..2_000 {
        let before = cluster.acknowledged();
        cluster.run_until("a commit", 2 * SECOND, |it| it.acknowledged() > before);
        cluster.run_for(Duration::from_millis(10));
        if condition(cluster) {
            return;
        }
    }
    panic!("not reached: {what}");
}

fn assert_never_invalid(cluster: &mut Scenario, node: usize) {
    cluster.run_until("the old primary is ready", 60 * SECOND, |it| {
        assert!(it.status(node).is_none_or(|status| status.errant.is_empty()), "n{node} is INVALID");
        it.is_ready(node)
    });
}

#[test]
fn t6_a_rollout_pauses_writes_for_less_than_two_seconds() {
    for (nodes, shape) in SHAPES {
        in_containers(nodes, shape, |cluster, _| {
            for node in (1..=nodes).rev() {
                let has_server = cluster.runs(node);
                cluster.fault(&format!("agent-restart n{node} 2000"));
                serves_until(cluster, "the agent exits", |it| it.status(node).is_none());
                serves_until(cluster, "a clean shutdown", |it| !has_server || it.has_shut_down(node));
                serves_until(cluster, "the node is ready", |it| it.is_ready(node));
            }
        });
    }
}

#[test]
fn t6_nodes_that_stop_together_shut_down_cleanly_and_return() {
    for (nodes, shape) in SHAPES.into_iter().chain([(1, "")]) {
        in_containers(nodes, shape, |cluster, leader| {
            let servers: Vec<_> = (1..=nodes).filter(|node| cluster.runs(*node)).collect();
            for node in 1..=nodes {
                cluster
                    .fault(&format!("agent-restart n{node} {}", if node == leader { 15_000 } else { 5_000 }));
            }
            cluster.run_until("clean shutdowns", 5 * SECOND, |it| {
                servers.iter().all(|node| it.has_shut_down(*node))
            });
            assert_eq!(cluster.logged(leader, "handing over to"), 0);
            assert_never_invalid(cluster, leader);
        });
    }
}

#[test]
fn t6_leadership_passes_to_the_node_that_is_not_stopping() {
    in_containers(3, "", |cluster, leader| {
        let (stopping, staying) = others(leader);
        cluster.fault(&format!("agent-restart n{leader} 1000"));
        cluster.fault(&format!("agent-restart n{stopping} 1000"));
        assert_eq!(another_serves(cluster, leader, 5 * SECOND), staying);
        cluster.run_until("a bounded wait", 12 * SECOND, |it| {
            it.status(leader).or(it.status(stopping)).is_none()
        });
    });
}

#[test]
fn t6_a_stopping_replica_stays_until_another_one_acknowledges() {
    in_containers(3, "", |cluster, leader| {
        let (first, second) = others(leader);
        cluster.fault(&format!("agent-restart n{first} 1000"));
        serves_until(cluster, "the first agent exits", |it| it.status(first).is_none());
        cluster.fault(&format!("agent-restart n{second} 1000"));
        serves_for(cluster, 10 * SECOND);
        assert_eq!(cluster.logged(second, "stopping in"), 1);
    });
}

#[test]
fn w1_a_killed_primary_waits_for_containers_that_start_later() {
    for shape in ["", "mariadb 1"] {
        for others_ms in [1_000, 2_000, 3_000, 10_000] {
            in_containers(3, shape, |cluster, leader| {
                let (second, third) = others(leader);
                for (node, for_ms) in [(second, others_ms), (third, others_ms), (leader, 1_000)] {
                    cluster.fault(&format!("agent-kill n{node} {for_ms}"));
                    cluster.fault(&format!("server-kill n{node}"));
                    cluster.run_for(Duration::from_millis(100));
                }
                assert_never_invalid(cluster, leader);
            });
        }
    }
}

#[test]
fn readiness_waits_for_the_backlog_only_after_a_start() {
    in_containers(3, "", |cluster, leader| {
        let (node, _) = others(leader);
        cluster.set_applier_busy(node, true);
        cluster.run_for(15 * SECOND);
        assert!(cluster.is_ready(node));
        cluster.fault(&format!("agent-kill n{node} 500"));
        cluster.run_for(10 * SECOND);
        assert!(!cluster.is_ready(node));
        cluster.set_applier_busy(node, false);
        all_become_ready(cluster, 3);
    });
}

#[test]
fn readiness_outlasts_an_election_but_not_an_isolation() {
    in_containers(3, "", |cluster, leader| {
        let (second, third) = others(leader);
        cluster.fault(&format!("power-loss n{leader} 60000"));
        cluster.run_until("a new primary", 10 * SECOND, |it| {
            assert!(it.is_ready(second) && it.is_ready(third));
            it.is_open(second) || it.is_open(third)
        });
        cluster.fault(&format!("power-loss n{second} 60000"));
        cluster.run_until("the last node is not ready", 15 * SECOND, |it| !it.is_ready(third));
    });
}

#[test]
fn c7_no_node_of_a_new_cluster_is_ready_before_the_others_vote() {
    for (nodes, shape) in SHAPES.into_iter().chain([(1, "")]) {
        let mut cluster =
            Scenario::started(format!("seed 1 nodes {nodes} listed 1 {shape}").parse().unwrap());
        cluster.run_until("a node is ready", 60 * SECOND, |it| (1..=nodes).any(|node| it.is_ready(node)));
        let members = status(&cluster, cluster.leader()).members;
        let voters = members.iter().filter(|member| member.standing == Standing::Voter).count();
        assert!(voters >= nodes.min(3), "{members:?}");
        all_become_ready(&mut cluster, nodes);
    }
}
