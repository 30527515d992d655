//! Flow control in whole clusters: when it throttles, and that no throttle is left behind.

use crate::{SECOND, another_serves, in_each, of_three, others, status};
use std::time::Duration;
use xenon_api::FlowStatus;
use xenon_plan::Code;
use xenon_sim::{Scenario, Writer};

const FAMILIES: [&str; 2] = ["nodes 3", "nodes 3 mariadb 1"];
/// The rows per second that a simulated replica applies.
const CAPACITY: f64 = 20_000.0;

/// Runs a scenario on both server families, with a primary that has just begun to throttle.
fn while_throttling(scenario: impl Fn(&mut Scenario, usize)) {
    for nodes in FAMILIES {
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

/// The result of a period of load.
#[derive(Debug)]
struct Period {
    /// Commits per second.
    counter: f64,
    batch: f64,
    /// The largest true backlog of a replica.
    backlog: Duration,
    /// The share of time in which the server was ordered to hold commits.
    holding: f64,
}

fn measure(cluster: &mut Scenario, leader: usize, seconds: u32) -> Period {
    let before = ["counter", "batch"].map(|user| cluster.commits_of(user));
    let mut backlog = Duration::ZERO;
    let mut holding = 0;
    for _ in 0..4 * seconds {
        cluster.run_for(SECOND / 4);
        backlog = (1..=3).map(|node| cluster.backlog(node)).fold(backlog, Duration::max);
        holding += u32::from(flow(cluster, leader).held_percent > 0);
    }
    let rate = |user, before| (cluster.commits_of(user) - before) as f64 / f64::from(seconds);
    Period {
        counter: rate("counter", before[0]),
        batch: rate("batch", before[1]),
        backlog,
        holding: f64::from(holding) / f64::from(4 * seconds),
    }
}

fn flow(cluster: &Scenario, leader: usize) -> FlowStatus {
    status(cluster, leader).flow_control.unwrap_or_else(|| panic!("n{leader} is not the primary"))
}

/// Starts the clients of a shared row, and returns their rate without other load.
fn start_counter(cluster: &mut Scenario, leader: usize, port: Option<usize>) -> f64 {
    cluster.add_writers(8, Writer { user: "counter", rows: 1, shares_row: true, pause: SECOND / 20, port });
    measure(cluster, leader, 3).counter
}

fn batch(rows: u64, port: Option<usize>) -> Writer {
    Writer { user: "batch", rows, shares_row: false, pause: Duration::ZERO, port }
}

#[test]
fn ports_pace_the_batch_job_and_spare_the_shared_row() {
    for (nodes, sessions, rows) in [(0, 1, 2000), (1, 1, 2000), (0, 2, 200), (1, 2, 500)] {
        in_each(FAMILIES[nodes], |cluster, leader| {
            let alone = start_counter(cluster, leader, Some(1));
            for port in 1..=3 {
                cluster.add_writers(sessions, batch(rows, Some(port)));
            }
            cluster.run_for(25 * SECOND);
            let period = measure(cluster, leader, 15);
            assert!(period.counter > 0.95 * alone && period.holding == 0.0, "{alone} alone, {period:?}");
            assert!(period.batch * rows as f64 > 0.65 * CAPACITY && period.backlog < SECOND, "{period:?}");
            let paced: Vec<_> = flow(cluster, leader).paced.into_iter().map(|account| account.user).collect();
            assert_eq!(paced, ["batch"]);

            cluster.stop_writers("batch");
            cluster.run_until("the throttle ends", 7 * SECOND, |it| flow(it, leader).paced.is_empty());
        });
    }
}

#[test]
fn direct_batch_job_leaves_the_shared_row_its_share() {
    for (nodes, sessions, port) in [(0, 2, None), (1, 2, Some(2)), (0, 6, Some(1)), (1, 6, None)] {
        in_each(FAMILIES[nodes], |cluster, leader| {
            let alone = start_counter(cluster, leader, port);
            cluster.add_writers(sessions, batch(500, None));
            for _ in 0..6 {
                let period = measure(cluster, leader, 5);
                assert!(period.counter > 0.55 * alone, "{alone} alone, {period:?}");
                assert_eq!(flow(cluster, leader).paced, []);
            }
            assert_eq!(cluster.logged(leader, "flow control delays commits"), 1);
            let is_too_much = sessions > 2;
            assert_eq!(status(cluster, leader).warns_of(&[Code::BacklogAboveTarget]), is_too_much);
        });
    }
}

#[test]
fn starved_mariadb_replica_is_named_and_does_not_slow_the_cluster() {
    in_each(FAMILIES[1], |cluster, leader| {
        let (starved, _) = others(leader);
        let alone = start_counter(cluster, leader, None);
        cluster.fault(&format!("applier-slow n{starved} 60000"));
        let period = measure(cluster, leader, 60);
        assert!(period.counter > 0.85 * alone && period.holding < 0.3, "{alone} alone, {period:?}");
        let findings = status(cluster, leader).findings;
        let name = status(cluster, starved).id.to_string();
        assert!(findings.iter().any(|it| it.code == Code::BacklogAboveTarget && it.message.contains(&name)));

        cluster.run_until("the finding ends", 60 * SECOND, |it| !flow(it, leader).misses_target);
        cluster.run_for(4 * SECOND);
        assert_eq!(measure(cluster, leader, 5).holding, 0.0);
    });
}
