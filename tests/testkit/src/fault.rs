//! Injects and heals network, process, disk, resource and client faults in a local cluster.

use crate::cluster::LocalCluster;
use crate::disk::{self, Damage, Disk};
use crate::limits::{LoweredLimit, Resource};
use crate::network::{Direction, Network, Reach};
use crate::overload::SlowReads;
use crate::sql::Sql;
use crate::{Node, Process, Signal, Volume, tmpdir, wait_until};
use anyhow::{Context, Result, anyhow, bail, ensure};
use std::fmt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const KILL_TIMEOUT: Duration = Duration::from_secs(30);
/// Time to keep retrying the first connection.
const FIRST_CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECTIONS_MAX: usize = 2_000;
/// Time to acquire a table lock behind running statements.
const LOCK_TIMEOUT: Duration = Duration::from_secs(20);
/// A login that takes longer counts as refused.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for a server to begin refusing logins.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of attempts to remove a running server's data directory.
const REMOVAL_PASSES_MAX: usize = 20;

/// The processes of a node that a fault affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultTarget {
    /// The server.
    Mysqld,
    /// The agent.
    Agent,
    /// The agent, and then the server.
    Both,
}

/// A fault on one node, counted from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The node's packets are dropped. Requires network namespaces.
    Cut(usize, Direction, Reach),
    /// Processes hang, and keep their locks and connections (SIGSTOP).
    Stop(usize, FaultTarget),
    /// Processes are killed. Healing restarts the agent, which starts the server.
    Kill(usize, FaultTarget),
    /// A disk fails. The volume must be listed in `Options::disks`.
    Disk(usize, Volume, Damage),
    /// The data directory is moved away under the running server, and later back.
    DataMoved(usize),
    /// The running server's data directory is deleted. Healing provides a fresh one with only the accounts.
    DataDeleted(usize),
    /// Clients hold every connection that the server gives them.
    Connections(usize),
    /// The applier waits behind a lock, so that the node falls behind though it receives and acknowledges.
    Behind(usize),
    /// A firewall drops new connections to the server, and lets existing ones continue. Requires network namespaces.
    PortClosed(usize),
    /// The server has used up a resource, and accepts no new connections.
    Exhausted(usize, Resource),
    /// The server's `tmpdir` is full. Requires [`LocalCluster::mount_tmpdir`].
    TmpdirFull(usize),
    /// CPU-bound reads keep the server busy for a few seconds. Healing waits for them.
    Overload(usize),
    /// The node is killed, and healing starts it under a new host name. Requires network namespaces.
    Renamed(usize),
    /// The node is killed, and its data and binary logs return to their state of a few seconds earlier. Clients must
    /// be writing. Healing starts the node.
    RolledBack(usize),
    /// An administrator resets the binary log and its GTIDs. The repair is left to the agents.
    BinlogReset(usize),
}

impl Fault {
    /// Returns the index of the affected node.
    pub fn node(&self) -> usize {
        match *self {
            Self::Cut(node, ..)
            | Self::Stop(node, _)
            | Self::Kill(node, _)
            | Self::Disk(node, ..)
            | Self::DataMoved(node)
            | Self::DataDeleted(node)
            | Self::Connections(node)
            | Self::Behind(node)
            | Self::PortClosed(node)
            | Self::Exhausted(node, _)
            | Self::TmpdirFull(node)
            | Self::Overload(node)
            | Self::Renamed(node)
            | Self::RolledBack(node)
            | Self::BinlogReset(node) => node,
        }
    }

    /// Returns whether the fault can delay the server's replies until it is healed.
    pub fn delays_answers(&self) -> bool {
        matches!(
            self,
            Self::Cut(_, _, Reach::Everybody)
                | Self::Stop(_, FaultTarget::Mysqld | FaultTarget::Both)
                | Self::Disk(_, _, Damage::Stalled)
        )
    }

    /// Describes the fault without its node.
    pub fn name(&self) -> String {
        let target = |target: &FaultTarget| match target {
            FaultTarget::Mysqld => "mysqld",
            FaultTarget::Agent => "agent",
            FaultTarget::Both => "agent and mysqld",
        };
        match self {
            Self::Cut(_, way, reach) => {
                let way = match way {
                    Direction::Both => "all packets dropped",
                    Direction::Incoming => "incoming packets dropped",
                    Direction::Outgoing => "outgoing packets dropped",
                };
                let reach = match reach {
                    Reach::Nodes => "(nodes only)",
                    Reach::Everybody => "(nodes and clients)",
                };
                format!("{way} {reach}")
            }
            Self::Stop(_, who) => format!("{} stopped", target(who)),
            Self::Kill(_, who) => format!("{} killed", target(who)),
            Self::Disk(_, volume, damage) => {
                let damage = match damage {
                    Damage::Full => "full",
                    Damage::Stalled => "stalled",
                    Damage::ReadOnly => "read-only",
                };
                format!("disk of {} {damage}", volume.name())
            }
            Self::DataMoved(_) => "data directory moved away".to_owned(),
            Self::DataDeleted(_) => "data directory deleted".to_owned(),
            Self::Connections(_) => "no connection left".to_owned(),
            Self::Behind(_) => "applier held".to_owned(),
            Self::PortClosed(_) => "port closed to new connections".to_owned(),
            Self::Exhausted(_, Resource::Descriptors) => "no file descriptor left".to_owned(),
            Self::Exhausted(_, Resource::Threads) => "no thread left".to_owned(),
            Self::TmpdirFull(_) => "tmpdir full".to_owned(),
            Self::Overload(_) => "overloaded by reads".to_owned(),
            Self::Renamed(_) => "host renamed".to_owned(),
            Self::RolledBack(_) => "volumes rolled back".to_owned(),
            Self::BinlogReset(_) => "binary log reset".to_owned(),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("node{}: {}", self.node() + 1, self.name()))
    }
}

/// A fault that was caused in a cluster.
#[derive(Debug)]
pub struct InjectedFault {
    /// The injected fault.
    pub fault: Fault,
    /// The time at which the fault began.
    pub at: Instant,
    /// The time by which the fault was certainly in effect. A partition takes a moment to set up.
    pub there: Instant,
    held: Held,
}

/// Resources that are released when the fault ends.
#[derive(Debug)]
enum Held {
    Nothing,
    Processes(Vec<Process>),
    Connections(Vec<Sql>),
    DataDirState(PathBuf),
    Limit(LoweredLimit),
    Reads(SlowReads),
}

impl LocalCluster {
    /// Injects a fault.
    ///
    /// # Errors
    /// The target process, network namespace or disk does not exist, or the fault has no effect.
    pub async fn strike(&self, fault: Fault) -> Result<InjectedFault> {
        let node = self.node(fault.node())?;
        let mut at = Instant::now();
        let held = match fault {
            Fault::Cut(index, way, reach) => {
                self.hosts()?.cut(index, way, reach)?;
                Held::Nothing
            }
            Fault::Stop(_, target) => {
                let processes = self.processes(&node, target)?;
                // A write that succeeds during the lookup must not count as a recovery.
                at = Instant::now();
                for process in &processes {
                    process.signal(Signal::STOP)?;
                }
                Held::Processes(processes)
            }
            Fault::Kill(index, target) => {
                let processes = self.processes(&node, target)?;
                // A write that succeeds during the lookup must not count as a recovery.
                at = Instant::now();
                for process in &processes {
                    process.signal(Signal::KILL)?;
                }
                if target != FaultTarget::Mysqld {
                    self.wait_for_agent_exit(index, KILL_TIMEOUT)?;
                }
                Held::Nothing
            }
            Fault::Disk(_, volume, damage) => {
                disk(&node, volume)?.damage(damage)?;
                // Filling takes a moment.
                at = Instant::now();
                Held::Nothing
            }
            Fault::DataMoved(_) => {
                let away = node.data().with_extension("away");
                std::fs::rename(node.data(), &away)?;
                Held::DataDirState(away)
            }
            Fault::DataDeleted(_) => {
                // A pass fails if the server creates a file concurrently, as it does with spare redo logs soon after
                // startup.
                let mut passes = (0..REMOVAL_PASSES_MAX).map(|_| std::fs::remove_dir_all(node.data()));
                ensure!(passes.any(|removed| removed.is_ok()), "{} cannot be removed", node.data().display());
                Held::Nothing
            }
            Fault::Connections(_) => {
                let held = self.take_connections(&node).await?;
                at = Instant::now();
                Held::Connections(held)
            }
            Fault::Behind(index) => {
                let mut sql = self.admin(index).await?;
                sql.run("FLUSH TABLES app.history WITH READ LOCK", LOCK_TIMEOUT).await?;
                Held::Connections(vec![sql])
            }
            Fault::PortClosed(index) => {
                self.hosts()?.close_port(index, node.mysql_port)?;
                Held::Nothing
            }
            Fault::Exhausted(index, resource) => {
                // A server that is still starting would exit instead of refusing connections.
                self.admin(index).await?;
                Held::Limit(LoweredLimit::exhaust(self.mysqld(index)?, self.user, resource)?)
            }
            Fault::TmpdirFull(_) => {
                tmpdir::fill(&node)?;
                Held::Nothing
            }
            Fault::Overload(index) => Held::Reads(SlowReads::start(self, index).await?),
            Fault::Renamed(index) => {
                self.hosts()?.rename(index)?;
                self.kill_node(index)?;
                Held::Nothing
            }
            Fault::RolledBack(index) => {
                self.roll_back(index).await?;
                Held::Nothing
            }
            Fault::BinlogReset(index) => {
                self.admin(index).await?.run("RESET BINARY LOGS AND GTIDS", LOCK_TIMEOUT).await?;
                Held::Nothing
            }
        };
        let injected = InjectedFault { fault, at, there: Instant::now(), held };
        if matches!(fault, Fault::PortClosed(_) | Fault::Exhausted(..))
            && let Err(error) = self.wait_for_refused_login(&node).await
        {
            self.heal(injected).await?;
            return Err(error);
        }
        Ok(injected)
    }

    /// Kills all agents and servers at once, so that none reacts to the end of another. Returns a fault for each node.
    ///
    /// # Errors
    /// A process does not exit.
    pub fn crash_all_nodes(&self) -> Result<Vec<InjectedFault>> {
        let nodes = self.nodes();
        let mut processes: Vec<Process> = nodes.iter().filter_map(Node::agent).collect();
        processes.extend(nodes.iter().flat_map(Node::mysqlds));
        let at = Instant::now();
        for process in processes {
            // The process may already have exited.
            let _ = process.signal(Signal::KILL);
        }
        let there = Instant::now();
        let finish = |index| {
            self.wait_for_agent_exit(index, KILL_TIMEOUT)?;
            self.kill_node(index)?;
            Ok(InjectedFault { fault: Fault::Kill(index, FaultTarget::Both), at, there, held: Held::Nothing })
        };
        (0..nodes.len()).map(finish).collect()
    }

    /// Ends a fault. Damage that the agents can repair is left to them.
    ///
    /// # Errors
    /// The fault cannot be reverted.
    pub async fn heal(&self, injected: InjectedFault) -> Result<()> {
        let node = self.node(injected.fault.node())?;
        match (injected.fault, injected.held) {
            (Fault::Cut(index, way, reach), _) => self.hosts()?.mend(index, way, reach),
            (Fault::Stop(..), Held::Processes(processes)) => {
                for process in processes {
                    // The agent may have ended a server that hung.
                    let _ = process.signal(Signal::CONT);
                }
                Ok(())
            }
            (Fault::Kill(_, FaultTarget::Mysqld) | Fault::BinlogReset(_), _) => Ok(()),
            (Fault::Kill(index, _) | Fault::Renamed(index) | Fault::RolledBack(index), _) => {
                self.start_agent(index)
            }
            (Fault::Disk(index, volume, Damage::ReadOnly), _) => {
                self.kill_node(index)?;
                disk(&node, volume)?.mend(Damage::ReadOnly)?;
                self.start_agent(index)
            }
            (Fault::Disk(_, volume, damage), _) => disk(&node, volume)?.mend(damage),
            (Fault::DataMoved(index), Held::DataDirState(away)) => {
                self.kill_node(index)?;
                remove_dir_if_exists(&node.data())?;
                std::fs::rename(&away, node.data())?;
                self.start_agent(index)
            }
            (Fault::DataDeleted(index), _) => self.reinitialize(index),
            (Fault::Connections(_) | Fault::Behind(_), Held::Connections(held)) => {
                // Closing the connections releases their slots and locks.
                drop(held);
                Ok(())
            }
            (Fault::PortClosed(index), _) => self.hosts()?.open_port(index, node.mysql_port),
            (Fault::Exhausted(..), Held::Limit(limit)) => limit.restore(),
            (Fault::TmpdirFull(_), _) => tmpdir::free(&node),
            (Fault::Overload(_), Held::Reads(reads)) => {
                reads.finish().await;
                Ok(())
            }
            (fault, held) => bail!("{fault} cannot be healed with {held:?}"),
        }
    }

    /// Kills all processes of a node.
    ///
    /// # Errors
    /// A process does not exit.
    pub fn kill_node(&self, index: usize) -> Result<()> {
        let node = self.node(index)?;
        if node.agent().is_some() {
            self.kill_agent(index)?;
        }
        for mysqld in node.mysqlds().into_iter().chain(node.scratch_servers()) {
            // The process may already have exited.
            let _ = mysqld.signal(Signal::KILL);
            if !mysqld.wait_dead(KILL_TIMEOUT) {
                bail!("the mysqld of {} does not end, though it was killed", node.name);
            }
        }
        Ok(())
    }

    /// Makes the files that the nodes were created from durable, as they are in any real loss of power.
    ///
    /// # Errors
    /// A disk fails.
    pub fn sync_disks(&self) -> Result<()> {
        self.nodes().iter().try_for_each(disk::sync_all)
    }

    /// Simulates a power failure: the node's processes are killed, and its disks keep only durable data.
    ///
    /// # Errors
    /// The node has no separate disks, or a process does not exit.
    pub fn lose_power(&self, index: usize) -> Result<()> {
        let node = self.node(index)?;
        let disks: Vec<Disk> = node.disks.iter().map(|volume| Disk::of(*volume, &node.dir)).collect();
        if disks.is_empty() {
            bail!("{} has no disk of its own", node.name);
        }
        // Suspend the processes first, so that all disks appear to fail at once.
        for process in node.agent().into_iter().chain(node.mysqlds()).chain(node.scratch_servers()) {
            let _ = process.signal(Signal::STOP);
        }
        disks.iter().try_for_each(Disk::lose_power)?;
        self.kill_node(index)?;
        disks.iter().try_for_each(Disk::power_up)
    }

    /// Restarts a node with fresh data. It catches up from the other nodes' binlogs, which are not purged here. It
    /// needs a new server_id, because a replica skips events that carry its own.
    ///
    /// # Errors
    /// A process does not exit, or files cannot be written.
    fn reinitialize(&self, index: usize) -> Result<()> {
        self.kill_node(index)?;
        let node = self.node(index)?;
        remove_dir_if_exists(&node.data())?;
        if let Some(binlog) = node.binlog() {
            remove_dir_if_exists(&binlog)?;
        }
        self.renumber(index)?;
        self.fill(&self.node(index)?)?;
        self.start_agent(index)
    }

    fn hosts(&self) -> Result<&Network> {
        self.network().ok_or_else(|| anyhow!("the nodes of this cluster do not run in network namespaces"))
    }

    fn processes(&self, node: &Node, target: FaultTarget) -> Result<Vec<Process>> {
        let agent = || node.agent().ok_or_else(|| anyhow!("the agent of {} does not run", node.name));
        let mysqld = || node.mysqld().ok_or_else(|| anyhow!("the mysqld of {} does not run", node.name));
        // Find both before signalling either: a lookup takes milliseconds, in which the other would react.
        Ok(match target {
            FaultTarget::Mysqld => vec![mysqld()?],
            FaultTarget::Agent => vec![agent()?],
            FaultTarget::Both => vec![agent()?, mysqld()?],
        })
    }

    async fn wait_for_refused_login(&self, node: &Node) -> Result<()> {
        let account = self.accounts().app;
        let refuses = async || Sql::connect_within(node, &account, LOGIN_TIMEOUT).await.err();
        wait_until(REFUSAL_TIMEOUT, "the server refuses a login", refuses).await.map(drop)
    }

    async fn take_connections(&self, node: &Node) -> Result<Vec<Sql>> {
        let account = self.accounts().app;
        let mut held = Vec::new();
        let until = Instant::now() + FIRST_CONNECTION_TIMEOUT;
        while held.len() < CONNECTIONS_MAX {
            match Sql::connect(node, &account).await {
                Ok(sql) => held.push(sql),
                Err(_) if !held.is_empty() => return Ok(held),
                Err(error) if Instant::now() > until => return Err(error),
                Err(_) => {}
            }
        }
        bail!("{} refuses no connection, not even the {CONNECTIONS_MAX}th", node.name)
    }
}

fn disk(node: &Node, volume: Volume) -> Result<Disk> {
    if !node.disks.contains(&volume) {
        bail!("{} has no disk of its own for {}", node.name, volume.name());
    }
    Ok(Disk::of(volume, &node.dir))
}

fn remove_dir_if_exists(dir: &std::path::Path) -> Result<()> {
    match std::fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("{} cannot be removed", dir.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}
