//! Nodes and clusters with names: typed, shown, and completed.

use crate::fixture::{Stage, program, run};
use crate::top::Terminal;
use serde_json::json;
use xenon_api::{EventKind, Request};

/// A cluster called shop, of db1, db2 and so on; the first leads.
pub(crate) fn shop(count: usize) -> Stage {
    let stage = Stage::cluster(count);
    for (place, agent) in stage.agents.iter().enumerate() {
        agent.set(|status| {
            status.name = Some(format!("db{}", place + 1));
            status.cluster_name = Some("shop".to_owned());
            for (number, member) in (1..).zip(&mut status.members) {
                member.name = Some(format!("db{number}"));
            }
        });
    }
    stage
}

#[test]
fn a_node_may_be_typed_by_its_name_while_it_is_down() {
    let mut stage = shop(3);
    let ids = stage.ids();
    stage.stop(1);
    let nodes = vec![ids[1].clone()];
    for (line, request) in [
        ("cluster remove db2 --no-wait", Request::ClusterRemove { nodes: nodes.clone() }),
        ("cluster remove DB2 --no-wait", Request::ClusterRemove { nodes }),
        ("cluster set db2 --priority 5", Request::SetPriority { node: ids[1].clone(), priority: Some(5) }),
    ] {
        let outcome = stage.run(0, line);
        assert_eq!(outcome.code, 0, "{line}: {outcome:?}");
        assert_eq!(stage.agents[0].told().last(), Some(&request), "{line}");
    }
    assert_eq!(stage.run(2, "explain db2").code, 1, "these agents explain nothing");

    // The list of members has the names even where the own agent is down.
    stage.note_members(1);
    let outcome = stage.run(1, "cluster set db3 --priority 0");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    let request = Request::SetPriority { node: ids[2].clone(), priority: Some(0) };
    assert_eq!(stage.agents[0].told().last(), Some(&request));
}

#[test]
fn unknown_name_lists_the_members() {
    let stage = shop(2);
    let ids = stage.ids();
    let members = format!("db1 ({}), db2 ({})", ids[0], ids[1]);
    for line in [
        "switchover db7",
        "rebuild db7",
        "rebuild --from db7",
        "events --node db7",
        "cluster remove db7",
        "--on db7 mysql kill",
    ] {
        let outcome = stage.run(0, line);
        assert_eq!(outcome.code, 2, "{line}: {outcome:?}");
        let what = format!("xenoncli: db7 is not a member of this cluster; the members are {members}\n");
        assert!(outcome.err.starts_with(&what), "{line}: {}", outcome.err);
    }
    let outcome = stage.run(0, "switchover 127.0.0.1");
    assert_eq!(outcome.code, 2, "{outcome:?}");
    assert!(outcome.err.contains(&format!("127.0.0.1 may mean {members}")), "{}", outcome.err);
    assert!(stage.agents.iter().all(|agent| agent.told().is_empty()));
}

#[test]
fn a_command_can_be_for_another_node() {
    let stage = shop(2);
    let outcome = stage.run(0, "mysql start --on db2");
    assert_eq!((outcome.code, stage.agents[1].told()), (0, vec![Request::MysqlStart]), "{outcome:?}");
    let outcome = stage.run(0, "rebuild db2 --detach");
    let told = stage.agents[1].told();
    assert!(matches!(told.last(), Some(Request::Rebuild(_))), "{outcome:?} {told:?}");
    assert!(stage.agents[0].told().is_empty());
    assert_eq!(stage.run(0, "rebuild db2 --on db1").code, 2, "two nodes are named");
}

#[test]
fn text_uses_names_and_json_uses_endpoints() {
    let stage = shop(2);
    let ids = stage.ids();
    stage.agents[1].set(|status| {
        crate::fixture::warn(status, xenon_api::Code::Other, &format!("it cannot reach {}", ids[0]))
    });
    stage.agents[0].event(EventKind::Election, &format!("{} votes for {}", ids[1], ids[0]));

    let status = stage.run(0, "status").out;
    let lines: Vec<&str> = status.lines().collect();
    assert_eq!(lines[0], "cluster shop");
    assert!(lines[1].starts_with("ATTENTION: db1 has been the primary for "), "{status}");
    assert!(lines[3].starts_with("NODE  ENDPOINT "), "{status}");
    assert!(lines[4].starts_with(&format!("db1   {}  primary ", ids[0])), "{status}");
    assert!(lines.contains(&"db2: it cannot reach db1"), "{status}");
    let check = stage.run(0, "status --check").out;
    assert!(
        check.starts_with("ATTENTION: db1 has") && check.ends_with("; db2: it cannot reach db1\n"),
        "{check}"
    );
    let json = stage.run(0, "status -o json").json();
    assert_eq!((&json["cluster"], &json["primary"]["node"]), (&json!("shop"), &json!(ids[0])));
    assert_eq!((&json["nodes"][1]["node"], &json["nodes"][1]["name"]), (&json!(ids[1]), &json!("db2")));
    assert_eq!(json["findings"][0]["nodes"], json!([ids[1]]));

    let top = stage.run(0, "top --once").out;
    assert!(top.contains("cluster shop: db1 leads in term 5"), "{top}");
    assert!(top.contains("\ndb2 ") && top.contains("\ndb2: it cannot reach db1\n"), "{top}");
    assert!(top.contains(" db1 election: db2 votes for db1\n"), "{top}");

    let events = stage.run(0, "events");
    assert!(events.out.contains("  db1  election  db2 votes for db1\n"), "{events:?}");
    assert_eq!(stage.run(0, "events -o json").json()["node"], json!(ids[0]));

    let naming = format!("{} is named db2", ids[1]);
    stage.agents[0].event(EventKind::Config, &naming);
    let events = stage.run(0, "events --kind config");
    assert!(events.out.contains("  db1  config ") && events.out.contains(&naming), "{events:?}");
}

#[test]
fn go_tool_tables_ignore_node_names() {
    let stage = shop(2);
    let all = || {
        ["status", "gtid", "mysql", "raft", "xenon"]
            .map(|table| stage.run(0, &format!("cluster {table}")).out)
    };
    let named = all();
    for agent in &stage.agents {
        agent.set(|status| {
            (status.name, status.cluster_name) = (None, None);
            status.members.iter_mut().for_each(|member| member.name = None);
        });
    }
    assert_eq!(named, all());
}

#[test]
fn a_question_says_which_cluster_and_which_node() {
    let stage = shop(2);
    let (ids, config) = (stage.ids(), stage.a_config(0));
    let arguments = ["switchover".as_ref(), "db2".as_ref(), "-c".as_ref(), config.as_os_str()];
    let mut terminal = Terminal::run(&arguments, 250, 24);
    terminal.says(&format!(
        "cluster shop: db2 ({}) becomes the primary in place of db1 ({}), whose clients",
        ids[1], ids[0]
    ));
    terminal.press(b"no\n");
    assert_eq!(terminal.code(), Some(1));
}

#[test]
fn completes_node_names() {
    let mut stage = shop(3);
    let config = stage.a_config(0);
    let complete = |words: &[&str]| run(program().args(["__complete", "--", "-c"]).arg(&config).args(words));
    let offered = |words: &[&str]| complete(words).out.lines().map(str::to_owned).collect::<Vec<_>>();
    assert_eq!(offered(&["switchover", ""]), ["db1", "db2", "db3"]);
    assert_eq!(offered(&["cluster", "remove", "db1,db"]), ["db1,db2", "db1,db3"]);
    assert_eq!(offered(&["events", "--node=db2"]), ["--node=db2"]);
    assert!(offered(&["events", "--kind", ""]).is_empty());

    // Completion ends without an error when no host answers.
    let _hung = [stage.hang(0), stage.hang(1), stage.hang(2)];
    stage.note_members(0);
    let outcome = complete(&["switchover", ""]);
    assert_eq!((outcome.code, outcome.out.as_str(), outcome.err.as_str()), (0, "", ""));
}

/// As bash does it: the line up to the cursor in, the words for it out.
#[test]
fn the_script_for_bash_asks_for_names() {
    let stage = shop(2);
    let (ids, config) = (stage.ids(), stage.a_config(0));
    let script = stage.dir.path().join("completions");
    std::fs::write(&script, run(program().args(["completions", "bash"])).out).unwrap();
    let program = env!("CARGO_BIN_EXE_xenoncli");
    let complete = |line: &str| {
        let line = format!("{program} -c {} {line}", config.display());
        let words = "source \"$1\"; COMP_LINE=$2 COMP_POINT=${#2}; read -ra COMP_WORDS <<<\"$2\"; \
                     [[ $2 != *' ' ]] || COMP_WORDS+=(''); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); \
                     _xenoncli \"${COMP_WORDS[0]}\" \"${COMP_WORDS[COMP_CWORD]}\" x; printf '%s\\n' \"${COMPREPLY[@]}\"";
        let mut bash = assert_cmd::Command::new("bash");
        let outcome = run(bash.args(["--norc", "-c", words, "bash"]).arg(&script).arg(line));
        assert_eq!(outcome.err, "", "{outcome:?}");
        outcome.out.lines().map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(complete("switchover "), ["db1", "db2"]);
    assert_eq!(complete("switchover --wait 5 db"), ["db1", "db2"]);
    // Bash treats the text before a colon as a separate word.
    let port = ids[1].as_str().rsplit(':').next().unwrap();
    assert_eq!(complete(&format!("switchover {}", ids[1])), [port]);
    assert_eq!(complete("events --node=db2"), ["db2"]);
    assert!(complete("switchover --dr").contains(&"--dry-run".to_owned()));
    assert!(complete("cluster rem").contains(&"remove".to_owned()));
    assert_eq!(complete("__").concat(), "", "nobody types it");
}
