use super::*;

fn server(version: &str, server_id: &str) -> ImportFacts {
    let variables = [
        ("log_bin", "ON"),
        ("gtid_mode", "ON"),
        ("binlog_format", "ROW"),
        ("lower_case_table_names", "0"),
        ("partial_revokes", "OFF"),
        ("time_zone", "SYSTEM"),
        ("server_id", server_id),
        ("server_uuid", server_id),
    ];
    ImportFacts {
        dialect: Dialect::parse(version).expect("a version"),
        variables: variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        chosen: Some(BTreeSet::new()),
        zone_offsets: vec![0, 0],
        has_zone_tables: false,
        rds_retention_hours: None,
        executed: GtidSet::new(),
        purged: GtidSet::new(),
        privileges: ["ALL PRIVILEGES".to_owned()].into(),
        filters: String::new(),
        replicates_from: None,
        galera_nodes: 0,
        accounts: Vec::new(),
        plugins: [("caching_sha2_password".to_owned(), None)].into(),
        missing_definers: Vec::new(),
        databases: Vec::new(),
        row_bytes: 0,
        index_bytes: 0,
    }
}

fn set(numbers: &str) -> GtidSet {
    format!("3e11fa47-71ca-11e1-9e33-c80aa9429562:{numbers}").parse().expect("a set")
}

fn account(user: &str, plugin: &str) -> Vec<ImportAccount> {
    vec![ImportAccount { user: user.to_owned(), host: "%".to_owned(), plugin: plugin.to_owned() }]
}

fn assign(facts: &mut ImportFacts, name: &str, value: &str) {
    facts.variables.insert(name.to_owned(), value.to_owned());
}

#[test]
fn the_series_decide_on_the_import_and_on_the_way_back() {
    for (source, node, verdict) in [
        ("8.0.33", "8.0.20", Some(true)),
        ("8.0.33", "8.4.2", Some(true)),
        ("5.7.20", "8.0.33", Some(false)),
        ("10.11.9-MariaDB", "11.8.2-MariaDB", Some(true)),
        ("5.7.20", "8.4.2", None),
        ("8.4.2", "8.0.33", None),
        ("10.11.9-MariaDB", "8.4.2", None),
    ] {
        let found = assess(&server(source, "9"), &server(node, "1"), "xenon");
        assert_eq!(found.obstacles.is_empty().then_some(found.has_way_back), verdict, "{source} into {node}");
    }
}

#[test]
fn each_obstacle_is_named() {
    type Change = fn(&mut ImportFacts, &mut ImportFacts);
    let cases: [(Change, &str); 15] = [
        (|source, _| assign(source, "partial_revokes", "ON"), "partial_revokes"),
        (|source, _| source.rds_retention_hours = Some(0), "after 0 s"),
        (|source, _| assign(source, "log_bin", "OFF"), "no binary log"),
        (|source, _| assign(source, "gtid_mode", "OFF"), "gtid_mode is OFF"),
        (|source, _| assign(source, "binlog_format", "MIXED"), "binlog_format is MIXED"),
        (|source, _| assign(source, "binlog_expire_logs_seconds", "60"), "after 60 s"),
        (|source, _| assign(source, "server_id", "1"), "server_id, 1"),
        (|source, _| assign(source, "lower_case_table_names", "1"), "lower_case_table_names"),
        (|source, _| source.filters = "Binlog_Do_DB=a".to_owned(), "leaves out"),
        (|source, _| source.replicates_from = Some("a:1".to_owned()), "replicates from a:1"),
        (|source, _| source.privileges.clear(), "lacks SELECT"),
        (|source, _| source.accounts = account("old", "mysql_native_password"), "plugin of 'old'@'%'"),
        (|source, _| source.accounts = account("xenon", ""), "the agent's account"),
        (|_, node| node.executed = set("1"), "no databases, but GTIDs"),
        (|_, node| node.databases = vec!["shop".to_owned()], "has databases (shop)"),
    ];
    for (change, wanted) in cases {
        let mut source = server("8.0.33", "9");
        let mut node = server("8.4.2", "1");
        change(&mut source, &mut node);
        let found = assess(&source, &node, "xenon").obstacles;
        assert!(matches!(&found[..], [only] if only.what.contains(wanted)), "{wanted}: {found:?}");
    }
}

#[test]
fn a_missing_plugin_gives_a_line_if_the_node_can_load_it() {
    for (old, new, plugin, library, line) in [
        ("9.7.4", "9.7.4", "auth_socket", Some("auth_socket.so"), Some("plugin_load_add = auth_socket.so")),
        (
            "10.11.9-MariaDB",
            "11.8.2-MariaDB",
            "ed25519",
            Some("auth_ed25519.so"),
            Some("plugin_load_add = auth_ed25519.so"),
        ),
        ("8.0.33", "8.4.2", "mysql_native_password", None, Some("loose_mysql_native_password = ON")),
        ("8.4.2", "9.7.4", "mysql_native_password", None, None),
    ] {
        let mut source = ImportFacts { accounts: account("app", plugin), ..server(old, "9") };
        source.plugins.insert(plugin.to_owned(), library.map(str::to_owned));
        let node = server(new, "1");
        let wanted = Vec::from_iter(line);

        let found = assess(&source, &node, "xenon");
        assert_eq!(found.option_lines, wanted);
        let [obstacle] = &found.obstacles[..] else { panic!("{:?}", found.obstacles) };
        assert!(obstacle.remedy.contains(line.unwrap_or(plugin)), "{obstacle:?}");
        assert_eq!(plugins::lines_for_new_server(&source, node.dialect, |_| false), wanted);
    }
}

#[test]
fn a_new_server_loads_only_the_plugins_that_it_needs() {
    let mut source = server("8.0.33", "9");
    source.plugins.insert("auth_socket".to_owned(), Some("auth_socket.so".to_owned()));
    source.plugins.insert("mysql_native_password".to_owned(), None);
    for (user, plugin, is_loaded) in [
        ("app", "caching_sha2_password", false),
        ("app", "mysql_native_password", false),
        ("app", "auth_socket", true),
        ("app", "uninstalled", false),
        ("rdsadmin", "auth_socket", false),
    ] {
        source.accounts = account(user, plugin);
        let lines = plugins::lines_for_new_server(&source, source.dialect, |_| is_loaded);
        assert!(lines.is_empty(), "{user} with {plugin}: {lines:?}");
    }
}

#[test]
fn a_setting_gives_a_line_and_is_a_risk_if_the_application_sees_it() {
    for (name, old, new, line, is_risk) in [
        ("sql_mode", "", "STRICT_TRANS_TABLES", Some("\"\""), true),
        ("sql_mode", "ANSI_QUOTES,NO_AUTO_CREATE_USER", "ANSI_QUOTES", None, false),
        ("innodb_ft_min_token_size", "2", "3", Some("2"), true),
        ("character_set_server", "utf8", "utf8mb3", None, false),
        ("init_connect", "DO \"#\"\n", "", Some(r##""DO \"#\"\n""##), true),
        ("ft_stopword_file", "/etc/words", "(built-in)", None, true),
        ("max_connections", "1000", "151", Some("1000"), true),
        ("max_connections", "151", "1000", None, false),
        ("require_secure_transport", "OFF", "ON", Some("OFF"), true),
        ("require_secure_transport", "ON", "OFF", Some("ON"), false),
        ("optimizer_switch", "a=on,b=off,gone=on", "a=on,b=on,new=on", Some("\"b=off\""), false),
        ("a_setting_of_a_later_server", "1", "2", Some("1"), false),
        ("max_error_count", "64", "1024", None, false),
        ("innodb_buffer_pool_size", "2", "1", None, false),
        ("report_password", "secret", "", None, false),
    ] {
        let mut source = ImportFacts { chosen: None, ..server("5.7.20", "9") };
        let mut node = server("8.0.33", "1");
        assign(&mut source, name, old);
        assign(&mut node, name, new);
        let found = assess(&source, &node, "xenon");
        assert_eq!(found.option_lines, Vec::from_iter(line.map(|value| format!("{name} = {value}"))));
        assert_eq!(found.risks.len(), usize::from(is_risk), "{name} = {old}");
    }
}

#[test]
fn the_effective_time_zone_is_compared() {
    for (zone, offsets, remedy) in [
        ("+00:00", [0, 0], None),
        ("SYSTEM", [28_800, 28_800], Some("default_time_zone = +08:00")),
        ("SYSTEM", [-12_600, -12_600], Some("default_time_zone = -03:30")),
        ("SYSTEM", [3_600, 0], Some("timedatectl")),
        ("Europe/London", [3_600, 0], Some("default_time_zone = Europe/London")),
    ] {
        let mut source = ImportFacts { zone_offsets: offsets.to_vec(), ..server("8.4.2", "9") };
        assign(&mut source, "time_zone", zone);
        let risks = assess(&source, &server("8.4.2", "1"), "xenon").risks;
        assert_eq!(risks.len(), remedy.iter().count(), "{zone}");
        assert!(risks.iter().zip(remedy).all(|(risk, wanted)| risk.remedy.contains(wanted)), "{risks:?}");
    }
}

#[test]
fn a_managed_source_gets_remedies_without_set_global() {
    let mut source = ImportFacts { rds_retention_hours: Some(0), ..server("8.0.33", "9") };
    assign(&mut source, "gtid_mode", "OFF_PERMISSIVE");
    assign(&mut source, "binlog_format", "MIXED");
    let found = assess(&source, &server("8.0.33", "1"), "xenon").obstacles;
    assert!(found.len() == 3 && found.iter().all(|it| !it.remedy.contains("SET GLOBAL")), "{found:?}");
}

#[test]
fn a_password_must_fit_a_replica() {
    for (bytes, obstacles) in [(32, 0), (33, 1)] {
        let mut found = Assessment::default();
        found.check_password(&server("8.4.2", "1"), bytes);
        assert_eq!(found.obstacles.len(), obstacles);
    }
}

#[test]
fn restored_data_must_be_continued_by_the_binary_logs() {
    let source = ImportFacts { executed: set("1-9"), purged: set("1-4"), ..server("8.4.2", "9") };
    for (restored, is_accepted) in [("1-5", true), ("1-3", false), ("1-10", false)] {
        let databases = vec!["shop".to_owned()];
        let node = ImportFacts { executed: set(restored), databases, ..server("8.4.2", "1") };
        assert_eq!(assess(&source, &node, "xenon").obstacles.is_empty(), is_accepted, "{restored}");
    }
}

#[test]
fn clone_is_used_only_where_it_spares_the_source() {
    use crate::import::{clone_obstacle, favours_physical_copy};
    let node = server("8.4.2", "1");
    let mut suitable = ImportFacts { row_bytes: 1 << 30, ..server("8.4.0", "9") };
    for (name, value) in [("clone_max_concurrency", "16"), ("clone_block_ddl", "OFF")] {
        suitable.variables.insert(name.to_owned(), value.to_owned());
    }
    assert_eq!(clone_obstacle(&suitable, &node), None);
    let mut blocking = suitable.clone();
    blocking.variables.remove("clone_block_ddl");
    for (source, cause) in [
        (server("5.7.20", "9"), "no CLONE"),
        (server("8.0.33", "9"), "cannot clone"),
        (server("8.4.2", "9"), "not loaded"),
        (blocking, "blocks schema changes"),
        (ImportFacts { privileges: BTreeSet::new(), ..suitable.clone() }, "BACKUP_ADMIN"),
        (ImportFacts { accounts: account("rdsadmin", ""), ..suitable.clone() }, "managed"),
    ] {
        assert!(clone_obstacle(&source, &node).is_some_and(|why| why.contains(cause)), "{cause}");
    }
    assert_eq!([0, 1, 8].map(|throttle| favours_physical_copy(&suitable, throttle)), [true, false, true]);
    assert!(!favours_physical_copy(&node, 0));
}
