//! One file serves all nodes: environment overrides, the member list and the bootstrap settings.

#![allow(clippy::unwrap_used, reason = "a failed unwrap in a helper is a failed test")]

use std::os::unix::fs::PermissionsExt;
use xenon_config::{Environment, Loaded, LocalMemberError, Origin, explain, load_in, variable_name};

const FILE: &str = "{raft: {members: ['db1:8801', 'db2:8801', 'db3:8801']},
    mysql: {passwd: 'inline'}, replication: {'passwd-file': 'password'}}";

/// Loads [`FILE`] on the host db2. The variables are given as `NAME=value`, without the prefix `XENON_`.
fn load_with(variables: &[&str]) -> Result<Loaded, String> {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in [("xenon.json", FILE), ("password", "from file\n")] {
        std::fs::write(dir.path().join(name), text).unwrap();
        std::fs::set_permissions(dir.path().join(name), PermissionsExt::from_mode(0o600)).unwrap();
    }
    let pairs = variables.iter().map(|variable| variable.split_once('=').unwrap());
    let environment = Environment {
        overrides: pairs.map(|(name, value)| (format!("XENON_{name}").into(), value.into())).collect(),
        local_hosts: |hosts| (0..hosts.len()).filter(|index| hosts[*index] == "db2").collect(),
    };
    load_in(&dir.path().join("xenon.json"), &environment).map_err(|findings| findings.to_string())
}

#[test]
fn every_key_can_be_overridden() {
    for setting in explain(&load_with(&[]).unwrap()) {
        let value = if setting.key == "server.secret" { "***" } else { &setting.value };
        let variable = format!("{}={value}", variable_name(&setting.key).trim_start_matches("XENON_"));
        // The path of the first load no longer exists.
        let is_path = setting.key == "replication.passwd-file";
        let loaded = load_with(&[if is_path { "REPLICATION__PASSWD_FILE=password" } else { &variable }]);
        let after = explain(&loaded.unwrap()).into_iter().find(|after| after.key == setting.key).unwrap();
        assert_eq!(after.origin, Origin::Environment, "{variable}");
        assert!(is_path || after.value == value, "{variable}: {after:?}");
    }
}

#[test]
fn converts_values_to_the_type_of_the_key() {
    let variables = [
        "MYSQL__PASSWD=007\n",
        "FLOW_CONTROL__ENABLED=False",
        "RAFT__HEARTBEAT_TIMEOUT=500",
        "RAFT__MEMBERS=[fd00::1]:8801, db2:8801",
        r#"MYSQL__MYSQLD_ARGS=["--sql-mode=A,B"]"#,
        r#"WEBHOOK__BODY={"text": "{text}"}"#,
    ];
    let config = load_with(&variables).unwrap().config;
    assert_eq!(config.mysql.passwd.expose(), "007");
    assert!(!config.flow_control.enabled && config.webhook.body.is_some());
    assert_eq!(config.raft.election_timeout_ms, 1500);
    assert_eq!(config.raft.members[0].host(), "fd00::1");
    assert_eq!(config.mysql.mysqld_args, ["--sql-mode=A,B"]);
}

#[test]
fn override_replaces_the_other_form_of_a_secret() {
    let config = load_with(&["MYSQL__PASSWD_FILE=password", "REPLICATION__PASSWD=variable"]).unwrap().config;
    assert_eq!([config.mysql.passwd.expose(), config.replication.passwd.expose()], ["from file", "variable"]);
    assert_eq!(load_with(&["MYSQL__PASSWD_FILE="]).unwrap().config.mysql.passwd.expose(), "inline");
}

#[test]
fn errors_name_the_variable_and_show_no_secret() {
    for (variables, wanted) in [
        ("MYSQL__PORT=hunter2", "XENON_MYSQL__PORT: mysql.port: must be a whole number"),
        ("MYSQL__PORT=70000", "XENON_MYSQL__PORT: mysql.port: 70000 is not a valid port"),
        ("RAFT__WITNESS=yes", "XENON_RAFT__WITNESS: raft.witness: must be true or false"),
        ("MYSQL__MYSQLD_ARGS=['hunter2", "is not valid JSON"),
        ("MYSQL__PASSWORD=hunter2", "unknown environment variable; did you mean XENON_MYSQL__PASSWD?"),
        ("MYSQL__PASSWD=hunter2 MYSQL__PASSWD_FILE=password", "keep one of them"),
        ("WEBHOOK__URL=ftp://chat/hunter2", "XENON_WEBHOOK__URL: "),
        ("RAFT__MEMBERS=db1:8801,DB1.:8801", "XENON_RAFT__MEMBERS: raft.members: DB1.:8801 is listed twice"),
        ("RAFT__MEMBERS=db1,db2", "has no port"),
        ("RAFT__MEMBERS=localhost:1,10.0.0.2:1", "cannot reach the loopback address"),
        ("RAFT__MEMBERS=db2:8801 RAFT__WITNESS=true", "can never be the primary"),
        ("RAFT__MEMBERS= BOOTSTRAP__RESTORE_FROM=/store", "set raft.members"),
        ("BOOTSTRAP__RESTORE_FROM=/store", "set bootstrap.initialize"),
        ("BOOTSTRAP__RESTORE_FROM=s3://me:hunter2@bucket", "is not a store"),
        ("BOOTSTRAP__RESTORE_UNTIL=12:00", "needs a store"),
        ("BOOTSTRAP__INITIALIZE=true MYSQL__PASSWD=", "without a password"),
        ("BOOTSTRAP__INITIALIZE=true MYSQL__MONITOR_DISABLED=true", "the agent starts mysqld"),
        ("BOOTSTRAP__INITIALIZE=true BOOTSTRAP__ADMIN_PASSWD=hunter2 MYSQL__ADMIN=admin", "the same as"),
        ("CLIENT__STOP_DELAY=60001", "more than a minute"),
    ] {
        let error = load_with(&variables.split(' ').collect::<Vec<_>>()).unwrap_err();
        assert!(error.contains(wanted) && !error.contains("hunter2"), "{variables}: {error}");
    }
    let warnings = load_with(&["CLUSTER__MEMBERS=x"]).unwrap().warnings.to_string();
    assert!(warnings.ends_with("ignored; did you mean XENON_RAFT__MEMBERS?"), "{warnings}");
}

#[test]
fn selects_the_local_member() {
    let loaded = load_with(&[]).unwrap();
    assert_eq!(loaded.config.server.endpoint.to_string(), "db2:8801");
    assert_eq!(loaded.warnings.to_string(), "");
    let error = |members| load_with(&[members]).unwrap().config.endpoint_error;
    assert_eq!(error("RAFT__MEMBERS=db1:1"), Some(LocalMemberError::None));
    assert!(matches!(error("RAFT__MEMBERS=db2:1,db2:2"), Some(LocalMemberError::Several(..))));
}

#[test]
fn unlisted_node_and_witness_can_use_the_shared_file() {
    let loaded = load_with(&["SERVER__ENDPOINT=db4:8801"]).unwrap();
    assert!(loaded.warnings.to_string().contains("db4:8801 is not in raft.members"));
    let witness = load_with(&["RAFT__WITNESS=true", "BOOTSTRAP__INITIALIZE=true"]).unwrap();
    assert!(!witness.config.bootstrap.initialize);
}
