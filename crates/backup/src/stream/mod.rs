//! Copying a server's data by stream: the programs of xtrabackup and mariabackup, run as they are documented.
//!
//! | on | what | by |
//! |---|---|---|
//! | both hosts | which programs are there, and of which version | [`find_backup_tools`] |
//! | the donor's | the backup as a stream of bytes | [`BackupSender`] |
//! | the recipient's | the stream unpacked into a directory | [`BackupReceiver`] |
//! | the recipient's | the copy's own log applied to it | [`prepare_copy`] |
//! | the recipient's | what the copy has, and a data directory that a server starts on | [`read_position`], [`finalize_copy`] |
//!
//! A program counts as done only when it has ended with 0 *and* its last output is `completed OK!`: its authors say
//! that no other output means success. Each runs in a process group of its own, which is ended when its handle is
//! dropped, when nothing moves for [`StreamLimits::idle`], and when the agent dies.

pub(crate) mod child;
pub(crate) mod error;
pub(crate) mod finalize;
mod option_file;
pub(crate) mod owner;
pub(crate) mod position;
pub(crate) mod prepare;
pub(crate) mod receiver;
pub(crate) mod sender;
pub(crate) mod tools;

use std::time::Duration;

use crate::BackupToolPaths;

/// How this host's programs copy by stream (`backup.…` of the config).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamSettings {
    /// Where they are.
    pub places: BackupToolPaths,
    /// Threads that copy (`backup.backup-parallel`).
    pub parallel: u32,
    /// At most so many reads a second (`backup.backup-iops-limits`), as the program counts them; 0 for no limit.
    pub iops: u64,
    /// Memory for the preparation (`backup.backup-use-memory`).
    pub memory: String,
}

/// How long parts of a stream may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamLimits {
    /// Ends a program that neither gives nor takes a byte for so long.
    pub idle: Duration,
    /// How long a program may take to end once its stream is over.
    pub ends_within: Duration,
    /// Ends a preparation that says nothing for so long: it reports its progress as it goes.
    pub prepare_silence: Duration,
    /// The overall timeout, applied separately to copying and to preparing.
    pub total: Duration,
}

impl Default for StreamLimits {
    fn default() -> Self {
        Self {
            idle: Duration::from_secs(60),
            ends_within: Duration::from_secs(120),
            prepare_silence: Duration::from_secs(1800),
            total: Duration::from_secs(86_400),
        }
    }
}
