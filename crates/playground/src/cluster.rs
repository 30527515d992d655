//! A cluster of real servers and agents on this machine.

use crate::address::AddressBlock;
use crate::caller::Caller;
use crate::directory::{check_space, clear, create_private_dir, take_lock};
use crate::files::{self, Accounts, Settings, random_text};
use crate::guard::Guard;
use crate::installation::{Executables, Installation};
use crate::node::{Account, Node};
use crate::reaper::Reaper;
use crate::state::{BACKUP_DIR, State};
use crate::template::DataTemplate;
use anyhow::{Context, Result, anyhow, bail, ensure};
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Maximum length of a Unix socket path in bytes, including the NUL.
const SOCKET_PATH_MAX: usize = 108;

/// Options for creating a local cluster.
#[derive(Debug, Clone)]
pub struct Options {
    /// The cluster's directory.
    pub dir: PathBuf,
    /// Whether to keep the data after shutdown.
    pub keep: bool,
    /// The server installation.
    pub base: Installation,
    /// The Xenon executables.
    pub bins: Executables,
    /// Additions to the nodes' configuration.
    pub settings: Settings,
}

/// A cluster owned by this process. Dropping it stops all its processes.
#[derive(Debug)]
pub struct Cluster {
    dir: PathBuf,
    base: Installation,
    bins: Executables,
    settings: Settings,
    addresses: AddressBlock,
    template: DataTemplate,
    caller: Caller,
    state: Mutex<State>,
    agents: Mutex<BTreeMap<usize, Child>>,
    /// `None` after the cluster has been shut down.
    guard: Mutex<Option<Guard>>,
    _reaper: Reaper,
    _lock: File,
}

impl Cluster {
    /// Creates the files of a cluster on loopback addresses, but starts no node. Blocks for several seconds on the first
    /// use of a server version.
    ///
    /// # Errors
    /// The directory is in use, or disk space or free ports are lacking.
    pub fn create(nodes: usize, options: Options) -> Result<Self> {
        let cluster = Self::without_nodes(options, AddressBlock::on_loopback()?, |_| random_text(40))?;
        for index in 0..nodes {
            let node = cluster.default_node(index)?;
            cluster.configure_node(&node)?;
            cluster.fill(&node)?;
        }
        Ok(cluster)
    }

    /// Creates an empty cluster. `secret` receives the replication account and returns the agents' shared secret.
    ///
    /// # Errors
    /// The directory is in use or has too little free space.
    pub fn without_nodes(
        options: Options,
        addresses: AddressBlock,
        secret: impl FnOnce(&Account) -> String,
    ) -> Result<Self> {
        let Options { dir: path, keep, base, bins, settings } = options;
        create_private_dir(&path)?;
        let dir = path.canonicalize().with_context(|| format!("cannot resolve {}", path.display()))?;
        let lock = take_lock(&dir)?;
        clear(&dir)?;
        check_space(&dir)?;
        let template = DataTemplate::obtain(&base, addresses.client_subnet, &dir)?;
        let replication = Account { user: "repl".to_owned(), password: random_text(24) };
        let accounts = Accounts {
            admin: template.logins.admin.clone(),
            app: template.logins.app.clone(),
            secret: secret(&replication),
            replication,
        };
        let state = State::new(&base.dir, accounts, keep);
        state.write(&dir)?;
        Ok(Self {
            caller: Caller::new(state.accounts.secret.as_bytes())?,
            guard: Mutex::new(Some(Guard::start(&bins.xenoncli, &dir)?)),
            dir,
            base,
            bins,
            settings,
            addresses,
            template,
            state: Mutex::new(state),
            agents: Mutex::default(),
            _reaper: Reaper::start(),
            _lock: lock,
        })
    }

    /// Returns the name, address and directory that a new node with this zero-based index gets.
    ///
    /// # Errors
    /// The index is outside the cluster's address block.
    pub fn default_node(&self, index: usize) -> Result<Node> {
        let name = format!("node{}", index + 1);
        let address = self.addresses.address(index)?;
        Ok(Node {
            endpoint: format!("{address}:{}", self.addresses.agent_port),
            dir: self.dir.join(&name),
            name,
            address,
            mysql_port: self.addresses.mysql_port,
            server_id: u32::try_from(index + 1)?,
            disks: Vec::new(),
        })
    }

    /// Adds a node, or replaces the node of the same name, and writes its configuration files.
    ///
    /// # Errors
    /// The node's socket path is too long, or a file cannot be written.
    pub fn configure_node(&self, node: &Node) -> Result<()> {
        let socket = node.socket();
        ensure!(
            socket.as_os_str().len() < SOCKET_PATH_MAX,
            "{} is too long for the path of a socket; choose a directory with a shorter path",
            socket.display()
        );
        let mut state = lock(&self.state);
        match state.nodes.iter_mut().find(|known| known.name == node.name) {
            Some(known) => known.clone_from(node),
            None => state.nodes.push(node.clone()),
        }
        // Record the node first, so that cleanup finds its directory after an error.
        state.write(&self.dir)?;
        create_private_dir(&node.dir)?;
        files::write(node, &state.accounts, &self.base, &self.settings)
    }

    /// Creates a node's data directory, with the accounts and no transactions.
    ///
    /// # Errors
    /// The directory already exists or cannot be written.
    pub fn fill(&self, node: &Node) -> Result<()> {
        create_private_dir(&node.meta())?;
        if let Some(binlog) = node.binlog() {
            create_private_dir(&binlog)?;
        }
        self.template.copy_to(&node.data())
    }

    /// Records the outside server before its files exist, so that cleanup finds them.
    pub(crate) fn record_outside(&self, node: &Node) -> Result<()> {
        let mut state = lock(&self.state);
        state.outside = Some(node.clone());
        state.write(&self.dir)
    }

    /// The server that has no agent, if there is one.
    pub fn outside(&self) -> Option<Node> {
        lock(&self.state).outside.clone()
    }

    pub(crate) fn client_subnet(&self) -> &'static str {
        self.addresses.client_subnet
    }

    /// The cluster's directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The server's installation.
    pub fn base(&self) -> &Installation {
        &self.base
    }

    /// The Xenon executables.
    pub fn bins(&self) -> &Executables {
        &self.bins
    }

    /// The nodes.
    pub fn nodes(&self) -> Vec<Node> {
        lock(&self.state).nodes.clone()
    }

    /// Returns the node at a zero-based index.
    ///
    /// # Errors
    /// The index is out of range.
    pub fn node(&self, index: usize) -> Result<Node> {
        lock(&self.state).nodes.get(index).cloned().ok_or_else(|| anyhow!("there is no node {}", index + 1))
    }

    /// Makes `accounts` return another administrator. The servers must already have that account.
    pub fn use_admin(&self, account: crate::Account) {
        lock(&self.state).accounts.admin = account;
    }

    /// The accounts.
    pub fn accounts(&self) -> Accounts {
        lock(&self.state).accounts.clone()
    }

    /// Returns a client for the agents.
    pub fn caller(&self) -> Caller {
        self.caller.clone()
    }

    /// Stores the phase of the start in the state file.
    ///
    /// # Errors
    /// The state file cannot be written.
    pub fn set_phase(&self, phase: &str, ready: bool) -> Result<()> {
        let mut state = lock(&self.state);
        phase.clone_into(&mut state.phase);
        state.ready = ready;
        state.write(&self.dir)
    }

    /// Creates [`BACKUP_DIR`], which is later removed with the cluster's other files.
    ///
    /// # Errors
    /// The directory or the state file cannot be written.
    pub fn create_backup_dir(&self) -> Result<()> {
        let mut state = lock(&self.state);
        state.has_backups = true;
        state.write(&self.dir)?;
        create_private_dir(&self.dir.join(BACKUP_DIR))
    }

    /// Starts the agents of all nodes.
    ///
    /// # Errors
    /// An agent is already running or cannot be spawned.
    pub fn start_agents(&self) -> Result<()> {
        (0..self.nodes().len())
            .try_for_each(|index| self.spawn_agent(&self.bins.xenon, index, |command| Ok(command.spawn()?)))
    }

    /// Starts `program` as a node's agent, without waiting for it to answer. `spawn` runs the prepared command.
    ///
    /// # Errors
    /// The agent is already running or cannot be spawned.
    pub fn spawn_agent(
        &self,
        program: &Path,
        index: usize,
        spawn: impl FnOnce(&mut Command) -> Result<Child>,
    ) -> Result<()> {
        let node = self.node(index)?;
        self.agent_exit(index);
        if let Some(agent) = node.agent() {
            bail!("the agent of {} is already running as process {}", node.name, agent.pid);
        }
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(node.agent_log())
            .with_context(|| format!("cannot write {}", node.agent_log().display()))?;
        let mut command = Command::new(program);
        command
            .arg("-c")
            .arg(node.config())
            .current_dir(&node.dir)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0);
        let child = spawn(&mut command).with_context(|| format!("cannot run {}", program.display()))?;
        lock(&self.agents).insert(index, child);
        Ok(())
    }

    /// Returns the indexes of the agents that this process has started and not yet reaped.
    pub fn started(&self) -> Vec<usize> {
        lock(&self.agents).keys().copied().collect()
    }

    /// Reaps an agent that has exited, and returns its exit status.
    pub fn agent_exit(&self, index: usize) -> Option<String> {
        let mut agents = lock(&self.agents);
        let status = agents.get_mut(&index)?.try_wait().ok()??;
        agents.remove(&index);
        Some(status.to_string())
    }

    /// Stops all processes and removes the data, unless it is kept. `Drop` does the same but only prints errors.
    ///
    /// # Errors
    /// A process does not exit, or a file cannot be removed.
    pub fn end(&self) -> Result<()> {
        let mut guard = lock(&self.guard);
        if guard.is_none() {
            return Ok(());
        }
        let state = lock(&self.state).clone();
        state.stop_processes()?;
        for (_, mut child) in std::mem::take(&mut *lock(&self.agents)) {
            child.wait()?;
        }
        state.clean_up(&self.dir)?;
        if let Some(guard) = guard.take() {
            guard.dismiss();
        }
        Ok(())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if let Err(error) = self.end() {
            // `Drop` cannot return the error.
            eprintln!("the cluster in {} did not end cleanly: {error:#}", self.dir.display());
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
