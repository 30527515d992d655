//! Real servers for the integration tests of the mysql, mysqld and backup crates.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod mariadb;
pub(crate) mod sql_files;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};
use xenon_dialect::ServerVersion;
use xenon_mysql::{MysqlClient, MysqlClientOptions};
use xenon_mysqld::{Mysqld, MysqldOptions, find_mysqld};
#[allow(unused_imports, reason = "each test file is a program of its own")]
pub use xenon_plan::account::Members;

pub const ADMIN: &str = "agent";
/// Contains the characters that need quoting.
pub const PASSWORD: &str = r#"p'a\s"s%w;ä"#;
pub const SECOND: Duration = Duration::from_secs(1);
pub const LONG: Duration = Duration::from_secs(20);

/// One server with its own data directory, address and client. Killed when dropped.
pub struct Server {
    pub mysql_client: MysqlClient,
    pub mysqld: Mysqld,
    pub options: MysqldOptions,
    pub host: String,
    pub port: u16,
    pub dir: tempfile::TempDir,
}

impl Server {
    /// Starts a server. `number` is its server ID and selects its address, 127.0.71.N.
    pub async fn start(number: u8) -> Self {
        Self::start_with(number, "").await
    }

    pub async fn start_with(number: u8, settings: &str) -> Self {
        let dir = tempfile::Builder::new().prefix("xenon-mysql-").tempdir_in(scratch()).unwrap();
        copy_template(dir.path());
        let host = format!("127.0.71.{number}");
        let port = free_port(&host);
        let options = write_defaults(dir.path(), &host, port, number, settings);
        let mysql_client = MysqlClient::new(mysql_client_options(&host, port));
        let mysqld = Mysqld::start(&options).await.expect("start");
        let server = Self { mysql_client, mysqld, options, host, port, dir };
        server.wait_serving().await;
        server
    }

    pub async fn wait_serving(&self) {
        let started = Instant::now();
        while let Err(error) = self.mysql_client.probe(SECOND).await {
            assert!(started.elapsed() < LONG, "{error}; {}", self.mysqld.exit_record().await);
            assert!(self.mysqld.is_alive(), "{}", self.mysqld.exit_record().await);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Restarts the server after it has exited.
    pub async fn restart(&mut self) {
        self.mysqld = Mysqld::start(&self.options).await.expect("start");
        self.wait_serving().await;
    }

    /// A connection of its own, outside of [`MysqlClient`].
    pub async fn client(&self) -> Conn {
        client(&self.host, self.port, ADMIN, PASSWORD).await.expect("client")
    }

    pub async fn sql(&self, sql: &str) {
        self.client().await.query_drop(in_server_dialect(sql)).await.unwrap_or_else(|e| panic!("{sql}: {e}"));
    }

    pub fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.mysqld.kill();
        let started = Instant::now();
        while self.mysqld.is_alive() && started.elapsed() < SECOND {
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

pub async fn client(host: &str, port: u16, user: &str, password: &str) -> Result<Conn, mysql_async::Error> {
    let options = OptsBuilder::default()
        .ip_or_hostname(host)
        .tcp_port(port)
        .user(Some(user))
        .pass(Some(password))
        .prefer_socket(false)
        .max_allowed_packet(Some(1 << 24))
        .wait_timeout(Some(1000));
    Conn::new(options).await
}

pub fn mysql_client_options(host: &str, port: u16) -> MysqlClientOptions {
    MysqlClientOptions {
        host: host.to_owned(),
        port,
        socket: None,
        user: ADMIN.to_owned(),
        password: PASSWORD.into(),
        connect_deadline: Duration::from_secs(5),
    }
}

/// Polls the condition, and fails the test after `LONG`.
pub async fn eventually<F, R>(what: &str, mut is_so: F)
where
    F: FnMut() -> R,
    R: Future<Output = bool>,
{
    let started = Instant::now();
    while !is_so().await {
        assert!(started.elapsed() < LONG, "never: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

pub fn free_port(host: &str) -> u16 {
    std::net::TcpListener::bind((host, 0)).unwrap().local_addr().unwrap().port()
}

/// The version of the server under test.
pub fn version() -> ServerVersion {
    static VERSION: OnceLock<ServerVersion> = OnceLock::new();
    *VERSION.get_or_init(|| {
        let output = Command::new(find_mysqld(&basedir()).unwrap())
            .args(["--no-defaults", "--version"])
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        ServerVersion::parse(text.split_once("Ver ").expect("a version").1).expect("a version")
    })
}

/// The server under test is MySQL 5.7.
pub fn is_57() -> bool {
    (version().major, version().minor) == (5, 7)
}

/// Translates statements and settings to the keywords of MySQL 5.7 if necessary.
pub fn in_server_dialect(text: &str) -> String {
    const OLD: [(&str, &str); 6] = [
        ("CHANGE REPLICATION SOURCE TO SOURCE_", "CHANGE MASTER TO MASTER_"),
        ("semisync_source", "semisync_master"),
        ("semi_sync_source", "semi_sync_master"),
        ("semi_sync_replica", "semi_sync_slave"),
        ("REPLICA ", "SLAVE "),
        ("replica", "slave"),
    ];
    let old = if is_57() { &OLD[..] } else { &[] };
    old.iter().fold(text.to_owned(), |text, (new, old)| text.replace(new, old))
}

pub fn write_defaults(dir: &Path, host: &str, port: u16, number: u8, settings: &str) -> MysqldOptions {
    let settings = in_server_dialect(settings);
    let (data, base) = (dir.join("data"), basedir());
    let defaults_file = dir.join("my.cnf");
    let text = format!(
        "[mysqld]\nbasedir = {base}\nplugin-dir = {base}/lib/plugin\ndatadir = {data}\nbind-address = {host}\nport = {port}\n\
         socket = {dir}/s\nserver-id = {number}\nlog-bin = binlog\ngtid-mode = ON\nenforce-gtid-consistency = ON\n\
         loose-mysqlx = OFF\nskip-name-resolve\ninnodb-buffer-pool-size = 32M\nloose-innodb-redo-log-capacity = 16M\n\
         innodb-log-buffer-size = 4M\nperformance-schema-digests-size = 100\nloose-performance-schema-error-size = 0\n\
         innodb-flush-log-at-trx-commit = 2\nsync-binlog = 1\nrelay-log = relay\nrelay-log-recovery = OFF\n\
         report-host = {host}\nmax-connections = 40\ntmpdir = {dir}\nloose-log-slave-updates = ON\n{settings}\n",
        base = base.display(),
        data = data.display(),
        dir = dir.display(),
    );
    std::fs::write(&defaults_file, text).unwrap();
    let program = find_mysqld(&base).expect("mysqld below the base directory");
    MysqldOptions {
        data_dir: None,
        mysqld: program,
        defaults_file,
        extra_args: vec![],
        user: None,
        meta_dir: dir.to_owned(),
    }
}

fn scratch() -> &'static Path {
    Path::new(env!("CARGO_TARGET_TMPDIR"))
}

/// The base directory of the server under test.
pub fn basedir() -> PathBuf {
    static BASEDIR: OnceLock<PathBuf> = OnceLock::new();
    BASEDIR
        .get_or_init(|| {
            if let Some(dir) = std::env::var_os("MYSQL_BASEDIR") {
                return dir.into();
            }
            let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
            let output = Command::new(root.join("scripts/mysql")).arg("basedir").output().unwrap();
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            PathBuf::from(String::from_utf8(output.stdout).unwrap().trim())
        })
        .clone()
}

/// Copies the data directory that is initialised once for all tests.
pub fn copy_template(dir: &Path) {
    let template = template();
    let to = dir.join("data");
    let copied = Command::new("cp")
        .args(["-a", "--reflink=auto"])
        .arg(template.join("data"))
        .arg(&to)
        .status()
        .unwrap();
    assert!(copied.success());
    // Two servers must not have the same server_uuid.
    let _ = std::fs::remove_file(to.join("auto.cnf"));
}

fn template() -> PathBuf {
    let name = basedir().file_name().unwrap().to_string_lossy().into_owned();
    let dir = scratch().join(format!("template-1-{name}"));
    let lock = std::fs::File::create(scratch().join("template.lock")).unwrap();
    rustix::fs::flock(&lock, rustix::fs::FlockOperation::LockExclusive).unwrap();
    if dir.join("complete").exists() {
        return dir;
    }
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).unwrap();
    let init = dir.join("init.sql");
    let password = PASSWORD.replace('\\', "\\\\").replace('\'', "''");
    std::fs::write(
        &init,
        format!(
            "CREATE USER {ADMIN}@'%' IDENTIFIED BY '{password}';\nGRANT ALL ON *.* TO {ADMIN}@'%' WITH GRANT OPTION;\n"
        ),
    )
    .unwrap();
    let base = basedir();
    let mut command = Command::new(find_mysqld(&base).unwrap());
    command
        .arg("--no-defaults")
        .arg(format!("--basedir={}", base.display()))
        .arg(format!("--datadir={}", dir.join("data").display()))
        .arg(format!("--tmpdir={}", dir.display()))
        .arg(format!("--init-file={}", init.display()))
        .args(["--initialize-insecure", "--skip-log-bin", "--character-set-server=utf8mb4"])
        .args(["--loose-innodb-redo-log-capacity=16M", "--innodb-buffer-pool-size=32M"]);
    if rustix::process::geteuid().is_root() {
        command.arg("--user=root");
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    std::fs::write(dir.join("complete"), "").unwrap();
    dir
}
