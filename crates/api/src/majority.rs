//! A majority of the members is gone for good: what those that are left know, and what going on without it means.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xenon_election::{ConfigId, GroupConfig, NodeId, Position};
use xenon_gtid::{GtidSet, Uuid};

/// What a member knows that is left.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SurvivorFacts {
    /// Its cluster; `None` = member of none.
    pub cluster: Option<Uuid>,
    /// Its list of members.
    pub config: ConfigId,
    /// That list in full, for a chosen node that has missed it. A status leaves it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<GroupConfig>,
    /// Its term.
    pub term: u64,
    /// The leader that it hears or is.
    pub leader: Option<NodeId>,
    /// It takes no part in elections (`raft disable`).
    pub is_disabled: bool,
    /// It votes and has no data.
    pub is_witness: bool,
    /// What its server has received; `None` while that does not answer.
    pub position: Option<Position>,
    /// The `server_uuid` of a node that is known to have been a replica in its last marker's term; `None` from an older agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica_uuid: Option<Uuid>,
    /// Its vote counts only together with all the others' (S3).
    pub is_in_doubt: bool,
    /// Why its data may be incomplete, whatever its GTID set says.
    pub incomplete: Option<String>,
    /// The node's GTID set may have holes, so its marker does not prove that it has the earlier transactions.
    #[serde(default)]
    pub has_holes: bool,
    /// Why its server could not be the primary now.
    pub unfit: Option<String>,
    /// The effect on the node's data of the repair that would make it fit; `None` if no repair is needed or possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<String>,
    /// The primary that it knows of last.
    pub primary: Option<LastPrimary>,
    /// How long ago it heard each other member, milliseconds; those that it has not heard since its agent started are
    /// left out.
    pub heard_ms_ago: BTreeMap<NodeId, u64>,
}

/// The last primary, as a replica knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastPrimary {
    /// Its node.
    pub node: NodeId,
    /// What its server had committed when it was heard last; `None` = not known, since the agent that says so was
    /// restarted.
    pub received: Option<GtidSet>,
}

/// What happens when those that are left go on without the others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MajorityPlan {
    /// The node that goes on first: none that is left has more.
    pub keep: NodeId,
    /// Every member.
    pub nodes: Vec<LeftOrLost>,
    /// What may be lost, a sentence each.
    pub losses: Vec<String>,
}

/// One member in a [`MajorityPlan`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LeftOrLost {
    /// The member.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// It does not answer, and is given up.
    pub is_lost: bool,
    /// What it has, or when it was heard last.
    pub text: String,
}

impl MajorityPlan {
    /// The members that are given up.
    pub fn lost(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|node| node.is_lost).map(|node| node.node.clone()).collect()
    }
}
