//! `rolling restart` and `rolling set`: the order of requests, aborts and their messages.

use crate::fixture::{Stage, join, lead, refused};
use crate::top::Terminal;
use serde_json::json;
use std::sync::{Arc, Mutex};
use xenon_api::{
    CheckedGlobal, Claim, Maintenance, NodeState, NodeStatus, Operation, ReplicationStatus, Reply, Request,
    Response, SwitchoverPlan,
};
use xenon_election::NodeId;

/// The requests to all agents in order, each as the agent's index and the request's name.
type Told = Arc<Mutex<Vec<String>>>;

/// Three nodes whose servers restart, and whose leader hands over, when they are told.
fn cluster() -> (Stage, Told) {
    let stage = Stage::cluster(3);
    let told = Told::default();
    for place in 0..3 {
        let all = stage.agents.iter().zip(0..);
        let others: Vec<_> =
            all.filter(|(_, at)| *at != place).map(|(agent, _)| (agent.id.clone(), agent.setter())).collect();
        let (ids, told) = (stage.ids(), told.clone());
        stage.agents[place].script(move |request, status| {
            if !request.is_read_only() {
                told.lock().unwrap().push(format!("{place} {}", request.name()));
            }
            match request {
                Request::Switchover { dry_run: true, .. } => {
                    return Some(Reply::Ok(Response::Switchover(plan(&others[0].0))));
                }
                Request::Switchover { .. } => {
                    let target = &others[0].0;
                    follow(status, &ids, target);
                    for (id, set) in &others {
                        set(&|status| if id == target { lead(status) } else { join(status, &ids, target) });
                    }
                    return Some(crate::fixture::handing_over(target));
                }
                Request::CheckGlobals { assignments } => {
                    let variables = assignments.iter().map(|one| checked(&one.name)).collect();
                    return Some(Reply::Ok(Response::Globals { variables }));
                }
                Request::Maintenance { until_unix_ms } => {
                    let maintenance = until_unix_ms.map(|until_unix_ms| Maintenance {
                        node: status.id.clone(),
                        until_unix_ms,
                        until: "2026-11-29 15:00:00 +01:00".to_owned(),
                        by: "root@db1".to_owned(),
                    });
                    status.maintenance = maintenance.into_iter().collect();
                }
                Request::MysqlRestart => status.mysqld.pid = status.mysqld.pid.map(|pid| pid + 1),
                _ => {}
            }
            None
        });
    }
    (stage, told)
}

fn plan(target: &NodeId) -> SwitchoverPlan {
    let (steps, blockers, notes) = (Vec::new(), Vec::new(), Vec::new());
    SwitchoverPlan { target: target.clone(), steps, blockers, notes }
}

fn follow(status: &mut NodeStatus, members: &[NodeId], leader: &NodeId) {
    status.state = NodeState::Follower;
    status.mysql.writable = false;
    join(status, members, leader);
}

fn checked(name: &str) -> CheckedGlobal {
    let at_start = name == "innodb_read_io_threads";
    CheckedGlobal { name: name.to_owned(), value: "151".to_owned(), at_start }
}

const RESTARTS: [&str; 11] = [
    "1 maintenance",
    "1 mysql restart",
    "1 maintenance --end",
    "2 maintenance",
    "2 mysql restart",
    "2 maintenance --end",
    "0 switchover",
    "0 maintenance",
    "0 maintenance",
    "0 mysql restart",
    "0 maintenance --end",
];

#[test]
fn all_servers_restart_the_primarys_last() {
    let (stage, told) = cluster();
    let [first, second, third] = &stage.ids()[..] else { panic!("three nodes") };
    let outcome = stage.run(1, "rolling restart");
    assert_eq!((outcome.code, outcome.out), (0, format!("restarted: {second}, {third}, {first}\n")));
    assert_eq!(*told.lock().unwrap(), RESTARTS);
    assert!(
        outcome.err.contains(&format!("{second}: the primary in place of {first}, after ")),
        "{}",
        outcome.err
    );

    let outcome = stage.run(0, &format!("rolling restart {third} -o json"));
    let message = format!("restarted: {third}");
    assert_eq!(outcome.json(), json!({"ok": true, "message": message, "done": [third], "left": []}));
    assert_eq!(told.lock().unwrap()[RESTARTS.len()..], RESTARTS[3..6]);
}

#[test]
fn dry_run_changes_nothing() {
    let (stage, told) = cluster();
    let [first, second, third] = &stage.ids()[..] else { panic!("three nodes") };
    let outcome = stage.run(0, "rolling restart --dry-run");
    let waits = "restarts as a replica; the next step waits until it has caught up";
    let expected = format!(
        "1. {second} {waits}\n2. {third} {waits}\n3. a replica becomes the primary in place of {first}, whose clients \
         have to connect again\n4. {first} {waits}\nNo blockers. Nothing was changed.\n"
    );
    assert_eq!((outcome.code, outcome.out), (0, expected));

    stage.agents[2].set(|status| status.state = NodeState::Invalid);
    let json =
        stage.run(0, "rolling set max_connections=100 innodb_read_io_threads=8 --dry-run -o json").json();
    assert_eq!((&json["ok"], json["steps"].as_array().unwrap().len()), (&json!(false), 6), "{json}");
    let begin = "max_connections is persisted on every node, the primary first, ";
    assert!(json["steps"][0].as_str().unwrap().starts_with(begin), "{json}");
    let why = format!("{third} is INVALID: it has transactions that the primary lacks");
    assert_eq!(json["hindrances"], json!([why]));
    let outcome = stage.run(0, "rolling restart");
    assert!(
        outcome.code == 1 && outcome.err.starts_with(&format!("xenoncli: not begun: {why}\n")),
        "{outcome:?}"
    );
    assert!(told.lock().unwrap().is_empty());
}

/// The error lists the completed and remaining steps, and how to resume. The node's maintenance ends.
#[test]
fn a_server_that_does_not_come_up_ends_the_work() {
    let (stage, told) = cluster();
    let [first, second, third] = &stage.ids()[..] else { panic!("three nodes") };
    let log = told.clone();
    stage.agents[2].script(move |request, status| {
        if !request.is_read_only() {
            log.lock().unwrap().push(format!("2 {}", request.name()));
        }
        if matches!(request, Request::MysqlRestart) {
            status.mysqld.starts += 3;
            status.mysqld.last_error = "unknown variable 'x=1'".to_owned();
            status.mysql.alive = false;
        }
        None
    });
    let outcome = stage.run(0, "rolling restart --output json");
    let json = outcome.json();
    assert_eq!((outcome.code, &json["ok"]), (1, &json!(false)), "{json}");
    assert_eq!((&json["done"], &json["left"]), (&json!([second]), &json!([third, first])));
    let what = format!(
        "mysqld of {third} does not come up: unknown variable 'x=1'. Done: {second}. Not done: {third}, {first}"
    );
    assert_eq!(json["message"], what);
    assert_eq!(*told.lock().unwrap(), RESTARTS[..6]);

    stage.agents[2].set(|status| status.mysql.alive = true);
    let outcome = stage.run(0, &format!("rolling restart {third}"));
    let hint =
        format!("  try: resolve this fault (xenoncli status), then xenoncli rolling restart {third}\n");
    assert!(outcome.code == 1 && outcome.err.ends_with(&hint), "{outcome:?}");
}

#[test]
fn variables_are_set_node_by_node_and_servers_restart_where_they_must() {
    let (stage, told) = cluster();
    let outcome = stage.run(0, "rolling set max_connections=500");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    let replicas_first = ["1 mysql sysvar", "2 mysql sysvar", "0 mysql sysvar"];
    assert_eq!(*told.lock().unwrap(), replicas_first);
    let Some(Request::SetGlobals { assignments }) = stage.agents[0].told().pop() else {
        panic!("it was set")
    };
    assert!(assignments.len() == 1 && assignments[0].persist && !assignments[0].at_start, "{assignments:?}");

    told.lock().unwrap().clear();
    let outcome = stage.run(0, "rolling set max-connections=100 innodb_read_io_threads=8");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    let expected = ["0 mysql sysvar", "1 mysql sysvar", "2 mysql sysvar"];
    let expected = [&expected[..], &replicas_first, &RESTARTS].concat();
    assert_eq!(*told.lock().unwrap(), expected);
}

#[test]
fn a_value_that_one_server_refuses_is_set_nowhere() {
    let (stage, told) = cluster();
    stage.agents[2].script(|request, _| {
        let check = matches!(request, Request::CheckGlobals { .. });
        check.then(|| refused("MySQL refuses: Unknown system variable 'x'", "see the manual", None))
    });
    for line in ["rolling set x=1", "rolling set x=1 --dry-run"] {
        let outcome = stage.run(0, line);
        assert!(outcome.code == 1 && outcome.err.contains("Unknown system variable 'x'"), "{outcome:?}");
    }
    assert!(told.lock().unwrap().is_empty() && stage.agents[2].told().is_empty());
    assert_eq!(stage.run(0, "rolling set x").code, 2, "no value");
}

#[test]
fn asks_for_confirmation_and_can_be_interrupted() {
    let (stage, told) = cluster();
    let [first, second, third] = &stage.ids()[..] else { panic!("three nodes") };
    let config = stage.a_config(0);
    let arguments =
        ["rolling".as_ref(), "restart".as_ref(), "-c".as_ref(), config.as_os_str(), second.as_str().as_ref()];
    let mut terminal = Terminal::run(&arguments, 200, 24);
    terminal.says(&format!("mysqld restarts on {second}. Clients there have to connect again. Go on"));
    terminal.press(b"no\n");
    assert_eq!(terminal.code(), Some(1));
    assert!(told.lock().unwrap().is_empty());

    // This node's server is slow to restart.
    stage.agents[1].script(|_, _| None);
    let arguments = [&arguments[..4], &["--yes".as_ref()]].concat();
    let mut terminal = Terminal::run(&arguments, 200, 24);
    terminal.says(&format!("{second}: mysqld restarts"));
    while stage.agents[1].told().len() < 2 {
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
    terminal.press(b"\x03");
    assert_eq!(terminal.code(), Some(1));
    terminal.says(&format!("Done: none. Not done: {second}, {third}, {first}"));
    assert_eq!(stage.agents[1].told().last(), Some(&Request::Maintenance { until_unix_ms: None }));
}

/// An election between two steps changes the replication topology.
#[test]
fn unexpected_primary_aborts_rolling_operation() {
    let (stage, _) = cluster();
    let [first, second, third] = &stage.ids()[..] else { panic!("three nodes") };
    let (ids, leader, new) = (stage.ids(), stage.agents[0].setter(), third.clone());
    let last = stage.agents[2].setter();
    stage.agents[1].script(move |request, status| {
        if matches!(request, Request::MysqlRestart) {
            status.mysqld.pid = Some(1);
            status.mysql.replication = Some(ReplicationStatus::default());
            leader(&|status| follow(status, &ids, &new));
            last(&lead);
        }
        None
    });
    let outcome = stage.run(0, "rolling restart");
    let why = format!(
        "{third} leads now, and not {first}: there was an election. Done: none. Not done: {second}, "
    );
    assert!(outcome.code == 1 && outcome.err.contains(&why), "{outcome:?}");
}

#[test]
fn only_a_claim_that_is_renewed_refuses_another_rolling_operation() {
    for is_renewed in [true, false] {
        let (stage, told) = cluster();
        let claim = Claim::new(7, Operation::Upgrade, "root@db3");
        stage.agents[0].set(|status| status.claim = Some(Box::new(claim)));
        let mut looks = 0;
        stage.agents[0].script(move |_, status| {
            looks += 1;
            match &mut status.claim {
                Some(claim) if is_renewed => claim.renewals += 1,
                _ if looks > 4 => status.claim = None,
                _ => {}
            }
            None
        });
        let outcome = stage.run(0, &format!("rolling restart {}", stage.ids()[1]));
        let is_refused = outcome.err.contains("not begun: the rolling upgrade of root@db3 is in progress");
        assert_eq!((outcome.code, is_refused), (i32::from(is_renewed), is_renewed), "{outcome:?}");
        assert_eq!(told.lock().unwrap().is_empty(), is_renewed);
    }
}

#[test]
fn the_stop_of_the_last_acknowledging_replica_asks_a_terminal_and_warns_a_script() {
    let stage = Stage::cluster(3);
    stage.agents[0].set(|status| status.mysql.semi_sync_source = Some((true, 1, 1)));
    assert!(!stage.run(2, "mysql restart").out.contains("Warning"));
    stage.agents[1].set(|status| status.mysql.alive = false);
    let warning = format!("Warning: all commits wait while {} is down", stage.ids()[2]);

    let config = stage.a_config(2);
    let mut terminal =
        Terminal::run(&["mysql".as_ref(), "shutdown".as_ref(), "-c".as_ref(), config.as_os_str()], 200, 24);
    terminal.says(&warning);
    terminal.press(b"no\n");
    assert_eq!(terminal.code(), Some(1));
    assert_eq!(stage.agents[2].told(), [Request::MysqlRestart]);

    let outcome = stage.run(2, "mysql shutdown");
    assert!(outcome.code == 0 && outcome.out.contains(&warning) && outcome.err.is_empty(), "{outcome:?}");
    assert_eq!(stage.agents[2].told(), [Request::MysqlRestart, Request::MysqlShutdown]);
}
