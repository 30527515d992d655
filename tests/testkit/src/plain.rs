//! A single writable server without an agent.

use crate::{Account, Flavor, Installation};
use anyhow::{Result, ensure};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use xenon_playground::{AddressBlock, DataTemplate, REDO_CAPACITY, own_tmpdir};

const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A server on a loopback address. Dropping it kills the process and removes its data.
#[derive(Debug)]
pub struct PlainServer {
    /// The address on which the server listens.
    pub address: SocketAddr,
    /// An account with all privileges.
    pub admin: Account,
    child: Child,
    _block: AddressBlock,
    directory: TempDir,
}

impl PlainServer {
    /// Starts a server and blocks until it accepts connections.
    ///
    /// # Errors
    /// The server does not start. The error includes its log.
    pub fn start(base: &Installation) -> Result<Self> {
        Self::start_with(base, &["--skip-log-bin"])
    }

    /// Like [`PlainServer::start`], with a row-based binary log and GTIDs.
    ///
    /// # Errors
    /// The server does not start.
    pub fn start_with_binary_log(base: &Installation) -> Result<Self> {
        let log = ["--log-bin=binlog", "--server-id=1", "--binlog-format=ROW", "--sync-binlog=0"];
        let gtids = ["--loose-gtid-mode=ON", "--loose-enforce-gtid-consistency=ON"];
        Self::start_with(base, &[&log[..], &gtids, &["--log-bin-trust-function-creators=ON"]].concat())
    }

    fn start_with(base: &Installation, options: &[&str]) -> Result<Self> {
        let (directory, block) =
            (tempfile::Builder::new().prefix("xenon-plain-").tempdir()?, AddressBlock::on_loopback()?);
        let path = directory.path();
        let template = DataTemplate::obtain(base, block.client_subnet, path)?;
        template.copy_to(&path.join("data"))?;
        let (address, log) =
            (SocketAddr::from((block.address(0)?, block.mysql_port)), path.join("error.log"));
        let redo_option = match base.flavor {
            Flavor::MySql => "loose-innodb-redo-log-capacity",
            Flavor::MariaDb => "innodb-log-file-size",
        };
        let child = Command::new(&base.mysqld)
            .args(["--no-defaults", "--skip-name-resolve", "--loose-mysqlx=0"])
            .args(options)
            .args(["--innodb-flush-log-at-trx-commit=0", "--loose-mysql-native-password=ON"])
            .arg(format!("--{redo_option}={REDO_CAPACITY}"))
            .arg(format!("--basedir={}", base.dir.display()))
            .arg(format!("--datadir={}/data", path.display()))
            .arg(format!("--socket={}/socket", path.display()))
            .arg(format!("--bind-address={}", address.ip()))
            .arg(format!("--port={}", address.port()))
            .args(own_tmpdir(path).map(|option| format!("--{option}")))
            .args(rustix::process::geteuid().is_root().then_some("--user=root"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(&log)?)
            .spawn()?;
        let mut server = Self { address, admin: template.logins.admin, child, _block: block, directory };
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            let log = fs::read_to_string(&log)?;
            if log.contains("ready for connections") {
                return Ok(server);
            }
            ensure!(
                server.child.try_wait()?.is_none() && Instant::now() < deadline,
                "the server did not start:\n{log}"
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Returns the path of the server's Unix socket.
    pub fn socket(&self) -> PathBuf {
        self.directory.path().join("socket")
    }
}

impl Drop for PlainServer {
    fn drop(&mut self) {
        // Both fail only if the process has already been reaped.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
