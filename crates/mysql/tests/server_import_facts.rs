//! Reads the settings of an import's source that its variables do not show.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::support::*;
use xenon_plan::import::settings::{NodeSettings, compare, zone_samples};

#[tokio::test(flavor = "multi_thread")]
async fn a_source_is_compared_with_the_defaults_of_its_program() {
    let options = "sql-mode =\nwait-timeout = 999\nlc-time-names = de_DE\n[mysqld_safe]\ntimezone = CST-8";
    let server = Server::start_mariadb(238, options).await;
    assert_eq!(server.mysql_client.import_facts(LONG).await.unwrap().rds_retention_hours, None);
    server.sql(
        "SET sql_log_bin = 0; CREATE USER web@localhost; CREATE TABLE mysql.rds_configuration (name TEXT, value TEXT); \
         INSERT INTO mysql.rds_configuration VALUES ('binlog retention hours', NULL)",
    ).await;
    let mut source = server.mysql_client.import_facts(LONG).await.unwrap();
    assert_eq!(source.rds_retention_hours, Some(0));
    assert_eq!(source.variable("time_zone"), "SYSTEM");

    let mut variables = xenon_mysqld::built_in_options(&server.options.mysqld).await.unwrap();
    variables.insert("skip_name_resolve".to_owned(), "ON".to_owned());
    source.variables.insert("skip_name_resolve".to_owned(), "OFF".to_owned());
    let utc: Vec<i32> = zone_samples().map(|_| 0).collect();
    let node = NodeSettings { dialect: source.dialect, variables: &variables, zone_offsets: &utc };
    let lines: Vec<_> = compare(&source, node).into_iter().filter_map(|it| it.line).collect();
    assert_eq!(
        lines,
        [
            "lc_time_names = de_DE",
            "sql_mode = \"\"",
            "wait_timeout = 999",
            "default_time_zone = +08:00",
            "skip_name_resolve = OFF"
        ]
    );
}
