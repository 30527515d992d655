//! Commands that resolve a warning or finding.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A command for an operator. `Display` gives the command line.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum Command {
    /// Starts the agent.
    StartAgent,
    /// Restarts the agent.
    RestartAgent,
    /// Starts mysqld and its monitor.
    StartServer,
    /// Kills mysqld, which the agent then starts again.
    KillServer,
    /// Lets a disabled node take part again.
    Enable,
    /// Ends a pause.
    Resume,
    /// Lets the leader accept writes without fencing the old primary.
    SkipFencing,
    /// Replaces the data of the node on which it runs.
    RebuildMe,
    /// Replaces a node's data.
    Rebuild {
        /// The node's endpoint.
        node: String,
    },
    /// Adds a member.
    AddMember {
        /// The node's endpoint.
        node: String,
    },
    /// Lets idle members vote.
    GiveVotes {
        /// The members' endpoints.
        nodes: Vec<String>,
    },
    /// Removes members.
    RemoveMembers {
        /// The members' endpoints.
        nodes: Vec<String>,
    },
    /// Ends a node's maintenance.
    EndMaintenance {
        /// The node's endpoint.
        node: String,
    },
    /// Campaigns with errant transactions, which become the cluster's.
    LeadWithErrant,
    /// Continues with the members that are left, and accepts a possible loss.
    ForceMajority {
        /// The endpoint of the node that becomes the primary.
        node: String,
    },
    /// Ends the delay of a replica, so that it can be elected.
    EndDelay,
    /// Cancels a scheduled switchover, or dismisses its failure.
    CancelSwitchover,
    /// Makes a site active without the others, and accepts a possible loss.
    PromoteSite {
        /// The site's name.
        site: String,
    },
    /// Ends a site switchover in the primary's site, so that commits no longer wait for a missing voter.
    EndSiteMove {
        /// The name of the primary's site.
        site: String,
    },
    /// Adds the members of a lost site again.
    RejoinSite {
        /// The site's name.
        site: String,
    },
    /// A command from a newer agent. The message contains its command line.
    #[serde(other)]
    Unknown,
}

impl Command {
    /// Returns whether the command acts on the host where it runs. The others work on any member.
    pub fn is_local(&self) -> bool {
        !matches!(
            self,
            Self::Resume
                | Self::Rebuild { .. }
                | Self::AddMember { .. }
                | Self::GiveVotes { .. }
                | Self::RemoveMembers { .. }
                | Self::ForceMajority { .. }
                | Self::EndMaintenance { .. }
                | Self::SkipFencing
                | Self::EndDelay
                | Self::CancelSwitchover
                | Self::PromoteSite { .. }
                | Self::EndSiteMove { .. }
                | Self::RejoinSite { .. }
        )
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StartAgent => f.write_str("systemctl start xenon"),
            Self::RestartAgent => f.write_str("systemctl restart xenon"),
            Self::StartServer => f.write_str("xenoncli mysql start"),
            Self::KillServer => f.write_str("xenoncli mysql kill"),
            Self::Enable => f.write_str("xenoncli raft enable"),
            Self::Resume => f.write_str("xenoncli cluster resume"),
            Self::SkipFencing => f.write_str("xenoncli cluster skip-fencing"),
            Self::RebuildMe => f.write_str("xenoncli rebuild"),
            Self::Rebuild { node } => write!(f, "xenoncli rebuild {node}"),
            Self::AddMember { node } => write!(f, "xenoncli cluster add {node}"),
            Self::GiveVotes { nodes } => write!(f, "xenoncli cluster add {}", nodes.join(",")),
            Self::RemoveMembers { nodes } => write!(f, "xenoncli cluster remove {}", nodes.join(",")),
            Self::EndMaintenance { node } => write!(f, "xenoncli maintenance {node} --end"),
            Self::LeadWithErrant | Self::EndDelay => f.write_str("xenoncli repair"),
            Self::ForceMajority { node } => write!(f, "xenoncli repair --confirm {node}"),
            Self::CancelSwitchover => f.write_str("xenoncli switchover --cancel"),
            Self::PromoteSite { site } => write!(f, "xenoncli site promote {site} --confirm {site}"),
            Self::EndSiteMove { site } => write!(f, "xenoncli switchover --site {site}"),
            Self::RejoinSite { site } => write!(f, "xenoncli site rejoin {site}"),
            Self::Unknown => f.write_str("xenoncli status"),
        }
    }
}
