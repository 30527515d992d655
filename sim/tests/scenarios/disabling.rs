//! `raft disable` on the leader, when its first handover is given up.

use crate::{SECOND, another_serves, falls_behind, of_three, others, serves_for};
use std::cell::Cell;

#[test]
fn t1_a_target_that_fails_early_is_not_the_last_try() {
    let aborted = Cell::new(0);
    for other in [1, 2] {
        of_three(|cluster, leader| {
            cluster.run_for(2 * SECOND);
            cluster.fault(&format!("disable n{leader} 60000"));
            cluster.fault(&format!("server-kill n{}", (leader - 1 + other) % 3 + 1));
            another_serves(cluster, leader, 4 * SECOND);
            aborted.set(aborted.get() + cluster.logged(leader, "given up: "));
        });
    }
    assert!(aborted.get() > 0, "no run has met the target");
}

#[test]
fn t1_another_node_is_tried_after_a_target_that_stays_behind() {
    of_three(|cluster, leader| {
        cluster.run_for(2 * SECOND);
        cluster.fault(&format!("disable n{leader} 60000"));
        cluster.run_until("it begins", SECOND, |it| it.logged(leader, "handing over to") > 0);
        let (one, other) = others(leader);
        let is_one = cluster.logged(leader, &format!("handing over to n{one}")) > 0;
        let (target, third) = if is_one { (one, other) } else { (other, one) };
        falls_behind(cluster, target, third);
        assert_eq!(another_serves(cluster, leader, 4 * SECOND), third);
    });
}

#[test]
fn t1_clients_wait_only_once_for_writes_that_do_not_close() {
    of_three(|cluster, leader| {
        cluster.run_for(2 * SECOND);
        cluster.fault(&format!("long-statement n{leader} 60000"));
        cluster.fault(&format!("disable n{leader} 60000"));
        cluster.run_until("an attempt has failed", 4 * SECOND, |it| it.logged(leader, "given up: ") > 0);
        serves_for(cluster, 3 * SECOND);
        assert_eq!(cluster.logged(leader, "closing writes for"), 1);
    });
}
