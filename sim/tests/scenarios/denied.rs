//! A primary that serves clients and does not let its agent in.

use crate::{SECOND, another_serves, ask, heals_below, of_three, serves_for, state, status};
use xenon_api::Request;

#[test]
fn a_primary_that_serves_is_left_alone_and_so_are_its_followers() {
    of_three(|cluster, leader| {
        let before: Vec<_> = (1..=3).map(|node| state(cluster, node)).collect();
        cluster.fault(&format!("agent-denied n{leader} 15000"));
        serves_for(cluster, 14 * SECOND);
        assert!(cluster.is_open(leader));
        assert_eq!((1..=3).map(|node| state(cluster, node)).collect::<Vec<_>>(), before);
        let warnings = status(cluster, leader).warnings.join("; ");
        assert!(warnings.contains("Access denied") && warnings.contains("mysql.passwd"), "{warnings}");
        cluster.run_for(4 * SECOND);
        assert_eq!(status(cluster, leader).warnings, Vec::<String>::new());
        heals_below(cluster, leader);
    });
}

#[test]
fn d3_one_that_was_deposed_is_not_left_open() {
    of_three(|cluster, leader| {
        cluster.fault(&format!("agent-denied n{leader} 60000"));
        cluster.fault(&format!("agent-kill n{leader} 100"));
        let new = another_serves(cluster, leader, 5 * SECOND);
        cluster.run_until("the old one is closed", 10 * SECOND, |it| !it.is_open(leader));
        // After its restart it is read-only, so there is no reason to kill it again.
        cluster.run_for(20 * SECOND);
        assert_eq!(cluster.logged(leader, "killed: "), 1);
        assert!(cluster.runs(leader) && !cluster.is_open(leader));
        heals_below(cluster, new);
    });
}

#[test]
fn d3_nor_is_one_that_can_be_looked_at_and_not_changed() {
    of_three(|cluster, leader| {
        cluster.fault(&format!("agent-kill n{leader} 4000"));
        cluster.fault(&format!("connections-full n{leader} 60000"));
        let new = another_serves(cluster, leader, 4 * SECOND);
        cluster.run_until("the old one is closed", 15 * SECOND, |it| !it.is_open(leader));
        heals_below(cluster, new);
    });
}

#[test]
fn t4_irreplaceable_primary_keeps_serving() {
    of_three(|cluster, leader| {
        ask(cluster, leader, Request::Pause);
        cluster.run_for(2 * SECOND);
        cluster.fault(&format!("agent-denied n{leader} 10500"));
        cluster.fault(&format!("agent-kill n{leader} 100"));
        serves_for(cluster, 10 * SECOND);
        assert!(cluster.is_open(leader));
        // With the right password again and a restart of its agent it goes on leading.
        cluster.run_for(SECOND);
        cluster.fault(&format!("agent-kill n{leader} 100"));
        cluster.run_until("it leads on", 5 * SECOND, |it| {
            it.status(leader).is_some_and(|status| status.leads())
        });
        for node in (1..=3).filter(|node| *node != leader) {
            cluster.run_until("the others follow", 5 * SECOND, |it| it.follows(node, leader));
        }
        heals_below(cluster, leader);
    });
}
