//! A cluster of real servers and agents on this machine.

use crate::address::Block;
use crate::caller::Caller;
use crate::data::{LOOPBACK, Template};
use crate::directory::{check_space, chown_node, clear, make_private, take_lock};
use crate::disk::{self, Disk, Volume};
use crate::files::{self, Accounts, Settings, random_text};
use crate::guard::Guard;
use crate::network::{CLIENT_SUBNET, Network};
use crate::node::{Account, Node};
use crate::orphans::Reaper;
use crate::process::{Process, Signal};
use crate::programs::{Base, Bins};
use crate::sql::Sql;
use crate::state::{Data, State};
use anyhow::{Context, Result, anyhow, bail};
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use xenon_api::{NodeStatus, Request};

/// Maximum length of a Unix socket path in bytes, including the NUL.
const SOCKET_PATH_MAX: usize = 108;
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
const OBSERVE_INTERVAL: Duration = Duration::from_millis(5);
/// Generous, because a late answer fails a test. `statuses` has a short deadline, for agents that may hang.
const STATUS_TIMEOUT: Duration = Duration::from_secs(20);
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(30);

/// Options for creating a local cluster.
#[derive(Debug, Clone)]
pub struct Options {
    /// How many nodes.
    pub nodes: usize,
    /// The cluster's directory, or `None` for a new temporary one.
    pub dir: Option<PathBuf>,
    /// Whether to keep the data after shutdown.
    pub keep: bool,
    /// The server installation.
    pub base: Base,
    /// The Xenon executables.
    pub bins: Bins,
    /// More lines for the servers' option files.
    pub server_lines: Vec<String>,
    /// More keys for the agents' configurations: section, key, value.
    pub agent_keys: Vec<(String, String, serde_json::Value)>,
    /// Enables the agents' client ports: [`Node::clients`] and [`Node::readers`].
    pub has_client_ports: bool,
    /// The cluster's short name. If set, each agent is also configured with its [`Node::name`].
    pub cluster_name: Option<String>,
    /// Variables of the agents' environment.
    pub environment: Vec<(String, String)>,
    /// Network namespaces to use instead of loopback addresses. Clients must run inside [`Network::run_client`].
    pub network: Option<Arc<Network>>,
    /// The volumes that get a separate file system on every node.
    pub disks: Vec<Volume>,
    /// Derives the secret from the replication account. The caller must rewrite the agents' configurations without a
    /// secret, like those of the Go tool.
    pub without_secret: bool,
    /// The user that runs agents and servers and owns the node directories. Requires root, who still owns the mount
    /// points. The user must be able to read the server installation and the executables.
    pub user: Option<u32>,
}

impl Options {
    /// Returns the options for a temporary cluster.
    pub fn new(nodes: usize, base: Base, bins: Bins) -> Self {
        Self {
            nodes,
            dir: None,
            keep: false,
            base,
            bins,
            server_lines: Vec::new(),
            agent_keys: Vec::new(),
            has_client_ports: false,
            cluster_name: None,
            environment: Vec::new(),
            network: None,
            disks: Vec::new(),
            without_secret: false,
            user: None,
        }
    }
}

/// A cluster owned by this process. Dropping it stops all its processes.
#[derive(Debug)]
pub struct LocalCluster {
    folder: PathBuf,
    base: Base,
    bins: Bins,
    block: Block,
    network: Option<Arc<Network>>,
    disks: Vec<Volume>,
    settings: Settings,
    template: Template,
    caller: Caller,
    state: Mutex<State>,
    agents: Mutex<BTreeMap<usize, Child>>,
    guard: Mutex<Option<Guard>>,
    ended: Mutex<bool>,
    _reaper: Reaper,
    _lock: File,
}

impl LocalCluster {
    /// Creates the directories, data and configuration, but starts no node. Blocks for several seconds on the first use
    /// of a server version.
    ///
    /// # Errors
    /// A cluster already exists, or disk space or free ports are lacking.
    pub fn create(options: Options) -> Result<Self> {
        if !options.disks.is_empty() {
            disk::sweep();
        }
        let temporary = options.dir.is_none();
        let folder = match options.dir {
            Some(dir) => {
                make_private(&dir)?;
                dir.canonicalize().with_context(|| format!("{} cannot be entered", dir.display()))?
            }
            None => tempfile::Builder::new().prefix("xenon-").tempdir()?.keep(),
        };
        let lock = take_lock(&folder)?;
        clear(&folder, temporary)?;
        check_space(&folder)?;
        let (block, clients) = match options.network {
            Some(_) => (Block::on_hosts(), CLIENT_SUBNET),
            None => (Block::choose(options.nodes)?, LOOPBACK),
        };
        let nodes = (0..options.nodes)
            .map(|index| node(&folder, &block, index, &options.disks))
            .collect::<Result<Vec<_>>>()?;
        let template = Template::obtain(&options.base, clients, &folder)?;
        let replication = Account { user: "repl".to_owned(), password: random_text(24) };
        let secret = if options.without_secret {
            // As crate xenon-config derives it.
            format!("xenon replication account\0{}\0{}", replication.user, replication.password)
        } else {
            random_text(40)
        };
        let accounts = Accounts {
            admin: template.logins.admin.clone(),
            app: template.logins.app.clone(),
            replication,
            secret,
        };
        let state = State::new(&options.base.dir, nodes.clone(), accounts, options.keep);
        state.write(&folder)?;
        let cluster = Self {
            caller: Caller::new(state.accounts.secret.as_bytes())?,
            guard: Mutex::new(Some(Guard::start(&options.bins.xenoncli, &folder)?)),
            folder,
            base: options.base,
            bins: options.bins,
            block,
            network: options.network,
            disks: options.disks,
            settings: Settings {
                server: options.server_lines,
                agent: options.agent_keys,
                has_client_ports: options.has_client_ports,
                cluster_name: options.cluster_name,
                environment: options.environment,
                user: options.user,
            },
            template,
            state: Mutex::new(state),
            agents: Mutex::default(),
            ended: Mutex::new(false),
            _reaper: Reaper::start(),
            _lock: lock,
        };
        // From here on, dropping the cluster removes what an error leaves behind.
        for (index, node) in nodes.iter().enumerate() {
            cluster.make(index, node)?;
        }
        Ok(cluster)
    }

    fn make(&self, index: usize, node: &Node) -> Result<()> {
        make_private(&node.folder)?;
        if let Some(network) = &self.network {
            network.add_host(index)?;
        }
        for volume in &node.disks {
            Disk::of(*volume, &node.folder).create()?;
        }
        make_private(&node.meta())?;
        self.fill(node)?;
        files::write(node, &self.accounts(), &self.base, &self.settings)?;
        self.settings.user.map_or(Ok(()), |user| chown_node(node, user))
    }

    /// Creates a node's data directory, with the accounts and no transactions.
    ///
    /// # Errors
    /// The directory already exists or cannot be written.
    pub fn fill(&self, node: &Node) -> Result<()> {
        if let Some(binlog) = node.binlog() {
            make_private(&binlog)?;
        }
        self.template.copy_to(&node.data())
    }

    /// Gives a node a server id that no server here has had.
    pub(crate) fn renumber(&self, index: usize) -> Result<()> {
        let mut state = lock(&self.state);
        let highest = state.nodes.iter().map(|node| node.server_id).max().unwrap_or_default();
        let node = state.nodes.get_mut(index).ok_or_else(|| anyhow!("there is no node {}", index + 1))?;
        node.server_id = highest + 1;
        let node = node.clone();
        state.write(&self.folder)?;
        drop(state);
        files::write(&node, &self.accounts(), &self.base, &self.settings)
    }

    /// Gives a stopped node the address that a node with the index `place` would have.
    ///
    /// # Errors
    /// The ports are taken, or the node's files cannot be written.
    pub fn change_address(&self, index: usize, place: usize) -> Result<()> {
        if !self.block.is_free(place) {
            bail!("the ports of {} are taken", self.block.address(place));
        }
        let Node { endpoint, address, mysql_port, .. } = node(&self.folder, &self.block, place, &self.disks)?;
        let moved = Node { endpoint, address, mysql_port, ..self.node(index)? };
        files::write(&moved, &self.accounts(), &self.base, &self.settings)?;
        let mut state = lock(&self.state);
        state.nodes[index] = moved;
        state.write(&self.folder)
    }

    /// The cluster's directory.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The server's installation.
    pub fn base(&self) -> &Base {
        &self.base
    }

    /// The Xenon executables.
    pub fn bins(&self) -> &Bins {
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

    /// The virtual network, if the nodes run in network namespaces.
    pub fn network(&self) -> Option<&Network> {
        self.network.as_deref()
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
    pub fn note(&self, phase: &str, ready: bool) -> Result<()> {
        let mut state = lock(&self.state);
        phase.clone_into(&mut state.phase);
        state.ready = ready;
        state.write(&self.folder)
    }

    /// Makes one more node; starts nothing.
    ///
    /// # Errors
    /// Its ports are taken, or its files cannot be written.
    pub fn add_node(&self) -> Result<usize> {
        let mut state = lock(&self.state);
        let index = state.nodes.len();
        if !self.block.is_free(index) {
            bail!("the ports of {} are taken", self.block.address(index));
        }
        let node = node(&self.folder, &self.block, index, &self.disks)?;
        state.nodes.push(node.clone());
        state.write(&self.folder)?;
        drop(state);
        self.make(index, &node)?;
        Ok(index)
    }

    /// Starts the agents of all nodes.
    ///
    /// # Errors
    /// One cannot be started.
    pub fn start_agents(&self) -> Result<()> {
        (0..self.nodes().len()).try_for_each(|index| self.start_agent(index))
    }

    /// Starts an agent without waiting for it to answer.
    ///
    /// # Errors
    /// The agent is already running or cannot be spawned.
    pub fn start_agent(&self, index: usize) -> Result<()> {
        self.start_agent_of(&self.bins.xenon, index)
    }

    /// Starts an agent from another executable, such as an older release.
    ///
    /// # Errors
    /// See [`LocalCluster::start_agent`].
    pub fn start_agent_of(&self, program: &Path, index: usize) -> Result<()> {
        let node = self.node(index)?;
        self.reap(index);
        if let Some(agent) = node.agent() {
            bail!("the agent of {} runs already, as process {}", node.name, agent.pid);
        }
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(node.agent_log())
            .with_context(|| format!("{} cannot be written", node.agent_log().display()))?;
        let mut command = Command::new(program);
        command
            .arg("-c")
            .arg(node.config())
            .envs(self.settings.environment.iter().map(|(name, value)| (name, value)))
            .current_dir(&node.folder)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0);
        if let Some(user) = self.settings.user {
            command.uid(user).gid(user);
        }
        let child = match &self.network {
            Some(network) => network.spawn(index, &mut command),
            None => command.spawn().map_err(Into::into),
        }
        .with_context(|| format!("{} does not run", program.display()))?;
        lock(&self.agents).insert(index, child);
        Ok(())
    }

    /// Nodes, counted from 0, whose agents this process has started and not ended.
    pub fn started(&self) -> Vec<usize> {
        lock(&self.agents).keys().copied().collect()
    }

    /// How an agent ended, if it did.
    pub fn agent_exit(&self, index: usize) -> Option<String> {
        self.reap(index)
    }

    /// Waits for an agent's last thread to exit, and reaps it. The process looks dead earlier, while another thread may
    /// still lock the agent's record, for seconds on a slow disk.
    pub(crate) fn wait_for_agent_exit(&self, index: usize, bound: Duration) -> Result<()> {
        let until = Instant::now() + bound;
        while lock(&self.agents).contains_key(&index) && self.reap(index).is_none() {
            if Instant::now() > until {
                bail!("the agent of node{} does not end within {} s", index + 1, bound.as_secs_f64());
            }
            std::thread::sleep(OBSERVE_INTERVAL);
        }
        Ok(())
    }

    fn reap(&self, index: usize) -> Option<String> {
        let mut agents = lock(&self.agents);
        let status = agents.get_mut(&index)?.try_wait().ok()??;
        agents.remove(&index);
        Some(status.to_string())
    }

    /// Stops an agent as an operator does (SIGTERM), and waits for its end.
    ///
    /// # Errors
    /// It does not run, or does not end within the bound.
    pub fn stop_agent(&self, index: usize, bound: Duration) -> Result<()> {
        self.end_agent(index, Signal::TERM, bound)
    }

    /// Kills an agent (SIGKILL) and waits for its end.
    ///
    /// # Errors
    /// It does not run.
    pub fn kill_agent(&self, index: usize) -> Result<()> {
        self.end_agent(index, Signal::KILL, KILL_TIMEOUT)
    }

    fn end_agent(&self, index: usize, signal: Signal, bound: Duration) -> Result<()> {
        let node = self.node(index)?;
        let agent = node.agent().ok_or_else(|| anyhow!("the agent of {} does not run", node.name))?;
        agent.signal(signal)?;
        self.wait_for_agent_exit(index, bound)
    }

    /// The server of a node.
    ///
    /// # Errors
    /// It does not run.
    pub fn mysqld(&self, index: usize) -> Result<Process> {
        let node = self.node(index)?;
        node.mysqld().ok_or_else(|| anyhow!("the mysqld of {} does not run", node.name))
    }

    /// Connects to a node's server as the administrator.
    ///
    /// # Errors
    /// See [`Sql::connect`].
    pub async fn admin(&self, index: usize) -> Result<Sql> {
        Sql::connect(&self.node(index)?, &self.accounts().admin).await
    }

    /// The status of one node.
    ///
    /// # Errors
    /// Its agent does not answer.
    pub async fn status(&self, index: usize) -> Result<NodeStatus> {
        self.caller.status(&self.node(index)?.endpoint, STATUS_TIMEOUT).await
    }

    /// Forms a cluster of all nodes. Returns when the first agent accepts the request.
    ///
    /// # Errors
    /// The agent refuses or does not answer.
    pub async fn form(&self) -> Result<()> {
        let nodes = self.nodes();
        let Some((first, others)) = nodes.split_first() else { return Ok(()) };
        let request = Request::ClusterAdd { nodes: others.iter().map(Node::id).collect(), idle: false };
        self.caller.demand(&first.endpoint, request, MEMBERSHIP_TIMEOUT).await.map(drop)
    }

    /// Starts the agents, forms the cluster and waits for replication. Returns the leader's index.
    ///
    /// # Errors
    /// The cluster is not ready within `bound`. The error includes the logs.
    pub async fn serve(&self, bound: Duration) -> Result<usize> {
        self.start_agents()?;
        self.wait_for_agents(bound).await?;
        self.form().await?;
        Ok(self.wait_all_following(self.nodes().len() - 1, bound).await?.value)
    }

    /// Stops all processes and removes the data, unless it is kept. `Drop` does the same but only prints errors.
    ///
    /// # Errors
    /// A process does not exit, or a file cannot be removed.
    pub fn end(&self) -> Result<()> {
        let mut ended = lock(&self.ended);
        if *ended {
            return Ok(());
        }
        let state = lock(&self.state).clone();
        state.end_processes(state.data())?;
        for (_, mut child) in std::mem::take(&mut *lock(&self.agents)) {
            child.wait()?;
        }
        match state.data() {
            Data::Removed => state.remove(&self.folder)?,
            Data::Kept => state.write_ended(&self.folder)?,
        }
        if let Some(guard) = lock(&self.guard).take() {
            guard.dismiss();
        }
        *ended = true;
        Ok(())
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        if let Err(error) = self.end() {
            // `Drop` cannot return the error.
            eprintln!("the cluster in {} did not end cleanly: {error:#}", self.folder.display());
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn node(folder: &Path, block: &Block, index: usize, disks: &[Volume]) -> Result<Node> {
    let name = format!("node{}", index + 1);
    let address = block.address(index);
    let node = Node {
        endpoint: format!("{address}:{}", block.agent_port),
        folder: folder.join(&name),
        name,
        address,
        mysql_port: block.mysql_port,
        server_id: u32::try_from(index + 1)?,
        disks: disks.to_vec(),
    };
    let socket = node.socket();
    if socket.as_os_str().len() >= SOCKET_PATH_MAX {
        bail!(
            "{} is too long for the path of a socket; choose a folder with a shorter path",
            socket.display()
        );
    }
    Ok(node)
}
