//! Reads a stopped server's GTID position from its files (V4), and finds the binlog tail that other nodes lack (W1,
//! W2).
//!
//! A live server is asked; these files are read only when nothing works in the data directory any more, and nothing is
//! changed in them. The sets are the ones that the server itself would show after a restart with
//! `--relay-log-recovery=OFF --skip-replica-start`, unacknowledged transactions included (V5): recovery commits what
//! is complete in the binary log. `tests/server_disk.rs` compares the two.
//!
//! - *executed*: the GTIDs of the last binary log file, of all before it (its Previous_gtids), and `gtid_purged`. The
//!   last must be known from a time when the server lived: what was set by hand, or came with a clone, is in no binary
//!   log (seen on 9.7.4).
//! - *retrieved*: the same of the relay log files of the default channel, complete transactions only.
//!
//! So only the last file of each is read, or the last two when the server died while it created one.

pub(crate) mod classify;
pub(crate) mod continuity;
pub(crate) mod encrypted;
pub(crate) mod error;
pub(crate) mod files;
pub(crate) mod live;
pub(crate) mod position;
pub(crate) mod ranges;
pub(crate) mod relay_backlog;
pub(crate) mod replica_tail;
pub(crate) mod shutdown;
pub(crate) mod tail;
pub(crate) mod xa;
mod xa_tail;

use std::time::{Duration, Instant};

use crate::DiskError;

/// How much may be read, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskLimits {
    /// All files together, bytes. A binary log file has about `max_binlog_size` (1 GiB unless configured), and more
    /// when its last transaction is large.
    pub bytes_max: u64,
    /// The timeout for the whole read.
    pub deadline: Duration,
}

/// The remaining [`DiskLimits`] of a running call.
struct Budget {
    limits: DiskLimits,
    until: Instant,
    bytes_left: u64,
    /// Reads encrypted files. `None` when the server is not running.
    server: Option<encrypted::EventLister>,
}

impl Budget {
    fn new(limits: DiskLimits) -> Self {
        let now = Instant::now();
        let until = now.checked_add(limits.deadline).unwrap_or(now + Duration::from_secs(86_400));
        Self { limits, until, bytes_left: limits.bytes_max, server: None }
    }
}

/// Runs the reading on a thread that may block. When the deadline has passed it is waited for no longer, even if the
/// disk does not answer; the thread ends itself when it checks the clock next.
async fn within<T: Send + 'static>(
    limits: DiskLimits,
    work: impl FnOnce(Budget) -> Result<T, DiskError> + Send + 'static,
) -> Result<T, DiskError> {
    let after_ms = u64::try_from(limits.deadline.as_millis()).unwrap_or(u64::MAX);
    let budget = Budget::new(limits);
    let work = tokio::task::spawn_blocking(move || work(budget));
    match tokio::time::timeout(limits.deadline, work).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) | Err(_) => Err(DiskError::TooSlow { after_ms }),
    }
}
