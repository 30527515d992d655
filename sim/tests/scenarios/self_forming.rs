//! C7, C8, S4: clusters that form themselves, grow, and lose volumes.

use crate::{SECOND, ask, in_each, status};
use xenon_api::{NodeState, Request};
use xenon_election::Standing;
use xenon_sim::{LogOptions, Outcome, Scenario, Subject, run};

fn wait_for_voters(cluster: &mut Scenario, count: usize) {
    cluster.run_until("all nodes vote", 60 * SECOND, |it| {
        status(it, 1).members.iter().filter(|member| member.standing == Standing::Voter).count() == count
    });
}

fn replay(schedule: &str, subject: Subject) -> Outcome {
    run(&schedule.parse().unwrap_or_else(|why| panic!("{why}")), subject, LogOptions::default())
}

/// Checks that the cluster converges after this many operator decisions.
fn assert_heals(schedule: &str, decisions: u64) {
    let outcome = replay(schedule, Subject::real());
    assert_eq!((outcome.violation, outcome.decisions), (None, decisions), "{schedule}");
}

fn assert_mutant_loses_data(schedule: &str, name: &str) {
    let mutant = Subject::mutants().into_iter().find(|(known, _)| *known == name);
    let violation = mutant.and_then(|(_, subject)| replay(schedule, subject).violation);
    assert!(violation.as_ref().is_some_and(|it| ["I2", "I3", "I4"].contains(&it.invariant)), "{violation:?}");
}

#[test]
fn c7_forms_clusters_of_one_of_two_and_with_a_witness() {
    for (nodes, voters) in [("nodes 1", 1), ("nodes 2", 2), ("nodes 3 witness 1", 3)] {
        in_each(&format!("{nodes} listed 1"), |cluster, _| wait_for_voters(cluster, voters));
    }
}

#[test]
fn c7_survives_a_crash_of_the_founder_at_its_first_save() {
    for when in ["before", "after"] {
        assert_heals(
            &format!("seed 1 nodes 3 listed 1 length 15000\n0 agent-kill-at-save n1 {when} 2000"),
            0,
        );
    }
}

#[test]
fn c8_two_newcomers_join_and_a_removed_node_stays_out() {
    in_each("nodes 3 spares 2 listed 1", |cluster, leader| {
        wait_for_voters(cluster, 5);
        cluster.run_for(5 * SECOND);
        let nodes = vec![status(cluster, 5).id];
        ask(cluster, leader, Request::ClusterRemove { nodes });
        cluster.run_until("n5 is removed", 20 * SECOND, |it| status(it, 5).state == NodeState::Stopped);
        cluster.fault("agent-kill n5 100");
        cluster.run_for(10 * SECOND);
        assert_eq!(status(cluster, leader).members.len(), 4);
    });
}

#[test]
fn s4_one_lost_volume_heals_without_a_command() {
    for nodes in ["nodes 3", "nodes 3 mariadb 1", "nodes 3 witness 1"] {
        for lost in 1..=3 {
            assert_heals(&format!("seed 1 {nodes} listed 1 length 24000\n20000 volume-loss n{lost} 3000"), 0);
        }
    }
}

/// C5: the primary of a pair may have committed alone.
#[test]
fn s4_a_pair_needs_a_decision_only_without_its_primary() {
    assert_heals("seed 1 nodes 2 listed 1 length 24000\n20000 volume-loss n2 3000", 0);
    assert_heals("seed 1 nodes 2 listed 1 length 24000\n20000 volume-loss n1 3000", 1);
}

#[test]
fn s4_two_empty_voters_do_not_elect_a_stale_survivor() {
    let schedule = "seed 1 nodes 3 listed 1 length 30000
        17000 cut n1 n3 servers 13000
        20000 volume-loss n1 3000
        20000 volume-loss n2 3000";
    assert_heals(schedule, 1);
    assert_mutant_loses_data(schedule, "record-from-leader-only");
}

#[test]
fn s4_an_empty_voter_does_not_confirm_a_replaced_leader() {
    let schedule = "seed 1 nodes 3 listed 1 length 75000
        17000 split n1 all 8000
        23000 volume-loss n3 3000
        23000 power-loss n2 50000";
    assert_heals(schedule, 0);
    assert_mutant_loses_data(schedule, "lease-needs-records");
}
