//! A node whose config says that it never leads (raft.super-idle).

use crate::{SECOND, ask, in_each, others, status};
use xenon_api::Request;
use xenon_election::Standing;
use xenon_sim::Scenario;

/// The node, which is added when the others have formed their cluster.
const IDLE: usize = 4;

/// The standing of that node in the status of every agent that runs.
fn standings(cluster: &Scenario) -> Vec<Standing> {
    let id = status(cluster, IDLE).id;
    let members = (1..=IDLE).filter_map(|node| cluster.status(node)).flat_map(|status| status.members);
    members.filter(|member| member.id == id).map(|member| member.standing).collect()
}

/// The operator adds it as a voter, though its own config says otherwise.
#[test]
fn last_idle_node_neither_votes_nor_leads() {
    in_each("nodes 3 spares 1 idle 1", |cluster, leader| {
        let id = status(cluster, IDLE).id;
        ask(cluster, leader, Request::ClusterAdd { nodes: vec![id], idle: false });
        cluster.run_until("it follows, as an idle node", 20 * SECOND, |it| {
            let standings = standings(it);
            assert!(!standings.contains(&Standing::Voter));
            standings == [Standing::Idle; IDLE] && it.follows(IDLE, leader)
        });
        // By now it has all that a voter needs.
        cluster.run_for(5 * SECOND);
        assert_eq!(standings(cluster), [Standing::Idle; IDLE]);
        // With its vote the node that is left would have a majority.
        let (one, _) = others(leader);
        cluster.fault(&format!("split n{leader} all 60000"));
        cluster.fault(&format!("split n{one} all 60000"));
        cluster.run_for(10 * SECOND);
        assert!((1..=IDLE).all(|node| !cluster.is_open(node)));
        let idle = status(cluster, IDLE);
        assert_eq!((idle.state.word(), idle.leader), ("IDLE", None));
        cluster.heal();
        assert!(!cluster.is_open(IDLE));
        for words in ["vote granted", "campaign in term", "this node leads in term"] {
            assert_eq!(cluster.logged(IDLE, words), 0, "{words}");
        }
    });
}
