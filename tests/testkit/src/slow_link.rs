//! Latency between groups of hosts. A relay program carries their traffic, because not every kernel has `netem`.

use crate::network::{Network, port};
use anyhow::{Context, Result, ensure};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tempfile::TempDir;

/// A link that delays the traffic between groups of hosts, and can be cut. Client traffic is not affected.
#[derive(Debug)]
pub struct SlowLink {
    network: Arc<Network>,
    groups: Vec<Vec<usize>>,
    dir: TempDir,
    relay: Mutex<Option<Child>>,
}

impl SlowLink {
    /// Puts the link between the groups. Their hosts must exist.
    ///
    /// # Errors
    /// The relay cannot be compiled or started.
    pub fn between(network: Arc<Network>, groups: Vec<Vec<usize>>, round_trip: Duration) -> Result<Self> {
        // The usual temporary directory may be mounted without the right to execute.
        let beside_tests = std::env::current_exe()?.with_file_name("");
        let link =
            Self { network, groups, dir: tempfile::tempdir_in(beside_tests)?, relay: Mutex::default() };
        let source = link.program().with_extension("c");
        std::fs::write(&source, include_str!("slow_link.c"))?;
        let delay = format!("-DDELAY_MS={}", round_trip.as_millis() / 2);
        let mut compiler = Command::new("cc");
        compiler.args(["-D_GNU_SOURCE", "-O", &delay, "-o"]).arg(link.program()).arg(source);
        ensure!(compiler.status().context("cc")?.success(), "cc cannot build the relay");
        link.mend()?;
        link.network.separate(link.groups.clone())?;
        Ok(link)
    }

    fn program(&self) -> PathBuf {
        self.dir.path().join("slow_link")
    }

    /// Drops all traffic between the groups.
    pub fn cut(&self) {
        if let Some(mut relay) = self.relay.lock().unwrap_or_else(PoisonError::into_inner).take() {
            // Waiting closes the relay's standard input, which makes it exit.
            let _ = relay.wait();
        }
    }

    /// Lets the traffic pass again.
    ///
    /// # Errors
    /// The relay cannot be started.
    pub fn mend(&self) -> Result<()> {
        let mut relay = self.relay.lock().unwrap_or_else(PoisonError::into_inner);
        if relay.is_none() {
            let names = |group: &Vec<usize>| group.iter().copied().map(port).collect::<Vec<_>>().join(",");
            let mut command = Command::new(self.program());
            command.args(self.groups.iter().map(names)).stdin(Stdio::piped());
            *relay = Some(self.network.spawn_at_bridge(&mut command)?);
        }
        Ok(())
    }
}

impl Drop for SlowLink {
    fn drop(&mut self) {
        self.cut();
        let _ = self.network.separate(Vec::new());
    }
}
