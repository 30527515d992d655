//! C10: writes survive the loss of a host at every step of a site move, and of the replacement of a voter.

use crate::{SECOND, ask, status};
use xenon_api::Request;
use xenon_election::NodeId;
use xenon_sim::Scenario;

/// Runs an operation once for each config that it makes, and loses a host as soon as that config exists. `victim` chooses
/// the host from the leader. Returns the number of configs.
fn lose_a_host_at_each_step(shape: &str, nodes: usize, request: &Request, victim: fn(usize) -> usize) -> u64 {
    for step in 0.. {
        let mut cluster = Scenario::formed(&format!("seed {} nodes {nodes} {shape}", step + 1));
        cluster.run_for(8 * SECOND);
        let leader = cluster.leader();
        let wanted = status(&cluster, leader).epoch_id + step;
        ask(&mut cluster, leader, request.clone());
        if !reaches_config(&mut cluster, nodes, wanted) {
            return step;
        }
        let lost = victim(newest(&cluster, nodes).1);
        cluster.fault(&format!("power-loss n{lost} 60000"));
        cluster.run_for(SECOND / 2);
        let before = cluster.acknowledged();
        let what = format!("commits without n{lost}, after step {step} in {shape}");
        cluster.run_until(&what, 4 * SECOND, |it| it.acknowledged() > before + 3);
        cluster.heal();
    }
    0
}

/// Returns the newest config's version, and the first node that has it.
fn newest(cluster: &Scenario, nodes: usize) -> (u64, usize) {
    let statuses = (1..=nodes).map(|node| (node, status(cluster, node)));
    let newest = statuses.max_by_key(|(_, status)| (status.epoch_id, status.leads()));
    newest.map_or((0, 1), |(node, status)| (status.epoch_id, node))
}

/// Returns whether the cluster makes that config, instead of coming to rest.
fn reaches_config(cluster: &mut Scenario, nodes: usize, wanted: u64) -> bool {
    let mut version = newest(cluster, nodes).0;
    let mut unchanged = 0;
    while version < wanted && unchanged < 250 {
        cluster.run_for(SECOND / 50);
        let now = newest(cluster, nodes).0;
        unchanged = if now == version { unchanged + 1 } else { 0 };
        version = now;
    }
    version >= wanted
}

#[test]
fn nightly_c10_a_move_survives_the_loss_of_the_primary_at_each_step() {
    let request = Request::SwitchSite { site: "west".to_owned(), dry_run: false, without_replica: false };
    for shape in ["standby 3", "standby 3 mariadb 1"] {
        let steps = lose_a_host_at_each_step(shape, 6, &request, |leader| leader);
        assert!(steps > 10, "{steps} steps in {shape}");
    }
}

#[test]
fn c10_a_replacement_survives_the_loss_of_any_host_at_each_step() {
    let victims: [fn(usize) -> usize; 4] = [|leader| leader, |_| 2, |_| 3, |_| 4];
    let request = Request::ClusterRemove { nodes: vec![NodeId::from("n3:8801")] };
    for shape in ["mariadb 1", "witness 1"] {
        for victim in victims {
            let steps = lose_a_host_at_each_step(shape, 4, &request, victim);
            assert!(steps > 3, "{steps} steps in {shape}");
        }
    }
}
