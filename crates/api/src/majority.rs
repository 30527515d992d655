//! Recovery from quorum loss: the surviving members' state, and the plan for continuing without the others.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xenon_election::{ConfigId, GroupConfig, NodeId, Position};
use xenon_gtid::{GtidSet, Uuid};

/// The election state of a member that still answers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SurvivorFacts {
    /// The node's cluster, if any.
    pub cluster: Option<Uuid>,
    /// The version of the node's member list.
    pub config: ConfigId,
    /// The full member list, for a chosen node that has missed it. Omitted from a status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<GroupConfig>,
    /// The current term.
    pub term: u64,
    /// The current leader, which may be this node.
    pub leader: Option<NodeId>,
    /// The node was disabled with `raft disable`.
    pub is_disabled: bool,
    /// The node votes and has no data.
    pub is_witness: bool,
    /// The transactions that the server has received; `None` if it does not answer.
    pub position: Option<Position>,
    /// The `server_uuid` of a node that is known to have been a replica in its last marker's term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica_uuid: Option<Uuid>,
    /// S3: the node may have lost transactions, so its vote counts only if all voters vote.
    pub is_in_doubt: bool,
    /// Why its data may be incomplete, whatever its GTID set says.
    pub incomplete: Option<String>,
    /// The node's GTID set may have holes, so its marker does not prove that it has the earlier transactions.
    #[serde(default)]
    pub has_holes: bool,
    /// S3: the node's data directory was replaced, or its executed set has shrunk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_lost_data: bool,
    /// The node was the leader that stamped its member list.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub led_last: bool,
    /// Why its server could not be the primary now.
    pub unfit: Option<String>,
    /// The effect on the node's data of the repair that would make it fit; `None` if no repair is needed or possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<String>,
    /// The replication delay in seconds, if ending it would make the server fit, or fit for its `repair`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_s: Option<u64>,
    /// The reason in `unfit` is a setting or a failed applier, so waiting does not end it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_lasting_fault: bool,
    /// The time, as text, up to which the node is known to have received every commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_until: Option<String>,
    /// The last known primary.
    pub primary: Option<LastPrimary>,
    /// The milliseconds since each member was last heard. Omits members not heard since the agent started.
    pub heard_ms_ago: BTreeMap<NodeId, u64>,
}

impl SurvivorFacts {
    /// Returns why the server cannot be the primary even if an operator chooses it, which repairs it and ends its delay.
    pub fn fault(&self) -> Option<&str> {
        if self.repair.is_some() || self.delay_s.is_some() {
            return None;
        }
        self.unfit.as_deref()
    }

    /// Returns whether the server is fit, or would be without its delay.
    pub(crate) fn is_fit_without_delay(&self) -> bool {
        self.unfit.is_none() || self.delay_s.is_some() && self.repair.is_none()
    }

    /// Returns whether the server has complete data without errant transactions, and has no fault but a delay.
    pub(crate) fn is_sound(&self) -> bool {
        let is_clean = self.position.as_ref().is_some_and(|position| position.errant.is_empty());
        is_clean && self.cluster.is_some() && self.is_fit_without_delay() && self.incomplete.is_none()
    }
}

/// The last primary, as a replica knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastPrimary {
    /// The primary's endpoint.
    pub node: NodeId,
    /// The primary's GTID set in its last heartbeat; `None` if the reporting agent has restarted since.
    pub received: Option<GtidSet>,
}

/// The plan for continuing without the lost members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MajorityPlan {
    /// The most up-to-date survivor, which becomes the primary.
    pub keep: NodeId,
    /// Every member.
    pub nodes: Vec<LeftOrLost>,
    /// Descriptions of the data that may be lost.
    pub losses: Vec<String>,
}

/// One member in a [`MajorityPlan`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LeftOrLost {
    /// The member.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// The member does not answer, and will be removed.
    pub is_lost: bool,
    /// A description of the member's data or last contact.
    pub text: String,
}

impl MajorityPlan {
    /// Returns the members to remove.
    pub fn lost(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|node| node.is_lost).map(|node| node.node.clone()).collect()
    }
}
