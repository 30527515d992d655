//! Tests the keywords, capabilities and support status of each server version.

use super::*;

#[test]
fn keywords_by_version() {
    #[rustfmt::skip]
    let table = [
        // version        REPLICA    option     semi-sync  log_…_updates          status                    start
        ("5.7.20",        "SLAVE",   "MASTER_", "master",  "log_slave_updates",   "SHOW MASTER STATUS",     "--skip-slave-start"),
        ("8.0.20",        "SLAVE",   "MASTER_", "master",  "log_slave_updates",   "SHOW MASTER STATUS",     "--skip-slave-start"),
        ("8.0.22",        "REPLICA", "MASTER_", "master",  "log_slave_updates",   "SHOW MASTER STATUS",     "--skip-slave-start"),
        ("8.0.25-15",     "REPLICA", "SOURCE_", "master",  "log_slave_updates",   "SHOW MASTER STATUS",     "--skip-slave-start"),
        ("8.0.26",        "REPLICA", "SOURCE_", "source",  "log_replica_updates", "SHOW MASTER STATUS",     "--skip-replica-start"),
        ("8.0.36-28.1",   "REPLICA", "SOURCE_", "source",  "log_replica_updates", "SHOW MASTER STATUS",     "--skip-replica-start"),
        ("8.4.0",         "REPLICA", "SOURCE_", "source",  "log_replica_updates", "SHOW BINARY LOG STATUS", "--skip-replica-start"),
        ("9.7.4-1+b1",    "REPLICA", "SOURCE_", "source",  "log_replica_updates", "SHOW BINARY LOG STATUS", "--skip-replica-start"),
    ];
    for (version, replica, option, semi_sync, updates, status, start) in table {
        let d = Dialect::of(version).expect(version);
        let w = d.keywords();
        assert_eq!(
            (
                w.replica,
                w.source_option,
                w.semi_sync_source,
                w.log_replica_updates,
                w.binlog_status,
                w.skip_start_option,
            ),
            (replica, option, semi_sync, updates, status, start),
            "{version}"
        );
    }
}

#[test]
fn rejects_unsupported_servers() {
    for (version, says) in [
        ("5.7.19-log", "MySQL 5.7.19 is too old: Xenon runs 8.0.19 and later, and 5.7 from 5.7.20 on"),
        ("5.6.51", "too old"),
        ("8.0.18", "8.0.18 is too old: Xenon runs 8.0.19 and later"),
        ("10.11.6-MariaDB-1", "MariaDB 10.11.6 is too old: Xenon runs 10.6.19, 10.11.9, 11.4.3 and later"),
        ("5.5.5-10.6.1-MariaDB", "MariaDB 10.6.1 is too old"),
        ("11.3.2-MariaDB", "MariaDB 11.3.2 is too old"),
        ("abc", "does not look"),
    ] {
        let error = Dialect::of(version).expect_err(version).to_string();
        assert!(error.contains(says), "{version}: {error}");
    }
}

#[test]
fn accepts_supported_mariadb_releases() {
    for version in ["10.6.19-MariaDB", "10.11.14-MariaDB-0+deb12u2-log", "11.4.3-MariaDB", "11.8.2-MariaDB"] {
        let dialect = Dialect::of(version).expect(version);
        assert!(dialect.is_mariadb(), "{version}");
        assert_eq!(dialect.variable("rpl_semi_sync_source_enabled"), "rpl_semi_sync_master_enabled");
    }
}

#[test]
fn translates_variable_names() {
    let (old, new) = (Dialect::of("8.0.25").expect("old"), Dialect::of("9.7.4").expect("new"));
    for (given, in_old, in_new) in [
        (
            "rpl_semi_sync_master_wait_no_slave",
            "rpl_semi_sync_master_wait_no_slave",
            "rpl_semi_sync_source_wait_no_replica",
        ),
        ("rpl_semi_sync_source_timeout", "rpl_semi_sync_master_timeout", "rpl_semi_sync_source_timeout"),
        ("Slave_Parallel_Workers", "slave_parallel_workers", "replica_parallel_workers"),
        ("replica_net_timeout", "slave_net_timeout", "replica_net_timeout"),
        ("sync_binlog", "sync_binlog", "sync_binlog"),
    ] {
        assert_eq!(
            (old.variable(given), new.variable(given)),
            (in_old.to_owned(), in_new.to_owned()),
            "{given}"
        );
    }
}

#[test]
fn capabilities_depend_on_flavor_and_version() {
    for (version, clone, tracking, broad_super) in [
        ("5.7.21", false, false, true),
        ("5.7.22-log", false, true, true),
        ("8.3.0", true, true, true),
        ("8.4.0", true, false, true),
        ("5.5.5-10.11.9-MariaDB", false, false, true),
        ("11.4.3-MariaDB", false, false, false),
    ] {
        let dialect = Dialect::of(version).expect(version);
        let found =
            (dialect.has_clone(), dialect.has_dependency_tracking_option(), dialect.has_broad_super());
        assert_eq!(found, (clone, tracking, broad_super), "{version}");
    }
}

#[test]
fn serialized_forms_match_the_releases() {
    let values = (Flavor::MySql, Flavor::MariaDb, Series::of("8.4.1"), Series::of("11.8.2-MariaDB"));
    let expected = r#"["mysql","mariadb",{"major":8,"minor":4},{"mariadb":true,"major":11,"minor":8}]"#;
    assert_eq!(serde_json::to_string(&values).unwrap(), expected);
}
