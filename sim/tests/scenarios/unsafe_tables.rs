//! S5: crashes of servers that have a table which is not crash-safe. The invariants check that no damaged table is served, and
//! that all tables are equal in the end.

use crate::{SECOND, in_each, others};
use xenon_sim::Scenario;

const FAMILIES: [&str; 2] = ["nodes 3 myisam 1", "nodes 3 mariadb 1 myisam 1"];
const ACCEPTED: &str = "may have lost rows, because their engine is not crash-safe: app.myisam";

fn lose_power(cluster: &mut Scenario, node: usize) {
    cluster.fault(&format!("power-loss n{node} 2000"));
    cluster.damage_table(node);
}

fn acceptances(cluster: &Scenario) -> usize {
    (1..=3).map(|node| cluster.logged(node, ACCEPTED)).sum()
}

fn run_until_open(cluster: &mut Scenario) {
    cluster.run_until("a primary", 30 * SECOND, |it| (1..=3).any(|node| it.is_open(node)));
}

#[test]
fn a_replica_that_lost_rows_is_rebuilt() {
    for nodes in FAMILIES {
        in_each(nodes, |cluster, primary| {
            lose_power(cluster, others(primary).0);
            cluster.heal();
            assert!((1..=3).all(|node| cluster.has_intact_table(node)));
            assert_eq!(acceptances(cluster), 0);
        });
    }
}

#[test]
fn the_most_recent_node_yields_to_the_intact_one() {
    for nodes in FAMILIES {
        in_each(nodes, |cluster, primary| {
            let (crashed, intact) = others(primary);
            cluster.fault(&format!("cut n{primary} n{intact} servers 1500"));
            cluster.run_for(SECOND);
            lose_power(cluster, primary);
            lose_power(cluster, crashed);
            run_until_open(cluster);
            assert_eq!(cluster.leader(), intact);
            cluster.heal();
            assert!((1..=3).all(|node| cluster.has_intact_table(node)));
        });
    }
}

#[test]
fn after_a_power_loss_of_all_hosts_a_primary_names_the_table() {
    for nodes in FAMILIES {
        in_each(nodes, |cluster, _| {
            (1..=3).for_each(|node| lose_power(cluster, node));
            run_until_open(cluster);
            cluster.heal();
            assert_eq!(acceptances(cluster), 1);
        });
    }
}

#[test]
fn an_intact_node_that_missed_the_acceptance_is_rebuilt() {
    for nodes in FAMILIES {
        in_each(nodes, |cluster, primary| {
            let (crashed, away) = others(primary);
            cluster.fault(&format!("agent-kill n{away} 20000"));
            for node in [primary, crashed] {
                cluster.fault(&format!("server-kill n{node}"));
                cluster.damage_table(node);
            }
            run_until_open(cluster);
            cluster.heal();
            assert!(!cluster.has_intact_table(away));
        });
    }
}
