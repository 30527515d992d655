//! Starts, finds and watches a real server process.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::support::*;
use mysql_async::prelude::Queryable;
use xenon_mysql::MysqlClient;
use xenon_mysqld::{Mysqld, StartError, program_dialect};

#[tokio::test(flavor = "multi_thread")]
async fn server_mariadb_starts_closed_whatever_its_option_file_says() {
    let settings = "read-only = OFF\nrelay-log-recovery = ON\ngtid-strict-mode = OFF\ninit-rpl-role = SLAVE\n\
                    rpl-semi-sync-slave-enabled = OFF\nbinlog-expire-logs-seconds = 60\nperformance-schema = ON";
    let mut server = Server::start_mariadb(51, settings).await;
    let version = program_dialect(&server.options.mysqld).await.expect("a version").version;
    assert!((version.major, version.minor) >= (10, 6), "{version}");
    let variables = "SELECT CONCAT_WS(' ', @@read_only, @@relay_log_recovery, @@gtid_strict_mode, \
                     @@rpl_semi_sync_slave_enabled, @@log_slave_updates, @@rpl_semi_sync_master_wait_point, \
                     @@binlog_expire_logs_seconds, @@performance_schema)";
    let said: Option<String> = server.client().await.query_first(variables).await.unwrap();
    assert_eq!(said.as_deref(), Some("ON OFF ON ON ON AFTER_SYNC 60 ON"));

    // An agent that purges keeps the server from doing so.
    server.mysqld.kill().unwrap();
    server.mysqld.gone(LONG).await.unwrap();
    server.options.extra_args.push("--loose-binlog-expire-logs-auto-purge=OFF".to_owned());
    server.mysqld = Mysqld::start(&server.options).await.expect("start");
    server.wait_connecting().await;
    let age: Option<u64> =
        server.client().await.query_first("SELECT @@binlog_expire_logs_seconds").await.unwrap();
    assert_eq!(age, Some(0));
    let log = std::fs::read_to_string(server.options.meta_dir.join("mysqld.out")).unwrap();
    assert!(!log.contains("unknown"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn server_mariadb_is_found_again_and_seen_dying() {
    let server = Server::start_mariadb(52, "").await;
    let error = Mysqld::start(&server.options).await.unwrap_err();
    assert!(matches!(error, StartError::Running { pid } if pid == server.mysqld.pid()), "{error}");
    let nowhere = MysqlClient::new(mysql_client_options(&server.host, free_port(&server.host)));
    let by_record = Mysqld::find(&server.options, nowhere.observe(SECOND)).await.expect("by record");
    assert_eq!(by_record.pid(), server.mysqld.pid());
    std::fs::remove_file(server.options.meta_dir.join("mysqld.pid")).unwrap();
    let by_dir = Mysqld::find(&server.options, nowhere.observe(SECOND)).await.expect("by its data directory");
    assert_eq!(by_dir.pid(), server.mysqld.pid());

    let (exit, killed) = tokio::join!(server.mysqld.wait_exit(), async { by_dir.kill() });
    killed.unwrap();
    exit.unwrap();
    server.mysqld.gone(LONG).await.unwrap();
    let record = server.mysqld.exit_record().await;
    assert_eq!((record.code, record.signal), (None, Some(9)), "{record}");
    assert!(!record.last_lines.is_empty());
    assert!(
        Mysqld::find(&server.options, nowhere.observe(SECOND)).await.is_none(),
        "a dead one is not found"
    );
}
