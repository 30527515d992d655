//! A server without an agent beside a local cluster: the source of an import.

use crate::cluster::Cluster;
use crate::directory::create_private_dir;
use crate::files;
use crate::installation::Installation;
use crate::node::{Account, Node};
use crate::template::DataTemplate;
use anyhow::{Context, Result, ensure};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The last address of the cluster's block.
pub const OUTSIDE_INDEX: usize = 14;
const SERVER_ID: u32 = 100;

impl Cluster {
    /// Creates the files of a server of any installation, which no agent manages. Returns it with its administrator.
    /// `lines` are added to its option file.
    ///
    /// # Errors
    /// The cluster uses all addresses of its block, or a file cannot be written.
    pub fn create_outside(&self, base: &Installation, lines: &[String]) -> Result<(Node, Account)> {
        ensure!(self.nodes().len() <= OUTSIDE_INDEX, "no address is left for the outside server");
        let name = "outside".to_owned();
        let node = Node {
            dir: self.dir().join(&name),
            name,
            server_id: SERVER_ID,
            ..self.default_node(OUTSIDE_INDEX)?
        };
        self.record_outside(&node)?;
        create_private_dir(&node.dir)?;
        let template = DataTemplate::obtain(base, self.client_subnet(), self.dir())?;
        template.copy_to(&node.data())?;
        files::write_outside(&node, &template.logins, base, lines)?;
        Ok((node, template.logins.admin))
    }
}

/// Starts a node's server as its own service would, writable and without an agent, and blocks until it is ready.
/// `spawn` runs the prepared command.
///
/// # Errors
/// The server does not start.
pub fn start_without_agent(
    node: &Node,
    base: &Installation,
    spawn: impl FnOnce(&mut Command) -> Result<Child>,
) -> Result<()> {
    // A server creates its socket before it can log a client in, and logs this line afterwards.
    let starts = || {
        std::fs::read_to_string(node.server_log())
            .unwrap_or_default()
            .matches("ready for connections")
            .count()
    };
    let before = starts();
    let mut command = Command::new(&base.mysqld);
    command.arg(format!("--defaults-file={}", node.defaults_file().display()));
    command
        .current_dir(&node.dir)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0);
    let mut child = spawn(&mut command).with_context(|| format!("cannot run {}", base.mysqld.display()))?;
    let until = Instant::now() + START_TIMEOUT;
    while starts() == before {
        let is_starting = child.try_wait()?.is_none() && Instant::now() < until;
        ensure!(
            is_starting,
            "the server of {} does not start; see {}",
            node.name,
            node.server_log().display()
        );
        std::thread::sleep(POLL_INTERVAL);
    }
    std::thread::spawn(move || child.wait());
    Ok(())
}
