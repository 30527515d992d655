//! Starts the programs of `tests/drivers` and sends them the commands of its README.

use anyhow::{Context, Result, anyhow, ensure};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::HEALS;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/drivers");
/// The value that every program binds. Its quoting depends on `NO_BACKSLASH_ESCAPES`.
pub(super) const TEXT: &str = r"O'Brien C:\dir";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Driver {
    ConnectorJ,
    /// Connector/J with server-side prepared statements.
    ConnectorJPrepared,
    Pdo,
    Mysqli,
    ConnectorPython,
    SqlAlchemy,
    Mysql2,
    /// The client of the cluster's family.
    CommandLine,
}

impl Driver {
    pub(super) const ALL: [Self; 8] = [
        Self::Pdo,
        Self::Mysqli,
        Self::ConnectorPython,
        Self::SqlAlchemy,
        Self::Mysql2,
        Self::CommandLine,
        Self::ConnectorJ,
        Self::ConnectorJPrepared,
    ];

    /// Returns the commands with which the driver interrupts a query.
    pub(super) fn interruptions(self) -> &'static [&'static str] {
        match self {
            Self::ConnectorJ => &["timeout", "cancel"],
            Self::Mysql2 => &["cancel"],
            _ => &[],
        }
    }
}

/// The installed drivers and the compiled Java program.
pub(super) struct Programs {
    installed: PathBuf,
    classes: PathBuf,
}

impl Programs {
    pub(super) async fn compile(installed: PathBuf, classes: &Path) -> Result<Self> {
        let mut javac = Command::new("javac");
        javac.current_dir(SOURCES).args(["-J-XX:TieredStopAtLevel=1", "ConnectorJ.java", "-d"]).arg(classes);
        ensure!(timeout(HEALS, javac.kill_on_drop(true).status()).await??.success(), "javac failed");
        Ok(Self { installed, classes: classes.to_owned() })
    }

    /// Starts a driver's program: with default options, or with TLS if a certificate is given.
    pub(super) fn start(&self, driver: Driver, cluster: &LocalCluster, ca: Option<&Path>) -> Result<Client> {
        let python = self.installed.join("python/bin/python");
        let is_mysql = cluster.base().flavor == Flavor::MySql;
        let mut command = Command::new(match driver {
            Driver::ConnectorJ | Driver::ConnectorJPrepared => Path::new("java"),
            Driver::Pdo | Driver::Mysqli => Path::new("php"),
            Driver::Mysql2 => Path::new("node"),
            Driver::ConnectorPython | Driver::SqlAlchemy | Driver::CommandLine => &python,
        });
        let jar = self.installed.join("java/usr/share/java/mariadb-java-client.jar");
        match driver {
            Driver::ConnectorJ | Driver::ConnectorJPrepared => command
                .env("CLASSPATH", std::env::join_paths([&jar, &self.classes])?)
                .args(["-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "ConnectorJ"])
                .args((driver == Driver::ConnectorJPrepared).then_some("useServerPrepStmts=true")),
            Driver::Pdo => command.args(["client.php", "pdo"]),
            Driver::Mysqli => command.args(["client.php", "mysqli"]),
            Driver::Mysql2 => command.env("NODE_PATH", self.installed.join("node_modules")).arg("client.cjs"),
            Driver::ConnectorPython => command.args(["-B", "connector.py"]),
            Driver::SqlAlchemy => command.args(["-B", "alchemy.py"]),
            Driver::CommandLine => command
                .args(["-B", "command_line.py"])
                .arg(cluster.base().client("mysql"))
                .arg(if is_mysql { "--ssl-mode=VERIFY_IDENTITY" } else { "--ssl-verify-server-cert" }),
        };
        let user = format!("{driver:?}_{}", if ca.is_some() { "tls" } else { "default" });
        let mut process = command
            .current_dir(SOURCES)
            .envs([("DB_TEXT", TEXT), ("DB_USER", &user), ("DB_PASSWORD", &cluster.accounts().app.password)])
            .env_remove("DB_CA")
            .envs(ca.map(|ca| ("DB_CA", ca)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start the program of {driver:?}"))?;
        let answers = BufReader::new(process.stdout.take().context("a pipe")?).lines();
        let needs_key = is_mysql
            && ca.is_none()
            && matches!(driver, Driver::ConnectorJ | Driver::ConnectorJPrepared | Driver::Mysql2);
        Ok(Client { driver, user, needs_key, requires_tls: ca.is_some(), commits: 0, process, answers })
    }
}

/// A running program.
pub(super) struct Client {
    pub(super) driver: Driver,
    /// Each program has its own account, so that it cannot profit from another driver's cached login.
    pub(super) user: String,
    pub(super) requires_tls: bool,
    /// The account's first login needs `allowPublicKeyRetrieval`, on a direct connection too.
    pub(super) needs_key: bool,
    /// The number of transfers that the driver reported as committed.
    pub(super) commits: u64,
    process: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Client {
    /// Runs a command. The inner error is the driver's; the outer one means that the program hung or exited.
    pub(super) async fn attempt(&mut self, command: &str) -> Result<Result<String>> {
        self.process.stdin.as_mut().context("a pipe")?.write_all(format!("{command}\n").as_bytes()).await?;
        let answer = timeout(HEALS, self.answers.next_line()).await.with_context(|| command.to_owned())??;
        let answer = answer.with_context(|| format!("the program exited in {command}"))?;
        Ok(answer.strip_prefix("ok ").map(str::to_owned).ok_or_else(|| anyhow!("{command}: {answer}")))
    }

    pub(super) async fn run(&mut self, command: &str) -> Result<String> {
        self.attempt(command).await?
    }

    /// Runs a command that takes a `host:port`.
    pub(super) async fn run_at(&mut self, command: &str, address: &str) -> Result<String> {
        self.run(&format!("{command} {}", address.replace(':', " "))).await
    }

    pub(super) async fn allow_key(&mut self, is_allowed: bool) -> Result<()> {
        if self.needs_key {
            self.run(&format!("allow-key {is_allowed}")).await?;
        }
        Ok(())
    }

    /// Closes the program's input and waits for its exit.
    pub(super) async fn stop(&mut self) -> Result<()> {
        let status = timeout(HEALS, self.process.wait()).await??;
        ensure!(status.success(), "the program ended with {status}");
        Ok(())
    }
}
