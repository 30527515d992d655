//! Decides when to stop waiting for a rebuilt node that does not replicate.

use super::RebuildReason;
use std::fmt;

/// Stopped replication is retried every few seconds, and the cause may be fixed meanwhile.
const REPLICATION_TIMEOUT_S: u64 = 60;
/// Allows an operator to disable the node briefly.
const DISABLED_TIMEOUT_S: u64 = 5;

/// The reason why a rebuilt node does not follow the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stuck {
    /// The node would have to be rebuilt again.
    Needs(RebuildReason),
    /// mysqld crashes repeatedly. Holds the warning.
    CrashLoop(String),
    /// A transaction cannot be applied: the server's error.
    Applier(String),
    /// The leader is heard, but the receiver cannot reach or log in to the primary. Holds the server's error.
    Receiver(String),
    /// The node was removed from the cluster, or disabled.
    Disabled,
}

impl Stuck {
    /// Returns how many seconds the condition must last before the rebuild is aborted.
    pub fn grace_period_s(&self) -> u64 {
        match self {
            Stuck::Needs(need) => need.grace_period_s(),
            Stuck::CrashLoop(_) => 0,
            Stuck::Applier(_) | Stuck::Receiver(_) => REPLICATION_TIMEOUT_S,
            Stuck::Disabled => DISABLED_TIMEOUT_S,
        }
    }

    /// Returns whether another copy may help. An applier error means that the donor's data differs, and a connection
    /// error is unrelated to the copy.
    pub fn may_repeat(&self) -> bool {
        matches!(self, Stuck::Needs(_) | Stuck::CrashLoop(_))
    }
}

impl fmt::Display for Stuck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stuck::Needs(need) => need.fmt(f),
            Stuck::CrashLoop(warning) => f.write_str(warning),
            Stuck::Applier(error) => write!(f, "the applier has stopped on the copy: {error}"),
            Stuck::Receiver(error) => write!(f, "replication from the primary does not begin: {error}"),
            Stuck::Disabled => f.write_str("this node takes no part in the cluster any more"),
        }
    }
}
