//! Adding and removing members.

use crate::fixture::{CLUSTER, Stage, done, join, lead, refused};
use xenon_api::{NodeState, Reply, Request};
use xenon_election::{NodeId, Standing};

#[test]
fn a_fresh_node_forms_the_cluster_and_waits_for_everybody() {
    let stage = Stage::of(3);
    let ids = stage.ids();
    let members = ids.clone();
    stage.agents[0].script(move |request, status| {
        matches!(request, Request::ClusterAdd { .. }).then(|| {
            join(status, &members, &members[0]);
            done("cluster formed with 3 members; a majority of them elects a leader")
        })
    });
    for place in [1, 2] {
        let (members, leader) = (ids.clone(), ids[0].clone());
        stage.later(place, 300 * place as u64, move |status| join(status, &members, &leader));
    }
    stage.later(0, 900, lead);
    let outcome = stage.run(0, &format!("cluster add {},{}", ids[1], ids[2]));
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert_eq!(
        outcome.out,
        format!(
            "cluster formed with 3 members; a majority of them elects a leader\n{} leads, and its server is open for writes\n",
            ids[0]
        )
    );
    assert_eq!(
        stage.agents[0].told(),
        [Request::ClusterAdd { nodes: vec![ids[1].clone(), ids[2].clone()], idle: false }]
    );
}

#[test]
fn a_member_asks_the_leader_and_follows_to_a_newer_one() {
    let stage = Stage::cluster(3);
    let ids = stage.ids();
    // The node still believes in the old leader.
    stage.agents[2].set(|status| status.leader = Some(NodeId::from(ids[1].as_str())));
    let leader = ids[0].clone();
    stage.agents[1].script(move |request, _| {
        let ask = matches!(request, Request::ClusterAdd { .. });
        ask.then(|| refused("this node does not lead", "ask the leader", Some(&leader)))
    });
    let outcome = stage.run(2, &format!("cluster addidle {} --no-wait --output json", ids[1]));
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert_eq!(outcome.json()["node"], ids[0].as_str());
    let request = Request::ClusterAdd { nodes: vec![ids[1].clone()], idle: true };
    assert_eq!(stage.agents[0].told(), [request]);
    assert_eq!(stage.agents[1].told(), stage.agents[0].told());
}

#[test]
fn a_change_that_has_not_settled_is_waited_for() {
    let stage = Stage::cluster(2);
    let mut attempts = 0;
    stage.agents[0].script(move |request, _| {
        attempts += usize::from(matches!(request, Request::ClusterAdd { .. }));
        let early = matches!(request, Request::ClusterAdd { .. }) && attempts < 3;
        early.then(|| Reply::retry_later("the last change of members has not settled"))
    });
    let outcome = stage.run(0, &format!("cluster add {}", stage.ids()[1]));
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert_eq!(stage.agents[0].told().len(), 3);
}

#[test]
fn add_on_a_fresh_node_joins_the_cluster_of_those_named() {
    let stage = Stage::of(3);
    let ids = stage.ids();
    for place in [0, 1] {
        stage.agents[place].set(|status| join(status, &ids[..2], &ids[0]));
    }
    stage.agents[0].set(lead);
    let outcome = stage.run(2, &format!("cluster add {} --no-wait", ids[1]));
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert_eq!(outcome.err, "", "no terminal reads it");
    assert_eq!(
        stage.agents[0].told(),
        [Request::ClusterAdd { nodes: vec![ids[1].clone(), ids[2].clone()], idle: false }]
    );
    assert!(stage.agents[2].told().is_empty());
}

#[test]
fn adds_a_removed_node_again() {
    let stage = Stage::cluster(3);
    let ids = stage.ids();
    for agent in &stage.agents {
        agent.set(|status| status.members.retain(|member| member.id != ids[2]));
    }
    let outcome = stage.run(2, &format!("cluster add {} --no-wait", ids[1]));
    assert_eq!(outcome.code, 0, "{outcome:?}");
    let nodes = vec![ids[1].clone(), ids[2].clone()];
    assert_eq!(stage.agents[0].told(), [Request::ClusterAdd { nodes, idle: false }]);
}

#[test]
fn two_clusters_are_not_joined() {
    let stage = Stage::of(3);
    let ids = stage.ids();
    stage.agents[0].set(|status| join(status, &ids[..1], &ids[0]));
    stage.agents[1].set(|status| {
        join(status, &ids[1..2], &ids[1]);
        status.cluster = Some(CLUSTER.replace("4e", "5e").parse().unwrap());
    });
    let outcome = stage.run(2, &format!("cluster add {},{}", ids[0], ids[1]));
    assert_eq!(outcome.code, 1);
    assert!(outcome.err.contains("belong to two different clusters"), "{}", outcome.err);
    assert!(stage.agents.iter().all(|agent| agent.told().is_empty()));
}

#[test]
fn remove_waits_until_no_member_lists_the_node() {
    let stage = Stage::cluster(3);
    let ids = stage.ids();
    for (place, ms) in [(0, 300), (2, 600)] {
        let left = ids[..2].to_vec();
        stage.later(place, ms, move |status| {
            status.members.retain(|member| left.contains(&member.id));
            if place == 2 {
                status.members.clear();
                status.cluster = None;
            }
        });
    }
    let outcome = stage.run(1, &format!("cluster remove {}", ids[2]));
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert_eq!(outcome.out, format!("cluster remove is done\n{} is removed from the cluster\n", ids[2]));
    assert_eq!(stage.agents[0].told(), [Request::ClusterRemove { nodes: vec![ids[2].clone()] }]);
    // Repeat the command on the removed node.
    let again = stage.run(2, &format!("cluster remove {}", ids[2]));
    assert_eq!(
        (again.code, again.out.as_str()),
        (0, "this node belongs to no cluster: nothing was changed\n"),
        "{}",
        again.err
    );
}

/// The leader removes the last node before it answers.
fn lets_go_of_the_last(stage: &Stage) -> NodeId {
    let id = stage.ids()[2].clone();
    let gone = id.clone();
    stage.agents[0].script(move |request, status| {
        matches!(request, Request::ClusterRemove { .. }).then(|| {
            status.members.retain(|member| member.id != gone);
            done("removing it")
        })
    });
    id
}

#[test]
fn a_node_that_is_switched_off_is_not_waited_for() {
    let stage = Stage::cluster(3);
    let id = lets_go_of_the_last(&stage);
    stage.agents[2].set(|status| status.state = NodeState::Stopped);
    let outcome = stage.run(0, &format!("cluster remove {id}"));
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert!(outcome.out.contains(&format!("but {id} is disabled")), "{}", outcome.out);
}

#[test]
fn removed_node_is_not_reported_as_disabled() {
    let stage = Stage::cluster(3);
    let id = lets_go_of_the_last(&stage);
    let gone = id.clone();
    stage.agents[2].set(move |status| {
        status.state = NodeState::Stopped;
        status.members.retain(|member| member.id != gone);
    });
    let outcome = stage.run(0, &format!("cluster remove {id}"));
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert!(!outcome.out.contains("is disabled"), "{}", outcome.out);
}

#[test]
fn a_node_that_is_down_can_be_removed() {
    let mut stage = Stage::cluster(3);
    stage.stop(2);
    let ids = stage.ids();
    let gone = ids[2].clone();
    stage.agents[0].script(move |request, status| {
        matches!(request, Request::ClusterRemove { .. }).then(|| {
            status.members.retain(|member| member.id != gone);
            done("removing it")
        })
    });
    assert_eq!(stage.run(0, &format!("cluster remove {}", ids[2])).code, 0);
}

#[test]
fn removeidle_spares_a_voter() {
    let stage = Stage::cluster(2);
    let ids = stage.ids();
    let outcome = stage.run(0, &format!("cluster removeidle {}", ids[1]));
    assert_eq!(outcome.code, 1);
    assert!(outcome.err.contains(&format!("try: to remove it anyway: xenoncli cluster remove {}", ids[1])));
    assert!(stage.agents[0].told().is_empty());
    stage.agents[0].set(|status| status.members[1].standing = Standing::Idle);
    assert_eq!(stage.run(0, &format!("cluster removeidle {} --no-wait", ids[1])).code, 0);
}

/// The agent that is asked forms a cluster of all.
fn forms(stage: &Stage) {
    let members = stage.ids();
    stage.agents[0].script(move |request, status| {
        matches!(request, Request::ClusterAdd { .. }).then(|| {
            join(status, &members, &members[0]);
            status.leader = None;
            done("cluster formed with 3 members; a majority of them elects a leader")
        })
    });
}

#[test]
fn a_cluster_is_formed_before_the_other_agents_run() {
    let mut stage = Stage::of(3);
    stage.stop(1);
    stage.stop(2);
    forms(&stage);
    let ids = stage.ids();
    let outcome = stage.run(0, &format!("cluster add {},{}", ids[1], ids[2]));
    assert_eq!((outcome.code, outcome.err.as_str()), (0, ""), "{outcome:?}");
    let said = format!(
        "cluster formed with 3 members; a majority of them elects a leader\n\
         {0} (cannot be reached: connection refused), {1} (cannot be reached: connection refused) are members and \
         have not answered yet. They join by themselves when their agents run; a leader is elected, and clients \
         can write, when 1 more of them answers. If a name is wrong, go on without it: xenoncli repair\n",
        ids[1], ids[2]
    );
    assert_eq!(outcome.out, said);
}

#[test]
fn a_cluster_serves_before_its_last_agent_runs() {
    let mut stage = Stage::of(3);
    stage.stop(2);
    forms(&stage);
    let ids = stage.ids();
    let (members, leader) = (ids.clone(), ids[0].clone());
    stage.later(1, 300, move |status| join(status, &members, &leader));
    // Later than what the others have to wait for.
    stage.later(0, 4_000, lead);
    let outcome = stage.run(0, &format!("cluster add {},{} --output json", ids[1], ids[2]));
    assert_eq!(outcome.code, 0, "{outcome:?}");
    let json = outcome.json();
    let message = json["message"].as_str().unwrap();
    assert!(message.contains(&format!("{} leads, and its server is open for writes\n", ids[0])), "{message}");
    let undo = format!("when its agent runs. If the name is wrong: xenoncli cluster remove {}", ids[2]);
    assert!(message.ends_with(&undo), "{message}");
}

#[test]
fn a_node_that_is_down_can_be_added() {
    let mut stage = Stage::cluster(3);
    stage.stop(2);
    for words in ["cluster add", "cluster addidle"] {
        let outcome = stage.run(0, &format!("{words} {}", stage.ids()[2]));
        assert_eq!(outcome.code, 0, "{outcome:?}");
        assert!(outcome.out.contains("has not answered yet"), "{}", outcome.out);
    }
}

#[test]
fn timeout_names_the_pending_condition() {
    let mut stage = Stage::of(3);
    stage.stop(2);
    forms(&stage);
    let ids = stage.ids();
    // The agent runs, but never learns of the cluster.
    let outcome = stage.run(0, &format!("cluster add {},{} --output json", ids[1], ids[2]));
    assert_eq!(outcome.code, 1);
    let json = outcome.json();
    assert_eq!(json["ok"], false);
    let what = json["what"].as_str().unwrap();
    let unaware = format!("but after 10 s: {} does not know yet that it is a member", ids[1]);
    assert!(what.contains(&unaware) && what.contains("connection refused"), "{what}");
    assert!(json["cure"].as_str().unwrap().contains("xenoncli status"), "{json}");
}

#[test]
fn foreign_node_is_not_reported_as_down() {
    let stage = Stage::cluster(2);
    let ids = stage.ids();
    let stranger = Stage::of(1);
    stranger.agents[0].set(|status| {
        join(status, &stranger.ids(), &stranger.ids()[0]);
        status.cluster = Some(CLUSTER.replace("4e", "5e").parse().unwrap());
    });
    let outcome = stage.run(0, &format!("cluster add {}", stranger.ids()[0]));
    assert_eq!(outcome.code, 1, "{outcome:?}");
    assert!(outcome.err.contains("belongs to another cluster"), "{}: {}", ids[0], outcome.err);
}
