//! F2: a client ends a prepared XA branch on a replica.

use crate::{SECOND, another_serves, of_three, others, serves_for};
use xenon_sim::Scenario;

const REBUILD: &str = "this node is to be rebuilt";

#[test]
fn the_primary_repeats_the_decision_and_nobody_is_rebuilt() {
    of_three(|cluster, primary| {
        let (replica, other) = others(primary);
        let gtid = cluster.decide_xa_on(replica, true);
        serves_for(cluster, 20 * SECOND);
        assert!(cluster.has_executed(primary, &gtid) && cluster.has_executed(other, &gtid));
        assert_eq!(cluster.logged(replica, REBUILD), 0);
        cluster.heal();
    });
}

#[test]
fn a_branch_that_the_primary_lacks_is_errant() {
    let mut cluster = Scenario::formed("seed 1 nodes 3");
    let primary = cluster.leader();
    let (replica, _) = others(primary);
    let gtid = cluster.decide_xa_on(replica, false);
    cluster.run_for(75 * SECOND);
    assert_eq!(cluster.logged(replica, REBUILD), 1);
    assert!(!cluster.has_executed(primary, &gtid));
    cluster.heal();
}

#[test]
fn a_decision_waits_for_the_applier_and_holds_back_the_rebuild() {
    of_three(|cluster, primary| {
        let (replica, _) = others(primary);
        cluster.set_applier_busy(replica, true);
        cluster.run_for(SECOND);
        let gtid = cluster.decide_xa_on(replica, true);
        cluster.run_for(20 * SECOND);
        assert!(!cluster.has_executed(primary, &gtid));
        cluster.set_applier_busy(replica, false);
        cluster.run_until("the primary has the decision", 30 * SECOND, |it| it.has_executed(primary, &gtid));
        assert_eq!(cluster.logged(replica, REBUILD), 0);
        cluster.heal();
    });
}

#[test]
fn the_loss_of_the_primary_meanwhile_breaks_no_invariant() {
    for delay_ms in [0, 100, 300, 1_000] {
        of_three(|cluster, primary| {
            cluster.decide_xa_on(others(primary).0, true);
            cluster.run_for(delay_ms * SECOND / 1_000);
            cluster.fault(&format!("power-loss n{primary} 600000"));
            another_serves(cluster, primary, 30 * SECOND);
            cluster.heal();
        });
    }
}
