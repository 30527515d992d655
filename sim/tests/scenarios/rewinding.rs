//! W1: a crashed primary waits for the decision about its tail, unless the cluster or an operator needs its server.

use crate::{SECOND, in_each, others, status};
use xenon_api::{Code, Command, Request};
use xenon_sim::Scenario;

fn on_both_families(scenario: impl Fn(&mut Scenario, usize)) {
    in_each("nodes 3", &scenario);
    in_each("nodes 3 mariadb 1", &scenario);
}

fn crash_while_cut_off(cluster: &mut Scenario, leader: usize, for_ms: u64) {
    cluster.fault(&format!("split n{leader} all {for_ms}"));
    cluster.run_for(SECOND / 2);
    cluster.fault(&format!("server-kill n{leader}"));
}

#[test]
fn a_crash_in_a_long_partition_is_rewound() {
    on_both_families(|cluster, leader| {
        crash_while_cut_off(cluster, leader, 20_000);
        cluster.run_for(19 * SECOND);
        assert!(!cluster.runs(leader));
        let advice = status(cluster, leader).warning(Code::ServerDown).and_then(|it| it.command);
        assert_eq!(advice, Some(Command::StartServer));
        cluster.heal();
        assert_eq!(cluster.logged(leader, "rewound: "), 1);
    });
}

#[test]
fn a_crash_of_all_nodes_leaves_no_errant_transactions() {
    on_both_families(|cluster, leader| {
        crash_while_cut_off(cluster, leader, 600);
        for node in 1..=3 {
            cluster.fault(&format!("agent-kill n{node} 500"));
            cluster.fault(&format!("server-kill n{node}"));
        }
        cluster.run_for(SECOND);
        // The replicas' crash recovery takes long.
        for node in <[usize; 2]>::from(others(leader)) {
            cluster.fault(&format!("server-hang n{node} 8000"));
        }
        cluster.run_for(7 * SECOND);
        assert!(!cluster.runs(leader));
        cluster.heal();
        assert_eq!(cluster.logged(leader, "INVALID"), 0);
    });
}

#[test]
fn the_server_starts_for_an_operator_who_compares_the_survivors() {
    on_both_families(|cluster, leader| {
        crash_while_cut_off(cluster, leader, 60_000);
        cluster.run_for(5 * SECOND);
        cluster.command(leader, Request::ForceMajority { lost: Vec::new(), dry_run: true });
        cluster.run_until("its server starts", 10 * SECOND, |it| it.runs(leader));
        cluster.run_for(10 * SECOND);
        assert!(cluster.is_offline(leader), "applications can read the tail");
        for restart in [format!("agent-kill n{leader} 500"), format!("server-kill n{leader}")] {
            cluster.fault(&restart);
            cluster.run_for(10 * SECOND);
            assert!(cluster.runs(leader) && cluster.is_offline(leader), "{restart}");
        }
        cluster.heal();
        assert_eq!(cluster.logged(leader, "let clients in again"), 1, "only after the rebuild");
        assert!(!cluster.is_offline(leader));
    });
}

/// Starts the crashed primary by hand while it is cut off, and waits until the cluster has rejected its tail.
fn reject_tail(cluster: &mut Scenario, leader: usize) {
    crash_while_cut_off(cluster, leader, 15_000);
    cluster.run_for(5 * SECOND);
    cluster.command(leader, Request::MysqlStart);
    cluster.run_until("its server starts", 5 * SECOND, |it| it.runs(leader));
    cluster.run_for(2 * SECOND);
    assert!(cluster.is_offline(leader), "applications can read the tail");
    cluster.run_until("it is INVALID", 20 * SECOND, |it| !status(it, leader).errant.is_empty());
}

#[test]
fn a_rejected_tail_stays_hidden_while_a_later_leader_applies_its_backlog() {
    on_both_families(|cluster, first| {
        reject_tail(cluster, first);
        let second = cluster.leader();
        let third = 6 - first - second;
        cluster.set_applier_busy(third, true);
        cluster.run_for(SECOND);
        cluster.fault(&format!("power-loss n{second} 30000"));
        cluster.run_until("a leader that applies", 5 * SECOND, |it| status(it, third).promotion.is_some());
        cluster.run_for(3 * SECOND);
        assert!(cluster.is_offline(first), "applications can read the tail");
        cluster.set_applier_busy(third, false);
        cluster.heal();
    });
}

#[test]
fn a_start_by_hand_rewinds_if_the_leader_is_known() {
    on_both_families(|cluster, leader| {
        cluster.command(leader, Request::Monitor { on: false });
        crash_while_cut_off(cluster, leader, 5_000);
        cluster.run_for(10 * SECOND);
        cluster.command(leader, Request::MysqlStart);
        cluster.run_until("its server starts", 10 * SECOND, |it| it.runs(leader));
        cluster.heal();
        assert_eq!(cluster.logged(leader, "rewound: "), 1);
        assert_eq!(cluster.logged(leader, "INVALID"), 0);
    });
}
