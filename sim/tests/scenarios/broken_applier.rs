//! S3, W2: failovers with replicas that receive and acknowledge transactions but cannot apply them.

use crate::{SECOND, another_serves, in_each, of_three, others, serves_for};

#[test]
fn the_healthy_replica_fetches_what_only_the_broken_one_acknowledged() {
    of_three(|cluster, primary| {
        let (broken, healthy) = others(primary);
        cluster.fault(&format!("applier-broken n{broken} 600000"));
        cluster.fault(&format!("cut n{primary} n{healthy} servers 600000"));
        serves_for(cluster, 2 * SECOND);
        cluster.fault(&format!("power-loss n{primary} 600000"));
        assert_eq!(another_serves(cluster, primary, 15 * SECOND), healthy);
        assert!(cluster.logged(healthy, "all of them are executed here") > 0);
        cluster.heal();
    });
}

#[test]
fn a_broken_replica_follows_the_new_primary_and_keeps_acknowledging() {
    for nodes in ["nodes 3", "nodes 3 mariadb 1"] {
        in_each(nodes, |cluster, primary| {
            let (broken, healthy) = others(primary);
            cluster.fault(&format!("applier-broken n{broken} 600000"));
            serves_for(cluster, 2 * SECOND);
            cluster.fault(&format!("cut n{primary} n{broken} servers 600000"));
            serves_for(cluster, SECOND);
            cluster.fault(&format!("power-loss n{primary} 600000"));
            assert_eq!(another_serves(cluster, primary, 15 * SECOND), healthy);
            serves_for(cluster, 12 * SECOND);
            assert_eq!(cluster.logged(broken, "the relay logs are thrown away"), 1);
            assert_eq!(cluster.logged(broken, "it has caught up with the leader"), 1);
            cluster.heal();
        });
    }
}

#[test]
fn repairing_one_of_two_broken_replicas_ends_the_outage() {
    of_three(|cluster, primary| {
        let (broken, repaired) = others(primary);
        cluster.fault(&format!("applier-broken n{broken} 600000"));
        cluster.fault(&format!("applier-broken n{repaired} 20000"));
        serves_for(cluster, 2 * SECOND);
        cluster.fault(&format!("power-loss n{primary} 600000"));
        // A restarted agent knows no leader, and must retry the applier all the same.
        cluster.fault(&format!("agent-kill n{repaired} 100"));
        assert_eq!(another_serves(cluster, primary, 40 * SECOND), repaired);
        cluster.heal();
    });
}

#[test]
fn a_broken_replica_follows_the_target_of_a_switchover() {
    for nodes in ["nodes 3", "nodes 3 mariadb 1"] {
        in_each(nodes, |cluster, primary| {
            let (broken, healthy) = others(primary);
            cluster.fault(&format!("applier-broken n{broken} 600000"));
            serves_for(cluster, 3 * SECOND);
            cluster.fault(&format!("handover n{healthy}"));
            assert_eq!(another_serves(cluster, primary, 15 * SECOND), healthy);
            cluster.run_until("the broken replica has received everything again", 15 * SECOND, |it| {
                it.logged(broken, "it has caught up with the leader") > 0
            });
            cluster.heal();
        });
    }
}
