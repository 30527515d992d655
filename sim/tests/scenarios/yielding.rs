//! T5: failovers while both replicas are inside one long statement.

use crate::{SECOND, in_each, of_three, others, serves_for, status};
use xenon_sim::Scenario;

const FAMILIES: [&str; 2] = ["nodes 3", "nodes 3 mariadb 1"];

fn block_appliers(cluster: &mut Scenario, primary: usize) -> [usize; 2] {
    let replicas: [usize; 2] = others(primary).into();
    for replica in replicas {
        cluster.set_applier_busy(replica, true);
    }
    serves_for(cluster, SECOND);
    replicas
}

/// Loses the primary's host. Returns the elected replica and the other one.
fn lose_primary(cluster: &mut Scenario, primary: usize) -> (usize, usize) {
    let [one, other] = block_appliers(cluster, primary);
    cluster.fault(&format!("power-loss n{primary} 600000"));
    let applies = |it: &Scenario, node| status(it, node).promotion.is_some();
    cluster.run_until("a leader that applies", 10 * SECOND, |it| applies(it, one) || applies(it, other));
    if applies(cluster, one) { (one, other) } else { (other, one) }
}

#[test]
fn the_restarted_primary_leads_with_or_without_a_tail() {
    for (nodes, has_tail) in FAMILIES.into_iter().flat_map(|nodes| [(nodes, false), (nodes, true)]) {
        in_each(nodes, |cluster, primary| {
            let replicas = block_appliers(cluster, primary);
            if has_tail {
                for replica in replicas {
                    cluster.fault(&format!("cut n{primary} n{replica} servers 400"));
                }
                cluster.run_for(SECOND / 5);
            }
            cluster.fault(&format!("server-kill n{primary}"));
            cluster.run_until("the crash", SECOND, |it| !it.is_open(primary));
            cluster.run_until("the old primary opens", 8 * SECOND, |it| it.is_open(primary));
            cluster.run_for(SECOND);
            serves_for(cluster, 2 * SECOND);
            assert_eq!(replicas.iter().map(|node| cluster.logged(*node, "yielding to")).sum::<usize>(), 1);
            cluster.heal();
        });
    }
}

#[test]
fn leadership_does_not_pass_between_lagging_replicas() {
    of_three(|cluster, primary| {
        let (leader, _) = lose_primary(cluster, primary);
        let term = status(cluster, leader).view_id;
        cluster.run_for(70 * SECOND);
        assert_eq!(status(cluster, leader).view_id, term);
        cluster.heal();
    });
}

#[test]
fn a_mariadb_leader_does_not_yield_to_a_replica_that_it_could_not_acknowledge() {
    in_each("nodes 3 mariadb 1", |cluster, primary| {
        let (leader, other) = lose_primary(cluster, primary);
        cluster.set_applier_busy(other, false);
        cluster.run_for(10 * SECOND);
        assert_eq!(cluster.logged(leader, "yielding to"), 0);
        cluster.heal();
    });
}

#[test]
fn the_restarted_primary_of_two_leads_although_the_replica_began_a_rescue() {
    for nodes in ["nodes 2", "nodes 2 mariadb 1"] {
        in_each(nodes, |cluster, primary| {
            let replica = 3 - primary;
            cluster.set_applier_busy(replica, true);
            serves_for(cluster, SECOND);
            cluster.fault(&format!("cut n{primary} n{replica} servers 400"));
            cluster.run_for(SECOND / 5);
            cluster.fault(&format!("server-kill n{primary}"));
            cluster.run_until("the crash", SECOND, |it| !it.is_open(primary));
            cluster.run_until("the old primary opens", 20 * SECOND, |it| it.is_open(primary));
            cluster.heal();
        });
    }
}
