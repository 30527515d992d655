//! A server that one test has for itself.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// How long the server may take until it answers on its socket. It takes one or two seconds.
const START_LIMIT: Duration = Duration::from_secs(60);

/// The first version with the parser that the crate follows; before it, numbers were read by C's `strtoll`.
const LEAST_VERSION: (u32, u32) = (9, 7);

/// A private server that is killed when dropped.
pub(crate) struct Server {
    process: Child,
    base: PathBuf,
    dir: TempDir,
}

impl Server {
    /// `None` when the server is older than the parser that the crate follows.
    pub(crate) fn start() -> Option<Server> {
        let base = xenon_skip::require("mysql");
        if !is_new_enough(&base) {
            return None;
        }
        let dir = TempDir::with_prefix("xenon-gtid-").unwrap();
        let initialized = mysqld(&base, dir.path()).arg("--initialize-insecure").status().unwrap();
        assert!(initialized.success(), "mysqld --initialize-insecure: {initialized}\n{}", log(dir.path()));
        let process = mysqld(&base, dir.path())
            .args([
                "--skip-networking",
                "--loose-mysqlx=OFF",
                "--disable-log-bin",
                "--innodb-buffer-pool-size=32M",
            ])
            .args(["--socket=socket", "--pid-file=pid"])
            .spawn()
            .unwrap();
        let mut server = Server { process, base, dir };
        server.wait_until_it_answers();
        Some(server)
    }

    fn wait_until_it_answers(&mut self) {
        let deadline = Instant::now() + START_LIMIT;
        loop {
            let output = self.client().args(["--execute", "SELECT 1"]).output().unwrap();
            if output.status.success() {
                return;
            }
            if let Some(status) = self.process.try_wait().unwrap() {
                panic!("mysqld ended: {status}\n{}", log(self.dir.path()));
            }
            let words = String::from_utf8_lossy(&output.stderr);
            assert!(Instant::now() < deadline, "no answer: {words}\n{}", log(self.dir.path()));
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn client(&self) -> Command {
        let mut client = Command::new(self.base.join("bin/mysql"));
        client.args(["--no-defaults", "--user=root", "--batch", "--skip-column-names"]);
        client.arg("--socket").arg(self.dir.path().join("data/socket"));
        client
    }

    /// The values of SQL expressions by index. An expression that the server calls a malformed GTID set has no value;
    /// any other error fails the test.
    pub(crate) fn ask(&self, expressions: impl Iterator<Item = String>) -> BTreeMap<usize, String> {
        let mut sql = String::new();
        for (index, expression) in expressions.enumerate() {
            writeln!(sql, "SELECT {index}, {expression};").unwrap();
        }
        sql.push_str("SELECT 'end', '';\n");
        let path = self.dir.path().join("questions.sql");
        fs::write(&path, sql).unwrap();
        let input = File::open(&path).unwrap();
        let output = self.client().arg("--force").stdin(input).output().unwrap();

        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        let other = errors.lines().find(|line| line.starts_with("ERROR") && !line.starts_with("ERROR 1772 "));
        assert_eq!(other, None, "another error than \"malformed GTID set\"");
        let answers = String::from_utf8(output.stdout).unwrap();
        let Some(answers) = answers.strip_suffix("end\t\n") else {
            panic!("the client stopped early: {errors}")
        };
        let answers = answers.lines().map(|line| {
            let (index, value) = line.split_once('\t').unwrap();
            (index.parse().unwrap(), value.to_owned())
        });
        answers.collect()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The data is disposable. An error means that the server has already exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn mysqld_program(base: &Path) -> Command {
    let program = ["bin/mysqld", "sbin/mysqld"].map(|program| base.join(program));
    Command::new(program.into_iter().find(|program| program.exists()).unwrap())
}

fn mysqld(base: &Path, dir: &Path) -> Command {
    let mut mysqld = mysqld_program(base);
    // The first option must come first. Linux tells the user's number as the owner of the process's own directory.
    mysqld.arg("--no-defaults").arg("--basedir").arg(base).arg("--datadir").arg(dir.join("data"));
    mysqld.arg("--tmpdir").arg(dir);
    let own = fs::metadata("/proc/self").map(|own| own.uid());
    if own.is_ok_and(|uid| uid == 0) {
        mysqld.arg("--user=root");
    }
    let log = File::options().create(true).append(true).open(dir.join("log")).unwrap();
    mysqld.arg("--secure-file-priv=NULL").stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
    mysqld
}

fn log(dir: &Path) -> String {
    fs::read_to_string(dir.join("log")).unwrap_or_else(|error| format!("(no log: {error})"))
}

fn is_new_enough(base: &Path) -> bool {
    let output = mysqld_program(base).arg("--version").output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    let version = said.split("Ver ").nth(1).unwrap_or_else(|| panic!("no version: {said}"));
    let mut parts = version.split('.').map_while(|part| part.parse().ok());
    let found: (u32, u32) = (parts.next().unwrap_or(0), parts.next().unwrap_or(0));
    if found < LEAST_VERSION {
        let (major, minor) = LEAST_VERSION;
        xenon_skip::unsupported(format!(
            "the GTID parser follows MySQL {major}.{minor}, and this server is older"
        ));
    }
    found >= LEAST_VERSION
}
