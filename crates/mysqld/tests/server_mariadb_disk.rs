//! Compares the position in a killed server's files with the one that it reports after a restart.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::time::Duration;

use crate::support::*;
use mysql_async::prelude::Queryable;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::{first_number, last_of_domains, set_of, uuid_of};
use xenon_mysqld::{
    DiskError, DiskLimits, Dropped, RelayBacklog, Rewind, binlog_tail_outside, classify_transactions,
    ended_cleanly, has_shut_down, position_on_disk, quarantine_tail, read_summary, relay_backlog,
    relay_ranges, save_server_id, start_options,
};
use xenon_plan::{BinlogPosition, LogPaths, Search};

const LIMITS: DiskLimits = DiskLimits { bytes_max: 1 << 30, deadline: Duration::from_secs(20) };

async fn value(server: &Server, expression: &str) -> String {
    let value: Option<String> =
        server.client().await.query_first(format!("SELECT CAST({expression} AS CHAR)")).await.unwrap();
    value.unwrap_or_default()
}

async fn position(server: &Server, variable: &str) -> GtidSet {
    set_of(&value(server, variable).await).unwrap()
}

async fn status(server: &Server, column: &str) -> String {
    let row: Option<mysql_async::Row> = server.client().await.query_first("SHOW SLAVE STATUS").await.unwrap();
    row.unwrap().get::<Option<String>, _>(column).unwrap().unwrap_or_default()
}

/// Starts a source with a table and a replication account.
async fn source(number: u8, settings: &str) -> Server {
    let server = Server::start_mariadb(number, settings).await;
    server
        .sql(
            "SET GLOBAL read_only = 0; CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY AUTO_INCREMENT, v LONGTEXT); \
             CREATE USER repl@'%' IDENTIFIED BY 'repl'; GRANT REPLICATION SLAVE ON *.* TO repl@'%'",
        )
        .await;
    server
}

async fn follow(replica: &Server, source: &Server) {
    let sql = format!(
        "CHANGE MASTER TO MASTER_HOST = '{}', MASTER_PORT = {}, MASTER_USER = 'repl', MASTER_PASSWORD = 'repl', \
         MASTER_USE_GTID = slave_pos, MASTER_SSL = 0; START SLAVE",
        source.host, source.port
    );
    replica.sql(&sql).await;
}

async fn kill(server: &Server) {
    server.mysqld.kill().unwrap();
    server.mysqld.gone(LONG).await.unwrap();
}

async fn restart(server: &mut Server) {
    server.mysqld = xenon_mysqld::Mysqld::start(&server.options).await.expect("start");
    server.wait_connecting().await;
}

/// Formats the last GTID of each domain as the server does.
fn last_of(set: &GtidSet) -> String {
    last_of_domains(set).iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Applies what is left of the relay logs.
async fn apply(replica: &Server, left: &RelayBacklog) {
    let until = left
        .until
        .as_ref()
        .map(|(file, offset)| format!(" UNTIL RELAY_LOG_FILE = '{file}', RELAY_LOG_POS = {offset}"));
    let sql = format!(
        "CHANGE MASTER TO MASTER_USE_GTID = no, RELAY_LOG_FILE = '{}', RELAY_LOG_POS = {}; START SLAVE SQL_THREAD{}",
        left.file,
        left.offset,
        until.unwrap_or_default()
    );
    replica.sql(&sql).await;
    let waits = format!("MASTER_GTID_WAIT('{}', 100)", last_of(&left.received));
    assert_eq!(value(replica, &waits).await, "0", "{left:?} {}", status(replica, "Last_SQL_Error").await);
    if left.until.is_some() {
        eventually("the applier is done", async || status(replica, "Slave_SQL_Running").await == "No").await;
    }
    assert_eq!(status(replica, "Last_SQL_Error").await, "", "{left:?}");
}

/// Starts the dead server with these options behind all others, and shuts it down.
async fn recover(server: &Server, options: &[String]) {
    let mut command = tokio::process::Command::new(&server.options.mysqld);
    command.arg(format!("--defaults-file={}", server.options.defaults_file.display()));
    command.args(["--user=root", "--read-only=ON", "--skip-slave-start=ON", "--gtid-strict-mode=ON"]);
    command.args(["--log-slave-updates=ON", "--rpl-semi-sync-slave-enabled=ON"]).args(options);
    let mut child = command.stderr(std::process::Stdio::null()).kill_on_drop(true).spawn().unwrap();
    eventually("it serves", async || client(&server.host, server.port, ADMIN, PASSWORD).await.is_ok()).await;
    server.sql("SHUTDOWN").await;
    assert!(child.wait().await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn server_mariadb_dead_replica_position_includes_relay_logs() {
    let source = source(53, "").await;
    // In a directory of their own, and begun again wherever they are full.
    let logs = tempfile::tempdir().unwrap();
    let settings = format!(
        "log-bin = {0}/own\nrelay-log = {0}/got\nmax-relay-log-size = 4096\nsync-relay-log = 1",
        logs.path().display()
    );
    let mut replica = Server::start_mariadb(54, &settings).await;
    follow(&replica, &source).await;
    let begun = position(&source, "@@gtid_binlog_state").await;
    eventually("it has applied the beginning", async || {
        position(&replica, "@@gtid_slave_pos").await == begun
    })
    .await;
    replica.sql("STOP SLAVE SQL_THREAD").await;
    let marker = format!("SET gtid_seq_no = {}; DROP VIEW IF EXISTS mysql.`xenon term 1`", first_number(1));
    source.sql(&marker).await;
    for bytes in [10, 3000, 900, 9000, 1] {
        source
            .sql(&format!("INSERT INTO d.t (v) VALUES (REPEAT('x', {bytes})), (REPEAT('y', {bytes}))"))
            .await;
    }
    let all = position(&source, "@@gtid_binlog_state").await;
    assert_eq!(all.last_number(&uuid_of(0, 53)), Some(first_number(1) + 5));
    eventually("it has received all", async || {
        set_of(&status(&replica, "Gtid_IO_Pos").await) == Some(all.clone())
    })
    .await;
    let places = replica.mysql_client.log_paths(LONG).await.unwrap();
    assert_eq!((places.follows, places.server_uuid), (true, Some(uuid_of(0, 54))));
    let error = position_on_disk(&places, LIMITS).await.unwrap_err();
    assert!(matches!(error, DiskError::Running { .. }), "{error}");
    kill(&replica).await;
    kill(&source).await;

    let dead = position_on_disk(&places, LIMITS).await.unwrap();
    assert_eq!((&dead.executed, &dead.retrieved), (&begun, &all), "{dead:?}");
    assert!(dead.binlog.in_use && dead.relay_log.as_ref().unwrap().tear.is_none(), "{dead:?}");
    let other = LogPaths { server_uuid: Some(uuid_of(0, 9)), ..places.clone() };
    let error = position_on_disk(&other, LIMITS).await.unwrap_err().to_string();
    assert!(error.contains("belongs to the server 54, and 9"), "{error}");

    // The last transaction loses its end: all others count.
    let last = dead.relay_log.unwrap().path;
    let file = std::fs::OpenOptions::new().write(true).open(&last).unwrap();
    file.set_len(file.metadata().unwrap().len() - 10).unwrap();
    let whole = set_of(&format!("0-53-{}", first_number(1) + 4)).unwrap();
    let dead = position_on_disk(&places, LIMITS).await.unwrap();
    assert_eq!(dead.received(), whole, "{dead:?}");
    assert!(dead.relay_log.unwrap().tear.is_some());

    // The server itself says nothing of them any more, and applies them from where they are found.
    restart(&mut replica).await;
    assert_eq!(status(&replica, "Gtid_IO_Pos").await, "");
    let rest = || relay_backlog(&places.relay_log_index, &begun, LIMITS, None).unwrap();
    let left = rest().expect("something is left");
    assert_eq!(left.received, whole);
    assert!(left.until.as_ref().is_some_and(|(file, _)| *file != left.file), "{left:?}");
    assert_eq!(relay_backlog(&logs.path().join("got"), &begun, LIMITS, None).unwrap(), Some(left.clone()));
    assert_eq!(relay_backlog(&places.relay_log_index, &whole, LIMITS, None).unwrap(), None);
    apply(&replica, &left).await;
    assert_eq!(position(&replica, "@@gtid_slave_pos").await, whole);
    assert_eq!(value(&replica, "(SELECT COUNT(*) FROM d.t)").await, "8");
}

/// W2: a MariaDB position would not show the hole that the rest of the log leaves.
#[tokio::test(flavor = "multi_thread")]
async fn server_mariadb_has_no_tail_for_a_node_that_lacks_purged_transactions() {
    let primary = source(73, "").await;
    let behind = position(&primary, "@@gtid_binlog_state").await;
    primary.sql("INSERT INTO d.t (v) VALUES ('purged'); FLUSH LOCAL BINARY LOGS").await;
    let recent = position(&primary, "@@gtid_binlog_state").await;
    eventually("one file is left", async || {
        let mut client = primary.client().await;
        client.query_drop("PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY").await.unwrap();
        client.query::<mysql_async::Row, _>("SHOW BINARY LOGS").await.unwrap().len() == 1
    })
    .await;
    primary.sql("INSERT INTO d.t (v) VALUES ('kept')").await;
    let places = primary.mysql_client.log_paths(LONG).await.unwrap();
    kill(&primary).await;

    let tail = binlog_tail_outside(&places, &recent, LIMITS).await.unwrap().expect("a tail");
    assert_eq!(tail.count, 1);
    let refused = binlog_tail_outside(&places, &behind, LIMITS).await;
    assert!(matches!(refused, Err(DiskError::NotInTheFiles { .. })), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn server_mariadb_dead_primary_has_unacknowledged_tail() {
    let mut primary = source(55, "").await;
    let replica = Server::start_mariadb(56, "").await;
    follow(&replica, &primary).await;
    primary.sql("INSERT INTO d.t (v) VALUES ('acknowledged')").await;
    let acknowledged = position(&primary, "@@gtid_binlog_state").await;
    eventually("it has all", async || position(&replica, "@@gtid_slave_pos").await == acknowledged).await;
    let places = primary.mysql_client.log_paths(LONG).await.unwrap();
    replica.sql("STOP SLAVE; RESET SLAVE ALL").await;
    primary
        .sql(
            "SET GLOBAL rpl_semi_sync_master_timeout = 1000000000; SET GLOBAL rpl_semi_sync_master_enabled = 1; \
             SET GLOBAL rpl_semi_sync_master_wait_no_slave = 1",
        )
        .await;
    for _ in 0..3 {
        let mut conn = primary.client().await;
        tokio::spawn(async move { conn.query_drop("INSERT INTO d.t (v) VALUES ('waits')").await });
    }
    let number = acknowledged.last_number(&uuid_of(0, 55)).unwrap();
    let waiting = |count: u64| set_of(&format!("0-55-{}", number + count)).unwrap();
    eventually("a commit waits", async || {
        !acknowledged.contains_set(&position(&primary, "@@gtid_binlog_state").await)
    })
    .await;
    tokio::time::sleep(Duration::from_millis(200)).await;
    kill(&primary).await;

    let dead = position_on_disk(&places, LIMITS).await.unwrap();
    assert!(dead.executed.contains_set(&waiting(1)) && dead.relay_log.is_none(), "{dead:?}");
    let tail = binlog_tail_outside(&places, &acknowledged, LIMITS).await.unwrap().expect("a tail");
    assert!(tail.is_clean() && tail.in_use && tail.in_earlier_file.is_none(), "{tail:?}");
    assert_eq!((&tail.executed, &tail.remaining), (&dead.executed, &acknowledged));
    assert_eq!(tail.gtids.count(), tail.count);
    assert!(tail.not_undone.is_none(), "{tail:?}");
    assert_eq!(binlog_tail_outside(&places, &dead.executed, LIMITS).await.unwrap(), None);
    assert!(!ended_cleanly(&places).unwrap());

    // Another server applies it as a relay log (W2).
    let ranges = relay_ranges(&places, &tail, LIMITS).await.unwrap();
    let [file] = &ranges[..] else { panic!("{ranges:?}") };
    let mut bytes = Vec::new();
    for range in file {
        let of_file = std::fs::read(&range.path).unwrap();
        bytes.extend(&of_file[usize::try_from(range.from).unwrap()..usize::try_from(range.to).unwrap()]);
    }
    std::fs::write(replica.data_dir().join("relay-rescue.000001"), &bytes).unwrap();
    std::fs::write(replica.data_dir().join("relay-rescue.index"), "./relay-rescue.000001\n").unwrap();
    replica
        .sql(
            "CHANGE MASTER 'rescue' TO MASTER_HOST = 'nobody', MASTER_USE_GTID = no, \
             RELAY_LOG_FILE = 'relay-rescue.000001', RELAY_LOG_POS = 4; START SLAVE 'rescue' SQL_THREAD",
        )
        .await;
    eventually("it is applied", async || position(&replica, "@@gtid_slave_pos").await == dead.executed).await;
    let rows: u64 = value(&replica, "(SELECT COUNT(*) FROM d.t)").await.parse().unwrap();
    assert_eq!(rows, 1 + tail.count);

    // Crash recovery commits everything, and a shutdown can be distinguished from a crash.
    restart(&mut primary).await;
    assert_eq!(position(&primary, "@@gtid_binlog_state").await, dead.executed);
    assert!(!has_shut_down(&places, "").unwrap());
    primary.mysql_client.terminate(&primary.mysqld).unwrap();
    primary.mysqld.gone(LONG).await.unwrap();
    assert!(ended_cleanly(&places).unwrap());
    restart(&mut primary).await;
    primary.sql("FLUSH BINARY LOGS").await;
    assert!(has_shut_down(&places, "").unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn server_mariadb_classifies_local_transactions() {
    let server = Server::start_mariadb(57, "").await;
    // As a replica has written them itself: numbers between them are others'.
    server
        .sql(
            "SET gtid_seq_no = 10; FLUSH HOSTS; SET gtid_seq_no = 20; CREATE DATABASE d; SET gtid_seq_no = 30; \
             FLUSH TABLES; SET gtid_seq_no = 40; CREATE USER somebody",
        )
        .await;
    let places = server.mysql_client.log_paths(LONG).await.unwrap();
    let range = |first, last| {
        let mut set = GtidSet::new();
        set.insert_range(uuid_of(0, 57), None, first, last);
        set
    };
    let judged =
        classify_transactions(&places, &range(5, 40), Search::Everywhere, LIMITS, None).await.unwrap();
    assert_eq!(judged.harmless, range(1, 10).union(&range(21, 30)));
    assert_eq!(judged.others, range(11, 20).union(&range(31, 40)));
    let since = Search::Since(BinlogPosition { file: "binlog.000001".to_owned(), position: 700 });
    let again = classify_transactions(&places, &range(5, 40), since, LIMITS, None).await.unwrap();
    assert_eq!((again.harmless, again.others), (judged.harmless, judged.others));
}

#[tokio::test(flavor = "multi_thread")]
async fn server_mariadb_crashed_primary_comes_back_without_its_tail() {
    let mut primary = source(58, "").await;
    let replica = Server::start_mariadb(59, "").await;
    follow(&replica, &primary).await;
    primary
        .sql(
            "SET GLOBAL rpl_semi_sync_master_timeout = 1000000000; SET GLOBAL rpl_semi_sync_master_enabled = 1; \
             SET GLOBAL rpl_semi_sync_master_wait_no_slave = 1; INSERT INTO d.t (v) VALUES ('acknowledged')",
        )
        .await;
    let acknowledged = position(&primary, "@@gtid_binlog_state").await;
    eventually("it is applied", async || position(&replica, "@@gtid_slave_pos").await == acknowledged).await;
    replica.sql("STOP SLAVE").await;
    let marker = |term| {
        format!("SET gtid_seq_no = {}; DROP VIEW IF EXISTS mysql.`xenon term {term}`", first_number(term))
    };
    for sql in ["INSERT INTO d.t (v) VALUES ('waits')".to_owned(), marker(5)] {
        let (mut conn, before) = (primary.client().await, position(&primary, "@@gtid_binlog_state").await);
        tokio::spawn(async move { conn.query_drop(sql).await });
        eventually("it is written", async || position(&primary, "@@gtid_binlog_state").await != before).await;
    }
    let places = primary.mysql_client.log_paths(LONG).await.unwrap();
    kill(&primary).await;
    replica.sql("RESET SLAVE ALL; SET GLOBAL read_only = 0").await;
    replica.sql(&marker(6)).await;
    replica.sql("INSERT INTO d.t (v) VALUES ('later')").await;

    let leader = position(&replica, "@@gtid_binlog_state").await;
    let tail = binlog_tail_outside(&places, &leader, LIMITS).await.unwrap().expect("a tail");
    assert_eq!((tail.count, tail.empty.count(), tail.is_clean()), (2, 1, true), "{tail:?}");
    let meta = primary.options.meta_dir.clone();
    let dropped = Dropped {
        reason: "rewind".to_owned(),
        why: "A test".to_owned(),
        node: "here".to_owned(),
        server_uuid: uuid_of(0, 58).to_string(),
    };
    let dir = quarantine_tail(&meta, &tail, dropped, &Default::default()).unwrap();
    assert_eq!(read_summary(&dir).unwrap().tables, [("d".to_owned(), "t".to_owned())]);
    let (old, new) = (uuid_of(0, 58), uuid_of(0, 1058));
    let refused = Rewind::of(&places, &tail, old, [7; 16].into(), dir.clone()).unwrap_err();
    assert!(refused.to_string().contains("cannot go on as"), "{refused}");
    let rewind = Rewind::of(&places, &tail, old, new, dir).unwrap();
    assert_eq!(rewind.expected, tail.remaining);
    rewind.save(&meta).unwrap();
    assert_eq!(start_options(&meta).unwrap(), ["--server-id=1058"], "nothing is cut yet");
    rewind.carry_out().unwrap();
    rewind.carry_out().expect("it may be repeated");
    rewind.done().save(&meta).unwrap();
    let options = start_options(&meta).unwrap();
    assert_eq!(options, ["--server-id=1058", "--init-rpl-role=SLAVE"]);
    assert_eq!(start_options(&meta).unwrap().len(), 2);
    assert_eq!(start_options(&meta).unwrap().len(), 1, "it has not helped twice");
    recover(&primary, &options).await;
    primary.options.extra_args.push("--server-id=1058".to_owned());
    restart(&mut primary).await;

    let executed = position(&primary, "@@gtid_binlog_state").await;
    assert!(
        executed.intersect(&tail.gtids).is_empty() && rewind.expected.contains_set(&executed),
        "{executed}"
    );
    println!("recovery cut off {} more", rewind.expected.subtract(&executed).count());
    Rewind::forget(&meta).unwrap();
    assert_eq!(start_options(&meta).unwrap(), ["--server-id=1058"]);
    primary.sql("SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos").await;
    follow(&primary, &replica).await;
    eventually("it has what the new primary has", async || {
        position(&primary, "@@gtid_slave_pos").await == position(&replica, "@@gtid_binlog_pos").await
    })
    .await;
    let rows = "(SELECT GROUP_CONCAT(id, v ORDER BY id) FROM d.t)";
    assert_eq!(value(&primary, rows).await, value(&replica, rows).await);
    assert_eq!(value(&primary, rows).await.matches("acknowledged").count(), 1);
}

/// Clients that write rows of every size, tables, and numbers in two domains, until the server is gone.
fn write_until_dead(server: &Server) {
    for number in 0..3_u32 {
        let (host, port) = (server.host.clone(), server.port);
        tokio::spawn(async move {
            let mut conn = client(&host, port, ADMIN, PASSWORD).await.unwrap();
            for written in 0_u32.. {
                let bytes = (written * 7919 + number * 104_729) % 300_000 + 1;
                let change = match written % 9 {
                    7 => format!("CREATE OR REPLACE TABLE d.n{number} (i INT) ENGINE=MyISAM"),
                    8 => format!("INSERT INTO d.n{number} VALUES (1), (2)"),
                    _ => "INSERT INTO d.t (v) VALUES ('x'), ('y')".to_owned(),
                };
                let sql = format!(
                    "SET SESSION gtid_domain_id = {}; BEGIN; INSERT INTO d.t (v) VALUES (REPEAT('z', {bytes})); SAVEPOINT s; \
                     INSERT INTO d.t (v) VALUES (REPEAT(SHA2(RAND(), 256), {} DIV 64)); COMMIT; {change}",
                    3 * u32::from(number == 2),
                    bytes,
                );
                if conn.query_drop(sql).await.is_err() {
                    break;
                }
            }
        });
    }
}

/// Returns the server's GTIDs at its start. After a crash during DDL, the set after recovery differs, because
/// recovery logs its undo in the next file as a new transaction.
async fn had_at_start(server: &Server) -> GtidSet {
    let mut conn = server.client().await;
    let row: Option<mysql_async::Row> = conn.query_first("SHOW MASTER STATUS").await.unwrap();
    let events = format!("SHOW BINLOG EVENTS IN '{}' LIMIT 2", row.unwrap().get::<String, _>(0).unwrap());
    let rows: Vec<mysql_async::Row> = conn.query(events).await.unwrap();
    let list: String = rows[1].get("Info").unwrap();
    set_of(list.trim_matches(['[', ']'])).unwrap()
}

async fn executed(server: &Server) -> GtidSet {
    position(server, "@@gtid_binlog_state").await.union(&position(server, "@@gtid_slave_pos").await)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_server_mariadb_killed_under_writes_again_and_again() {
    let mut source = source(61, "log-bin-compress = ON").await;
    let mut replica = Server::start_mariadb(62, "max-relay-log-size = 1M").await;
    follow(&replica, &source).await;
    let (mut torn, mut left_some) = (0, 0);
    // XENON_ROUNDS=100 for a long run.
    let rounds = std::env::var("XENON_ROUNDS").ok().and_then(|text| text.parse().ok()).unwrap_or(8_u32);
    for round in 0..rounds {
        if round % 2 == 1 {
            replica.sql("STOP SLAVE SQL_THREAD").await;
        }
        write_until_dead(&source);
        tokio::time::sleep(Duration::from_millis(300 + u64::from(round % 20) * 37)).await;
        let places = replica.mysql_client.log_paths(LONG).await.unwrap();
        kill(&replica).await;
        let dead = position_on_disk(&places, LIMITS).await.unwrap_or_else(|e| panic!("round {round}: {e}"));
        torn += u32::from(dead.relay_log.as_ref().is_some_and(|file| file.tear.is_some()));
        restart(&mut replica).await;
        let applied = position(&replica, "@@gtid_slave_pos").await;
        assert_eq!(dead.executed, had_at_start(&replica).await.union(&applied), "round {round}: {dead:?}");
        // Recovery from a crash during DDL logs a DROP TABLE with the sequence number of the next relayed transaction.
        replica.sql("SET GLOBAL gtid_strict_mode = 0").await;

        // All that was received whole is applied from where it is found, without an error.
        if let Some(left) = relay_backlog(&places.relay_log_index, &applied, LIMITS, None).unwrap() {
            left_some += 1;
            assert_eq!(
                dead.received(),
                dead.executed.union(&left.received),
                "round {round}: {dead:?} {left:?}"
            );
            apply(&replica, &left).await;
            let now = executed(&replica).await;
            assert!(now.contains_set(&dead.received()), "round {round}: {left:?}, and it has {now}");
        } else {
            assert_eq!(dead.received(), dead.executed, "round {round}");
        }
        replica.sql("STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID = slave_pos").await;

        let places = source.mysql_client.log_paths(LONG).await.unwrap();
        kill(&source).await;
        let dead = position_on_disk(&places, LIMITS).await.unwrap_or_else(|e| panic!("round {round}: {e}"));
        restart(&mut source).await;
        assert_eq!(dead.executed, had_at_start(&source).await, "round {round}: {dead:?}");
        source.sql("SET GLOBAL read_only = 0").await;
        replica.sql("START SLAVE").await;
    }
    println!("{rounds} rounds: {torn} torn relay logs, {left_some} with transactions that were not applied");
    assert!(left_some >= rounds / 4, "the rounds had too little to read");
}

#[test]
fn saved_server_id_is_passed_at_start() {
    let dir = tempfile::tempdir().unwrap();
    let meta = dir.path();
    assert_eq!(start_options(meta).unwrap(), [""; 0]);
    save_server_id(meta, 7).unwrap();
    assert_eq!(start_options(meta).unwrap(), ["--server-id=7"]);
    std::fs::write(meta.join("mysqld.server-id"), "seven").unwrap();
    assert!(start_options(meta).is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn server_mariadb_rewind_keeps_the_rows_before_a_one_phase_commit() {
    let mut primary = source(60, "sync-binlog = 1").await;
    let places = primary.mysql_client.log_paths(LONG).await.unwrap();
    let before = position(&primary, "@@gtid_binlog_state").await;
    primary
        .sql(
            "SET GLOBAL rpl_semi_sync_master_timeout = 1000000000, rpl_semi_sync_master_wait_no_slave = 1, \
             rpl_semi_sync_master_wait_point = AFTER_SYNC, rpl_semi_sync_master_enabled = 1, \
             binlog_commit_wait_count = 2, binlog_commit_wait_usec = 100000000",
        )
        .await;
    let begin = async |sql: &str| {
        let (mut conn, sql) = (primary.client().await, sql.to_owned());
        tokio::spawn(async move { conn.query_drop(sql).await });
    };
    // The first two commits form one group, which the next leader has although they still wait here.
    begin("INSERT INTO d.t (v) VALUES ('replicated')").await;
    let committing = "(SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE = 'Commit')";
    eventually("it waits for its group", async || value(&primary, committing).await == "1").await;
    begin("XA START 'x'; INSERT INTO d.t (v) VALUES ('xa'); XA END 'x'; XA COMMIT 'x' ONE PHASE").await;
    let logged = async || position(&primary, "@@gtid_binlog_state").await;
    eventually("both are logged", async || logged().await.subtract(&before).count() == 2).await;
    let leader = logged().await;
    let binlog = value(&primary, "CONCAT(@@log_bin_basename, '.000001')").await;
    begin("DROP VIEW IF EXISTS mysql.`xenon term 1`").await;
    let has_tail =
        async || String::from_utf8_lossy(&std::fs::read(&binlog).unwrap()).contains("xenon term 1");
    eventually("the tail is logged", has_tail).await;
    kill(&primary).await;

    let tail = binlog_tail_outside(&places, &leader, LIMITS).await.unwrap().expect("a tail");
    let meta = primary.options.meta_dir.clone();
    let rewind =
        Rewind::of(&places, &tail, uuid_of(0, 60), uuid_of(0, 1000), meta.join("quarantine")).unwrap();
    rewind.save(&meta).unwrap();
    rewind.carry_out().unwrap();
    rewind.done().save(&meta).unwrap();
    restart(&mut primary).await;
    assert_eq!(position(&primary, "@@gtid_binlog_state").await, leader);
    assert_eq!(value(&primary, "(SELECT COUNT(*) FROM d.t WHERE v = 'replicated')").await, "1");
}
