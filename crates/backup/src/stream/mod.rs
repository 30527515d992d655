//! Streams a physical copy with xtrabackup or mariabackup.
//!
//! The donor runs the tool ([`sender`]). The recipient unpacks the stream ([`receiver`]), applies the redo log
//! ([`prepare`]), and turns the result into a data directory ([`finalize`]).
//!
//! Success requires both exit code 0 and a final `completed OK!`, as the tools' manuals specify. Each tool has its own
//! process group, which is killed when its handle is dropped, when it stalls, and when the agent dies.

pub(crate) mod child;
pub(crate) mod error;
pub(crate) mod finalize;
mod inventory;
mod option_file;
pub(crate) mod owner;
pub(crate) mod position;
pub(crate) mod prepare;
pub(crate) mod receiver;
pub(crate) mod sender;
mod sessions;
mod stall_guard;
mod throttle;
pub(crate) mod tool_output;
pub(crate) mod tools;
mod xa_guard;

use std::time::Duration;

use crate::BackupToolPaths;

/// The `backup` settings of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamSettings {
    /// The search paths for the tools.
    pub places: BackupToolPaths,
    /// Threads that copy (`backup.backup-parallel`).
    pub parallel: u32,
    /// `backup.backup-iops-limits`, in the tool's own unit; 0 means unlimited.
    pub iops: u64,
    /// Memory for the preparation (`backup.backup-use-memory`).
    pub memory: String,
}

/// The timeouts of a streamed copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamLimits {
    /// The timeout for reading or writing the next bytes.
    pub idle: Duration,
    /// The timeout for a tool to exit after its stream has ended.
    pub exit_timeout: Duration,
    /// The timeout for the next progress message of `--prepare`.
    pub prepare_idle_timeout: Duration,
}

impl Default for StreamLimits {
    fn default() -> Self {
        Self {
            idle: Duration::from_secs(60),
            exit_timeout: Duration::from_secs(120),
            prepare_idle_timeout: Duration::from_secs(1800),
        }
    }
}
