//! Requests and results that concern the local server: its process, disks, binary log and throttling.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;
use xenon_api::NodeStatus;
use xenon_election::NodeId;
use xenon_plan::disk::DiskReport;
use xenon_plan::flow::{GroupCommit, Override};
use xenon_plan::{DataDirState, HostError, Seen};

/// The process of the local server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mysqld {
    /// The PID of mysqld.
    pub pid: i32,
    /// Identifies the process even if its ID is reused.
    pub start_id: String,
    /// This agent has started the process.
    pub is_child: bool,
}

/// The node state that administrative requests need.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// The node's status.
    pub status: NodeStatus,
    /// The node leads.
    pub leads: bool,
    /// The other members, each with its likeliest address if one is known.
    pub members: Vec<(NodeId, Option<IpAddr>)>,
    /// Voters that have data.
    pub data_voters: usize,
    /// The planner's input.
    pub seen: Seen,
    /// The settings and conditions that risk data loss on this node.
    pub dangers: Vec<xenon_plan::UnsafeSetting>,
    /// The node's cluster has never had a leader.
    pub never_led: bool,
    /// C7: the node's member list, and its claim to be the founder.
    pub founding: xenon_api::FoundingFacts,
    /// The error of the last observation, if the server rejected the agent's account.
    pub access_denied: Option<String>,
    /// The data directory that the server reported.
    pub data_dir: Option<PathBuf>,
    /// The tables that are known to differ from the primary's, as `database.table`.
    pub differing_tables: Vec<String>,
}

/// The target of test writes. It changes when mysqld restarts or the binlog rotates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskTarget {
    /// The directory to write to.
    pub dir: PathBuf,
    /// The process ID of mysqld, if this is its working directory.
    pub worker: Option<i32>,
    /// mysqld may use the blocks that the file system reserves for root.
    pub as_root: bool,
    /// The binlog that is being written.
    pub binlog: Option<PathBuf>,
}

/// The result of a test write.
#[derive(Debug, Clone)]
pub struct DiskProbe {
    /// The tested directory.
    pub dir: PathBuf,
    /// The state of the disk.
    pub report: DiskReport,
    /// The state of mysqld's working directory.
    pub place: DataDirState,
    /// The size of the binlog.
    pub binlog_bytes: Option<u64>,
}

/// How much of the binary log is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScanScope {
    /// The part written since the last observation. A vote may wait for this scan.
    Recent,
    /// Every file that may contain the transactions.
    Full,
}

/// One step of throttling. Only one runs at a time.
#[derive(Debug, Clone, Copy)]
pub enum ThrottleStep {
    /// Reads the group commit variables.
    Read,
    /// Saves the change as [`StateFile::Throttle`](crate::StateFile::Throttle), executes it, undoes it after the given
    /// time, and reads the variables.
    Delay(Override, Duration),
    /// Executes a change back to the operator's values, and reads the variables. This works on a full disk.
    Restore(Override),
    /// Removes the saved change.
    Forget,
    /// Holds all commits for this time. The server ends the hold by itself.
    Hold(Duration),
}

impl ThrottleStep {
    /// Returns the text in which a change is saved.
    pub fn note(change: &Override) -> Vec<u8> {
        serde_json::to_vec(change).unwrap_or_default()
    }
}

/// The variables that a step has read, or its error message.
pub type ThrottleOutcome = Result<Option<GroupCommit>, HostError>;
