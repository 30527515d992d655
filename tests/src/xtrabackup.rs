//! Gives a cluster XtraBackup: the real 2.4 if `XTRABACKUP_BINDIR` names it, or the stand-in of `tests/tools`.

use crate::{options, options_of_release};
use anyhow::{Context, Result, ensure};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use xenon_testkit::Options;

/// Returns the directory of the real XtraBackup 2.4, which no package source of the tests has.
pub fn real_xtrabackup() -> Option<String> {
    std::env::var("XTRABACKUP_BINDIR").ok()
}

/// Makes the agents look for their backup tool in `bindir`.
pub fn use_xtrabackup(options: &mut Options, bindir: String) {
    options.agent_keys.push(("backup".to_owned(), "xtrabackup-bindir".to_owned(), bindir.into()));
}

/// Returns options for MySQL 5.7 with the real tool, or for the default server with a stand-in, which must outlive the cluster.
///
/// # Errors
/// The server is missing.
pub fn options_with_xtrabackup(nodes: usize) -> Result<(Options, Option<StandIn>)> {
    if real_xtrabackup().is_some() {
        return Ok((options_of_release("5.7.20", nodes)?, None));
    }
    let stand_in = StandIn::empty()?;
    stand_in.install()?;
    let mut options = options(nodes)?;
    use_xtrabackup(&mut options, stand_in.dir());
    Ok((options, Some(stand_in)))
}

/// The stand-in's directory, the same for all nodes.
#[derive(Debug)]
pub struct StandIn(tempfile::TempDir);

impl StandIn {
    /// Creates the directory without the programs.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn empty() -> Result<Self> {
        Ok(Self(tempfile::Builder::new().prefix("xenon-tools-").tempdir()?))
    }

    /// Adds the programs.
    ///
    /// # Errors
    /// `MYSQL_BASEDIR` is not set.
    pub fn install(&self) -> Result<()> {
        let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("tools");
        for name in ["xtrabackup", "xbstream"] {
            symlink(from.join(name), self.0.path().join(name))?;
        }
        let base = PathBuf::from(std::env::var_os("MYSQL_BASEDIR").context("MYSQL_BASEDIR")?);
        symlink(base.join("bin/mysql"), self.0.path().join("mysql"))?;
        Ok(())
    }

    /// Returns the value for `backup.xtrabackup-bindir`.
    pub fn dir(&self) -> String {
        self.0.path().to_string_lossy().into_owned()
    }

    /// Makes later calls go wrong as the script describes.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn mode(&self, words: &str) -> Result<()> {
        Ok(std::fs::write(self.0.path().join("mode"), words)?)
    }

    /// Returns a line for each call so far.
    pub fn calls(&self) -> String {
        std::fs::read_to_string(self.0.path().join("calls")).unwrap_or_default()
    }

    /// Counts the stand-in's processes, on all hosts of the test.
    pub fn running(&self) -> usize {
        let ours = self.dir();
        let is_ours = |entry: &std::fs::DirEntry| {
            let command = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let command = String::from_utf8_lossy(&command);
            command.contains(&format!("{ours}/xtrabackup")) || command.contains(&format!("{ours}/xbstream"))
        };
        std::fs::read_dir("/proc").map_or(0, |all| all.flatten().filter(is_ours).count())
    }

    /// Waits until those processes have ended.
    ///
    /// # Errors
    /// Some outlive `bound`.
    pub async fn all_gone(&self, bound: Duration) -> Result<()> {
        let began = Instant::now();
        while self.running() > 0 {
            ensure!(began.elapsed() < bound, "{} programs of the stream live on", self.running());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }
}
