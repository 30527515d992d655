//! Read-only commands and their table and JSON formats.

use crate::fixture::{Stage, set_unfit, warn};
use serde_json::json;
use xenon_api::{Code, NodeState};

#[test]
fn cluster_status_from_a_replica() {
    let stage = Stage::cluster(3);
    let outcome = stage.run(1, "cluster status");
    assert_eq!((outcome.code, outcome.err.as_str()), (0, ""));
    let ids = stage.ids();
    let rows: Vec<String> =
        outcome.out.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    for (id, rest) in [
        (
            &ids[0],
            "[ViewID:5 EpochID:2]@LEADER | RUNNING | ON | state:[NONE] | [ALIVE] [READWRITE] | [true/true]",
        ),
        (
            &ids[1],
            "[ViewID:5 EpochID:2]@FOLLOWER | RUNNING | ON | state:[NONE] | [ALIVE] [READONLY] | [true/true]",
        ),
        (
            &ids[2],
            "[ViewID:5 EpochID:2]@FOLLOWER | RUNNING | ON | state:[NONE] | [ALIVE] [READONLY] | [true/true]",
        ),
    ] {
        assert!(rows.contains(&format!("| {id} | {rest} | {} |", ids[0])), "{}", outcome.out);
    }
    assert_eq!(rows.last().unwrap(), "(3 rows)");
}

#[test]
fn nodes_that_are_down_or_hang_are_unknown() {
    let mut stage = Stage::cluster(3);
    stage.stop(1);
    let _hung = stage.hang(2);
    let outcome = stage.run(0, "cluster status --output json");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    let json = outcome.json();
    assert_eq!(json["status"][0]["mysql-info"], "[ALIVE] [READWRITE]");
    for place in [1, 2] {
        let row = &json["status"][place];
        assert_eq!(row["id"], json!(stage.ids()[place]));
        for key in
            ["raft", "mysqld-info", "monitor-info", "backup-info", "mysql-info", "slave-info", "myleader"]
        {
            assert_eq!(row[key], "UNKNOW", "{key}");
        }
        assert!(outcome.err.contains(&format!("{}: ", stage.ids()[place])), "{}", outcome.err);
    }
    assert!(outcome.err.contains("connection refused"), "{}", outcome.err);
}

#[test]
fn unreachable_local_agent_prints_row_and_fails() {
    let mut stage = Stage::cluster(2);
    stage.stop(0);
    let outcome = stage.run(0, "cluster status");
    assert_eq!(outcome.code, 1);
    assert!(outcome.out.contains("UNKNOW") && outcome.out.ends_with("(1 rows)\n"), "{}", outcome.out);
    let what =
        format!("xenoncli: the agent of this host does not answer at {}: connection refused", stage.ids()[0]);
    assert!(outcome.err.contains(&what) && outcome.err.contains("systemctl start xenon"), "{}", outcome.err);
}

/// The host whose agent has died is where a person looks first.
#[test]
fn unreachable_local_agent_falls_back_to_members_file() {
    let mut stage = Stage::cluster(3);
    stage.note_members(1);
    stage.stop(1);
    let ids = stage.ids();
    let outcome = stage.run(1, "cluster status");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert!(outcome.out.ends_with("(3 rows)\n") && outcome.out.contains("@LEADER"), "{}", outcome.out);
    let down = format!("the agent of this host does not answer at {}", ids[1]);
    assert!(outcome.err.contains(&down) && outcome.err.contains("systemctl start xenon"), "{}", outcome.err);

    // Cluster requests go through another agent, but requests for this node cannot.
    let outcome = stage.run(1, "cluster pause");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert!(outcome.err.contains(&down) && outcome.err.contains("; asking "), "{}", outcome.err);
    assert_eq!(stage.run(1, "raft disable").code, 1);

    stage.stop(0);
    stage.stop(2);
    let outcome = stage.run(1, "cluster status");
    assert_eq!(outcome.code, 1, "nobody answers: {outcome:?}");
    assert!(outcome.out.ends_with("(3 rows)\n"), "{}", outcome.out);
    assert_eq!(stage.run(1, "cluster pause").code, 1);
}

/// The missing primary is reported before the unreachable agents.
#[test]
fn without_a_primary_the_first_line_says_so_and_why() {
    let mut stage = Stage::cluster(3);
    let ids = stage.ids();
    let first = |stage: &Stage, line: &str| {
        let outcome = stage.run(0, line);
        assert_eq!(outcome.code, 0, "{outcome:?}");
        outcome.err.lines().next().unwrap_or_default().to_owned()
    };
    stage.agents[0].set(|status| status.mysql.writable = false);
    let closed = format!("no primary: {} leads, and its server does not take writes", ids[0]);
    assert_eq!(first(&stage, "cluster status"), closed);

    // The leader has stepped down, and the others have not heard of that yet.
    stage.agents[0].set(|status| status.state = NodeState::Follower);
    let none = "no primary: no leader is elected; if it stays so, xenoncli explain says why";
    assert_eq!(first(&stage, "cluster status"), none);

    // The followers hear a leader that does not answer here: whether its server takes writes is not known.
    stage.agents.iter().for_each(|agent| agent.set(|status| status.leader = Some("10.9.9.9:8801".into())));
    assert_eq!(first(&stage, "cluster status"), "");

    stage.agents.iter().for_each(|agent| agent.set(|status| status.leader = None));
    assert_eq!(first(&stage, "cluster status"), none);

    stage.stop(1);
    stage.stop(2);
    let few = "no primary is seen from here: 1 of 3 voters answer, 2 are needed; start the missing agents, or repair \
    the network";
    assert_eq!(first(&stage, "cluster status"), few);
    let top = stage.run(0, "top --once").out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(top.contains(few), "{top}");
}

/// A job's last error would make the table as wide as itself.
#[test]
fn long_errors_are_broken_between_words() {
    let stage = Stage::cluster(1);
    let error = "the directory cannot be used, ".repeat(20);
    stage.agents[0].set(|status| {
        status.backup.last_error.clone_from(&error);
        status.mysql.last_error.clone_from(&error);
    });
    for line in ["cluster status", "cluster mysql"] {
        let out = stage.run(0, line).out;
        assert!(out.lines().all(|line| line.chars().count() < 230), "{out}");
    }
    let json = stage.run(0, "cluster status json").json();
    assert!(json["status"][0]["backup-info"].as_str().unwrap().contains(error.trim()), "{json}");
}

#[test]
fn reports_replication_error_once() {
    let stage = Stage::cluster(2);
    stage.agents[1].set(|status| {
        warn(status, Code::SourceUnreachable, "the receiver cannot connect: access denied");
        status.mysql.replication.as_mut().unwrap().last_error = "access denied".to_owned();
    });
    let told = format!("{}: the receiver cannot connect: access denied\n", stage.ids()[1]);
    assert_eq!(stage.run(0, "cluster status").err, told);
}

#[test]
fn reports_pause_once_per_node() {
    let stage = Stage::cluster(1);
    stage.agents[0].set(|status| {
        set_unfit(status, Code::Paused, "the cluster is paused (end it: xenoncli cluster resume)");
        warn(status, Code::Paused, "the cluster is paused: nobody is elected");
    });
    let told = format!("{}: the cluster is paused: nobody is elected\n", stage.ids()[0]);
    assert_eq!(stage.run(0, "cluster status").err, told);
}

#[test]
fn a_fresh_node_is_told_what_it_lacks() {
    let stage = Stage::of(1);
    stage.agents[0].set(|status| set_unfit(status, Code::NeverLeads, "it belongs to no cluster"));
    let outcome = stage.run(0, "cluster status");
    assert_eq!(outcome.code, 0);
    assert!(outcome.out.contains("[ViewID:0 EpochID:0]@FOLLOWER"), "{}", outcome.out);
    assert_eq!(outcome.err, format!("{}: may not lead: it belongs to no cluster\n", stage.ids()[0]));
}

#[test]
fn the_old_json_forms() {
    let stage = Stage::cluster(2);
    let ids = stage.ids();
    assert_eq!(
        stage.run(1, "raft status").out,
        format!(
            "{{\"state\":\"FOLLOWER\",\"leader\":\"{0}\",\"nodes\":[\"{0}\",\"{1}\"]}}\n",
            ids[0], ids[1]
        )
    );
    assert_eq!(
        stage.run(0, "mysql status").out,
        "{\"slave_io_running\":true,\"slave_sql_running\":true,\"mysqld_running\":true,\"mysql_working\":true,\
         \"seconds_behind_master\":\"0\",\"last_error\":\"\",\"monitor\":\"ON\"}\n"
    );
    let row = &stage.run(0, "cluster status json").json()["status"][0];
    assert_eq!(row.as_object().unwrap().len(), 8, "{row}");
    let row = &stage.run(0, "cluster gtid json").json()["gtid"][0];
    assert_eq!(row.as_object().unwrap().len(), 5, "{row}");
}

#[test]
fn prints_single_node_commands() {
    let stage = Stage::cluster(2);
    let id = stage.ids()[0].clone();
    assert_eq!(stage.run(0, "xenon ping").out, format!("pong from {id}\n"));
    assert_eq!(
        stage.run(0, "xenon ping --output json").json(),
        json!({"ok": true, "message": format!("pong from {id}"), "node": id})
    );
    assert_eq!(stage.run(0, "raft nodes --output json").json(), json!({ "nodes": stage.ids() }));
    assert!(stage.run(0, "raft nodes").out.contains("|      Nodes      |"));
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(stage.run(0, "version --output json").json(), json!({"xenoncli": version, "xenon": version}));
    stage.agents[0].set(|status| status.version = "9.9.9".to_owned());
    let outcome = stage.run(0, "version");
    assert_eq!(outcome.out, format!("xenoncli {version}\nxenon    9.9.9\n"));
    assert!(outcome.err.contains("install the same for both"), "{}", outcome.err);
}

#[test]
fn every_command_has_a_json_form() {
    let stage = Stage::cluster(2);
    for line in [
        "cluster status",
        "cluster gtid",
        "cluster mysql",
        "cluster raft",
        "cluster xenon",
        "raft status",
        "raft nodes",
        "raft enable",
        "raft disable",
        "raft trytoleader",
        "mysql status",
        "mysql start",
        "mysql shutdown",
        "mysql kill",
        "mysql startmonitor",
        "mysql stopmonitor",
        "xenon ping",
        "version",
    ] {
        let outcome = stage.run(0, &format!("{line} --output json"));
        assert_eq!(outcome.code, 0, "{line}: {outcome:?}");
        assert!(outcome.json().is_object() && outcome.out.lines().count() == 1, "{line}: {}", outcome.out);
    }
}
