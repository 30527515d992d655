//! C6: two of three hosts are gone, and an operator lets the last one go on.

use crate::{SECOND, ask, of_three, others, serves_for, status};
use std::time::Duration;
use xenon_api::{Code, NodeState, Reply, Request};
use xenon_sim::Scenario;

/// How long the lost hosts are away, milliseconds.
const AWAY_MS: u64 = 60_000;

fn force(cluster: &mut Scenario, left: usize) {
    let id = |node: usize| status(cluster, node).id;
    let members = status(cluster, left).members;
    let lost = members.into_iter().map(|member| member.id).filter(|member| *member != id(left)).collect();
    ask(cluster, left, Request::ForceMajority { lost, dry_run: false });
    cluster.run_until("the last one is the primary", 20 * SECOND, |it| it.is_open(left));
    serves_for(cluster, 2 * SECOND);
}

/// The lost hosts come back with their old records, both at once, and harm nobody.
fn come_back(cluster: &mut Scenario, left: usize) {
    cluster.run_for(Duration::from_millis(AWAY_MS));
    let (one, two) = others(left);
    // The leader tells them every ten seconds.
    let aborted = "this node was given up as lost for good";
    let are_told = |it: &Scenario| [one, two].iter().all(|node| it.logged(*node, aborted) > 0);
    cluster.run_until("they are told", 15 * SECOND, are_told);
    for node in [one, two] {
        let id = status(cluster, node).id;
        assert!(!cluster.is_open(node), "n{node}");
        assert_eq!(status(cluster, node).state, NodeState::Stopped, "n{node}");
        assert_eq!(cluster.logged(node, aborted), 1, "n{node}");
        assert!(status(cluster, left).members.iter().all(|member| member.id != id));
    }
    // They no longer send messages, so the leader knows of them only by asking.
    serves_for(cluster, 70 * SECOND);
    let returned = |it: &Scenario| {
        let findings = status(it, left).findings.into_iter();
        findings.filter(|finding| finding.code == Code::LostMemberReturned).count()
    };
    assert_eq!(returned(cluster), 2);
    let nodes = vec![status(cluster, one).id, status(cluster, two).id];
    ask(cluster, left, Request::ClusterAdd { nodes, idle: false });
    cluster.run_until("they follow", 60 * SECOND, |it| it.follows(one, left) && it.follows(two, left));
    assert_eq!(returned(cluster), 0);
    cluster.heal();
}

#[test]
fn c6_a_primary_that_has_lost_both_replicas_goes_on() {
    of_three(|cluster, leader| {
        let (one, two) = others(leader);
        let lost = Request::ForceMajority { lost: vec![status(cluster, one).id], dry_run: false };
        assert!(matches!(cluster.command(leader, lost), Reply::Refused(_)), "the cluster has a quorum");
        cluster.fault(&format!("power-loss n{one} {AWAY_MS}"));
        cluster.fault(&format!("power-loss n{two} {AWAY_MS}"));
        cluster.run_for(3 * SECOND);
        force(cluster, leader);
        come_back(cluster, leader);
    });
}

#[test]
fn c6_the_last_replica_goes_on_with_all_that_it_has_acknowledged() {
    of_three(|cluster, leader| {
        let (one, left) = others(leader);
        // From then on the last one acknowledges every commit.
        cluster.fault(&format!("power-loss n{one} {AWAY_MS}"));
        cluster.run_for(2 * SECOND);
        cluster.fault(&format!("power-loss n{leader} {AWAY_MS}"));
        cluster.run_for(3 * SECOND);
        force(cluster, left);
        come_back(cluster, left);
    });
}

/// The advice is delayed, because most absent nodes return.
#[test]
fn c6_suggests_force_majority_after_five_minutes() {
    of_three(|cluster, leader| {
        let (one, two) = others(leader);
        cluster.fault(&format!("power-loss n{one} 400000"));
        cluster.fault(&format!("power-loss n{two} 400000"));
        let is_named =
            |it: &Scenario| status(it, leader).warnings.iter().any(|text| text.contains("xenoncli repair"));
        cluster.run_for(290 * SECOND);
        assert!(!is_named(cluster));
        cluster.run_for(20 * SECOND);
        assert!(is_named(cluster), "{:?}", status(cluster, leader).warnings);
        cluster.heal();
        assert!(!is_named(cluster));
    });
}
