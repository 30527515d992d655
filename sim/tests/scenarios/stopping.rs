//! SIGTERM to the agent of a primary: the server that it leaves behind is a replica, whatever is in the way.

use crate::{SECOND, another_serves, heals_below, in_each, of_three, serves_for};
use xenon_sim::Scenario;

/// Runs a scenario in clusters of three whose primary has a client of a connection pool.
fn with_client(scenario: impl Fn(&mut Scenario, usize)) {
    of_three(|cluster, leader| {
        // Before that the leader does not know that the others have its term's marker.
        cluster.run_for(2 * SECOND);
        assert!(cluster.has_client(leader));
        scenario(cluster, leader);
    });
}

/// The agent of the old primary has ended, and has left it as a replica.
fn is_left_following(cluster: &mut Scenario, old: usize, new: usize) {
    cluster.run_until("its agent is gone", 10 * SECOND, |it| it.status(old).is_none());
    cluster.run_until("the old primary follows", SECOND, |it| it.follows(old, new));
    assert!(!cluster.has_client(old), "it would stay at a read-only server for good");
}

#[test]
fn t1_the_old_primary_is_left_following_and_without_its_clients() {
    with_client(|cluster, leader| {
        cluster.fault(&format!("agent-restart n{leader} 3000"));
        let new = another_serves(cluster, leader, 3 * SECOND);
        is_left_following(cluster, leader, new);
        cluster.run_until("its agent is back", 4 * SECOND, |it| it.status(leader).is_some());
        cluster.run_for(2 * SECOND);
        cluster.run_until("it follows on", SECOND, |it| it.follows(leader, new));
        heals_below(cluster, new);
    });
}

#[test]
fn t1_one_of_two_hands_over_though_the_other_has_yet_to_be_seen_to_have_caught_up() {
    in_each("nodes 2", |cluster, leader| {
        let new = 3 - leader;
        cluster.run_for(3 * SECOND);
        cluster.fault(&format!("cut n{leader} n{new} servers 16500"));
        cluster.run_for(16 * SECOND);
        cluster.fault(&format!("agent-restart n{leader} 10000"));
        cluster.run_until("the other one serves", 4 * SECOND, |it| it.is_open(new));
        is_left_following(cluster, leader, new);
        heals_below(cluster, new);
    });
}

#[test]
fn t1_clients_are_sent_away_though_the_agent_that_handed_over_is_another() {
    with_client(|cluster, leader| {
        cluster.fault(&format!("agent-restart n{leader} 3000"));
        cluster.run_until("writes are closed", SECOND, |it| !it.is_open(leader));
        cluster.fault(&format!("agent-kill n{leader} 3000"));
        assert!(cluster.has_client(leader));
        let new = another_serves(cluster, leader, 3 * SECOND);
        cluster.run_until("the old primary follows", 5 * SECOND, |it| it.follows(leader, new));
        cluster.run_until("its clients are sent away", SECOND, |it| !it.has_client(leader));
        heals_below(cluster, new);
    });
}

#[test]
fn t1_a_statement_that_ends_in_time_is_waited_for() {
    with_client(|cluster, leader| {
        cluster.fault(&format!("long-statement n{leader} 4400"));
        cluster.fault(&format!("agent-restart n{leader} 10000"));
        cluster.run_until("a first attempt has failed", 5 * SECOND, |it| it.logged(leader, "given up") > 0);
        // Clients are served meanwhile, and not kept waiting by one attempt after the other.
        serves_for(cluster, 2 * SECOND);
        assert!(cluster.is_open(leader) && cluster.has_client(leader));
        let new = another_serves(cluster, leader, SECOND);
        is_left_following(cluster, leader, new);
        assert_eq!(cluster.logged(leader, "killed: "), 0);
        heals_below(cluster, new);
    });
}

#[test]
fn t1_a_statement_that_does_not_end_does_not_leave_an_open_server_behind() {
    with_client(|cluster, leader| {
        cluster.fault(&format!("long-statement n{leader} 60000"));
        cluster.fault(&format!("agent-restart n{leader} 10000"));
        let new = another_serves(cluster, leader, 15 * SECOND);
        assert!(!cluster.is_open(leader), "it was closed before another was opened");
        is_left_following(cluster, leader, new);
        assert_eq!(cluster.logged(leader, "killed: "), 0);
        heals_below(cluster, new);
    });
}

#[test]
fn d3_unkillable_statement_forces_server_kill() {
    with_client(|cluster, leader| {
        cluster.fault(&format!("huge-statement n{leader} 60000"));
        cluster.fault(&format!("agent-restart n{leader} 10000"));
        let new = another_serves(cluster, leader, 18 * SECOND);
        is_left_following(cluster, leader, new);
        assert_eq!(cluster.logged(leader, "killed: "), 1);
        heals_below(cluster, new);
    });
}
