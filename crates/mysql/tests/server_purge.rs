//! Purging binary logs, against a real server.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::support::*;
use mysql_async::prelude::Queryable;
use xenon_dialect::ServerVersion;
use xenon_gtid::GtidSet;

/// The first version with `binlog_expire_logs_auto_purge`.
const HAS_SWITCH: ServerVersion = ServerVersion { major: 8, minor: 0, patch: 29 };

/// Six files, of which file n holds transaction n, and an empty seventh; as a replica, read-only.
async fn with_files(number: u8, settings: &str) -> Server {
    let server = Server::start_with(number, settings).await;
    server
        .sql("SET GLOBAL super_read_only = 0, GLOBAL read_only = 0; CREATE DATABASE d; FLUSH BINARY LOGS")
        .await;
    for table in 2..=6 {
        server.sql(&format!("CREATE TABLE d.t{table} (id INT); FLUSH BINARY LOGS")).await;
    }
    server.sql("SET GLOBAL super_read_only = 1").await;
    server
}

async fn files(server: &Server) -> Vec<String> {
    let rows: Vec<mysql_async::Row> = server.client().await.query("SHOW BINARY LOGS").await.unwrap();
    rows.into_iter().map(|row| row.get(0).unwrap()).collect()
}

async fn up_to(server: &Server, last: u64) -> GtidSet {
    let uuid = server.mysql_client.observe(LONG).await.unwrap().server_uuid;
    format!("{uuid}:1-{last}").parse().unwrap()
}

async fn purges_what_it_may(number: u8, settings: &str) {
    let server = with_files(number, settings).await;
    let all = files(&server).await;
    assert_eq!(all.len(), 7, "{all:?}");

    let none = server.mysql_client.purge_binlogs(None, 0, &false.into(), LONG).await.unwrap();
    assert!(none.stopped_expiry, "the server would purge by itself");
    assert_eq!((none.files, none.files_left, none.first_left), (0, 7, all[0].clone()));
    assert!(
        !server.mysql_client.purge_binlogs(None, 0, &false.into(), LONG).await.unwrap().stopped_expiry,
        "once"
    );

    let stopped = server
        .mysql_client
        .purge_binlogs(Some(&up_to(&server, 3).await), 0, &true.into(), LONG)
        .await
        .unwrap();
    assert_eq!((stopped.files, stopped.files_left), (0, 7));

    let three = server
        .mysql_client
        .purge_binlogs(Some(&up_to(&server, 3).await), 0, &false.into(), LONG)
        .await
        .unwrap();
    assert_eq!((three.files, three.files_left), (3, 4));
    assert_eq!(files(&server).await, all[3..]);
    assert_eq!(three.first_left, all[3]);
    assert!(three.bytes > 0 && three.bytes_left > 0);
    let state = server.mysql_client.observe(LONG).await.unwrap();
    assert_eq!(state.purged, up_to(&server, 3).await);
    // A member lacks transaction 4.
    let uuid = state.server_uuid;
    assert_eq!(three.blocked.unwrap().to_string(), format!("{uuid}:4"));

    let again = server
        .mysql_client
        .purge_binlogs(Some(&up_to(&server, 3).await), 0, &false.into(), LONG)
        .await
        .unwrap();
    assert_eq!(again.files, 0);
    // The set lacks transaction 4, so no later file is purged either.
    let hole: GtidSet = format!("{uuid}:1-3:5-6").parse().unwrap();
    assert_eq!(
        server.mysql_client.purge_binlogs(Some(&hole), 0, &false.into(), LONG).await.unwrap().files,
        0
    );
    // The newest two files are always kept.
    let rest = server
        .mysql_client
        .purge_binlogs(Some(&up_to(&server, 1000).await), 0, &false.into(), LONG)
        .await
        .unwrap();
    assert_eq!((rest.files, rest.files_left, rest.blocked), (2, 2, None));
    assert_eq!(files(&server).await, all[5..]);
}

#[tokio::test(flavor = "multi_thread")]
async fn purges_only_allowed_files() {
    purges_what_it_may(81, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn purged_gtids_do_not_block_purging() {
    let server = with_files(82, "").await;
    let uuid = server.mysql_client.observe(LONG).await.unwrap().server_uuid;
    server.mysql_client.purge_binlogs(Some(&up_to(&server, 2).await), 0, &false.into(), LONG).await.unwrap();
    // The set lacks 1 and 2, but they are no longer in any file.
    let without: GtidSet = format!("{uuid}:3-4").parse().unwrap();
    assert_eq!(
        server.mysql_client.purge_binlogs(Some(&without), 0, &false.into(), LONG).await.unwrap().files,
        2
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn purges_many_files_in_batches() {
    let server = with_files(83, "").await;
    for _ in 0..20 {
        server.sql("FLUSH BINARY LOGS").await;
    }
    let purged = server
        .mysql_client
        .purge_binlogs(Some(&up_to(&server, 6).await), 0, &false.into(), LONG)
        .await
        .unwrap();
    assert_eq!((purged.files, purged.files_left), (25, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn honors_retention_period() {
    let server = with_files(84, "binlog-expire-logs-seconds = 3600").await;
    let all = up_to(&server, 1000).await;
    let age_s = server.options.binlog_age_s();
    let young = server.mysql_client.purge_binlogs(Some(&all), age_s, &false.into(), LONG).await.unwrap();
    assert_eq!((young.files, young.young), (0, Some(3600)));
    assert!(young.stopped_expiry, "by age alone it would not wait for a replica");
    // Two of them are older.
    let two_hours_ago = std::time::SystemTime::now() - std::time::Duration::from_secs(7200);
    for name in &files(&server).await[..2] {
        let file = std::fs::File::options().write(true).open(server.data_dir().join(name)).unwrap();
        file.set_modified(two_hours_ago).unwrap();
    }
    let two = server.mysql_client.purge_binlogs(Some(&all), age_s, &false.into(), LONG).await.unwrap();
    assert_eq!((two.files, two.files_left, two.young), (2, 5, Some(3600)));
    if version() < HAS_SWITCH {
        return;
    }
    // Set while it runs, too.
    server.sql("SET GLOBAL binlog_expire_logs_seconds = 0").await;
    assert_eq!(
        server.mysql_client.purge_binlogs(Some(&all), age_s, &false.into(), LONG).await.unwrap().files,
        3
    );
}
