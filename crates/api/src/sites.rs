//! The sites of a cluster, and the plan for promoting one.

use crate::MajorityPlan;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xenon_election::NodeId;

/// A node's knowledge of the sites.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SitesStatus {
    /// The site whose members vote, or are getting the votes.
    pub active: String,
    /// The site that was active before, while a switchover or promotion is not complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// On the leader: for each standby site, the age in milliseconds up to which it is known to have all commits.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lag_ms: BTreeMap<String, u64>,
    /// The members that were declared lost and have not rejoined, by site.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<String, Vec<String>>"))]
    pub lost: BTreeMap<String, Vec<NodeId>>,
}

/// The plan for making a site active without the members that do not answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromotionPlan {
    /// The new primary, the lost members and the possible loss.
    pub plan: MajorityPlan,
    /// The other servers that vote and acknowledge from the start.
    pub replicas: Vec<NodeId>,
}
