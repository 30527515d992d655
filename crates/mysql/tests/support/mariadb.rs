//! Starts MariaDB test servers.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use xenon_mysql::MysqlClient;
use xenon_mysqld::{Mysqld, MysqldOptions, find_mysqld};

use super::{ADMIN, LONG, PASSWORD, Server, client, free_port, mysql_client_options, scratch};

/// The bootstrap scripts, in order.
const SQL_FILES: [&str; 5] = [
    "mysql_system_tables.sql",
    "mysql_performance_tables.sql",
    "mysql_system_tables_data.sql",
    "maria_add_gis_sp_bootstrap.sql",
    "mysql_sys_schema.sql",
];

impl Server {
    /// Starts a MariaDB server, or ends the test as skipped if MariaDB is not installed.
    pub async fn start_mariadb(number: u8, settings: &str) -> Self {
        let base = xenon_skip::require("mariadb");
        let dir = tempfile::Builder::new().prefix("xenon-mariadb-").tempdir_in(scratch()).unwrap();
        let copied = Command::new("cp").arg("-a").arg(template(&base)).arg(dir.path().join("data")).status();
        assert!(copied.unwrap().success());
        let host = format!("127.0.71.{number}");
        let port = free_port(&host);
        let options = write_defaults(&base, dir.path(), &host, port, number, settings);
        let mysql_client = MysqlClient::new(mysql_client_options(&host, port));
        let mysqld = Mysqld::start(&options).await.expect("start");
        let server = Self { mysql_client, mysqld, options, host, port, dir };
        server.wait_connecting().await;
        server
    }

    /// Waits until a plain client can connect.
    pub async fn wait_connecting(&self) {
        let started = Instant::now();
        while let Err(error) = client(&self.host, self.port, ADMIN, PASSWORD).await {
            assert!(started.elapsed() < LONG, "{error}; {}", self.mysqld.exit_record().await);
            assert!(self.mysqld.is_alive(), "{}", self.mysqld.exit_record().await);
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }
}

fn write_defaults(
    base: &Path,
    dir: &Path,
    host: &str,
    port: u16,
    number: u8,
    settings: &str,
) -> MysqldOptions {
    let defaults_file = dir.join("my.cnf");
    let text = format!(
        "[mysqld]\nbasedir = {base}\ndatadir = {dir}/data\nbind-address = {host}\nport = {port}\nsocket = {dir}/s\n\
         skip-name-resolve\nreport-host = {host}\nmax-connections = 40\n[mariadb]\nserver-id = {number}\n\
         log-bin = binlog\nrelay-log = relay\nbinlog-format = ROW\nsync-binlog = 1\ninnodb-buffer-pool-size = 32M\n\
         innodb-flush-log-at-trx-commit = 1\ntmpdir = {dir}\n{settings}\n",
        base = base.display(),
        dir = dir.display(),
    );
    std::fs::write(&defaults_file, text).unwrap();
    MysqldOptions {
        data_dir: None,
        mysqld: find_mysqld(base).expect("mariadbd below the base directory"),
        defaults_file,
        extra_args: vec![],
        user: None,
        meta_dir: dir.to_owned(),
    }
}

/// A data directory that is made once for all tests.
fn template(base: &Path) -> PathBuf {
    let dir = scratch().join(format!("template-{}", base.to_string_lossy().replace('/', "-")));
    let lock = std::fs::File::create(scratch().join("template.lock")).unwrap();
    rustix::fs::flock(&lock, rustix::fs::FlockOperation::LockExclusive).unwrap();
    let data = dir.join("data");
    if dir.join("complete").exists() {
        return data;
    }
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&data).unwrap();
    // One statement ends with each line that ends with a semicolon.
    let mut sql = b"CREATE DATABASE mysql;\nUSE mysql;\n".to_vec();
    for file in SQL_FILES {
        sql.extend(super::sql_files::read(base, file));
    }
    let password = PASSWORD.replace('\\', "\\\\").replace('\'', "''");
    let accounts = format!(
        "\nDELETE FROM mysql.global_priv WHERE User = 'root' AND Host <> 'localhost';\nFLUSH PRIVILEGES;\n\
         CREATE USER {ADMIN}@'%' IDENTIFIED BY '{password}';\nGRANT ALL ON *.* TO {ADMIN}@'%' WITH GRANT OPTION;\n"
    );
    sql.extend(accounts.into_bytes());
    let mut command = Command::new(find_mysqld(base).unwrap());
    command
        .arg("--no-defaults")
        .arg(format!("--basedir={}", base.display()))
        .arg(format!("--datadir={}", data.display()))
        .arg(format!("--tmpdir={}", dir.display()))
        .args(["--character-set-server=utf8mb4", "--innodb-log-file-size=16M"]);
    if rustix::process::geteuid().is_root() {
        command.arg("--user=root");
    }
    super::sql_files::bootstrap(&mut command, &sql);
    std::fs::write(dir.join("complete"), "").unwrap();
    data
}
