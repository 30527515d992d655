//! The headline state of a cluster.

use serde::{Serialize, Serializer};
use xenon_api::Level;

/// The headline state, ordered from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// No agent answers.
    NoAnswer,
    /// This host's node belongs to no cluster.
    NoCluster,
    /// Clients can write to two servers.
    TwoWritable,
    /// No server accepts writes.
    NoPrimary,
    /// Commits wait for no replica.
    Degraded,
    /// A node does not answer.
    NodeDown,
    /// A node's mysqld does not run or does not answer.
    ServerDown,
    /// A node has transactions that the leader lacks.
    Invalid,
    /// A node's agent does not answer, and its server runs.
    AgentDown,
    /// An operator has paused elections.
    Paused,
    /// A rebuild is due and cannot proceed.
    RepairBlocked,
    /// An agent repairs its server's data.
    Repairing,
    /// No replica could take over if the primary failed now.
    NoFailover,
    /// A node does not replicate, or may not lead.
    Weakened,
    /// Anything else that somebody should look at.
    Attention,
    /// Only a planned maintenance prevents a failover.
    Maintenance,
    /// Nothing is wrong, and every failover that the configuration allows would work.
    Healthy,
}

impl State {
    /// All states that have distinct headline labels.
    pub const ALL: [State; 16] = [
        State::NoAnswer,
        State::NoCluster,
        State::TwoWritable,
        State::NoPrimary,
        State::Degraded,
        State::NodeDown,
        State::ServerDown,
        State::Invalid,
        State::AgentDown,
        State::Paused,
        State::RepairBlocked,
        State::Repairing,
        State::NoFailover,
        State::Attention,
        State::Maintenance,
        State::Healthy,
    ];

    /// Returns whether nobody needs to be alerted.
    pub fn is_ok(self) -> bool {
        self >= State::Maintenance
    }

    /// Returns the word in the headline and in JSON.
    pub fn word(self) -> &'static str {
        match self {
            State::NoAnswer => "NO ANSWER",
            State::NoCluster => "NO CLUSTER",
            State::TwoWritable => "TWO WRITABLE",
            State::NoPrimary => "NO PRIMARY",
            State::Degraded => "DEGRADED",
            State::NodeDown => "NODE DOWN",
            State::ServerDown => "SERVER DOWN",
            State::Invalid => "INVALID",
            State::AgentDown => "AGENT DOWN",
            State::Paused => "PAUSED",
            State::Repairing => "REPAIRING",
            State::Weakened | State::Attention => "ATTENTION",
            State::RepairBlocked => "REPAIR BLOCKED",
            State::NoFailover => "NO FAILOVER",
            State::Maintenance => "MAINTENANCE",
            State::Healthy => "HEALTHY",
        }
    }

    /// Returns the level that selects the colour.
    pub fn level(self) -> Level {
        match self {
            State::NoCluster | State::Maintenance => Level::Unknown,
            State::Healthy => Level::Ok,
            State::NoAnswer
            | State::TwoWritable
            | State::NoPrimary
            | State::NodeDown
            | State::ServerDown
            | State::Invalid => Level::Error,
            _ => Level::Warn,
        }
    }
}

impl Serialize for State {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.word())
    }
}
