//! `xenoncli context`, and commands on a host without a node's configuration.

use crate::fixture::{Outcome, SECRET, Stage, program, run};
use crate::names::shop;
use serde_json::json;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use tempfile::TempDir;
use xenon_api::Request;

/// A host with only a home directory.
struct Laptop(TempDir);

impl Laptop {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn with(&self, variables: &[(&str, &str)], line: &str, stdin: &str) -> Outcome {
        let mut command = program();
        command.env("HOME", self.0.path()).current_dir(self.0.path()).args(line.split_whitespace());
        run(command.envs(variables.iter().copied()).write_stdin(stdin))
    }

    fn run(&self, line: &str) -> Outcome {
        self.with(&[], line, "")
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(".config/xenon/contexts").join(format!("{name}.json"))
    }
}

#[test]
fn a_laptop_commands_a_cluster() {
    let mut stage = shop(3);
    let (ids, laptop) = (stage.ids(), Laptop::new());
    assert!(laptop.run("status").err.contains("xenoncli context add"), "{:?}", laptop.run("status"));

    // One node is enough: it names the others.
    let added =
        laptop.with(&[], &format!("context add eu {} --secret-stdin", ids[1]), &format!("{SECRET}\n"));
    let all = format!("context eu leads to {}, {}, {}\n", ids[0], ids[1], ids[2]);
    assert_eq!((added.code, added.out.as_str(), added.err.as_str()), (0, all.as_str(), ""), "{added:?}");
    let file = laptop.file("eu");
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(laptop.run("context current").out, "eu\n");

    let status = laptop.run("status");
    assert!(status.out.starts_with("cluster shop, context eu\nHEALTHY: db1 has"), "{status:?}");
    assert_eq!(laptop.run("cluster set db3 --priority 0").code, 0);
    // Any of them may be the one that is asked.
    let told: Vec<Request> = stage.agents.iter().flat_map(|agent| agent.told()).collect();
    assert_eq!(told, [Request::SetPriority { node: ids[2].clone(), priority: Some(0) }]);

    // Some nodes are down.
    stage.stop(0);
    stage.stop(1);
    let status = laptop.run("status");
    assert!(status.code == 0 && status.out.contains("\ndb1, db2: no answer"), "{status:?}");
    stage.stop(2);
    let status = laptop.run("status --check");
    assert_eq!(status.code, 1, "{status:?}");
    assert!(status.err.contains("no agent of context eu answers: "), "{}", status.err);

    assert_eq!(laptop.run("context remove eu").code, 0);
    assert!(!file.exists());
    assert_eq!(laptop.run("context current").out, "");
    assert_eq!(laptop.run("context remove eu").code, 1);
}

#[test]
fn a_command_about_one_node_needs_its_name() {
    let (stage, laptop) = (shop(2), Laptop::new());
    let ids = stage.ids();
    laptop.with(&[], &format!("context add eu {} --secret-stdin", ids[0]), SECRET);
    for line in
        ["mysql shutdown", "rebuild", "raft disable", "backup --to=/b", "perf quickstack", "xenon ping"]
    {
        let outcome = laptop.run(line);
        assert_eq!(outcome.code, 2, "{line}: {outcome:?}");
        let hint = format!("--on NODE: db1 ({}), db2 ({})", ids[0], ids[1]);
        assert!(
            outcome.err.contains("about one node") && outcome.err.contains(&hint),
            "{line}: {}",
            outcome.err
        );
    }
    assert!(stage.agents.iter().all(|agent| agent.told().is_empty()));
    assert_eq!(laptop.run("mysql shutdown --on db2").code, 0);
    assert_eq!(stage.agents[1].told(), [Request::MysqlShutdown]);
    // Without a leader, the node that is asked resumes alone.
    stage.agents.iter().for_each(|agent| agent.set(|status| status.leader = None));
    assert_eq!(laptop.run("cluster resume").code, 2);
    assert_eq!(laptop.run("--on db1 cluster resume").code, 0);
    assert_eq!(stage.agents[0].told(), [Request::Resume]);
}

#[test]
fn cluster_selection_follows_precedence() {
    let (here, shop, stock, laptop) =
        (Stage::cluster(1), Stage::cluster(1), Stage::cluster(1), Laptop::new());
    for (name, stage) in [("shop", &shop), ("stock", &stock)] {
        let added =
            laptop.with(&[], &format!("context add {name} {} --secret-stdin", stage.ids()[0]), SECRET);
        assert_eq!(added.code, 0, "{added:?}");
    }
    let config = here.a_config(0);
    let config = config.to_str().unwrap();
    let leader = |variables: &[(&str, &str)], line: &str| {
        let outcome = laptop.with(variables, &format!("{line} status -o json"), "");
        outcome.json()["primary"]["node"].as_str().map(str::to_owned).ok_or(outcome.code)
    };
    let of = |stage: &Stage| Ok(stage.ids()[0].to_string());
    let (by_config, by_context) = (("XENON_CONFIG", config), ("XENON_CONTEXT", "stock"));
    assert_eq!(leader(&[], ""), of(&shop), "the first one is in use");
    assert_eq!(leader(&[by_context], ""), of(&stock));
    assert_eq!(leader(&[by_config], ""), of(&here), "a configuration comes before the context in use");
    assert_eq!(leader(&[by_config], "--context stock"), of(&stock));
    assert_eq!(leader(&[by_context], &format!("-c {config}")), of(&here));
    assert_eq!(leader(&[by_config, by_context], "--context shop"), of(&shop));
    // Either could be the wrong one.
    assert_eq!(leader(&[by_config, by_context], ""), Err(2));
    assert_eq!(leader(&[], &format!("-c {config} --context shop")), Err(2));

    let used = laptop.with(&[by_config], "context use stock", "");
    assert!(used.code == 0 && used.err.contains("which comes first"), "{used:?}");
    assert_eq!(leader(&[], ""), of(&stock));
    let list = laptop.run("context list -o json").json();
    let shown = |name: &str, is: bool, stage: &Stage| json!({"name": name, "in_use": is, "nodes": [stage.ids()[0]], "error": null});
    assert_eq!(list["contexts"], json!([shown("shop", false, &shop), shown("stock", true, &stock)]));
    assert_eq!(laptop.run("context use nowhere").code, 1);
    assert!(laptop.run("--context nowhere status").err.contains("there are shop, stock"));
    assert_eq!(
        run(program().env("HOME", laptop.0.path()).args(["__complete", "context", "use", "st"])).out,
        "stock\n"
    );
}

#[test]
fn a_node_writes_a_file_that_makes_its_cluster_a_context() {
    let (stage, laptop) = (shop(2), Laptop::new());
    let file = stage.dir.path().join("shop.context");
    let export = format!("context export {}", file.display());
    let written = stage.run(0, &export);
    assert_eq!(written.code, 0, "{written:?}");
    assert!(!format!("{written:?}").contains(SECRET));
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(stage.run(0, &export).code, 1, "it is there already");

    let add = format!("context add shop --from {}", file.display());
    std::fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    let refused = laptop.run(&add);
    assert!(refused.code == 1 && refused.err.contains("chmod 600"), "{refused:?}");
    std::fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();
    assert_eq!(laptop.run(&add).code, 0);
    assert!(laptop.run("status").out.starts_with("cluster shop\nHEALTHY: db1"), "{:?}", laptop.run("status"));

    // A cluster without server.secret: its secret comes from the replication account, and is saved in the context.
    let derived = stage.dir.path().join("derived.json");
    let text =
        json!({"server": {"endpoint": stage.ids()[0]}, "replication": {"user": "r", "passwd": "a password"}});
    std::fs::write(&derived, text.to_string()).unwrap();
    let file = stage.dir.path().join("derived.context");
    let written = run(program().arg("-c").arg(&derived).args(["context", "export"]).arg(&file));
    assert_eq!(written.code, 0, "{written:?}");
    let text: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(&file).unwrap()).unwrap();
    assert_eq!(text["secret"], "xenon replication account\0r\0a password");
}

#[test]
fn rejects_invalid_contexts() {
    let (mut stage, laptop) = (shop(1), Laptop::new());
    let add = format!("context add eu {} --secret-stdin", stage.ids()[0]);
    let wrong = laptop.with(&[], &add, "another secret of thirty-two letters");
    assert!(wrong.code == 1 && wrong.err.contains("does not share this cluster's secret"), "{wrong:?}");
    assert!(!laptop.file("eu").exists(), "nothing is kept of it");
    for (line, stdin, words) in [
        (add.as_str(), "\n", "is empty"),
        ("context add eu 10.0.0.1:8801", "", "secret is not given"),
        ("context add eu 10.0.0.1 --secret-stdin", SECRET, "has no port"),
        ("context add a/b 10.0.0.1:8801 --secret-stdin", SECRET, "contains invalid characters"),
        ("context add eu", "", "required"),
    ] {
        let outcome = laptop.with(&[], line, stdin);
        assert!(outcome.code == 2 && outcome.err.contains(words), "{line}: {outcome:?}");
    }

    // A context can be saved while its cluster is down.
    stage.stop(0);
    let added = laptop.with(&[], &add, SECRET);
    assert!(added.code == 0 && added.err.contains("no agent answers here yet"), "{added:?}");

    // A damaged file is reported, and does not affect other contexts.
    std::fs::write(laptop.file("eu"), "{").unwrap();
    let outcome = laptop.run("status");
    assert!(outcome.code == 1 && outcome.err.contains("eu.json is not a valid context"), "{outcome:?}");
    let list = laptop.run("context list");
    assert!(
        list.code == 0 && list.out.contains("eu") && list.err.contains("is not a valid context"),
        "{list:?}"
    );
}
