//! How a cluster reacts to one fault, and how soon.

#![allow(clippy::panic, reason = "a panic here is a failed test")]

mod broken_applier;
mod closed_port;
mod containers;
mod denied;
mod disabling;
mod distrust;
mod exchanges;
mod fencing;
mod flow_control;
mod guarantees;
mod history;
mod idle;
mod leading;
mod maintenance;
mod majority;
mod outdated;
mod primary_tasks;
mod reports;
mod rewinding;
mod self_forming;
mod stop_hold;
mod stopping;
mod switching;
mod unsafe_tables;
mod xa_decisions;
mod yielding;

use std::time::Duration;
use xenon_api::{NodeStatus, Reply, Request};
use xenon_sim::Scenario;

pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// While clients are served, a commit is acknowledged at least this often.
const ACKNOWLEDGEMENT_INTERVAL: Duration = Duration::from_millis(200);

/// The number of clusters per scenario. They differ in the delays of messages, disks and servers.
const SEEDS: u64 = 8;

/// Runs a scenario in clusters of these nodes, written as in a schedule. The scenario gets the node that leads.
pub(crate) fn in_each(nodes: &str, scenario: impl Fn(&mut Scenario, usize)) {
    for seed in 1..=SEEDS {
        let mut cluster = Scenario::formed(&format!("seed {seed} {nodes}"));
        let leader = cluster.leader();
        scenario(&mut cluster, leader);
    }
}

/// Runs a scenario in clusters of three.
pub(crate) fn of_three(scenario: impl Fn(&mut Scenario, usize)) {
    in_each("nodes 3", scenario);
}

/// The two nodes of three that do not lead.
pub(crate) fn others(leader: usize) -> (usize, usize) {
    (leader % 3 + 1, (leader + 1) % 3 + 1)
}

/// The status of a node whose agent runs.
pub(crate) fn status(cluster: &Scenario, node: usize) -> NodeStatus {
    cluster.status(node).unwrap_or_else(|| panic!("the agent of n{node} does not run"))
}

/// The state of a node, and its term.
pub(crate) fn state(cluster: &Scenario, node: usize) -> (String, u64) {
    let status = status(cluster, node);
    (status.state.to_string(), status.view_id)
}

/// Sends a request that must not be refused.
pub(crate) fn ask(cluster: &mut Scenario, node: usize, request: Request) {
    let reply = cluster.command(node, request);
    assert!(matches!(reply, Reply::Ok(_)), "{reply:?}");
}

/// Runs for `time`, in which clients must be served without an outage.
pub(crate) fn serves_for(cluster: &mut Scenario, time: Duration) {
    for _ in 0..time.as_millis() / ACKNOWLEDGEMENT_INTERVAL.as_millis() {
        let before = cluster.acknowledged();
        cluster.run_for(ACKNOWLEDGEMENT_INTERVAL);
        assert!(
            cluster.acknowledged() > before,
            "no commit was acknowledged for {ACKNOWLEDGEMENT_INTERVAL:?}"
        );
    }
}

/// Waits until another node than `old` is the primary and acknowledges commits. Returns that node.
pub(crate) fn another_serves(cluster: &mut Scenario, old: usize, within: Duration) -> usize {
    let other = |it: &Scenario| (1..=3).find(|node| *node != old && it.is_open(*node));
    cluster.run_until("another primary", within, |it| other(it).is_some());
    let new = other(cluster).unwrap_or(old);
    let before = cluster.acknowledged();
    cluster.run_until("commits at the new primary", SECOND, |it| it.acknowledged() > before + 3);
    new
}

/// The target of a handover is behind for three seconds. The third server hangs for a moment, so that the leader hears of
/// that before it would close writes.
pub(crate) fn falls_behind(cluster: &mut Scenario, target: usize, third: usize) {
    cluster.fault(&format!("applier-slow n{target} 3000"));
    cluster.fault(&format!("server-hang n{third} 1300"));
}

/// Ends every fault. This node must go on leading.
pub(crate) fn heals_below(cluster: &mut Scenario, leader: usize) {
    cluster.heal();
    assert_eq!(cluster.leader(), leader);
}
