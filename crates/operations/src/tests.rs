//! Tests of the step order and the blockers of rolling operations.

use crate::resize::{Resize, ResizeStep};
use crate::restart::commits_would_stall;
use crate::rolling::blocker::{self, Blocker, Settling, Unfit};
use crate::rolling::order::{self, Step};
use crate::{Answer, Failure};
use xenon_api::{Code, JobKind, JobStatus, Maintenance, NodeState, NodeStatus, ReplicationStatus};
use xenon_election::{NodeId, Standing};

mod claims;
mod import;
mod overlaps;

const FIRST: &str = "10.0.0.1:8801";
const SECOND: &str = "10.0.0.2:8801";
const THIRD: &str = "10.0.0.3:8801";

fn primary() -> NodeStatus {
    let member = |id| format!(r#"{{"id":"{id}","standing":"voter","priority":1,"witness":false}}"#);
    let members = [FIRST, SECOND, THIRD].map(member).join(",");
    let status = format!(
        r#"{{"id":"{FIRST}","state":"LEADER","view_id":5,"epoch_id":2,"cluster":null,"leader":"{FIRST}",
            "members":[{members}],"mysqld":{{"running":true,"pid":77,"monitor":true,"last_error":"","starts":1}},
            "mysql":{{"alive":true,"writable":true,"address":"10.0.0.1:3306","version":"","server_uuid":null,
            "executed":"","marker":0,"binlog_file":"","binlog_position":0,"replication":null,"semi_sync_source":null,
            "semi_sync_replica":null,"last_error":""}},"backup":{{"state":"NONE","last_error":""}},
            "counters":{{"idle_count":0,"leader_promotes":0,"leader_degrades":0,"leader_gets_heartbeats":0,
            "leader_gets_votes":0,"candidate_promotes":0,"candidate_degrades":0}},"unfit":null,"errant":"","doing":[],
            "troubles":[],"last_promotion":null,"config_path":"","version":"","pid":1,"uptime_s":1,"state_uptime_s":1}}"#
    );
    serde_json::from_str(&status).expect("a status")
}

fn there(status: NodeStatus) -> Answer {
    Answer { id: status.id.to_string(), status: Ok(Box::new(status)) }
}

fn replica(id: &str) -> NodeStatus {
    let mut status = primary();
    status.id = NodeId::from(id);
    status.state = NodeState::Follower;
    status.mysql.writable = false;
    status.mysql.semi_sync_replica = Some(true);
    status.mysql.replication = Some(ReplicationStatus {
        io_running: true,
        sql_running: true,
        seconds_behind: Some(0),
        ..ReplicationStatus::default()
    });
    status
}

fn leader() -> NodeStatus {
    let mut status = primary();
    status.mysql.semi_sync_source = Some((true, 1, 2));
    status
}

/// Returns three healthy nodes, with `change` applied to one.
fn cluster(node: usize, change: impl FnOnce(&mut NodeStatus)) -> Vec<Answer> {
    let mut all = [leader(), replica(SECOND), replica(THIRD)];
    change(&mut all[node]);
    all.map(there).into()
}

fn names(steps: &[Step]) -> Vec<String> {
    let name = |step: &Step| match step {
        Step::Restart(node) => node.clone(),
        Step::SwitchOver(from) => format!("in place of {from}"),
    };
    steps.iter().map(name).collect()
}

#[test]
fn replicas_restart_first_and_the_primary_after_a_switchover() {
    let in_place = format!("in place of {FIRST}");
    let steps = |leader: &NodeStatus, only: &[&str]| {
        let only: Vec<NodeId> = only.iter().copied().map(NodeId::from).collect();
        order::restarts(leader, &only).map(|steps| names(&steps))
    };
    assert_eq!(steps(&leader(), &[]), Ok([SECOND, THIRD, &in_place, FIRST].map(str::to_owned).into()));
    assert_eq!(steps(&leader(), &[THIRD]), Ok(vec![THIRD.to_owned()]));
    assert_eq!(steps(&leader(), &[FIRST, THIRD]), Ok([THIRD, &in_place, FIRST].map(str::to_owned).into()));
    assert!(steps(&leader(), &["10.9.9.9:1"]).is_err());
    let mut with_witness = leader();
    with_witness.members[1].witness = true;
    assert_eq!(steps(&with_witness, &[]), Ok([THIRD, &in_place, FIRST].map(str::to_owned).into()));
    let mut alone = leader();
    alone.members[1].witness = true;
    alone.members[2].standing = Standing::Idle;
    assert!(steps(&alone, &[]).is_err(), "nobody could take over");
}

#[test]
fn detects_blockers() {
    let job = |status: &mut NodeStatus| {
        status.job = Some(JobStatus { kind: JobKind::Backup, ..JobStatus::default() });
    };
    let maintenance = |status: &mut NodeStatus| {
        status.maintenance = vec![Maintenance {
            node: status.id.clone(),
            until_unix_ms: 1,
            until: "15:00".to_owned(),
            by: String::new(),
        }];
    };
    type Change = Box<dyn Fn(&mut NodeStatus)>;
    let warning = |code: Code, text: &'static str| -> Change {
        Box::new(move |status: &mut NodeStatus| status.findings = vec![code.warning(text)])
    };
    fn replication(status: &mut NodeStatus) -> &mut ReplicationStatus {
        status.mysql.replication.as_mut().expect("a replica")
    }
    // Each case gives a change at one node, the blocker's text, and whether it is transient while that node settles.
    let table: Vec<(usize, Change, &str, bool)> = vec![
        (0, Box::new(|status| status.state = NodeState::Follower), "there was an election", false),
        (0, Box::new(|status| status.mysql.writable = false), "does not take writes", true),
        (1, warning(Code::Paused, "the cluster is paused: nobody is elected"), "paused", false),
        (0, warning(Code::Degraded, "DEGRADED: x; commits wait for no replica"), "DEGRADED", true),
        (1, Box::new(maintenance), "is in maintenance until 15:00", false),
        (1, Box::new(job), "is busy with a backup", false),
        (1, Box::new(|status| status.repair = Some("37 %".to_owned())), "repairs its data", false),
        (2, Box::new(|status| status.state = NodeState::Invalid), "INVALID", false),
        (2, Box::new(|status| status.state = NodeState::Stopped), "takes no part", false),
        (2, Box::new(|status| status.mysqld.running = false), "has no running mysqld", true),
        (2, Box::new(|status| status.mysql.alive = false), "does not answer", true),
        (2, Box::new(|status| replication(status).sql_running = false), "does not replicate", true),
        (2, Box::new(|status| replication(status).seconds_behind = Some(15)), "lags by 15 s", true),
        (2, Box::new(|status| status.mysql.semi_sync_replica = Some(false)), "acknowledge", true),
        (2, Box::new(|status| status.unfit = Some("its disk is full".to_owned())), "disk is full", true),
    ];
    let none = blocker::unfit(&[]);
    assert_eq!(blocker::first(&cluster(0, |_| {}), FIRST, Settling::Nobody, &none), None);
    for (node, change, words, transient) in table {
        let answers = cluster(node, change);
        let found = |settling| blocker::first(&answers, FIRST, settling, &none);
        let Some(Blocker { text, transient: now }) = found(Settling::Nobody) else { panic!("{words}") };
        assert!(text.contains(words) && !now, "{words}: {text}");
        let id = answers[node].id.as_str();
        for settling in [Settling::Node(id), Settling::Everybody] {
            assert_eq!(
                found(settling).map(|blocker| blocker.transient),
                Some(transient),
                "{words} {settling:?}"
            );
        }
        if node == 2 {
            assert_eq!(
                found(Settling::Node(SECOND)).map(|blocker| blocker.transient),
                Some(false),
                "{words}: another one"
            );
        }
    }

    let mut silent = cluster(0, |_| {});
    silent[2].status = Err(Failure::new("cannot be reached: connection refused"));
    let found = blocker::first(&silent, FIRST, Settling::Everybody, &none);
    assert!(found.is_some_and(
        |blocker| !blocker.transient && blocker.text.contains("does not answer: cannot be reached")
    ));
    // A node that was unfit from the start does not block.
    let delayed = cluster(2, |status| status.unfit = Some("it is a delayed replica".to_owned()));
    assert_eq!(blocker::first(&delayed, FIRST, Settling::Nobody, &blocker::unfit(&delayed)), None);
}

#[test]
fn after_a_package_upgrade_only_a_doubt_is_waited_for() {
    for (reason, code, blocks) in [
        ("it is no voter", Code::NeverLeads, false),
        ("it is a delayed replica", Code::CannotLead, false),
        ("it may lack transactions", Code::PossibleLoss, true),
    ] {
        let answers = cluster(2, |status| {
            status.unfit = Some(reason.to_owned());
            status.unfit_code = Some(code);
        });
        let blocker = blocker::first(&answers, FIRST, Settling::Node(THIRD), &Unfit::AllButDoubt);
        assert_eq!(blocker.map(|it| it.transient), blocks.then_some(true), "{reason}");
    }
}

#[test]
fn a_standby_member_may_change_its_source_during_a_step() {
    let mut leader = leader();
    leader.members[2].standby = true;
    let mut standby = replica(THIRD);
    standby.mysql.replication.as_mut().expect("a replica").io_running = false;
    let answers = [leader, replica(SECOND), standby].map(there);
    let is_transient = |settling| {
        blocker::first(&answers, FIRST, settling, &blocker::unfit(&[])).map(|blocker| blocker.transient)
    };
    assert_eq!(is_transient(Settling::Node(SECOND)), Some(true));
    assert_eq!(is_transient(Settling::Nobody), Some(false));
}

#[test]
fn restart_must_not_stall_commits() {
    let of = |answers: &[Answer]| commits_would_stall(answers, THIRD);
    assert_eq!(of(&cluster(0, |_| {})), None);
    let no_other = cluster(1, |status| status.mysql.semi_sync_replica = Some(false));
    assert!(of(&no_other).is_some_and(|why| why.contains("0 other replica(s) acknowledge them, 1 must")));
    // With two data nodes, the primary continues alone.
    let mut pair = cluster(0, |status| status.members.retain(|member| member.id.as_str() != SECOND));
    pair.remove(1);
    assert_eq!(of(&pair), None);
}

fn resize_step(answers: &[Answer], members: &[&str], remove_only: bool) -> Result<ResizeStep, String> {
    let statuses: Vec<&NodeStatus> = answers.iter().filter_map(Answer::status).collect();
    let goal = Resize { members: members.iter().copied().map(NodeId::from).collect(), remove_only };
    goal.next_step(&statuses).map(|(_, step)| step).map_err(|obstacle| obstacle.to_string())
}

#[test]
fn resize_adds_then_switches_over_then_removes() {
    const NEW: &str = "10.0.0.4:8801";
    let healthy = cluster(0, |_| {});
    assert_eq!(resize_step(&healthy, &[SECOND, NEW], false), Ok(ResizeStep::Add(vec![NEW.into()])));
    assert_eq!(resize_step(&healthy, &[SECOND, NEW], true), Ok(ResizeStep::SwitchOver(SECOND.into())));
    assert_eq!(resize_step(&healthy, &[FIRST], false), Ok(ResizeStep::Remove(SECOND.into())));
    assert_eq!(resize_step(&healthy[..2], &[FIRST], false), Ok(ResizeStep::Remove(THIRD.into())));
    assert_eq!(resize_step(&healthy, &[FIRST, SECOND, THIRD], false), Ok(ResizeStep::Done));
}

#[test]
fn resize_waits_for_the_remaining_members() {
    for (answers, obstacle) in [
        (cluster(1, |it| it.mysql.alive = false), "mysqld that does not answer"),
        (cluster(1, |it| it.mysql.replication = None), "does not replicate"),
        (cluster(1, |it| it.state = NodeState::Invalid), "INVALID"),
        (cluster(0, |it| it.members[1].standing = Standing::Joining), "not caught up"),
        (cluster(0, |it| it.members[2].standing = Standing::Leaving), "still leaving"),
        (cluster(0, |it| it.members.truncate(2)), "does not know the new membership"),
        (cluster(0, |it| it.state = NodeState::Follower), "no leader"),
    ] {
        let step = resize_step(&answers, &[FIRST, SECOND], true);
        assert!(step.as_ref().is_err_and(|text| text.contains(obstacle)), "{obstacle}: {step:?}");
    }
}

#[test]
fn harmless_resizes_need_no_healthy_cluster() {
    let lone_replica = [there(replica(SECOND))];
    assert_eq!(resize_step(&lone_replica, &[FIRST, SECOND, THIRD], true), Ok(ResizeStep::Done));
    let growing = cluster(0, |it| it.members[2].standing = Standing::Joining);
    assert_eq!(resize_step(&growing[..1], &[FIRST, SECOND], false), Ok(ResizeStep::Remove(THIRD.into())));
}

#[test]
fn a_rollout_waits_unless_it_begins_with_the_broken_node() {
    let goal = Resize { members: [FIRST, SECOND, THIRD].map(NodeId::from).into(), remove_only: false };
    let obstacle = |answers: &[Answer]| {
        goal.rollout_obstacle(&answers.iter().filter_map(Answer::status).collect::<Vec<_>>())
    };
    let stop_server = |status: &mut NodeStatus| status.mysql.alive = false;
    assert_eq!(obstacle(&cluster(0, |_| ())), None);
    assert_eq!(obstacle(&cluster(2, stop_server)), None, "the rollout may repair the last node");
    assert_eq!(
        obstacle(&cluster(0, stop_server)),
        None,
        "the rollout may repair a cluster without a primary"
    );
    assert!(obstacle(&cluster(1, stop_server)).is_some_and(|text| text.contains(SECOND)));
    assert!(obstacle(&[there(leader()), there(replica(THIRD))]).is_some());
    assert!(obstacle(&cluster(1, stop_server)[1..]).is_some(), "the others know the silent primary");
}
