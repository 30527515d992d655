//! Fault schedules, which can be generated from a seed, stored as text and shrunk.

mod absent_agent;
mod correlated;
mod disaster;
pub(crate) mod generate;
mod half_working;
mod import;
pub(crate) mod shrink;
mod sites;
pub(crate) mod text;
mod volumes;

use std::fmt;

/// Everything that a run depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    /// The seed of all random choices in the run.
    pub(crate) seed: u64,
    /// Nodes that the cluster is formed of, all voters: `n1`, `n2` …
    pub(crate) nodes: usize,
    /// Nodes that wait to be added.
    pub(crate) spares: usize,
    /// The last of the `nodes` that are in the site `west`. The others are in `east`; 0 means no sites.
    pub(crate) standby: usize,
    /// The last of the voters is a witness: an agent without mysqld (C5).
    pub(crate) witness: bool,
    /// The config of the spares says that they never lead (raft.super-idle).
    pub(crate) idle: bool,
    /// The servers are MariaDB instead of MySQL.
    pub(crate) mariadb: bool,
    /// The agents shut their servers down when they stop (mysql.stop-with-agent).
    pub(crate) containers: bool,
    /// The servers have a table that is not crash-safe (S5).
    pub(crate) myisam: bool,
    /// The nodes form the cluster from `raft.members` (C7). The spares have a longer list, and join by themselves (C8).
    pub(crate) listed: bool,
    /// Lost hosts never return, and the operator has to get a primary from whatever is left (I17).
    pub(crate) disaster: bool,
    /// The virtual time at which all faults end.
    pub(crate) length_ms: u64,
    pub(crate) entries: Vec<Entry>,
}

/// Constraints on generated schedules. With `None`, the seed decides.
#[derive(Debug, Clone, Copy, Default)]
pub struct Constraints {
    /// Number of voters.
    pub nodes: Option<usize>,
    /// MariaDB servers, or MySQL servers.
    pub mariadb: Option<bool>,
    /// The cluster has two sites.
    pub sites: bool,
    /// The cluster begins with an import.
    pub import: bool,
    /// Any number of hosts is lost for good.
    pub disaster: bool,
}

/// A fault and its start time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Milliseconds since the run began.
    pub(crate) at_ms: u64,
    pub(crate) fault: Fault,
}

/// The traffic that a network partition blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Traffic {
    /// The agents.
    Agents,
    /// Replication.
    Servers,
    /// Both.
    All,
}

/// A fault or an operator's request. Nodes are numbered from 0, and a group of nodes is a bit mask.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The agent is killed and restarted. Its mysqld keeps running.
    AgentKill { node: usize, for_ms: u64 },
    /// The agent gets SIGTERM and is restarted.
    AgentRestart { node: usize, for_ms: u64 },
    /// The agent is killed at its next save; `landed`: after the record reached the disk.
    AgentKillAtSave { node: usize, landed: bool, for_ms: u64 },
    /// The agent is suspended with SIGSTOP.
    AgentHang { node: usize, for_ms: u64 },
    /// mysqld is killed.
    ServerKill { node: usize },
    /// mysqld is suspended with SIGSTOP.
    ServerHang { node: usize, for_ms: u64 },
    /// mysqld is shut down cleanly, bypassing the agent.
    ServerStop { node: usize },
    /// mysqld executes everything much more slowly.
    ServerSlow { node: usize, for_ms: u64 },
    /// A client runs FLUSH, which is logged even on a read-only server and changes no rows.
    Flush { node: usize },
    /// The applier is slow.
    ApplierSlow { node: usize, for_ms: u64 },
    /// The node's applier stops on a stray row, until an operator removes the row.
    ApplierBroken { node: usize, for_ms: u64 },
    /// The host loses power: agent and mysqld are gone, and relay logs may lose what was not synced.
    PowerLoss { node: usize, for_ms: u64 },
    /// The host goes down, and returns without its record and with an empty server (S4).
    VolumeLoss { node: usize, for_ms: u64 },
    /// The leader's host loses power, and stays down until the others have a primary without it (I8).
    LeaderLost,
    /// This host is lost in the same way.
    HostLost { node: usize },
    /// Somebody sets `innodb_flush_log_at_trx_commit=2`, so the node may lack rows after a power loss.
    RelaxSync { node: usize },
    /// Somebody sets `replica_exec_mode=IDEMPOTENT` on a replica, and takes it back.
    SkipErrors { node: usize, for_ms: u64 },
    /// An administrator delays this replica by an hour, until there is a primary after the other faults.
    DelayReplica { node: usize },
    /// The hosts that are up get a new cluster secret. The others keep theirs until an operator rotates it there.
    ChangeSecret,
    /// An administrator writes a row on a replica.
    ErrantWrite { node: usize },
    /// The network drops traffic in one direction.
    Cut { from: usize, to: usize, traffic: Traffic, for_ms: u64 },
    /// The network partitions a group from the other nodes.
    Split { group: u32, traffic: Traffic, for_ms: u64 },
    /// Messages between agents get lost.
    Loss { percent: u64, for_ms: u64 },
    /// Messages between agents are delayed and reordered.
    Delay { up_to_ms: u64, for_ms: u64 },
    /// Replication is delayed, but stays in order.
    Lag { up_to_ms: u64, for_ms: u64 },
    /// Messages between agents arrive twice.
    Repeat { percent: u64, for_ms: u64 },
    /// Acknowledgements of replicas get lost (MySQL bugs 104015, 101056).
    LostAcks { percent: u64, for_ms: u64 },
    /// The agent's record cannot be saved.
    SavesFail { node: usize, for_ms: u64 },
    /// The disk of the agent's record does not answer.
    SavesStall { node: usize, for_ms: u64 },
    /// mysqld's disk is full: nothing is written to its binlog or relay log.
    DiskFull { node: usize, for_ms: u64 },
    /// Somebody changes the password of the agent's account, and ends the agent's sessions; then changes it back.
    AgentDenied { node: usize, for_ms: u64 },
    /// Clients take every free connection: the agent can observe the server, and change nothing.
    ConnectionsFull { node: usize, for_ms: u64 },
    /// A firewall drops new connections from other nodes to mysqld. Existing ones continue.
    PortClosed { node: usize, for_ms: u64 },
    /// mysqld can create no thread, so it refuses new connections from other hosts. Existing ones continue.
    ThreadsExhausted { node: usize, for_ms: u64 },
    /// The agent and mysqld are killed, and a service manager starts mysqld under another host name.
    RenameHost { node: usize, for_ms: u64 },
    /// A snapshot of the data volume is taken. After `for_ms`, agent and mysqld are killed and the snapshot is restored.
    RollBack { node: usize, for_ms: u64 },
    /// An administrator resets the binary log.
    ResetBinlog { node: usize },
    /// mysqld answers nothing, although its threads run.
    Overload { node: usize, for_ms: u64 },
    /// A long write statement runs, unless its session is killed.
    LongStatement { node: usize, for_ms: u64 },
    /// A long write statement runs, and its rollback would take as long.
    HugeStatement { node: usize, for_ms: u64 },
    /// mysqld is killed and restarted with relay_log_recovery=ON, which discards its relay logs.
    DropRelayLogs { node: usize },
    /// An operator pauses the cluster, and resumes it (T4).
    Pause { for_ms: u64 },
    /// An operator puts a node into maintenance.
    Maintenance { node: usize, for_ms: u64 },
    /// An operator sets a node's priority (V8).
    Prefer { node: usize, priority: u32 },
    /// An operator hands over to a node, or to the best.
    HandOver { target: Option<usize> },
    /// An operator requests a switchover, immediately or after a delay.
    Switchover { target: Option<usize>, in_ms: u64 },
    /// An operator has a node rebuilt.
    Rebuild { node: usize },
    /// An operator adds a node.
    Add { node: usize },
    /// An operator removes a node.
    Remove { node: usize },
    /// An operator switches a node off and on again (raft disable, enable).
    Disable { node: usize, for_ms: u64 },
    /// An operator makes the site of this node the active one (G2).
    SwitchSite { node: usize },
    /// An operator promotes the site of this node (G4).
    Promote { node: usize },
    /// An operator cuts an import over (M2). With this entry, the run begins with an import.
    CutOver,
    /// An operator reverts the import (M6).
    Revert,
}

impl Fault {
    /// Returns the fault's name in schedule files.
    pub(crate) fn kind(&self) -> String {
        self.to_string().split(' ').next().unwrap_or_default().to_owned()
    }

    /// Returns the affected node, if there is exactly one.
    pub(crate) fn node(&self) -> Option<usize> {
        use Fault as F;
        match *self {
            F::AgentKill { node, .. }
            | F::AgentRestart { node, .. }
            | F::AgentKillAtSave { node, .. }
            | F::AgentHang { node, .. }
            | F::ServerKill { node }
            | F::ServerHang { node, .. }
            | F::ServerStop { node }
            | F::ServerSlow { node, .. }
            | F::Flush { node }
            | F::HostLost { node }
            | F::RelaxSync { node }
            | F::SkipErrors { node, .. }
            | F::ErrantWrite { node }
            | F::DelayReplica { node }
            | F::ApplierSlow { node, .. }
            | F::ApplierBroken { node, .. }
            | F::PowerLoss { node, .. }
            | F::VolumeLoss { node, .. }
            | F::Cut { from: node, .. }
            | F::SavesFail { node, .. }
            | F::SavesStall { node, .. }
            | F::DiskFull { node, .. }
            | F::AgentDenied { node, .. }
            | F::ConnectionsFull { node, .. }
            | F::Overload { node, .. }
            | F::PortClosed { node, .. }
            | F::ThreadsExhausted { node, .. }
            | F::RenameHost { node, .. }
            | F::RollBack { node, .. }
            | F::ResetBinlog { node }
            | F::LongStatement { node, .. }
            | F::HugeStatement { node, .. }
            | F::DropRelayLogs { node }
            | F::Maintenance { node, .. }
            | F::Prefer { node, .. }
            | F::Rebuild { node }
            | F::Add { node }
            | F::Remove { node }
            | F::SwitchSite { node }
            | F::Promote { node }
            | F::Disable { node, .. } => Some(node),
            F::HandOver { target } | F::Switchover { target, .. } => target,
            F::LeaderLost
            | F::ChangeSecret
            | F::CutOver
            | F::Revert
            | F::Split { .. }
            | F::Loss { .. }
            | F::Delay { .. }
            | F::Lag { .. }
            | F::Repeat { .. }
            | F::LostAcks { .. }
            | F::Pause { .. } => None,
        }
    }

    /// Returns the duration, or `None` for an instantaneous fault.
    pub(crate) fn for_ms(&self) -> Option<u64> {
        use Fault as F;
        match *self {
            F::ServerKill { .. }
            | F::ServerStop { .. }
            | F::Flush { .. }
            | F::HostLost { .. }
            | F::RelaxSync { .. }
            | F::ErrantWrite { .. }
            | F::DelayReplica { .. }
            | F::ChangeSecret
            | F::DropRelayLogs { .. }
            | F::ResetBinlog { .. }
            | F::LeaderLost
            | F::CutOver
            | F::Revert
            | F::Prefer { .. }
            | F::HandOver { .. }
            | F::Switchover { .. }
            | F::Rebuild { .. }
            | F::Add { .. }
            | F::SwitchSite { .. }
            | F::Promote { .. }
            | F::Remove { .. } => None,
            F::AgentKill { for_ms, .. }
            | F::AgentRestart { for_ms, .. }
            | F::AgentKillAtSave { for_ms, .. }
            | F::AgentHang { for_ms, .. }
            | F::ServerHang { for_ms, .. }
            | F::ServerSlow { for_ms, .. }
            | F::ApplierSlow { for_ms, .. }
            | F::ApplierBroken { for_ms, .. }
            | F::PowerLoss { for_ms, .. }
            | F::VolumeLoss { for_ms, .. }
            | F::SkipErrors { for_ms, .. }
            | F::Cut { for_ms, .. }
            | F::Split { for_ms, .. }
            | F::Loss { for_ms, .. }
            | F::Delay { for_ms, .. }
            | F::Lag { for_ms, .. }
            | F::Repeat { for_ms, .. }
            | F::LostAcks { for_ms, .. }
            | F::SavesFail { for_ms, .. }
            | F::SavesStall { for_ms, .. }
            | F::DiskFull { for_ms, .. }
            | F::AgentDenied { for_ms, .. }
            | F::ConnectionsFull { for_ms, .. }
            | F::Overload { for_ms, .. }
            | F::PortClosed { for_ms, .. }
            | F::ThreadsExhausted { for_ms, .. }
            | F::RenameHost { for_ms, .. }
            | F::RollBack { for_ms, .. }
            | F::LongStatement { for_ms, .. }
            | F::HugeStatement { for_ms, .. }
            | F::Pause { for_ms }
            | F::Maintenance { for_ms, .. }
            | F::Disable { for_ms, .. } => Some(for_ms),
        }
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        text::write(self, f)
    }
}
