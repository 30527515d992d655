//! Long-running jobs: rebuilds, backups and restores. An agent runs one at a time.

use crate::codes::string_enum;
use crate::{CopyMethod, JobPhase};
use serde::{Deserialize, Serialize};
use xenon_election::NodeId;

/// An agent's current or last job.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JobStatus {
    /// The kind of job.
    pub kind: JobKind,
    /// The job's state.
    pub state: JobState,
    /// The current or last phase.
    pub phase: JobPhase,
    /// The initiator: an operator's `user@host`, or `policy`.
    #[serde(default)]
    pub by: String,
    /// The node that supplies the data.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub donor: Option<NodeId>,
    /// Bytes copied.
    pub bytes_done: u64,
    /// Bytes to copy, as far as known; 0 = not yet known.
    pub bytes_total: u64,
    /// The progress of the copy, in percent.
    pub percent: u8,
    /// The recent copy rate.
    pub bytes_per_s: u64,
    /// The estimated seconds until the copy is complete, if known.
    pub eta_s: Option<u64>,
    /// Attempts begun.
    pub tries: u32,
    /// Why the last attempt failed; empty when none did.
    pub last_error: String,
    /// The start time, in Unix milliseconds.
    pub started_unix_ms: u64,
    /// The seconds until the next attempt.
    #[serde(default)]
    pub again_in_s: Option<u64>,
    /// The latest progress messages, oldest first.
    #[serde(default)]
    pub lines: Vec<String>,
    /// The number of earlier messages that were dropped from `lines`.
    #[serde(default)]
    pub lines_before: u64,
}

impl JobStatus {
    /// The number of progress messages that are kept.
    pub const LINES: usize = 60;

    /// Returns whether the job is running or waiting for a retry.
    pub fn is_active(&self) -> bool {
        self.state.is_active()
    }

    /// The progress of a running job, for a line below a table.
    pub fn sentence(&self) -> String {
        let from = self.donor.as_ref().map(|donor| format!(" from {donor}")).unwrap_or_default();
        let what = match self.kind {
            JobKind::Rebuild => format!("rebuilding itself{from}"),
            JobKind::Restore => "restoring a backup".to_owned(),
            JobKind::Backup => "making a backup".to_owned(),
        };
        if let Some(seconds) = self.again_in_s {
            return format!("{what}: next try in {seconds} s; last error: {}", self.last_error);
        }
        if self.bytes_total == 0 {
            return format!("{what}: {}", self.phase);
        }
        let (done, total) = (self.bytes_done >> 20, self.bytes_total >> 20);
        let left = self.eta_s.filter(|_| self.bytes_done < self.bytes_total);
        let left = left.map(|seconds| format!(", about {seconds} s left")).unwrap_or_default();
        format!("{what}: {}, {done} of {total} MiB{left}", self.phase)
    }
}

/// The reason why a rebuild does not begin or continue. It stays in the status while the agent retries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BlockedRepair {
    /// The kind of obstacle.
    pub cause: BlockCause,
    /// The obstacle, as a sentence.
    pub detail: String,
    /// The next step for the operator; empty if `detail` includes it.
    pub hint: String,
}

impl BlockedRepair {
    /// Describes an obstacle.
    pub fn new(cause: BlockCause, detail: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { cause, detail: detail.into(), hint: hint.into() }
    }
}

impl std::fmt::Display for BlockedRepair {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.hint.as_str() {
            "" => f.write_str(&self.detail),
            hint => write!(f, "{}; {hint}", self.detail),
        }
    }
}

/// Kinds of obstacles to a rebuild.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BlockCause {
    /// Another node is being rebuilt, and this one follows automatically.
    Queued,
    /// The cluster is paused.
    Paused,
    /// No leader with a running server answers.
    NoLeader,
    /// Too few other voters hold this node's transactions, or could acknowledge commits in its place.
    TooFewCopies,
    /// No member can serve a copy.
    NoDonor,
    /// The donor's server rejects the replication account.
    DonorLogin,
    /// This node's disk cannot take the copy.
    Disk,
    /// The last attempt failed, and another one follows.
    AttemptFailed,
    /// An operator has to start the rebuild.
    Operator,
    /// The node is in maintenance.
    Maintenance,
    /// The node may have the only copy of some data, which an operator has to save first.
    OnlyCopy,
    /// Any other cause, including those that only a newer agent knows.
    #[serde(other)]
    Other,
}

string_enum! {
    /// Kinds of jobs.
    #[derive(Default)]
    JobKind {
        /// Replaces this node's data with another member's.
        #[default]
        Rebuild = "rebuild",
        /// Copies this node's data to a directory.
        Backup = "backup",
        /// Replaces this node's data with a backup.
        Restore = "restore",
    }
}

string_enum! {
    /// The state of a job.
    #[derive(Default)]
    JobState {
        /// The job is running.
        #[default]
        Running = "running",
        /// The job waits for its next attempt.
        Waiting = "waiting",
        /// The job succeeded.
        Done = "done",
        /// The job failed and is not retried.
        Failed = "failed",
        /// An operator cancelled the job.
        Cancelled = "cancelled",
    }
}

impl JobState {
    /// Returns whether the job is running or waiting for a retry.
    pub fn is_active(self) -> bool {
        matches!(self, JobState::Running | JobState::Waiting)
    }
}

/// A copy of its data that a donor serves to another member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GivenCopy {
    /// The recipient.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub to: NodeId,
    /// The copy method, unless `logical` is true.
    pub method: CopyMethod,
    /// The copy is a logical one. `method` is then `clone`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub logical: bool,
    /// Bytes that have arrived, as the recipient reports.
    pub bytes_done: u64,
    /// Bytes to copy, as far as known; 0 = not yet known.
    pub bytes_total: u64,
    /// Bytes a second that the donor reads from disk and sends.
    #[serde(default)]
    pub bytes_per_s: u64,
}

impl GivenCopy {
    /// Returns the method that is in use.
    pub fn actual_method(&self) -> CopyMethod {
        if self.logical { CopyMethod::Logical } else { self.method }
    }

    /// Returns the progress in percent, capped at 99.
    pub fn percent(&self) -> u64 {
        self.bytes_done.saturating_mul(100).checked_div(self.bytes_total).unwrap_or(0).min(99)
    }
}

/// An operator's request to rebuild the node that is asked.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RebuildOptions {
    /// The node to copy from; `None` = the best one.
    pub from: Option<NodeId>,
    /// The copy method; `None` selects one that both servers support, preferring CLONE.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<CopyMethod>,
    /// Proceeds even if too few other nodes are healthy, or the data disk is not mounted.
    pub force: bool,
    /// The rate limit in MiB/s; 0 is unlimited, and `None` uses the configured limit.
    pub throttle_mib_s: Option<u32>,
    /// Only return what would be done.
    pub dry_run: bool,
}

/// An operator's request to back up the node that is asked.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BackupOptions {
    /// The directory, on the node's own host: absolute, new or empty.
    pub to: String,
    /// The rate limit in MiB/s; 0 is unlimited, and `None` uses the configured limit.
    pub throttle_mib_s: Option<u32>,
}

/// An operator's request to restore a backup on the node that is asked.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RestoreOptions {
    /// The backup's directory, on the node's own host: absolute.
    pub from: String,
    /// Replace the data that this node has; it is moved aside and kept.
    pub force: bool,
}

/// Facts about a donor's data, for the recipient of a copy.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct DonorFacts {
    /// The data size, without binary logs.
    pub data_bytes: u64,
    /// Host at which the others reach its server.
    pub host: String,
    /// Port of its server.
    pub port: u16,
    /// Clone sessions that it serves now.
    pub clone_sessions: u32,
    /// `@@version` of its server.
    #[serde(default)]
    pub version: String,
    /// Why its server cannot be copied by CLONE.
    #[serde(default)]
    pub no_clone: Option<String>,
    /// The tools for streams on its host.
    #[serde(default)]
    pub tools: Vec<ToolFacts>,
    /// Whether it can serve a logical copy, or why not. `None` only until the donor has checked.
    #[serde(default)]
    pub logical: Option<Result<(), String>>,
}

/// A tool that copies by stream, as installed on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolFacts {
    /// The copy method that it stands for; never [`CopyMethod::Clone`].
    pub method: CopyMethod,
    /// The tool's version, if it is installed.
    pub version: Option<String>,
    /// Installation advice, if the tool is missing.
    #[serde(default)]
    pub lacks: String,
}
