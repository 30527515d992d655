//! On a real server, each kind of binlog tail is either rewound completely or refused with a reason (W1, W3).
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use crate::support::*;
use mysql_async::prelude::Queryable;
use xenon_dialect::{Dialect, ServerVersion};
use xenon_gtid::{GtidSet, Uuid};
use xenon_mysqld::{
    BinlogTail, DiskLimits, Dropped, QuarantineSummary, REWIND_STEPS, Rewind, RewindError,
    binlog_tail_outside, describe_kind, quarantine_root, quarantine_tail, quarantine_usage,
};
use xenon_plan::LogPaths;
use xenon_plan::rewind::{Decision, Facts, RunHistory, Tail, TransactionLabel, decide};

const LIMITS: DiskLimits = DiskLimits { bytes_max: 1 << 32, deadline: Duration::from_secs(20) };
const MARKERS: Uuid = Uuid::from_bytes([9; 16]);
const LEADER: Uuid = Uuid::from_bytes([2; 16]);
const NEW: &str = "0f0f0f0f-1111-2222-3333-";

/// A binlog tail and the expected result of its rewind.
struct Case {
    name: &'static str,
    /// In one session; the last of them is to wait for its acknowledgement.
    statements: &'static [&'static str],
    /// The expected refusal, or `None` if the tail is rewound.
    refused: Option<&'static str>,
}

impl Case {
    fn refused(&self) -> Option<&'static str> {
        let is_xa = self.name.starts_with("XA ") && !self.name.ends_with("ONE PHASE");
        self.refused.or((is_xa && version() < UNDOES_XA).then_some("is not undone"))
    }
}

const fn undone(name: &'static str, statements: &'static [&'static str]) -> Case {
    Case { name, statements, refused: None }
}

const fn refused(name: &'static str, statements: &'static [&'static str], words: &'static str) -> Case {
    Case { name, statements, refused: Some(words) }
}

const SETUP: &str = "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY AUTO_INCREMENT, v LONGTEXT); \
    INSERT INTO d.t (v) VALUES ('a'), ('b'); CREATE TABLE d.other LIKE d.t; INSERT INTO d.other (v) VALUES ('q'); \
    CREATE TABLE d.m (id INT PRIMARY KEY) ENGINE = MyISAM; INSERT INTO d.m VALUES (1); \
    CREATE DATABASE gone; CREATE TABLE gone.x (id INT PRIMARY KEY); CREATE USER old@'%' IDENTIFIED BY 'x'; \
    CREATE TABLE d.part (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 2; INSERT INTO d.part VALUES (1), (2), (3); \
    CREATE VIEW d.v AS SELECT 1 AS a; CREATE PROCEDURE d.p() SELECT 1; CREATE TABLESPACE ts ADD DATAFILE 'ts.ibd'";

/// Each in a session of its own: before 8.0.29 a session can do nothing else behind it.
const PREPARED: &[&str] = &[
    "XA START 'kept'; INSERT INTO d.other VALUES (50, 'prepared'); XA END 'kept'; XA PREPARE 'kept'",
    "XA START 'kept too'; INSERT INTO d.other VALUES (51, 'prepared'); XA END 'kept too'; XA PREPARE 'kept too'",
];

/// The first version whose recovery rolls back an XA branch.
const UNDOES_XA: ServerVersion = ServerVersion { major: 8, minor: 0, patch: 30 };

const CASES: &[Case] = &[
    undone("rows", &["INSERT INTO d.t (v) VALUES ('tail')"]),
    undone("many rows", &["BEGIN", "UPDATE d.t SET v = 'x'", "DELETE FROM d.other WHERE id = 1", "COMMIT"]),
    undone(
        "a transaction larger than what is read at once",
        &["INSERT INTO d.t (v) VALUES (REPEAT('x', 9000000))"],
    ),
    undone("empty", &["SET gtid_next = '09090909-0909-0909-0909-090909090909:3'", "BEGIN", "COMMIT"]),
    undone(
        "a tag",
        &[
            "SET /*!80300 gtid_next = 'AUTOMATIC:some_tag', */ @tagged = 1",
            "INSERT INTO d.t (v) VALUES ('tail')",
        ],
    ),
    undone(
        "compressed",
        &["SET binlog_transaction_compression = ON", "INSERT INTO d.t (v) VALUES (REPEAT('t', 5000))"],
    ),
    undone("CREATE TABLE", &["CREATE TABLE d.n (id INT PRIMARY KEY)"]),
    undone("CREATE TABLE … SELECT", &["CREATE TABLE d.n AS SELECT * FROM d.t"]),
    undone("DROP TABLE", &["DROP TABLE d.t"]),
    undone("TRUNCATE TABLE", &["TRUNCATE TABLE d.t"]),
    undone("RENAME TABLE", &["RENAME TABLE d.t TO d.renamed"]),
    undone("ALTER TABLE, copying", &["ALTER TABLE d.t ADD COLUMN z INT, ALGORITHM = COPY"]),
    undone("ALTER TABLE, in place", &["ALTER TABLE d.t ADD INDEX (v(10)), ALGORITHM = INPLACE"]),
    undone("ALTER TABLE, instant", &["ALTER TABLE d.t ADD COLUMN z INT, ALGORITHM = INSTANT"]),
    undone("ALTER TABLE, partitions", &["ALTER TABLE d.part COALESCE PARTITION 1"]),
    undone("CREATE DATABASE", &["CREATE DATABASE fresh"]),
    undone("DROP DATABASE", &["DROP DATABASE gone"]),
    undone("CREATE USER", &["CREATE USER nu@'%' IDENTIFIED BY 'x'"]),
    undone("GRANT", &["GRANT SELECT ON d.* TO old@'%'"]),
    undone("CREATE PROCEDURE", &["CREATE PROCEDURE d.p2() SELECT 2"]),
    undone("DROP VIEW", &["DROP VIEW d.v"]),
    undone("CREATE TRIGGER", &["CREATE TRIGGER d.tr BEFORE INSERT ON d.t FOR EACH ROW SET @a = 1"]),
    undone("CREATE TABLESPACE", &["CREATE TABLESPACE ts2 ADD DATAFILE 'ts2.ibd'"]),
    undone("DROP TABLESPACE", &["DROP TABLESPACE ts"]),
    undone("ANALYZE TABLE", &["ANALYZE TABLE d.t"]),
    undone(
        "XA PREPARE",
        &["XA START 'q'", "INSERT INTO d.t (v) VALUES ('tail')", "XA END 'q'", "XA PREPARE 'q'"],
    ),
    undone(
        "XA PREPARE, compressed",
        &[
            "SET binlog_transaction_compression = ON",
            "XA START 'q'",
            "INSERT INTO d.t (v) VALUES (REPEAT('t', 5000))",
            "XA END 'q'",
            "XA PREPARE 'q'",
        ],
    ),
    undone(
        "XA COMMIT ONE PHASE",
        &["XA START 'q'", "INSERT INTO d.t (v) VALUES ('tail')", "XA END 'q'", "XA COMMIT 'q' ONE PHASE"],
    ),
    undone("XA COMMIT of what was prepared before", &["XA COMMIT 'kept'"]),
    undone("XA ROLLBACK of what was prepared before", &["XA ROLLBACK 'kept too'"]),
    refused("a table without transactions", &["INSERT INTO d.m VALUES (7)"], "tables without transactions"),
    refused("ALTER TABLE … ENGINE = MyISAM", &["ALTER TABLE gone.x ENGINE = MyISAM"], "is not undone"),
    refused("DROP TABLE without transactions", &["DROP TABLE d.m"], "is not undone"),
    refused(
        "CREATE TABLE without transactions",
        &["CREATE TABLE d.m2 (id INT) ENGINE = MyISAM"],
        "is not undone",
    ),
    refused("DISCARD TABLESPACE", &["ALTER TABLE d.t DISCARD TABLESPACE"], "is not undone"),
    refused(
        "a GTID of another server",
        &["SET gtid_next = '03030303-0303-0303-0303-030303030303:3'", "INSERT INTO d.part VALUES (77)"],
        "not written first by this server",
    ),
];

/// One case of each kind. The nightly run covers the rest.
const BY_DAY: &[&str] = &[
    "many rows",
    "a transaction larger than what is read at once",
    "a tag",
    "compressed",
    "CREATE TABLE … SELECT",
    "DROP TABLE",
    "ALTER TABLE, in place",
    "XA PREPARE",
    "XA COMMIT of what was prepared before",
    "a table without transactions",
    "a GTID of another server",
];

/// Commits wait for an acknowledgement that never comes.
async fn wait_for_ever(server: &Server) {
    server
        .sql(
            "SET GLOBAL super_read_only = 0; SET GLOBAL read_only = 0; \
             SET GLOBAL rpl_semi_sync_source_timeout = 1000000000000000000; \
             SET GLOBAL rpl_semi_sync_source_wait_no_replica = 1; SET GLOBAL rpl_semi_sync_source_enabled = 1",
        )
        .await;
}

/// Runs the statements in a session of their own until the last one is in the binlog, and waits; then kills the
/// server.
async fn die_waiting(server: &Server, statements: &'static [&'static str]) {
    // Connect first, because a waiting account statement blocks all logins.
    let mut watch = server.client().await;
    let mut conn = server.client().await;
    let id = u64::from(conn.id());
    let before = written(&mut watch).await;
    let session = tokio::spawn(async move {
        for statement in statements {
            conn.query_drop(*statement).await?;
        }
        Ok::<_, mysql_async::Error>(())
    });
    let sql = format!(
        "SELECT COUNT(*) FROM performance_schema.processlist WHERE id = {id} AND (state LIKE 'Waiting for semi-sync ACK%' OR \
         state = 'waiting for handler commit')"
    );
    let started = std::time::Instant::now();
    loop {
        let count: Option<u64> = watch.query_first(&sql).await.unwrap();
        // On its way into the binlog a commit shows as waiting, too.
        if count == Some(1) && written(&mut watch).await != before {
            break;
        }
        assert!(!session.is_finished(), "{statements:?} did not wait: {:?}", session.await);
        assert!(started.elapsed() < LONG, "{statements:?} do not come to wait");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    kill(server).await;
    session.await.unwrap().unwrap_err();
}

/// Where the binlog ends.
async fn written(watch: &mut mysql_async::Conn) -> (String, u64) {
    let version: Option<String> = watch.query_first("SELECT @@version").await.unwrap();
    let dialect = Dialect::of(&version.unwrap()).unwrap();
    let row: Option<(String, u64, String, String, String)> =
        watch.query_first(dialect.keywords().binlog_status).await.unwrap();
    let (file, position, ..) = row.unwrap();
    (file, position)
}

async fn kill(server: &Server) {
    server.mysql_client.close_idle();
    server.mysqld.kill().unwrap();
    server.mysqld.gone(LONG).await.unwrap();
}

/// All that a client can see, and the files.
async fn everything(server: &Server) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    let mut conn = server.client().await;
    let tables: Vec<String> = conn
        .query(
            "SELECT CONCAT(table_schema, '.', table_name) FROM information_schema.tables WHERE table_type = 'BASE TABLE' \
             AND table_schema IN ('d', 'gone', 'fresh') ORDER BY 1",
        )
        .await
        .unwrap();
    for table in tables {
        let sum: Option<(String, Option<u64>)> =
            conn.query_first(format!("CHECKSUM TABLE {table}")).await.unwrap();
        let shown: Option<(String, String)> =
            conn.query_first(format!("SHOW CREATE TABLE {table}")).await.unwrap();
        // Numbers that were drawn and not used are not given back by a rollback either.
        let shape = shown.unwrap().1;
        let shape: String = shape.split(' ').filter(|word| !word.starts_with("AUTO_INCREMENT=")).collect();
        all.insert(table, format!("{sum:?} {shape}"));
    }
    for sql in [
        "SELECT CONCAT(user, host, authentication_string) FROM mysql.user ORDER BY 1",
        "SELECT CONCAT(host, db, user) FROM mysql.db ORDER BY 1",
        "SELECT CONCAT(routine_schema, routine_name) FROM information_schema.routines WHERE routine_schema = 'd' ORDER BY 1",
        "SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = 'd'",
        "SELECT table_name FROM information_schema.views WHERE table_schema = 'd'",
        "SELECT CAST(name AS CHAR) FROM information_schema.innodb_tablespaces ORDER BY 1",
    ] {
        let rows: Vec<String> = conn.query(sql).await.unwrap();
        all.insert(sql.to_owned(), rows.join(" "));
    }
    let prepared: Vec<(u32, u32, u32, String)> = conn.query("XA RECOVER").await.unwrap();
    let mut prepared: Vec<String> = prepared.into_iter().map(|row| row.3).collect();
    prepared.sort();
    all.insert("prepared".to_owned(), prepared.join(" "));
    let mut files = Vec::new();
    for dir in ["d", "gone", "fresh", "."] {
        let Ok(entries) = std::fs::read_dir(server.data_dir().join(dir)) else { continue };
        for entry in entries.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if dir != "." || name.ends_with(".ibd") {
                files.push(format!("{dir}/{name}"));
            }
        }
    }
    files.sort();
    all.insert("files".to_owned(), files.join(" "));
    all
}

async fn executed(server: &Server) -> GtidSet {
    server.mysql_client.observe(LONG).await.unwrap().executed
}

async fn tail_of(places: &LogPaths, set: &GtidSet) -> BinlogTail {
    binlog_tail_outside(places, set, LIMITS).await.unwrap().expect("a tail")
}

fn facts(places: &LogPaths, tail: &BinlogTail) -> Facts {
    let named = |first: &xenon_binlog::Transaction| TransactionLabel {
        gtid: first.gtid,
        what: describe_kind(first).to_owned(),
    };
    Facts {
        was_open: false,
        tail: Ok(Tail {
            gtids: tail.gtids.clone(),
            empty: tail.empty.clone(),
            count: tail.count,
            inside_after: tail.inside_after,
            in_use: tail.in_use,
            in_earlier_file: tail.in_earlier_file.as_ref().map(named),
            not_undone: tail.not_undone.as_ref().map(named),
            unverified: tail.unverified.clone(),
        }),
        server_uuid: places.server_uuid.unwrap(),
        markers: MARKERS,
        leader_uuid: LEADER,
        leader_term: 5,
        history: Some(RunHistory { primary_in: Some(4), ..RunHistory::default() }),
        boot: None,
    }
}

fn dropped(places: &LogPaths) -> Dropped {
    Dropped {
        reason: "rewind".to_owned(),
        why: "A test".to_owned(),
        node: "here".to_owned(),
        server_uuid: places.server_uuid.unwrap().to_string(),
    }
}

fn kept(places: &LogPaths, tail: &BinlogTail, meta: &Path, number: usize) -> Rewind {
    let dir = quarantine_tail(meta, tail, dropped(places), &Default::default()).unwrap();
    let new: Uuid = format!("{NEW}{number:012}").parse().unwrap();
    Rewind::of(places, tail, places.server_uuid.unwrap(), new, dir).unwrap()
}

/// The kept files hold the tail, as the server's own program reads it.
fn check_quarantine(rewind: &Rewind, tail: &BinlogTail) {
    let summary = std::fs::read(rewind.quarantine.join("summary.json")).unwrap();
    let summary: QuarantineSummary = serde_json::from_slice(&summary).unwrap();
    assert_eq!((&summary.gtids, summary.count), (&tail.gtids, tail.count));
    let text = std::fs::read_to_string(rewind.quarantine.join("summary.txt")).unwrap();
    let command = text.lines().find(|line| line.trim_start().starts_with("mysqlbinlog --verbose")).unwrap();
    let mut words = command.split_whitespace();
    let program = basedir().join("bin").join(words.next().unwrap());
    let output =
        std::process::Command::new(program).args(words).current_dir(&rewind.quarantine).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    // `… Table_map: `schema`.`name` mapped to number …`
    let maps = said.lines().filter_map(|line| line.split_once("Table_map: `")?.1.split_once("` mapped"));
    let mut tables: Vec<_> = maps.map(|(names, _)| names.split_once("`.`").unwrap()).collect();
    tables.sort_unstable();
    tables.dedup();
    let named: Vec<_> =
        summary.tables.iter().map(|(schema, name)| (schema.as_str(), name.as_str())).collect();
    assert_eq!((named, summary.more_tables), (tables, false), "{said}");
    for transaction in &summary.transactions {
        let gtid = transaction.gtid.unwrap().to_string();
        assert!(said.contains(&gtid), "{command} does not show {gtid}: {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn server_tails_are_undone_as_a_whole_or_refused() {
    let cases: Vec<_> = CASES.iter().filter(|case| BY_DAY.contains(&case.name)).collect();
    assert_eq!(cases.len(), BY_DAY.len(), "each is there");
    undone_or_refused(cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_server_every_tail_is_undone_as_a_whole_or_refused() {
    undone_or_refused(CASES.iter().collect()).await;
}

async fn undone_or_refused(cases: Vec<&Case>) {
    let mut server = Server::start(91).await;
    server.sql("SET GLOBAL super_read_only = 0; SET GLOBAL read_only = 0").await;
    server.sql(SETUP).await;
    for statements in PREPARED {
        server.sql(statements).await;
    }
    let meta = tempfile::tempdir().unwrap();
    for (number, case) in cases.iter().enumerate() {
        let name = case.name;
        let (before, acknowledged) = (everything(&server).await, executed(&server).await);
        let places = server.mysql_client.log_paths(LONG).await.unwrap();
        wait_for_ever(&server).await;
        die_waiting(&server, case.statements).await;

        let tail = tail_of(&places, &acknowledged).await;
        assert_eq!((tail.count, tail.is_clean(), tail.in_use), (1, true, true), "{name}: {tail:?}");
        let decision = decide(&facts(&places, &tail));
        if let Some(words) = case.refused() {
            let Decision::Refuse { condition, .. } = &decision else { panic!("{name}: {decision:?}") };
            assert!(condition.contains(words), "{name}: {condition}");
            server.restart().await;
            continue;
        }
        assert!(matches!(decision, Decision::Rewind { .. }), "{name}: {decision:?}");
        let rewind = kept(&places, &tail, meta.path(), number);
        check_quarantine(&rewind, &tail);
        rewind.save(meta.path()).unwrap();
        // The agent is killed after each step in turn, and its successor continues.
        rewind.run_first_steps(number % (REWIND_STEPS + 1)).unwrap();
        let again = Rewind::load(meta.path()).unwrap().unwrap();
        assert_eq!(again, rewind);
        again.carry_out().unwrap();
        again.carry_out().unwrap();
        Rewind::forget(meta.path()).unwrap();
        server.restart().await;

        let state = server.mysql_client.observe(LONG).await.unwrap();
        assert_eq!(state.executed, acknowledged, "{name}");
        assert_eq!(state.executed, rewind.expected, "{name}");
        assert_eq!(state.server_uuid, rewind.new_server_uuid, "{name}");
        assert_eq!(everything(&server).await, before, "{name}");
    }
    let (bytes, dirs) = quarantine_usage(meta.path());
    assert_eq!(dirs, cases.iter().filter(|case| case.refused().is_none()).count());
    assert!(bytes < 40_000_000, "{bytes}");
    assert_eq!(Rewind::load(meta.path()).unwrap(), None);
}

/// If the plan is lost midway, mysqld still starts and reuses no GTID.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_server_interrupted_rewind_is_safe() {
    let mut server = Server::start(92).await;
    server.sql("SET GLOBAL super_read_only = 0; SET GLOBAL read_only = 0; CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY)").await;
    let meta = tempfile::tempdir().unwrap();
    for steps in 0..REWIND_STEPS {
        let acknowledged = executed(&server).await;
        let places = server.mysql_client.log_paths(LONG).await.unwrap();
        wait_for_ever(&server).await;
        die_waiting(&server, &["INSERT INTO d.t SELECT COALESCE(MAX(id), 0) + 1 FROM d.t AS x"]).await;
        let tail = tail_of(&places, &acknowledged).await;
        let rewind = kept(&places, &tail, meta.path(), 100 + steps);
        rewind.save(meta.path()).unwrap();
        rewind.run_first_steps(steps).unwrap();
        server.restart().await;
        let state = server.mysql_client.observe(LONG).await.unwrap();
        let is_cut = steps >= 4;
        assert_eq!(
            state.executed,
            if is_cut { acknowledged } else { tail.executed.clone() },
            "{steps} steps"
        );
        assert_eq!(state.server_uuid == rewind.new_server_uuid, steps >= 1, "{steps} steps");
        // After a foreign start, the rewind must not continue.
        let error = rewind.carry_out().unwrap_err();
        assert!(error.to_string().contains("mysqld runs in"), "{error}");
        kill(&server).await;
        let error = rewind.carry_out().unwrap_err();
        assert!(matches!(error, RewindError::Changed { .. }), "{error}");
        server.restart().await;
        server.sql("SET GLOBAL super_read_only = 0; SET GLOBAL read_only = 0").await;
    }
}

/// A waiting marker does not block log rotation, but a client's waiting commit does.
#[tokio::test(flavor = "multi_thread")]
async fn server_tails_in_several_files() {
    let mut server = Server::start(93).await;
    server.sql("SET GLOBAL super_read_only = 0; SET GLOBAL read_only = 0; CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY); INSERT INTO d.t VALUES (1)").await;
    let meta = tempfile::tempdir().unwrap();
    let acknowledged = executed(&server).await;
    let before = everything(&server).await;
    let places = server.mysql_client.log_paths(LONG).await.unwrap();
    wait_for_ever(&server).await;
    let mut marker = server.client().await;
    let writing = tokio::spawn(async move {
        marker.query_drop("SET gtid_next = '09090909-0909-0909-0909-090909090909:4'").await?;
        marker.query_drop("BEGIN").await?;
        marker.query_drop("COMMIT").await
    });
    eventually("the marker waits", || async {
        server.mysql_client.observe(LONG).await.unwrap().semi_sync_source.unwrap().waiting_sessions == 1
    })
    .await;
    server.sql("FLUSH BINARY LOGS").await;
    server.sql("FLUSH BINARY LOGS").await;
    die_waiting(&server, &["INSERT INTO d.t VALUES (2)"]).await;
    writing.await.unwrap().unwrap_err();
    let tail = tail_of(&places, &acknowledged).await;
    // No later file lists a transaction that was uncommitted at the rotation, so the server forgets it.
    assert_eq!((tail.later_files.len(), tail.count), (0, 1), "{tail:?}");
    let decision = decide(&facts(&places, &tail));
    assert!(matches!(decision, Decision::Rewind { .. }), "{decision:?}");
    let rewind = kept(&places, &tail, meta.path(), 200);
    check_quarantine(&rewind, &tail);
    rewind.carry_out().unwrap();
    server.restart().await;
    assert_eq!(executed(&server).await, acknowledged);
    assert_eq!(everything(&server).await, before);

    // Released commits span three files, so the rewind is refused. If they were truncated regardless, the server's GTID
    // set would reveal it.
    server.sql("SET GLOBAL super_read_only = 0; SET GLOBAL read_only = 0").await;
    let places = server.mysql_client.log_paths(LONG).await.unwrap();
    for id in 10..13 {
        server.sql(&format!("INSERT INTO d.t VALUES ({id}); FLUSH BINARY LOGS")).await;
    }
    kill(&server).await;
    let tail = tail_of(&places, &acknowledged).await;
    let Decision::Refuse { condition, .. } = decide(&facts(&places, &tail)) else { panic!("{tail:?}") };
    assert!(condition.contains("in a binlog file before the last one"), "{condition}");
    let rewind = kept(&places, &tail, meta.path(), 201);
    check_quarantine(&rewind, &tail);
    rewind.carry_out().unwrap();
    assert_eq!(tail.later_files.len(), 3, "{tail:?}");
    assert!(!tail.later_files.iter().any(|path| path.exists()));
    server.restart().await;
    assert!(executed(&server).await.intersects(&rewind.gtids), "verified by gtid_executed");
}

#[tokio::test(flavor = "multi_thread")]
async fn server_rewind_after_shutdown_or_torn_write() {
    let mut server = Server::start(94).await;
    server.sql("SET GLOBAL super_read_only = 0; SET GLOBAL read_only = 0; CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY)").await;
    let meta = tempfile::tempdir().unwrap();
    let (before, acknowledged) = (everything(&server).await, executed(&server).await);
    let places = server.mysql_client.log_paths(LONG).await.unwrap();
    wait_for_ever(&server).await;
    die_waiting(&server, &["INSERT INTO d.t VALUES (1)"]).await;
    // A second transaction was half written at the power loss.
    let tail = tail_of(&places, &acknowledged).await;
    let mut bytes = std::fs::read(&tail.file).unwrap();
    let start = usize::try_from(tail.start).unwrap();
    let half = (bytes.len() - start) / 2;
    bytes.extend_from_within(start..start + half);
    // Adjust the copied event's end position to its new offset.
    let moved = u32::try_from(bytes.len() - half - start).unwrap();
    let at = bytes.len() - half + 13;
    let end = u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) + moved;
    bytes[at..at + 4].copy_from_slice(&end.to_le_bytes());
    bytes.truncate(bytes.len() - half + 40);
    std::fs::write(&tail.file, &bytes).unwrap();
    let torn = tail_of(&places, &acknowledged).await;
    assert_eq!((torn.count, torn.complete_until), (1, tail.complete_until), "{torn:?}");
    let decision = decide(&facts(&places, &torn));
    assert!(matches!(decision, Decision::Rewind { .. }), "{decision:?}");
    let rewind = kept(&places, &torn, meta.path(), 300);
    rewind.carry_out().unwrap();
    server.restart().await;
    assert_eq!(executed(&server).await, acknowledged);
    assert_eq!(everything(&server).await, before);

    // A clean shutdown reports success for waiting commits.
    let places = server.mysql_client.log_paths(LONG).await.unwrap();
    wait_for_ever(&server).await;
    let mut conn = server.client().await;
    let waiting = tokio::spawn(async move { conn.query_drop("INSERT INTO d.t VALUES (2)").await });
    eventually("it waits", || async {
        server.mysql_client.observe(LONG).await.unwrap().semi_sync_source.unwrap().waiting_sessions == 1
    })
    .await;
    server.mysql_client.close_idle();
    server.mysql_client.terminate(&server.mysqld).unwrap();
    server.mysqld.gone(LONG).await.unwrap();
    let _ = waiting.await.unwrap();
    let tail = tail_of(&places, &acknowledged).await;
    let Decision::Refuse { condition, .. } = decide(&facts(&places, &tail)) else { panic!("{tail:?}") };
    assert!(condition.contains("closed its binlog cleanly"), "{condition}");

    // A failed quarantine prevents the rewind.
    let blocked = tempfile::tempdir().unwrap();
    std::fs::write(quarantine_root(blocked.path()), "").unwrap();
    let error = quarantine_tail(blocked.path(), &tail, dropped(&places), &Default::default()).unwrap_err();
    assert!(error.to_string().contains("cannot be kept"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_server_rewind_shortens_the_copy_of_a_missing_index() {
    let mut server = Server::start(184).await;
    server
        .sql("SET GLOBAL super_read_only = 0; CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY)")
        .await;
    let acknowledged = executed(&server).await;
    let paths = server.mysql_client.log_paths(LONG).await.unwrap();
    let index = paths.binlog_index.clone().unwrap();
    let listed = std::fs::read_to_string(&index).unwrap();
    server.sql("INSERT INTO d.t VALUES (1); FLUSH BINARY LOGS").await;
    kill(&server).await;
    let copy = index.with_extension("index_crash_safe");
    std::fs::rename(&index, &copy).unwrap();

    let meta = tempfile::tempdir().unwrap();
    let tail = tail_of(&paths, &acknowledged).await;
    kept(&paths, &tail, meta.path(), 202).carry_out().unwrap();
    assert_eq!(std::fs::read_to_string(&copy).unwrap(), listed);
    server.restart().await;
    assert!(std::fs::read_to_string(&index).unwrap().starts_with(&listed));
}
