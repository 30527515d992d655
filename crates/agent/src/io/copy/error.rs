//! The errors of rebuilds, restores and backups, and whether another attempt can help.

use std::path::PathBuf;
use xenon_backup::{CopyError, StreamError};
use xenon_channel::{CallerDisconnected, ChannelError};
use xenon_mysqld::RewindError;
use xenon_plan::SqlError;
use xenon_plan::retry::Failure;

pub(crate) type Result<T = ()> = std::result::Result<T, JobError>;

/// The reason why a step of a copy job has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JobError {
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error(transparent)]
    Channel(#[from] ChannelError),
    /// A check has named a program, a server version or a kind of table that rules the copy out.
    #[error("{0}")]
    Unsuitable(String),
    #[error("its server cannot be a donor: {0}")]
    NoDonor(SqlError),
    #[error("its data could not be measured within {0} s")]
    NotMeasured(u64),
    #[error("a schema change on the source waited for the transfer, so CLONE was aborted to release it")]
    GaveWay,
    #[error("the recipient has disconnected")]
    RecipientLeft,
    #[error("the copy lacks transactions that the donor had when it began: {0}")]
    LacksTransactions(String),
    #[error("{0} is inside the data directory that it is to replace")]
    BackupInsideData(PathBuf),
    #[error("no swap was planned")]
    NoSwapPlanned,
    #[error(transparent)]
    ServerId(RewindError),
}

impl JobError {
    pub(crate) fn unsuitable(obstacle: impl std::error::Error) -> Self {
        Self::Unsuitable(obstacle.to_string())
    }
}

impl From<SqlError> for JobError {
    fn from(error: SqlError) -> Self {
        Self::Copy(error.into())
    }
}

impl From<CallerDisconnected> for JobError {
    fn from(_: CallerDisconnected) -> Self {
        Self::RecipientLeft
    }
}

impl From<StreamError> for JobError {
    fn from(error: StreamError) -> Self {
        Self::Copy(error.into())
    }
}

impl From<JobError> for Failure {
    fn from(error: JobError) -> Self {
        match error {
            // All donors have the same keys, so each attempt would copy all data in vain.
            JobError::Copy(CopyError::Keys { .. }) | JobError::BackupInsideData(_) => {
                Self::Permanent(error.to_string())
            }
            _ => Self::Temporary(error.to_string()),
        }
    }
}
