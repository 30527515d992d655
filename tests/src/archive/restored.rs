//! The temporary server of `xenoncli backup open`.

use super::{COMMAND_TIMEOUT, command};
use crate::{HEALS, STATEMENT_TIMEOUT};
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;
use tokio::time::timeout;
use xenon_testkit::{Account, LocalCluster, Process, Signal, Sql};

/// A running temporary server. It works in the first node's directory, so the cluster's cleanup covers it.
pub struct RestoredServer {
    /// A connection with all privileges.
    pub sql: Sql,
    /// An option file with which client programs log in.
    pub defaults_file: PathBuf,
    /// The time that replaying the archive took.
    pub replay_ms: f64,
    xenoncli: Child,
}

#[derive(Deserialize)]
struct Opened {
    socket: PathBuf,
    defaults_file: PathBuf,
    replay_ms: f64,
}

impl RestoredServer {
    /// Restores the point that `arguments` select, and connects. The cluster need not be running.
    ///
    /// # Errors
    /// The restore fails. The error includes its output.
    pub async fn open(cluster: &LocalCluster, arguments: &[&str]) -> Result<Self> {
        let dir = cluster.node(0)?.dir;
        let log = dir.join("open.log");
        let mut xenoncli = command(cluster, 0)?
            .args(["backup", "open", "--work-dir"])
            .arg(dir)
            .args(arguments)
            .stdout(Stdio::piped())
            .stderr(File::create(&log)?)
            .spawn()?;
        let mut stdout = BufReader::new(xenoncli.stdout.as_mut().context("a pipe")?);
        let mut line = String::new();
        timeout(COMMAND_TIMEOUT, stdout.read_line(&mut line)).await??;
        let Ok(Opened { socket, defaults_file, replay_ms }) = serde_json::from_str(&line) else {
            while timeout(HEALS, stdout.read_line(&mut line)).await?? > 0 {}
            anyhow::bail!("backup open {arguments:?}: {line}{}", fs::read_to_string(log)?);
        };
        let login = fs::read_to_string(&defaults_file)?;
        let value =
            |key| login.lines().find_map(|line| line.strip_prefix(key)).map(str::to_owned).context(key);
        let account = Account { user: value("user=")?, password: value("password=")? };
        let sql = Sql::connect_socket(&socket, &account, STATEMENT_TIMEOUT).await?;
        Ok(Self { sql, defaults_file, replay_ms, xenoncli })
    }

    /// Stops the server as an operator would.
    ///
    /// # Errors
    /// The command fails or leaves its files behind.
    pub async fn stop(mut self) -> Result<()> {
        let process = self.xenoncli.id().and_then(|pid| Process::of(pid.try_into().ok()?));
        process.context("xenoncli has already exited")?.signal(Signal::TERM)?;
        let status = timeout(HEALS, self.xenoncli.wait()).await??;
        ensure!(status.success(), "backup open: {status}");
        ensure!(!self.defaults_file.exists(), "{} was not removed", self.defaults_file.display());
        Ok(())
    }
}
