//! The reasons why a node does not serve a log tail, checksums or a copy to another agent.

use xenon_election::NodeId;
use xenon_gtid::GtidSet;

/// A refused stream. The other agent shows the message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum StreamRefusal {
    #[error("{0} is not a member of this node's cluster")]
    NotMember(NodeId),
    #[error("the data of its server is being replaced")]
    ReplacingData,
    #[error("the tail of its binlog is being cut off")]
    Truncating,
    #[error("its mysqld is being started, or has not ended yet; try again in a moment")]
    InTransit,
    #[error("the paths of its mysqld's logs are unknown")]
    UnknownLogPaths,
    #[error("its mysqld runs: ask the server itself")]
    ServerRuns,
    #[error("{0}")]
    UnsafeSetting(String),
    #[error("its logs contain transactions that were written on this replica: {0}")]
    OwnWrites(GtidSet),
    #[error("this node does not serve as the primary")]
    NotPrimary,
    #[error("another node's tables are being compared now")]
    Comparing,
    #[error("CLONE runs between the servers, not through the agents")]
    Clone,
    #[error("the donor is being rebuilt itself (phase {0})")]
    Rebuilding(String),
    #[error("the donor is making a backup; wait for it")]
    BackingUp,
    #[error("the donor's mysqld is unavailable")]
    ServerUnavailable,
    #[error("the donor is already serving a copy to another node")]
    ServingCopy,
}
