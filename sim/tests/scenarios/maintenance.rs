//! A node that is taken out until a time, a pause that ends by itself, and servers that are restarted.

use crate::{SECOND, another_serves, ask, in_each, of_three, others, serves_for, status};
use std::time::Duration;
use xenon_api::{RebuildOptions, Reply, Request};
use xenon_sim::Scenario;

/// Puts a node into maintenance.
fn maintain(cluster: &mut Scenario, node: usize, time: Duration) {
    let until_unix_ms = Some(cluster.unix_ms_in(time));
    ask(cluster, node, Request::Maintenance { until_unix_ms });
}

fn is_maintained(cluster: &Scenario, node: usize) -> bool {
    status(cluster, node).own_maintenance().is_some()
}

fn refusal(reply: Reply) -> String {
    match reply {
        Reply::Refused(refusal) => refusal.to_string(),
        Reply::Ok(done) => panic!("not refused: {done:?}"),
    }
}

#[test]
fn others_lead_until_its_time_has_come() {
    of_three(|cluster, leader| {
        let (out, other) = others(leader);
        maintain(cluster, out, 15 * SECOND);
        cluster.run_for(SECOND);
        let target = Some(status(cluster, out).id);
        let reply = cluster.command(leader, Request::HandOver { target });
        assert!(refusal(reply).contains("may not lead: it is in maintenance until"));
        let known = status(cluster, other).maintenance;
        assert!(
            known.iter().any(|it| it.node == status(cluster, out).id),
            "the others have heard: {known:?}"
        );

        // It may be the one that had received more: then it leads until the other one has that, too.
        cluster.fault(&format!("server-kill n{leader}"));
        another_serves(cluster, leader, 20 * SECOND);
        cluster.run_until("the other one leads", 20 * SECOND, |it| it.is_open(other));
        assert!(is_maintained(cluster, out));
        cluster.run_until("the scheduled end was reached", 15 * SECOND, |it| !is_maintained(it, out));
        cluster.run_for(SECOND);
        assert_eq!(status(cluster, out).unfit, None);
        assert!(status(cluster, other).maintenance.is_empty());
    });
}

#[test]
fn node_in_maintenance_leads_as_last_resort() {
    in_each("nodes 3 witness 1", |cluster, leader| {
        let out = if leader == 1 { 2 } else { 1 };
        cluster.run_until("the witness votes", 20 * SECOND, |it| {
            status(it, out).members.iter().all(|member| member.standing == xenon_election::Standing::Voter)
        });
        maintain(cluster, out, 3_600 * SECOND);
        cluster.run_for(SECOND);
        cluster.fault(&format!("power-loss n{leader} 8000"));
        cluster.run_until("the node in maintenance serves", 20 * SECOND, |it| it.is_open(out));
        cluster.run_until("the other one is back, and leads", 100 * SECOND, |it| it.is_open(leader));
    });
}

#[test]
fn a_server_that_is_shut_down_stays_down_and_a_crashed_one_is_started() {
    of_three(|cluster, leader| {
        let (out, _) = others(leader);
        maintain(cluster, out, 25 * SECOND);
        cluster.fault(&format!("server-kill n{out}"));
        cluster.run_for(SECOND);
        cluster.run_until("it runs again after a crash", 20 * SECOND, |it| it.runs(out));
        cluster.run_until("it follows", 20 * SECOND, |it| it.follows(out, leader));

        cluster.fault(&format!("server-stop n{out}"));
        cluster.run_until("it is down", 20 * SECOND, |it| !it.runs(out));
        serves_for(cluster, 3 * SECOND);
        assert!(!cluster.runs(out) && status(cluster, out).warnings.is_empty());
        // The next agent leaves it as it is.
        cluster.fault(&format!("agent-kill n{out} 500"));
        cluster.run_until("its agent is back", 5 * SECOND, |it| it.status(out).is_some());
        cluster.run_for(3 * SECOND);
        assert!(!cluster.runs(out) && is_maintained(cluster, out));
        cluster.run_until("the scheduled end was reached", 25 * SECOND, |it| !is_maintained(it, out));
        cluster.run_until("it follows again", 20 * SECOND, |it| it.follows(out, leader));
    });
}

#[test]
fn refuses_maintenance_on_leader_or_during_rebuild() {
    of_three(|cluster, leader| {
        let (out, _) = others(leader);
        let until_unix_ms = Some(cluster.unix_ms_in(60 * SECOND));
        let reply = cluster.command(leader, Request::Maintenance { until_unix_ms });
        assert!(refusal(reply).contains("this node leads"));
        let until_unix_ms = Some(cluster.unix_ms_in(Duration::ZERO) - 1);
        let reply = cluster.command(out, Request::Maintenance { until_unix_ms });
        assert!(refusal(reply).contains("has passed"));
        let reply = cluster.command(out, Request::Maintenance { until_unix_ms: None });
        assert!(refusal(reply).contains("not in maintenance"));
        maintain(cluster, out, 60 * SECOND);
        let reply = cluster.command(out, Request::Rebuild(RebuildOptions::default()));
        assert!(refusal(reply).contains("in maintenance"));
        ask(cluster, out, Request::Maintenance { until_unix_ms: None });
        assert!(!is_maintained(cluster, out));
    });
}

#[test]
fn a_server_is_restarted_though_nobody_waits_for_it() {
    of_three(|cluster, leader| {
        let (one, _) = others(leader);
        assert!(refusal(cluster.command(leader, Request::MysqlRestart)).contains("this node leads"));
        for maintained in [false, true] {
            if maintained {
                maintain(cluster, one, 60 * SECOND);
            }
            let before = status(cluster, one).mysqld.pid;
            ask(cluster, one, Request::MysqlRestart);
            cluster.run_until("another process follows", 30 * SECOND, |it| {
                let pid = status(it, one).mysqld.pid;
                pid.is_some() && pid != before && it.follows(one, leader)
            });
        }
    });
}

#[test]
fn a_shutdown_right_after_the_handover_is_clean() {
    of_three(|cluster, leader| {
        cluster.run_for(5 * SECOND);
        ask(cluster, leader, Request::HandOver { target: None });
        another_serves(cluster, leader, 10 * SECOND);
        maintain(cluster, leader, 60 * SECOND);
        ask(cluster, leader, Request::MysqlShutdown);
        cluster.run_until("mysqld has ended", 20 * SECOND, |it| !status(it, leader).mysqld.running);
        assert_eq!(cluster.logged(leader, "would acknowledge its waiting commits"), 0);
    });
}

#[test]
fn a_shutdown_during_a_start_leaves_the_server_down() {
    of_three(|cluster, leader| {
        let (replica, _) = others(leader);
        ask(cluster, replica, Request::MysqlShutdown);
        cluster.run_until("mysqld has ended", 20 * SECOND, |it| !status(it, replica).mysqld.running);
        cluster.run_for(5 * SECOND);
        ask(cluster, replica, Request::MysqlStart);
        ask(cluster, replica, Request::MysqlShutdown);
        cluster.run_for(30 * SECOND);
        assert!(!status(cluster, replica).mysqld.running);
    });
}

#[test]
fn a_restart_during_a_start_waits_for_the_server() {
    of_three(|cluster, leader| {
        let (replica, _) = others(leader);
        ask(cluster, replica, Request::MysqlKill);
        cluster.run_until("mysqld has ended", 20 * SECOND, |it| !status(it, replica).mysqld.running);
        cluster.run_until("mysqld is started", 20 * SECOND, |it| status(it, replica).mysqld.pid.is_some());
        let starting = status(cluster, replica).mysqld.pid;
        ask(cluster, replica, Request::MysqlRestart);
        cluster.run_until("another process follows", 30 * SECOND, |it| {
            let pid = status(it, replica).mysqld.pid;
            pid.is_some() && pid != starting && it.follows(replica, leader)
        });
    });
}

#[test]
fn the_later_of_a_waiting_shutdown_and_a_restart_counts() {
    for (first, second, runs) in [
        (Request::MysqlShutdown, Request::MysqlRestart, true),
        (Request::MysqlRestart, Request::MysqlShutdown, false),
    ] {
        of_three(|cluster, leader| {
            let (replica, _) = others(leader);
            ask(cluster, replica, Request::MysqlKill);
            cluster.run_until("mysqld has ended", 20 * SECOND, |it| !status(it, replica).mysqld.running);
            cluster
                .run_until("mysqld is started", 20 * SECOND, |it| status(it, replica).mysqld.pid.is_some());
            let starting = status(cluster, replica).mysqld.pid;
            ask(cluster, replica, first.clone());
            ask(cluster, replica, second.clone());
            cluster.run_for(30 * SECOND);
            let mysqld = status(cluster, replica).mysqld;
            assert_eq!((mysqld.running, mysqld.stopping), (runs, false));
            assert_ne!(mysqld.pid, starting);
        });
    }
}

#[test]
fn a_shutdown_right_after_the_restart_of_the_leaders_agent_hands_over() {
    for delay_ms in [0, 5, 20, 100] {
        of_three(|cluster, leader| {
            cluster.run_for(5 * SECOND);
            cluster.fault(&format!("agent-kill n{leader} 200"));
            cluster.run_until("the agent runs", SECOND, |it| it.status(leader).is_some());
            cluster.run_for(Duration::from_millis(delay_ms));
            if let Reply::Refused(_) = cluster.command(leader, Request::MysqlShutdown) {
                return serves_for(cluster, SECOND);
            }
            cluster.run_until("mysqld has ended", 20 * SECOND, |it| !status(it, leader).mysqld.running);
            another_serves(cluster, leader, 10 * SECOND);
        });
    }
}

#[test]
fn a_pause_ends_at_its_time_while_a_leader_serves() {
    of_three(|cluster, leader| {
        let paused = |cluster: &Scenario, node| {
            let warnings = status(cluster, node).warnings;
            warnings.into_iter().find(|text| text.starts_with("the cluster is paused"))
        };
        let until_unix_ms = cluster.unix_ms_in(5 * SECOND);
        ask(cluster, leader, Request::PauseUntil { until_unix_ms });
        assert!(paused(cluster, leader).is_some_and(|text| text.contains(" until ")));
        // The end time survives an agent restart.
        cluster.fault(&format!("agent-kill n{leader} 200"));
        cluster.run_for(3 * SECOND);
        assert!(paused(cluster, leader).is_some());
        cluster.run_for(3 * SECOND);
        assert_eq!((1..=3).find_map(|node| paused(cluster, node)), None);

        // Nobody can know whether a leader that is silent has stopped: it takes an operator.
        let until_unix_ms = cluster.unix_ms_in(2 * SECOND);
        ask(cluster, leader, Request::PauseUntil { until_unix_ms });
        cluster.fault(&format!("power-loss n{leader} 60000"));
        cluster.run_for(8 * SECOND);
        let (one, other) = others(leader);
        assert!(paused(cluster, one).is_some() && !cluster.is_open(one) && !cluster.is_open(other));
        // T4: only the node that is resumed campaigns, so it must not be behind.
        let most_recent =
            std::cmp::max_by_key(one, other, |node| status(cluster, *node).mysql.executed.count());
        ask(cluster, most_recent, Request::Resume);
        another_serves(cluster, leader, 20 * SECOND);
    });
}
