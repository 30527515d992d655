//! Tests each doctor check of server settings and host facts in isolation.

use super::*;
use std::path::PathBuf;
use xenon_config::Config;

fn check_context(leads: bool) -> CheckContext {
    CheckContext { leads, agent_purges: true, agent_starts: true, has_applier_memory: true, now_s: 1_000_000 }
}

fn good() -> ServerSettings {
    let variables = [
        ("gtid_mode", "ON"),
        ("enforce_gtid_consistency", "ON"),
        ("server_id", "7"),
        ("log_bin", "ON"),
        ("binlog_format", "ROW"),
        ("binlog_checksum", "CRC32"),
        ("log_replica_updates", "ON"),
        ("sync_binlog", "1"),
        ("innodb_flush_log_at_trx_commit", "1"),
        ("innodb_doublewrite", "ON"),
        ("relay_log_recovery", "OFF"),
        ("relay_log_purge", "ON"),
        ("sync_relay_log", "10000"),
        ("replica_preserve_commit_order", "ON"),
        ("replica_parallel_workers", "32"),
        ("performance_schema", "ON"),
        ("max_allowed_packet", "67108864"),
        ("version", "8.4.3"),
        ("binlog_expire_logs_seconds", "2592000"),
    ];
    ServerSettings {
        variables: variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
        plugins: [
            ("rpl_semi_sync_source", "ACTIVE"),
            ("rpl_semi_sync_replica", "ACTIVE"),
            ("clone", "ACTIVE"),
        ]
        .iter()
        .map(|(a, b)| ((*a).to_owned(), (*b).to_owned()))
        .collect(),
        grants: vec!["GRANT ALL PRIVILEGES ON *.* TO `root`@`localhost` WITH GRANT OPTION".to_owned()],
        utc_offset_s: Some(0),
        ..ServerSettings::default()
    }
}

fn failed_checks(settings: &ServerSettings, leads: bool) -> Vec<(String, Level)> {
    let mut found = Findings::default();
    server(settings, Some(&Host::default()), &check_context(leads), &mut found);
    assert!(
        found
            .0
            .iter()
            .all(|(_, level, text, hint)| !text.is_empty() && (*level == Level::Ok) == hint.is_empty())
    );
    found
        .0
        .into_iter()
        .filter(|(_, level, ..)| *level != Level::Ok)
        .map(|(check, level, ..)| (check, level))
        .collect()
}

#[test]
fn playground_may_share_a_disk() {
    let mut found = Findings::default();
    for (check, level) in
        [("own-disk", Level::Warn), ("own-disk", Level::Error), ("sync-binlog", Level::Warn)]
    {
        found.add(check, level, "so it is", "change it");
    }
    found.allow_shared_disk();
    let levels: Vec<Level> = found.0.iter().map(|(_, level, ..)| *level).collect();
    assert_eq!(levels, [Level::Ok, Level::Error, Level::Warn]);
}

#[test]
fn checks_every_setting() {
    assert!(failed_checks(&good(), true).is_empty());
    for (name, value, check, leads, level) in [
        ("gtid_mode", "ON_PERMISSIVE", "gtid-mode", false, Level::Error),
        ("enforce_gtid_consistency", "WARN", "gtid-consistency", false, Level::Error),
        ("server_id", "0", "server-id", false, Level::Error),
        ("log_bin", "OFF", "binlog", false, Level::Error),
        ("binlog_format", "MIXED", "binlog-format", false, Level::Error),
        ("binlog_checksum", "NONE", "binlog-checksum", false, Level::Warn),
        ("log_replica_updates", "OFF", "replica-updates", false, Level::Error),
        ("sync_binlog", "1000", "sync-binlog", false, Level::Warn),
        ("sync_binlog", "0", "sync-binlog", true, Level::Error),
        ("innodb_flush_log_at_trx_commit", "2", "flush-at-commit", true, Level::Error),
        ("innodb_doublewrite", "OFF", "doublewrite", true, Level::Warn),
        ("relay_log_recovery", "ON", "relay-log-recovery", true, Level::Warn),
        ("relay_log_purge", "OFF", "relay-log-purge", false, Level::Warn),
        ("replica_preserve_commit_order", "OFF", "commit-order", true, Level::Warn),
        ("replica_parallel_workers", "4", "applier-threads", false, Level::Warn),
        ("binlog_transaction_dependency_tracking", "COMMIT_ORDER", "dependency-tracking", false, Level::Warn),
        ("performance_schema", "OFF", "performance-schema", false, Level::Error),
        ("max_allowed_packet", "1048576", "packet-size", false, Level::Warn),
        ("binlog_error_action", "IGNORE_ERROR", "binlog-errors", false, Level::Error),
        ("binlog_space_limit", "1073741824", "binlog-space", false, Level::Warn),
    ] {
        let mut settings = good();
        settings.variables.insert(name.to_owned(), value.to_owned());
        assert_eq!(failed_checks(&settings, leads), [(check.to_owned(), level)], "{name}={value}");
    }
    let mut settings = good();
    let changed =
        [("version", "8.0.20"), ("replica_parallel_workers", "0"), ("replica_preserve_commit_order", "OFF")];
    for (name, value) in changed {
        settings.variables.insert(name.to_owned(), value.to_owned());
    }
    assert_eq!(failed_checks(&settings, false), [], "an old server is left with one thread");
    let mut settings = good();
    settings.plugins.clear();
    settings.variables.remove("gtid_mode");
    settings.grants = vec![
        "GRANT SELECT, PROCESS ON *.* TO `x`@`%`".to_owned(),
        "GRANT SUPER ON `db`.* TO `x`@`%`".to_owned(),
    ];
    assert_eq!(
        failed_checks(&settings, true),
        [
            ("gtid-mode".to_owned(), Level::Unknown),
            ("semi-sync".to_owned(), Level::Error),
            ("clone".to_owned(), Level::Warn),
            ("admin-rights".to_owned(), Level::Error),
        ]
    );
    settings.grants = vec!["GRANT ALL PRIVILEGES ON *.* TO `x`@`%`".to_owned()];
    assert!(
        failed_checks(&settings, true).contains(&("admin-rights".to_owned(), Level::Warn)),
        "it may not grant"
    );
    settings.grants.push("GRANT `dba`@`%` TO `x`@`%`".to_owned());
    assert!(failed_checks(&settings, true).contains(&("admin-rights".to_owned(), Level::Unknown)));
}

#[test]
fn checks_host_facts() {
    let place = |what, free| DiskUsage {
        what,
        path: PathBuf::from("/data"),
        space: Ok((free, 100 << 20)),
        on_root: false,
    };
    let seen = Host {
        places: vec![
            place(Content::Data, 4 << 20),
            place(Content::BinaryLogs, 10 << 20),
            place(Content::AgentState, 50 << 20),
        ],
        open_files: Some(1024),
        config_exposure: Some(xenon_config::Exposure::Readable(0o644)),
        ignored_wrapper_options: vec!["log-error".to_owned()],
        lost_socket: Some(PathBuf::from("/tmp/mysql.sock")),
        services: vec!["mysql.service".to_owned()],
        unresolved: vec![("db9".to_owned(), "unknown".to_owned())],
        certificates: vec![
            ("server.tls-cert", Ok(1_000_000 + 10 * 86_400)),
            ("server.api-tls-cert", Ok(1_000_000 - 86_400)),
        ],
        semi_sync_files: true,
        clone_file: true,
        denied: vec![PathBuf::from("/backup"), PathBuf::from("/srv/xenon")],
        writable_start: None,
    };
    let mut found = Findings::default();
    host(&seen, &check_context(true), &mut found);
    let hint = found.0.iter().find(|(check, ..)| check == "apparmor").map(|(.., hint)| hint.as_str());
    assert!(hint.is_some_and(|hint| hint.contains("/backup/** rwk, /srv/xenon/** rwk,")), "{hint:?}");
    let levels: Vec<(&str, Level)> =
        found.0.iter().map(|(check, level, ..)| (check.as_str(), *level)).collect();
    assert_eq!(
        levels,
        [
            ("config-file", Level::Error),
            ("disk-room", Level::Error),
            ("own-disk", Level::Ok),
            ("disk-room", Level::Warn),
            ("disk-room", Level::Ok),
            ("open-files", Level::Warn),
            ("socket", Level::Warn),
            ("mysqld-safe", Level::Warn),
            ("apparmor", Level::Warn),
            ("autostart", Level::Warn),
            ("names", Level::Error),
            ("certificate", Level::Warn),
            ("certificate", Level::Error),
        ]
    );
}

#[test]
fn warns_about_unencrypted_traffic() {
    let bad = |config: &Config| -> Vec<String> {
        let mut found = Findings::default();
        network_security(config, &mut found);
        found.0.into_iter().filter(|(_, level, ..)| *level != Level::Ok).map(|(check, ..)| check).collect()
    };
    let mut config = Config::default();
    assert_eq!(bad(&config), ["cluster-secret"], "the API is off");
    let level = |config: &Config| {
        let mut found = Findings::default();
        network_security(config, &mut found);
        found.0.into_iter().find(|(check, ..)| check == "cluster-secret").map(|(_, level, ..)| level)
    };
    assert_eq!(level(&config), Some(Level::Error), "repl, repl");
    config.replication.passwd = "another".into();
    assert_eq!(level(&config), Some(Level::Warn));
    config.server.secret = Some("0123456789abcdef0123456789abcdef".into());
    config.server.enable_apis = true;
    assert_eq!(bad(&config), ["api-tls"]);
    config.server.peer_address = "127.0.0.1:6060".parse().expect("an address");
    assert_eq!(bad(&config), [""; 0]);
    config.server.peer_address = "10.0.0.1:6060".parse().expect("an address");
    config.server.api_tls_cert = Some("cert.pem".into());
    assert_eq!(bad(&config), [""; 0]);
}

/// Without a leader, every server rejects clients, so a failed login does not indicate a broken account.
#[test]
fn offline_mode_is_not_an_account_error() {
    let found_of = |code| {
        let error = xenon_plan::SqlError::AccessDenied { what: String::new(), code, message: String::new() };
        let mut found = Findings::default();
        rights::replication_account(&Err(error), "repl", &good(), true, &mut found);
        found.0[0].1
    };
    assert_eq!(found_of(3032), Level::Unknown);
    assert_eq!(found_of(1045), Level::Warn);
}

/// An account created by an earlier tool has fewer privileges.
#[test]
fn an_account_gets_its_rights_from_the_agent() {
    let few = Ok(vec!["GRANT REPLICATION SLAVE ON *.* TO `repl`@`%`".to_owned()]);
    for (is_member, level) in [(false, Level::Warn), (true, Level::Error)] {
        let mut found = Findings::default();
        rights::replication_account(&few, "repl", &good(), is_member, &mut found);
        assert_eq!(found.0[0].1, level, "{found:?}");
    }
}

/// A manual repair would interfere with the agent's.
#[test]
fn suggests_no_action_during_a_repair() {
    let mut status: xenon_api::NodeStatus = serde_json::from_value(serde_json::json!({
        "id": "n1:1", "state": "INVALID", "view_id": 1, "epoch_id": 1, "members": [],
        "mysqld": xenon_api::MysqldStatus::default(), "mysql": xenon_api::MysqlStatus::default(),
        "backup": xenon_api::BackupStatus::default(), "counters": xenon_api::Counters::default(),
        "errant": "3e11fa47-71ca-11e1-9e33-c80aa9429562:5", "doing": [], "troubles": [], "config_path": "",
        "version": "", "pid": 1, "uptime_s": 1, "state_uptime_s": 1,
    }))
    .expect("a status");
    let told = |status: &xenon_api::NodeStatus| {
        let mut found = Findings::default();
        node_status::check(status, &mut found);
        let (_, level, text, hint) = found.0.pop().expect("a finding");
        (level, format!("{text} | {hint}"))
    };
    let (level, text) = told(&status);
    assert!(level == Level::Error && text.contains("xenoncli rebuild"), "{text}");
    status.repair = Some("rebuilding itself: copy, 1 of 9 MiB, about 8 s left".to_owned());
    let (level, text) = told(&status);
    assert!(level == Level::Warn && text.contains("about 8 s left | nothing: "), "{text}");
    assert!(node_status::server_down_hint(&status).starts_with("nothing: "));
}

#[test]
fn hint_names_the_role_variable_that_sets_an_unsafe_value() {
    let text = r#"{"mysql": {"master-sysvars": "sync_binlog=default", "slave-sysvars": "sync_binlog=1000"}}"#;
    let loaded = xenon_config::parse(text, std::path::Path::new("xenon.json")).expect("it loads");
    let mut found = Findings::default();
    found.add("sync-binlog", Level::Warn, "sync_binlog is 1000", "set it to 1");
    variables::blame_role_variables(&loaded.config, &mut found);
    assert!(found.0[0].3.starts_with("remove sync_binlog=1000 from mysql.slave-sysvars in"), "{found:?}");
}
