//! The logical copy of a serving server: its position is exact, its clients go on, and its obstacles are found early.
#![allow(clippy::unwrap_used, clippy::panic)]

use crate::support::{ADMIN, LONG, Server, client, eventually, is_57, mysql_client_options};
use mysql_async::prelude::{FromRow, Queryable};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinSet;
use xenon_backup::{
    AccountName, Checksums, CopyError, Exemptions, ImportCopy, import_data, locked_tables,
    rehearse_definitions,
};
use xenon_mysql::{Applied, MysqlClient, MysqlClientOptions, PeerTls};
use xenon_plan::import::ImportProgress;
use xenon_plan::observation::SourceAddress;

/// A source, and the node that imports it.
struct Pair {
    source: Server,
    node: Server,
    /// An account of the source without `SUPER`.
    mover: MysqlClient,
    is_mariadb: bool,
}

async fn one<T: FromRow + Send + 'static>(server: &Server, sql: &str) -> T {
    server.client().await.query_first(sql).await.unwrap().unwrap()
}

fn kept_accounts() -> BTreeSet<AccountName> {
    [(ADMIN, "%"), ("root", "localhost")].map(|(user, host)| (user.to_owned(), host.to_owned())).into()
}

impl Pair {
    async fn mariadb(number: u8) -> Self {
        let node = "log-slave-updates\nplugin-load-add = simple_password_check";
        let (source, node) =
            tokio::join!(Server::start_mariadb(number, ""), Server::start_mariadb(number + 1, node));
        Self::of(source, node, true).await
    }

    async fn mysql(number: u8) -> Self {
        let (source, node) = tokio::join!(Server::start(number), Server::start(number + 1));
        Self::of(source, node, false).await
    }

    async fn of(source: Server, node: Server, is_mariadb: bool) -> Self {
        // One applier must keep up with all writers.
        node.sql("SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 0").await;
        source.mysql_client.control(LONG).await.unwrap().open_source(LONG).await.unwrap();
        source
            .sql(
                "CREATE DATABASE d; CREATE USER mover IDENTIFIED BY 'mover'; \
                 GRANT SELECT, PROCESS, LOCK TABLES, SHOW VIEW, EVENT, TRIGGER, REPLICATION SLAVE, REPLICATION CLIENT \
                 /*!80000 , XA_RECOVER_ADMIN */ /*M! , SLAVE MONITOR */ ON *.* TO mover; \
                 CREATE TABLE d.digits (n INT); INSERT INTO d.digits VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9)",
            )
            .await;
        let mover = MysqlClient::new(MysqlClientOptions {
            user: "mover".to_owned(),
            password: "mover".into(),
            ..mysql_client_options(&source.host, source.port)
        });
        Self { source, node, mover, is_mariadb }
    }

    async fn import(
        &self,
        throttle_mib_s: u32,
        progress: watch::Sender<ImportProgress>,
    ) -> Result<Vec<String>, CopyError> {
        let node = &self.node.mysql_client;
        node.control(LONG).await.unwrap().remove_channel(LONG).await.unwrap();
        self.node.sql(node.server_dialect(LONG).await.unwrap().keywords().reset_binlog).await;
        let position = watch::Sender::default();
        Box::pin(import_data(
            &self.mover,
            node,
            ImportCopy { kept_accounts: kept_accounts(), throttle_mib_s, progress, position },
        ))
        .await
    }

    async fn connect_node(&self) {
        let address = SourceAddress { host: self.source.host.clone(), port: self.source.port };
        let tls = if self.is_mariadb || is_57() { PeerTls::Off } else { PeerTls::Unverified };
        let mut control = self.node.mysql_client.control(LONG).await.unwrap();
        control.replace_channel(&address, "mover", &"mover".into(), &tls, LONG).await.unwrap();
    }

    /// Replication from one snapshot's position to the next must yield exactly the next snapshot's rows.
    async fn assert_equal_at_a_new_snapshot(&self) {
        let checksums = Checksums::of(&self.mover).await.unwrap();
        self.connect_node().await;
        let mut control = self.node.mysql_client.control(LONG).await.unwrap();
        control.replicate_until(&checksums.position, LONG).await.unwrap();
        let reached = control.reach(&checksums.position, LONG * 3).await.unwrap();
        assert_eq!(
            reached,
            Applied::Applied,
            "{:?}",
            self.node.mysql_client.observe(LONG).await.map(|it| it.replication)
        );
        control.stop_replication(LONG).await.unwrap();
        assert_eq!(self.differences(checksums, &[]).await, [""; 0]);
    }

    async fn differences(&self, checksums: Checksums, accepted: &[&str]) -> Vec<String> {
        let accepted = accepted.iter().map(|name| (*name).to_owned()).collect();
        let exempt = Exemptions { kept_accounts: kept_accounts(), accepted };
        checksums.compare(&self.node.mysql_client, exempt).await.unwrap()
    }

    /// Creates a table of 1,000 rows.
    async fn create_large(&self, name: &str, engine: &str, row_bytes: u32) {
        let sql = format!(
            "USE d; CREATE TABLE {name} (id INT PRIMARY KEY, body TEXT) ENGINE = {engine}; INSERT INTO {name} \
             SELECT a.n * 100 + b.n * 10 + c.n, REPEAT('x', {row_bytes}) FROM digits a, digits b, digits c; ANALYZE TABLE {name}"
        );
        self.source.sql(&sql).await;
    }
}

/// Sessions that repeat a statement. The server fails one that waits two seconds for a lock.
#[derive(Default)]
struct Clients {
    tasks: JoinSet<Duration>,
    is_done: Arc<AtomicBool>,
}

impl Clients {
    async fn add(&mut self, server: &Server, sql: &'static str) {
        let mut session = server.client().await;
        session.query_drop("SET lock_wait_timeout = 2").await.unwrap();
        let is_done = Arc::clone(&self.is_done);
        self.tasks.spawn(async move {
            let mut longest = Duration::ZERO;
            while !is_done.load(Ordering::Relaxed) {
                let began = Instant::now();
                session.query_drop(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
                longest = longest.max(began.elapsed());
            }
            longest
        });
    }

    async fn end(self, case: &str) {
        self.is_done.store(true, Ordering::Relaxed);
        println!(
            "{case}: the longest statement took {:?}",
            self.tasks.join_all().await.iter().max().unwrap()
        );
    }
}

/// The account lacks `RELOAD`, so every flush is denied.
async fn copies_a_managed_server(pair: &Pair) {
    let Pair { source, node, .. } = pair;
    let mut mover = client(&source.host, source.port, "mover", "mover").await.unwrap();
    mover.query_drop("FLUSH TABLES WITH READ LOCK").await.unwrap_err();
    source
        .sql(
            "CREATE TABLE mysql.rds_heartbeat2 (id INT PRIMARY KEY, value BIGINT); \
             INSERT INTO mysql.rds_heartbeat2 VALUES (1, 1); CREATE USER rdsadmin@localhost IDENTIFIED BY 'x'; \
             CREATE USER old@'retired-host' IDENTIFIED BY 'x'; FLUSH PRIVILEGES",
        )
        .await;
    pair.create_large("large", "InnoDB", 3_000).await;
    let (progress, seen) = watch::channel(ImportProgress::default());
    let notes = pair.import(0, progress).await.unwrap().join("\n");
    let ImportProgress { done, total, checked } = *seen.borrow();
    assert_eq!(total, Some(done));
    assert!(checked > done / 2 && checked <= done, "{checked} of {done}");
    assert!(notes.contains("'rdsadmin'@'localhost' belongs to the provider"), "{notes}");
    assert_eq!(one::<u32>(node, "SELECT COUNT(*) FROM mysql.user WHERE User = 'rdsadmin'").await, 0);
    if pair.is_mariadb {
        assert!(notes.contains("'old'@'retired-host' is ignored"), "{notes}");
        assert!(one::<bool>(node, "SELECT @@strict_password_validation").await);
    }
    source.sql("UPDATE mysql.rds_heartbeat2 SET value = 2").await;
    pair.assert_equal_at_a_new_snapshot().await;
    assert_eq!(one::<u32>(node, "SELECT value FROM mysql.rds_heartbeat2").await, 2);
    source.sql("DROP TABLE d.large; GRANT RELOAD ON *.* TO mover").await;
}

/// The tables have no keys, so a transaction on the wrong side of a position leaves a row too many or too few.
async fn is_exact_under_writes_and_a_long_read(pair: &Pair, snapshots: u32) {
    let source = &pair.source;
    source.sql("CREATE TABLE d.t (n INT); INSERT INTO d.t VALUES (0); CREATE TABLE d.plain (n INT) ENGINE = MyISAM").await;
    if !pair.is_mariadb {
        // As on a slow disk, the next group of commits has its GTIDs before the last one has ended.
        source.sql("SET GLOBAL binlog_group_commit_sync_delay = 10000").await;
    }
    let mut report = source.client().await;
    let report_id = report.id();
    let report = tokio::spawn(async move { report.query_drop("SELECT SLEEP(600) FROM d.t LIMIT 1").await });
    let reads = "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'";
    eventually("the report runs", || one::<bool>(source, reads)).await;
    let mut clients = Clients::default();
    for _ in 0..8 {
        clients.add(source, "INSERT INTO d.t VALUES (1); DO SLEEP(RAND() / 100)").await;
    }
    clients.add(source, "SET lock_wait_timeout = 60; INSERT INTO d.plain VALUES (1); DO SLEEP(0.02)").await;
    let xa =
        "XA START 'x'; INSERT INTO d.t VALUES (2); XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x'; DO SLEEP(0.05)";
    clients.add(source, xa).await;
    pair.import(0, watch::Sender::default()).await.unwrap();
    for _ in 0..snapshots {
        pair.assert_equal_at_a_new_snapshot().await;
    }
    clients.end("a long read").await;
    assert!(!report.is_finished());
    source.sql(&format!("KILL {report_id}; DROP TABLE d.t, d.plain")).await;
}

/// Two tables change places after the snapshot has begun, and before it holds them. Only the binary log shows that.
async fn notices_an_exchange_of_tables(pair: &Pair) {
    let source = &pair.source;
    source.sql("USE d; CREATE TABLE a (n INT); CREATE TABLE b (n INT); INSERT INTO a VALUES (1)").await;
    pair.create_large("large", "InnoDB", 100).await;
    let mut holder = source.client().await;
    holder.query_drop("LOCK TABLES d.large WRITE").await.unwrap();
    let application = async {
        let waits =
            "SELECT COUNT(*) > 0 FROM information_schema.PROCESSLIST WHERE STATE LIKE '%metadata lock'";
        eventually("the snapshot waits for the largest table", || one::<bool>(source, waits)).await;
        source.sql("RENAME TABLE d.a TO d.c, d.b TO d.a, d.c TO d.b").await;
        holder.query_drop("UNLOCK TABLES").await.unwrap();
    };
    tokio::join!(pair.import(0, watch::Sender::default()), Box::pin(application)).0.unwrap();
    source.sql("DROP TABLE d.large").await;
    pair.assert_equal_at_a_new_snapshot().await;
}

async fn gives_way_only_to_clients_that_wait_for_it(pair: &Pair) {
    let source = &pair.source;
    pair.create_large("large", "InnoDB", 15_000).await;
    if pair.is_mariadb {
        // This account cannot release a table that it has read.
        let (progress, mut seen) = watch::channel(ImportProgress::default());
        let application = async {
            seen.wait_for(|it| it.done > 1 << 18).await.unwrap();
            source.sql("SET lock_wait_timeout = 2; ALTER TABLE d.digits COMMENT 'changed'").await;
        };
        tokio::join!(pair.import(1, progress), Box::pin(application)).0.unwrap_err();
        source.sql("GRANT BINLOG ADMIN ON *.* TO mover").await;
    }
    let (progress, mut seen) = watch::channel(ImportProgress::default());
    let application = async {
        seen.wait_for(|it| it.done > 1 << 18).await.unwrap();
        let is_lenient: bool = one(&pair.node, "SELECT @@log_bin_trust_function_creators").await;
        assert!(!is_lenient, "an interruption would leave the node's setting changed");
        // The small table has been released, so this wait is not the copy's fault.
        let mut holder = source.client().await;
        holder.query_drop("SET lock_wait_timeout = 2; LOCK TABLES d.digits WRITE").await.unwrap();
        source
            .client()
            .await
            .query_drop("SET lock_wait_timeout = 2; SELECT * FROM d.digits")
            .await
            .unwrap_err();
        holder.query_drop("UNLOCK TABLES").await.unwrap();
        assert!(seen.has_changed().is_ok(), "the copy has ended");

        let mut clients = Clients::default();
        clients.add(source, "SELECT id FROM d.large LIMIT 1").await;
        source.sql("SET lock_wait_timeout = 2; ALTER TABLE d.large COMMENT 'changed'").await;
        clients.end("a schema change").await;
    };
    let (copied, ()) = tokio::join!(pair.import(1, progress), Box::pin(application));
    let error = copied.unwrap_err();
    assert!(!error.is_permanent() && error.to_string().contains("waited for `d`.`large`"), "{error}");
    source.sql("DROP TABLE d.large").await;
}

/// Each table has its own columns, so a definition that is read ahead for the wrong table fails the copy.
async fn copies_many_small_tables(pair: &Pair) {
    let create = |n| format!("CREATE TABLE many.t{n} (c{n} INT PRIMARY KEY) SELECT {n} AS c{n}");
    let tables: Vec<_> = (0..120).map(create).collect();
    pair.source.sql(&format!("CREATE DATABASE many; {}", tables.join(";"))).await;
    pair.import(0, watch::Sender::default()).await.unwrap();
    assert_eq!(one::<u32>(&pair.node, "SELECT c119 FROM many.t119").await, 119);
    pair.assert_equal_at_a_new_snapshot().await;
    pair.source.sql("DROP DATABASE many").await;
}

async fn releases_a_small_locked_table_before_a_large_one(pair: &Pair) {
    let Pair { source, node, .. } = pair;
    pair.create_large("large", "MyISAM", 40_000).await;
    source.sql("CREATE TABLE d.tiny (n INT) ENGINE = MyISAM").await;
    let locked = locked_tables(&pair.mover).await.unwrap();
    let waits: Vec<_> = locked.iter().map(|it| (it.name.as_str(), it.bytes_until_release >> 20)).collect();
    assert_eq!(waits, [("`d`.`tiny`", 0), ("`d`.`large`", 38)]);
    let (progress, mut seen) = watch::channel(ImportProgress::default());
    let mut brake = node.client().await;
    let application = async {
        seen.wait_for(|it| it.total.is_some()).await.unwrap();
        brake.query_drop("FLUSH TABLES WITH READ LOCK").await.unwrap();
        source.sql("SET lock_wait_timeout = 2; INSERT INTO d.tiny VALUES (1)").await;
        source.client().await.query_drop("SET lock_wait_timeout = 1; DELETE FROM d.large").await.unwrap_err();
        brake.query_drop("UNLOCK TABLES").await.unwrap();
    };
    tokio::join!(pair.import(0, progress), Box::pin(application)).0.unwrap();
    pair.assert_equal_at_a_new_snapshot().await;
    source.sql("DROP TABLE d.large, d.tiny").await;
}

/// The node's default row format does not allow long keys.
async fn a_rehearsal_lists_every_failure(pair: &Pair) {
    let Pair { source, node, .. } = pair;
    node.sql("SET GLOBAL innodb_default_row_format = COMPACT").await;
    // MySQL 5.7 does not say which variables were set.
    let options = std::fs::read_to_string(&node.options.defaults_file).unwrap();
    std::fs::write(&node.options.defaults_file, options + "innodb-default-row-format = COMPACT\n").unwrap();
    source
        .sql(
            "CREATE TABLE d.first (k VARBINARY(1000) PRIMARY KEY); CREATE TABLE d.second LIKE d.first; \
             CREATE VIEW d.fine AS SELECT n FROM d.digits; CREATE PROCEDURE d.p() SELECT 1",
        )
        .await;
    let rehearse = rehearse_definitions(&pair.mover, &node.mysql_client, node.options.clone(), LONG * 3);
    let found = Box::pin(rehearse).await.unwrap();
    assert!(found.is_complete);
    assert!(
        matches!(&found.failures[..], [a, b] if a.contains("`first`") && b.contains("`second`")),
        "{found:?}"
    );
    assert!(!node.dir.path().join("data.xenon-trial").exists());
    let error = pair.import(0, watch::Sender::default()).await.unwrap_err();
    assert!(error.is_permanent(), "{error}");
    source.sql("DROP TABLE d.first, d.second").await;
}

/// Each transaction adds one row and takes one GTID, so a position says how many rows its snapshot must have.
async fn is_exact_on_a_busy_replica(pair: &Pair) {
    let Pair { source, node, .. } = pair;
    source.sql("CREATE TABLE d.marks (n CHAR(8))").await;
    pair.import(0, watch::Sender::default()).await.unwrap();
    let before = node.mysql_client.executed(LONG).await.unwrap();
    pair.connect_node().await;
    let keywords = node.mysql_client.server_dialect(LONG).await.unwrap().keywords();
    node.sql(&format!("START {}", keywords.replica)).await;
    let mut clients = Clients::default();
    // The applier sleeps too, and owns a GTID meanwhile.
    let insert = "SET binlog_format = STATEMENT; INSERT INTO d.marks VALUES (CONCAT('~mark~', SLEEP(0.02)))";
    for _ in 0..12 {
        clients.add(source, insert).await;
    }
    eventually("the replica applies", || one::<bool>(node, "SELECT COUNT(*) > 20 FROM d.marks")).await;
    for _ in 0..5 {
        let mut export = xenon_backup::Export::start(&node.mysql_client, 0).await.unwrap();
        let mut stream = Vec::new();
        while let Some(chunk) = export.next().await.unwrap() {
            stream.extend(chunk);
        }
        let stream = String::from_utf8_lossy(&stream);
        let position = stream.rsplit('\'').nth(1).unwrap();
        assert_eq!(
            stream.matches("~mark~").count(),
            last_number(position) - last_number(&before.to_string())
        );
    }
    clients.end("a replica").await;
}

fn last_number(position: &str) -> usize {
    position.rsplit('-').next().unwrap().parse().unwrap()
}

/// Commits follow one another as fast as the server can. Each adds one to a counter, and takes one GTID.
async fn is_exact_on_a_saturated_server(pair: Pair) {
    let Pair { source, node, .. } = &pair;
    source
        .sql(
            "GRANT RELOAD ON *.* TO mover; SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 0; USE d; \
             CREATE TABLE counters (id INT PRIMARY KEY, n INT); INSERT INTO counters SELECT n, 0 FROM digits; \
             CREATE PROCEDURE work(own INT, rounds INT) WHILE rounds > 0 DO \
             UPDATE counters SET n = n + 1 WHERE id = own; SET rounds = rounds - 1; END WHILE",
        )
        .await;
    let transactions =
        async |server: &Server| last_number(&server.mysql_client.executed(LONG).await.unwrap().to_string());
    let before = transactions(source).await;
    let mut clients = Clients::default();
    for _ in 0..10 {
        clients.add(source, "CALL d.work(CONNECTION_ID() % 10, 20)").await;
    }
    for round in 0..40 {
        pair.import(0, watch::Sender::default()).await.unwrap();
        let counted: usize = one(node, "SELECT SUM(n) FROM d.counters").await;
        assert_eq!(counted, transactions(node).await - before, "round {round}");
    }
    clients.end("a saturated server").await;
    let logs: Vec<mysql_async::Row> = source.client().await.query("SHOW BINARY LOGS").await.unwrap();
    println!("{} commits in {} log file(s)", transactions(source).await, logs.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_is_exact_on_a_saturated_mariadb() {
    Box::pin(is_exact_on_a_saturated_server(Box::pin(Pair::mariadb(185)).await)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_is_exact_on_a_saturated_mysql() {
    Box::pin(is_exact_on_a_saturated_server(Box::pin(Pair::mysql(187)).await)).await;
}

/// Rows that arrive slightly out of order could leave the pages half empty.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_a_parallel_load_fills_its_pages() {
    let pair = Box::pin(Pair::mariadb(189)).await;
    pair.source
        .sql(
            "USE d; CREATE TABLE t (id INT PRIMARY KEY, k CHAR(32), body CHAR(150), UNIQUE KEY (k)); \
             INSERT INTO t SELECT seq, MD5(seq), REPEAT('x', 150) FROM seq_1_to_200000; ANALYZE TABLE t",
        )
        .await;
    pair.import(0, watch::Sender::default()).await.unwrap();
    pair.node.sql("ANALYZE TABLE d.t").await;
    let size = "SELECT DATA_LENGTH FROM information_schema.TABLES WHERE TABLE_NAME = 't'";
    let original: u64 = one(&pair.source, size).await;
    let copied: u64 = one(&pair.node, size).await;
    println!("{original} bytes have become {copied}");
    assert!(copied < original * 11 / 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_tables_that_the_nodes_rules_would_reject() {
    let pair = Box::pin(Pair::mysql(221)).await;
    pair.source
        .sql(
            "SET @xenon = 0 /*!80400 , restrict_fk_on_non_standard_key = OFF */; \
             CREATE TABLE d.parent (id INT PRIMARY KEY, code INT, KEY (code)); \
             CREATE TABLE d.without_key (code INT, FOREIGN KEY (code) REFERENCES d.parent (code))",
        )
        .await;
    pair.node
        .sql(
            "SET @xenon = 0 /*!80013 , GLOBAL sql_require_primary_key = ON */ \
             /*!80030 , GLOBAL sql_generate_invisible_primary_key = ON */",
        )
        .await;
    pair.import(0, watch::Sender::default()).await.unwrap();
    pair.assert_equal_at_a_new_snapshot().await;
    Box::pin(keeps_the_stop_words(&pair)).await;
}

/// `d.older` predates the source's stop word table, whose schema sorts last.
async fn keeps_the_stop_words(pair: &Pair) {
    let create = |name: &str| {
        format!(
            "CREATE TABLE d.{name} (id INT PRIMARY KEY, t TEXT, FULLTEXT (t)); \
             INSERT INTO d.{name} VALUES (1, 'banana'), (2, 'about')"
        )
    };
    let found = async |name: &str| -> String {
        let sql = format!(
            "SELECT GROUP_CONCAT(t) FROM d.{name} WHERE MATCH (t) AGAINST ('banana about' IN BOOLEAN MODE)"
        );
        one(&pair.node, &sql).await
    };
    let choose = "SET GLOBAL innodb_ft_server_stopword_table = 'search/words'";
    let words = "CREATE DATABASE search; CREATE TABLE search.words (value VARCHAR(32)); \
         INSERT INTO search.words VALUES ('banana')";
    pair.source.sql(&[&create("older"), words, choose, &create("newer")].join("; ")).await;

    // The node lacks the setting, and the account cannot read each table's list.
    let notes = pair.import(0, watch::Sender::default()).await.unwrap().join("\n");
    assert!(notes.contains("gets the stop words of search.words"), "{notes}");
    assert_eq!(found("newer").await, "about");

    pair.node.sql(choose).await;
    pair.source.sql("GRANT SUPER ON *.* TO mover").await;
    pair.import(0, watch::Sender::default()).await.unwrap();
    assert_eq!([found("older").await, found("newer").await], ["banana", "about"]);
}

async fn all_cases(pair: Pair) {
    Box::pin(copies_a_managed_server(&pair)).await;
    Box::pin(is_exact_under_writes_and_a_long_read(&pair, 8)).await;
    Box::pin(notices_an_exchange_of_tables(&pair)).await;
    Box::pin(gives_way_only_to_clients_that_wait_for_it(&pair)).await;
    Box::pin(copies_many_small_tables(&pair)).await;
    Box::pin(releases_a_small_locked_table_before_a_large_one(&pair)).await;
    Box::pin(a_rehearsal_lists_every_failure(&pair)).await;
    Box::pin(is_exact_on_a_busy_replica(&pair)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_keeps_the_stop_words_of_mariadb() {
    Box::pin(keeps_the_stop_words(&Box::pin(Pair::mariadb(223)).await)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_copies_a_serving_mariadb() {
    all_cases(Box::pin(Pair::mariadb(181)).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_copies_a_serving_mysql() {
    all_cases(Box::pin(Pair::mysql(183)).await).await;
}
