//! Which node leads when there is no fault, and when there is one.

use crate::{SECOND, another_serves, ask, heals_below, of_three, others, serves_for, state, status};
use std::time::Duration;
use xenon_api::Request;
use xenon_sim::Scenario;

#[test]
fn three_agents_elect_a_leader_that_serves() {
    of_three(|cluster, leader| {
        serves_for(cluster, 3 * SECOND);
        let (id, term) = (status(cluster, leader).id, state(cluster, leader).1);
        for node in 1..=3 {
            let status = status(cluster, node);
            let state = if node == leader { "LEADER" } else { "FOLLOWER" };
            assert_eq!((status.state.word(), status.leader.as_ref()), (state, Some(&id)));
            assert_eq!(status.view_id, term);
        }
        heals_below(cluster, leader);
    });
}

#[test]
fn an_isolated_leader_is_closed_and_another_leads() {
    of_three(|cluster, leader| {
        cluster.fault(&format!("split n{leader} all 10000"));
        cluster.run_until("the old one is closed", 2 * SECOND, |it| !it.is_open(leader));
        let new = another_serves(cluster, leader, 5 * SECOND);
        heals_below(cluster, new);
    });
}

/// W1: the old leader's unacknowledged transactions are cut off when it returns.
#[test]
fn an_isolated_leader_acknowledges_nothing_and_is_rewound() {
    of_three(|cluster, leader| {
        let before = cluster.acknowledged();
        cluster.fault(&format!("split n{leader} all 10000"));
        cluster.run_until("the old one is closed", 2 * SECOND, |it| !it.is_open(leader));
        let new = another_serves(cluster, leader, 5 * SECOND);
        assert!(cluster.acknowledged() > before);
        cluster.run_until("it follows", 30 * SECOND, |it| it.follows(leader, new));
        assert!(cluster.logged(leader, "cut off") > 0);
        heals_below(cluster, new);
    });
}

#[test]
fn leader_that_cannot_receive_is_replaced() {
    of_three(|cluster, leader| {
        let (one, two) = others(leader);
        cluster.fault(&format!("cut n{one} n{leader} all 15000"));
        cluster.fault(&format!("cut n{two} n{leader} all 15000"));
        cluster.run_until("the old one is closed", 2 * SECOND, |it| !it.is_open(leader));
        let new = another_serves(cluster, leader, 10 * SECOND);
        heals_below(cluster, new);
    });
}

#[test]
fn leader_that_cannot_send_is_replaced() {
    of_three(|cluster, leader| {
        let (one, two) = others(leader);
        cluster.fault(&format!("cut n{leader} n{one} all 15000"));
        cluster.fault(&format!("cut n{leader} n{two} all 15000"));
        cluster.run_until("the old one is closed", 3 * SECOND, |it| !it.is_open(leader));
        let new = another_serves(cluster, leader, 10 * SECOND);
        heals_below(cluster, new);
    });
}

#[test]
fn a_follower_that_the_leader_cannot_reach_disturbs_nobody() {
    of_three(|cluster, leader| {
        let before = state(cluster, leader);
        let (one, _) = others(leader);
        cluster.fault(&format!("cut n{leader} n{one} all 30000"));
        cluster.fault(&format!("cut n{one} n{leader} all 30000"));
        serves_for(cluster, 20 * SECOND);
        assert!(cluster.is_open(leader));
        assert_eq!(state(cluster, leader), before);
        heals_below(cluster, leader);
    });
}

#[test]
fn lost_and_late_messages_break_no_promise_and_depose_nobody() {
    of_three(|cluster, leader| {
        let before = state(cluster, leader);
        cluster.fault("loss 1 20000");
        cluster.fault("delay 150 20000");
        cluster.fault("lag 150 20000");
        cluster.run_for(20 * SECOND);
        serves_for(cluster, 2 * SECOND);
        assert_eq!(state(cluster, leader), before);
        heals_below(cluster, leader);
    });
}

#[test]
fn t3_a_restarted_agent_leads_on() {
    of_three(|cluster, leader| {
        let before = state(cluster, leader);
        cluster.fault(&format!("agent-kill n{leader} 150"));
        serves_for(cluster, 3 * SECOND);
        assert_eq!(state(cluster, leader), before);
        assert_eq!(cluster.logged(leader, "resumed"), 1);
        heals_below(cluster, leader);
    });
}

#[test]
fn an_agent_that_stays_away_is_replaced_and_comes_back_as_a_follower() {
    of_three(|cluster, leader| {
        cluster.fault(&format!("agent-kill n{leader} 5000"));
        let new = another_serves(cluster, leader, 4 * SECOND);
        // No agent closes the old primary. It acknowledges nothing, for its replicas have left.
        assert!(cluster.is_open(leader));
        cluster.run_until("the old one is closed", 5 * SECOND, |it| !it.is_open(leader));
        heals_below(cluster, new);
    });
}

#[test]
fn a_cluster_whose_agents_all_crash_remembers_its_term() {
    of_three(|cluster, leader| {
        let (_, term) = state(cluster, leader);
        (1..=3).for_each(|node| cluster.fault(&format!("agent-kill n{node} 3000")));
        cluster.run_for(4 * SECOND);
        cluster.run_until("one leads", 10 * SECOND, |it| {
            (1..=3).any(|node| it.status(node).is_some_and(|status| status.leads()))
        });
        let leader = cluster.leader();
        assert!(state(cluster, leader).1 >= term);
        cluster.run_until("it is open", 5 * SECOND, |it| it.is_open(leader));
        serves_for(cluster, 2 * SECOND);
        heals_below(cluster, leader);
    });
}

#[test]
fn an_operator_hands_leadership_over() {
    of_three(|cluster, leader| {
        cluster.run_for(2 * SECOND);
        let (target, _) = others(leader);
        let id = status(cluster, target).id;
        ask(cluster, leader, Request::HandOver { target: Some(id) });
        assert_eq!(another_serves(cluster, leader, 2 * SECOND), target);
        heals_below(cluster, target);
    });
}

#[test]
fn t2_a_leader_whose_server_dies_names_its_successor() {
    of_three(|cluster, leader| {
        cluster.fault(&format!("server-kill n{leader}"));
        // Less than an election timeout.
        let new = another_serves(cluster, leader, Duration::from_millis(900));
        heals_below(cluster, new);
    });
}

#[test]
fn l6_leader_with_hung_server_steps_down() {
    of_three(|cluster, leader| {
        cluster.fault(&format!("server-hang n{leader} 20000"));
        let new = another_serves(cluster, leader, 5 * SECOND);
        heals_below(cluster, new);
    });
}

/// MariaDB turns away a replica that is further on than its source. That one is needed for the marker.
#[test]
fn a_mariadb_leader_that_lags_opens_as_soon_as_it_has_applied_all() {
    for seed in 1..=3 {
        let mut cluster = xenon_sim::Scenario::formed(&format!("seed {seed} nodes 3 mariadb 1"));
        let old = cluster.leader();
        let (lags, ahead) = others(old);
        cluster.fault(&format!("applier-slow n{lags} 4000"));
        cluster.run_for(SECOND);
        cluster.fault(&format!("cut n{old} n{ahead} servers 60000"));
        cluster.run_for(SECOND / 5);
        cluster.fault("leader-lost");
        cluster
            .run_until("it has applied all", 10 * SECOND, |it| it.logged(lags, "everything is applied") > 0);
        assert!(cluster.logged(ahead, "not in the master's binlog") > 0);
        cluster.run_until("it opens", SECOND / 2, |it| it.is_open(lags));
    }
}

#[test]
fn three_servers_and_a_witness_survive_the_loss_of_a_server() {
    crate::in_each("nodes 4 witness 1", |cluster, primary| {
        cluster.run_for(10 * SECOND);
        cluster.fault(&format!("power-loss n{primary} 600000"));
        crate::another_serves(cluster, primary, 15 * SECOND);
        cluster.heal();
    });
}

#[test]
fn l6_a_former_leader_does_not_claim_that_it_still_leads() {
    of_three(|cluster, leader| {
        let claims_to_lead = |it: &xenon_sim::Scenario| {
            status(it, leader).warnings.iter().any(|text| text.contains("still leads"))
        };
        let (first, second) = others(leader);
        cluster.fault(&format!("disk-full n{first} 20000"));
        cluster.fault(&format!("disk-full n{second} 20000"));
        cluster.run_for(5 * SECOND);
        cluster.fault(&format!("disk-full n{leader} 60000"));
        cluster.run_until("the leader has no successor", 10 * SECOND, claims_to_lead);
        cluster.fault(&format!("split n{leader} all 10000"));
        cluster.run_until("it steps down", 10 * SECOND, |it| !status(it, leader).leads());
        cluster.run_for(2 * SECOND);
        assert!(!claims_to_lead(cluster));
    });
}

/// A vote can be the first contact with a restarted server.
#[test]
fn a_restarted_server_that_was_read_is_not_reported_as_unreachable() {
    for seed in 1..=32 {
        let mut cluster = Scenario::formed(&format!("seed {seed} nodes 3"));
        for node in 1..=3 {
            cluster.fault(&format!("server-kill n{node}"));
        }
        let are_all_down = |it: &Scenario| (1..=3).all(|node| status(it, node).mysql.server_uuid.is_none());
        cluster.run_until("all servers are down", SECOND, are_all_down);
        cluster.run_until("all servers answer again", 60 * SECOND, |it| {
            let servers = [1, 2, 3].map(|node| status(it, node).mysql);
            for server in servers.iter().filter(|server| server.server_uuid.is_some()) {
                assert_eq!(server.last_error, "", "seed {seed}");
            }
            servers.iter().all(|server| server.alive)
        });
    }
}
