//! L7: servers that keep their connections and accept no new ones.

use crate::{SECOND, another_serves, heals_below, of_three, others, serves_for, state, status};
use xenon_api::Code;

#[test]
fn a_priority_waits_until_the_node_accepts_logins() {
    of_three(|cluster, leader| {
        let (closed, _) = others(leader);
        let before = state(cluster, leader);
        cluster.fault(&format!("port-closed n{closed} 40000"));
        cluster.run_for(7 * SECOND);
        cluster.fault(&format!("prefer n{closed} 10"));
        serves_for(cluster, 30 * SECOND);
        assert_eq!(state(cluster, leader), before);
        assert!(status(cluster, leader).warns_of(&[Code::LoginFailing]));
        assert_eq!(another_serves(cluster, leader, 60 * SECOND), closed);
    });
}

#[test]
fn a_primary_that_accepts_no_connections_is_replaced_once() {
    of_three(|cluster, leader| {
        cluster.fault(&format!("prefer n{leader} 10"));
        cluster.run_for(2 * SECOND);
        cluster.fault(&format!("port-closed n{leader} 90000"));
        let new = another_serves(cluster, leader, 15 * SECOND);
        cluster.run_for(2 * SECOND);
        serves_for(cluster, 20 * SECOND);
        heals_below(cluster, new);
    });
}

#[test]
fn a_working_primary_stays_when_no_server_accepts_connections() {
    of_three(|cluster, leader| {
        let before = state(cluster, leader);
        (1..=3).for_each(|node| cluster.fault(&format!("port-closed n{node} 90000")));
        serves_for(cluster, 20 * SECOND);
        cluster.fault(&format!("agent-restart n{leader} 100"));
        serves_for(cluster, 20 * SECOND);
        assert_eq!(state(cluster, leader), before);
    });
}

#[test]
fn a_busy_primary_stays() {
    of_three(|cluster, leader| {
        let before = state(cluster, leader);
        cluster.fault(&format!("overload n{leader} 20000"));
        cluster.run_for(3 * SECOND);
        assert!(status(cluster, leader).warns_of(&[Code::ServerOverloaded]));
        cluster.run_for(37 * SECOND);
        serves_for(cluster, 20 * SECOND);
        assert_eq!(state(cluster, leader), before);
    });
}
