//! Copies of MariaDB servers with the real tool: by stream to another node, which then goes on from there, and as a
//! backup. The same functions carry xtrabackup's stream for MySQL.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::support::sql_files;

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use xenon_backup::{
    BackupOrigin, BackupProgress, BackupReceiver, BackupRequest, BackupSender, BackupToolPaths, BackupTools,
    CopyPosition, ScratchOptions, ServeRequest, StreamLimits, StreamSettings, Tool, WorkDir, check_backup,
    check_complete, copy_backup, copy_node_files, finalize_copy, find_backup_tools, prepare_copy,
    read_backup, read_position, remove_non_data_files, take_backup,
};
use xenon_dialect::Flavor;
use xenon_gtid::GtidSet;
use xenon_gtid::mariadb::{set_of, uuid_of};
use xenon_mysql::{MysqlClient, MysqlClientOptions, written_at};
use xenon_mysqld::MysqldOptions;

/// Contains the characters that need quoting.
const PASSWORD: &str = r#"p'a\s"s#w;ä b"#;
pub(crate) const LONG: Duration = Duration::from_secs(30);

fn program(base: &Path, name: &str) -> PathBuf {
    let places = [base.join("bin").join(name), base.join("sbin").join(name)];
    places.into_iter().find(|path| path.is_file()).expect(name)
}

/// A server in a directory of its own. Killed when dropped.
pub(crate) struct MariaDb {
    base: PathBuf,
    dir: PathBuf,
    port: u16,
    child: Option<Child>,
}

impl MariaDb {
    /// Writes only the option file.
    pub(crate) fn at(base: &Path, dir: &Path, id: u32) -> Self {
        std::fs::create_dir_all(dir.join("meta")).unwrap();
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let text = format!(
            "[mysqld]\nuser = root\ndatadir = {dir}/data\nsocket = {dir}/s\npid-file = {dir}/pid\n\
             tmpdir = {dir}\nbind-address = 127.0.0.1\nport = {port}\nserver-id = {id}\nlog-bin = bin\nlog-slave-updates\n\
             gtid-strict-mode\nskip-slave-start\nrpl-semi-sync-slave-enabled\ninnodb-buffer-pool-size = 32M\n\
             innodb-log-file-size = 8M\nlc-messages-dir = {share}\ncharacter-sets-dir = {share}/charsets\n",
            dir = dir.display(),
            share = base.join("share/mysql").display(),
        );
        std::fs::write(dir.join("my.cnf"), text).unwrap();
        Self { base: base.to_owned(), dir: dir.to_owned(), port, child: None }
    }

    /// Initializes and starts a server.
    pub(crate) fn new(base: &Path, dir: &Path, id: u32) -> Self {
        Self::at(base, dir, id).initialized()
    }

    pub(crate) fn with_options(self, lines: &str) -> Self {
        let path = self.dir.join("my.cnf");
        std::fs::write(&path, std::fs::read_to_string(&path).unwrap() + lines).unwrap();
        self
    }

    pub(crate) fn initialized(self) -> Self {
        let mut server = self;
        std::fs::create_dir_all(server.data()).unwrap();
        let mut sql = b"CREATE DATABASE mysql;\nUSE mysql;\n".to_vec();
        for file in ["mysql_system_tables.sql", "mysql_system_tables_data.sql"] {
            sql.extend(sql_files::read(&server.base, file));
        }
        sql_files::bootstrap(server.mysqld().arg("--skip-log-bin"), &sql);
        server.start();
        let password = PASSWORD.replace('\\', "\\\\").replace('\'', "\\'");
        server.sql(&format!(
            "SET sql_log_bin = 0; CREATE USER agent@localhost IDENTIFIED BY '{password}'; \
             GRANT ALL ON *.* TO agent@localhost; CREATE USER repl@localhost IDENTIFIED BY 'r'; \
             GRANT REPLICATION SLAVE ON *.* TO repl@localhost"
        ));
        server
    }

    fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    fn mysqld(&self) -> Command {
        let mut command = Command::new(program(&self.base, "mariadbd"));
        command.arg(format!("--defaults-file={}", self.dir.join("my.cnf").display()));
        command
    }

    fn start(&mut self) {
        let log = std::fs::File::create(self.dir.join("log")).unwrap();
        let mut command = self.mysqld();
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        self.child = Some(command.spawn().unwrap());
        let began = Instant::now();
        while self.client("root", "SELECT 1").is_err() {
            let log = std::fs::read_to_string(self.dir.join("log")).unwrap_or_default();
            assert!(self.child.as_mut().unwrap().try_wait().unwrap().is_none(), "it has ended: {log}");
            assert!(began.elapsed() < LONG, "it does not serve: {log}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn client(&self, user: &str, sql: &str) -> Result<String, String> {
        let output = Command::new(program(&self.base, "mariadb"))
            .args(["--no-defaults", "-N", "-B", "-u", user, "-e", sql])
            .arg(format!("--socket={}", self.dir.join("s").display()))
            .stdin(Stdio::null())
            .output()
            .unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
            false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
        }
    }

    pub(crate) fn sql(&self, sql: &str) -> String {
        self.client("root", sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    /// Returns a client that connects as the agent does.
    pub(crate) fn mysql_client(&self) -> MysqlClient {
        MysqlClient::new(MysqlClientOptions {
            host: "localhost".to_owned(),
            port: self.port,
            socket: Some(self.dir.join("s")),
            user: "agent".to_owned(),
            password: PASSWORD.into(),
            connect_deadline: Duration::from_secs(5),
        })
    }

    fn options(&self) -> MysqldOptions {
        MysqldOptions {
            mysqld: program(&self.base, "mariadbd"),
            defaults_file: self.dir.join("my.cnf"),
            extra_args: vec![],
            data_dir: None,
            user: None,
            meta_dir: self.dir.join("meta"),
        }
    }

    pub(crate) fn places(&self) -> BackupToolPaths {
        BackupToolPaths { bindir: ".".into(), mysqld: self.options().mysqld }
    }

    pub(crate) fn serve_request(&self) -> ServeRequest {
        ServeRequest {
            mysql_client: self.mysql_client(),
            mysqld: self.options(),
            data_dir: self.data(),
            parent: self.dir.join("meta"),
            parallel: 2,
            iops: 100_000,
            throttle_mib_s: 0,
        }
    }

    pub(crate) fn backup_request(&self, to: &Path) -> BackupRequest {
        BackupRequest {
            mysqld: self.options(),
            mysql_client: self.mysql_client(),
            to: to.to_owned(),
            throttle_mib_per_s: 0,
            stream: StreamSettings { places: self.places(), parallel: 2, iops: 0, memory: "64M".to_owned() },
            origin: BackupOrigin {
                node: "a:1".to_owned(),
                cluster: None,
                tool: "xenon".to_owned(),
                possible_loss: None,
            },
        }
    }

    fn follow(&self, source: &Self) {
        self.sql(&format!(
            "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {}, MASTER_USER = 'repl', MASTER_PASSWORD = 'r', \
             MASTER_SSL = 0, MASTER_USE_GTID = slave_pos; START SLAVE",
            source.port
        ));
    }

    fn has_all_of(&self, source: &Self) {
        let position = source.sql("SELECT @@gtid_binlog_pos");
        let waited = self.sql(&format!("SELECT MASTER_GTID_WAIT('{position}', 20)"));
        assert_eq!(waited, "0", "{}", self.sql("SHOW SLAVE STATUS"));
    }
}

impl Drop for MariaDb {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// The donor's stream, unpacked and prepared in `to`.
async fn copied(kit: &BackupTools, donor: &MariaDb, to: &Path, work: &Path) -> u64 {
    let limits = StreamLimits::default();
    let mut give = BackupSender::start(kit, &donor.serve_request(), limits).await.expect("begun");
    let mut take = BackupReceiver::start(kit, to, work, limits).expect("begun");
    while let Some(chunk) = give.next().await.expect("more") {
        take.write(&chunk).await.expect("taken");
    }
    let bytes = give.finish().await.expect("the tool says that it is done");
    take.finish().await.expect("unpacked");
    assert!(!donor.dir.join("meta/stream-give/login.cnf").exists(), "the password's file is gone");
    prepare_copy(kit, to, work, 64 << 20, limits).await.expect("prepared");
    bytes
}

/// The old primary is rebuilt from a replica that lags, and so lacks what the old primary wrote last.
#[tokio::test]
async fn server_mariadb_rebuilt_node_recovers_its_own_transactions() {
    let base = xenon_skip::require("mariadb");
    let dir = tempfile::Builder::new().prefix("xenon-mariadb-").tempdir().unwrap();
    let old = MariaDb::new(&base, &dir.path().join("1"), 1);
    let donor = MariaDb::new(&base, &dir.path().join("2"), 2);
    old.sql(
        "CREATE DATABASE app; CREATE TABLE app.t (id INT AUTO_INCREMENT PRIMARY KEY, b VARCHAR(2000));
         CREATE TABLE app.aria (a INT) ENGINE = Aria; INSERT INTO app.aria VALUES (1);
         SET SESSION server_id = 9; INSERT INTO app.t (b) VALUES (REPEAT('x', 2000))",
    );
    for _ in 0..11 {
        old.sql("INSERT INTO app.t (b) SELECT b FROM app.t");
    }
    donor.follow(&old);
    donor.has_all_of(&old);
    let before = donor.mysql_client().facts(LONG).await.unwrap();
    assert_eq!(before.server_uuid, Some(uuid_of(0, 2)));
    donor.sql("STOP SLAVE SQL_THREAD");
    old.sql("INSERT INTO app.t (b) VALUES ('its own')");

    let kit =
        find_backup_tools(Tool::Mariabackup, &donor.places()).await.expect("beside the server's program");
    assert!(kit.version.contains("MariaDB") && kit.program.starts_with(&base), "{kit:?}");
    let new = dir.path().join("3");
    let mut node = MariaDb::at(&base, &new, 1);
    let work = WorkDir::open(&new, "work", &new).unwrap();
    let copy = work.path().join("data");
    let bytes = copied(&kit, &donor, &copy, work.path()).await;
    assert!(bytes > 4 << 20, "{bytes} bytes");
    let position = read_position(&copy).expect("a position");
    let applied = donor.sql("SELECT @@gtid_slave_pos");
    assert_eq!(position, CopyPosition::MariaDb(set_of(&applied).unwrap()));
    remove_non_data_files(&copy).expect("tidied");
    assert!(!copy.join("xtrabackup_info").exists() && copy.join("aria_log.00000001").exists());

    // The donor has since caught up and become the primary.
    donor.sql("START SLAVE SQL_THREAD");
    donor.has_all_of(&old);
    donor.sql("STOP SLAVE; INSERT INTO app.t (b) VALUES ('of the next one')");
    drop(old);

    let options = ScratchOptions::new(node.options(), work.clone(), 32);
    let facts = finalize_copy(&options, &copy, &position).await.expect("a server starts on it");
    assert_eq!((facts.executed.to_string(), facts.tables), (set_of(&applied).unwrap().to_string(), 2));
    check_complete(&copy).expect("complete");
    copy_node_files(&node.data(), &copy).expect("nothing to keep");
    assert!(!copy.join("mysqld-auto.cnf").exists(), "MariaDB has none");
    let written = written_at(
        &facts.executed,
        &[&before.executed, &donor.mysql_client().facts(LONG).await.unwrap().executed],
    );
    assert_eq!(written, before.executed, "nothing was applied since");

    std::fs::rename(&copy, node.data()).unwrap();
    node.start();
    let client = node.mysql_client();
    let mut control = client.control(LONG).await.unwrap();
    assert!(control.continue_log(&written, LONG).await.expect("it goes on"));
    assert!(!control.continue_log(&written, LONG).await.expect("it does already"));
    drop(control);
    let state = set_of(&node.sql("SELECT @@gtid_binlog_state")).unwrap();
    assert_eq!(state, written, "who wrote what, too");
    node.follow(&donor);
    node.has_all_of(&donor);
    let sums = "SELECT COUNT(*), SUM(CRC32(b)), SUM(b = 'its own') FROM app.t; SELECT * FROM app.aria";
    assert_eq!(node.sql(sums), donor.sql(sums));
    assert!(node.sql(sums).contains("2050\t") && node.sql(sums).contains("\t1\n1"), "{}", node.sql(sums));
    assert_eq!(node.sql("SELECT @@server_id"), "1");
    // The rebuilt node can serve replicas from any position.
    assert_eq!(
        set_of(&node.sql("SELECT @@gtid_binlog_state")),
        set_of(&donor.sql("SELECT @@gtid_binlog_state"))
    );
}

#[tokio::test]
async fn server_mariadb_says_why_its_tool_has_failed() {
    let base = xenon_skip::require("mariadb");
    let dir = tempfile::Builder::new().prefix("xenon-mariadb-").tempdir().unwrap();
    let donor = MariaDb::new(&base, dir.path(), 1);
    donor.sql("REVOKE ALL PRIVILEGES, GRANT OPTION FROM agent@localhost");
    let kit = find_backup_tools(Tool::Mariabackup, &donor.places()).await.expect("the tools");
    let mut give =
        BackupSender::start(&kit, &donor.serve_request(), StreamLimits::default()).await.expect("begun");
    let failed = loop {
        match give.next().await {
            Ok(Some(_)) => {}
            ended => break ended,
        }
    };
    let error = failed.expect_err("no rights").to_string();
    assert!(error.contains("mariadb-backup ended with") && !error.contains(PASSWORD), "{error}");
    assert!(!error.contains("IDENTIFIED"), "nor its hash: {error}");
    println!("{error}");
}

#[tokio::test]
async fn server_mariadb_is_backed_up_and_restored() {
    let base = xenon_skip::require("mariadb");
    let dir = tempfile::Builder::new().prefix("xenon-mariadb-").tempdir().unwrap();
    // The tool finds both only in the copy's backup-my.cnf.
    let options = "innodb-page-size = 8k\ninnodb-data-file-path = ibdata1:12M;ibdata2:12M:autoextend\n";
    let server = MariaDb::at(&base, &dir.path().join("1"), 1).with_options(options).initialized();
    server.sql("CREATE DATABASE shared; SET GLOBAL innodb_file_per_table = OFF;
         CREATE TABLE shared.t SELECT REPEAT('x', 1000000) b FROM shared.seq_1_to_12; SET GLOBAL innodb_file_per_table = ON");
    server.sql(
        "CREATE DATABASE app; CREATE DATABASE empty; CREATE TABLE app.t (id INT PRIMARY KEY, b LONGBLOB);
         SET SESSION server_id = 9; INSERT INTO app.t VALUES (1, REPEAT('x', 3000000)); SET SESSION server_id = 1;
         CREATE TABLE app.old (a INT) ENGINE = MyISAM; INSERT INTO app.old VALUES (7)",
    );
    let to = std::fs::canonicalize(dir.path()).unwrap().join("backup");
    let request = server.backup_request(&to);
    let (_hold, never) = watch::channel(false);
    let progress = watch::Sender::new(BackupProgress::default());
    let began = Instant::now();
    let manifest = take_backup(&request, &progress, never.clone()).await.expect("a backup");
    println!("{} bytes in {:?}", manifest.bytes, began.elapsed());
    let state: GtidSet = set_of(&server.sql("SELECT @@gtid_binlog_state")).unwrap();
    assert_eq!((manifest.server, manifest.method.as_str()), (Flavor::MariaDb, "mariabackup"));
    assert_eq!((&manifest.gtid_executed, manifest.tables, manifest.page_bytes), (&state, 3, 8192));
    assert!(!server.dir.join("meta/stream-backup").exists(), "no file with a password is left");
    assert_eq!(std::fs::read_dir(&to).unwrap().count(), 3);
    assert_eq!(read_backup(&to).await.expect("read"), manifest);
    check_backup(&to, &manifest, never.clone(), |_| {}).await.expect("sound");
    manifest.suits(&server.options().mysqld).await.expect("its own program");

    // An aborted replacement keeps the older backup.
    let (stop, cancelled) = watch::channel(false);
    let mut seen = progress.subscribe();
    let (ended, ()) = tokio::join!(take_backup(&request, &progress, cancelled), async {
        seen.wait_for(|now| now.phase == xenon_backup::BackupPhase::Copy && now.done_bytes > 0)
            .await
            .expect("it copies");
        stop.send_replace(true);
    });
    assert!(ended.expect_err("cancelled").to_string().contains("cancelled"));
    assert_eq!(read_backup(&to).await.expect("read"), manifest);
    assert!(!dir.path().join("backup.incomplete").exists());

    let mut node = MariaDb::at(&base, &dir.path().join("2"), 2).with_options(options);
    copy_backup(&to, &manifest, &node.data(), never, |_| {}).await.expect("copied");
    node.start();
    let client = node.mysql_client();
    assert!(client.control(LONG).await.unwrap().continue_log(&manifest.gtid_executed, LONG).await.unwrap());
    node.follow(&server);
    server.sql("INSERT INTO app.t VALUES (2, 'later')");
    node.has_all_of(&server);
    assert_eq!(node.sql("SELECT SUM(LENGTH(b)) FROM shared.t"), "12000000");
    let rows = "SELECT id, LENGTH(b) FROM app.t; SELECT * FROM app.old; SHOW DATABASES LIKE 'empty'";
    assert_eq!(node.sql(rows), "1\t3000000\n2\t5\n7\nempty");
}

#[tokio::test]
async fn server_mariadb_is_copied_after_a_failed_file_creation() {
    let base = xenon_skip::require("mariadb");
    let dir = tempfile::Builder::new().prefix("xenon-mariadb-").tempdir().unwrap();
    let donor = MariaDb::new(&base, dir.path(), 1);
    donor.sql("CREATE DATABASE app");
    let (obstacle, create) = (donor.data().join("app/t.ibd"), "CREATE TABLE app.t (id INT)");
    std::fs::write(&obstacle, "").unwrap();
    donor.client("root", create).expect_err("the file exists");
    // Some versions remove it themselves.
    let _ = std::fs::remove_file(obstacle);
    donor.sql(create);
    let kit = find_backup_tools(Tool::Mariabackup, &donor.places()).await.expect("the tools");
    let copy = dir.path().join("copy");
    copied(&kit, &donor, &copy, dir.path()).await;
    assert!(copy.join("app/t.ibd").is_file());
}
