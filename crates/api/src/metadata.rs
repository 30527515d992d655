//! Context that agents add to their messages, for reports.

use serde::{Deserialize, Serialize};
use xenon_election::NodeId;
use xenon_gtid::GtidSet;

/// Context of an election's message, for the report of the failover. No decision depends on it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TraceMetadata {
    /// The transactions that the sender had received when it voted; `None` = not read, or too long to send.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub received: Option<GtidSet>,
    /// The primary that the sender knew last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<NodeId>,
    /// Why the recipient is asked to campaign.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// The code for `why`, if the leader cannot serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<crate::CauseCode>,
    /// The node that cannot serve, when the sender only forwards this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub about: Option<NodeId>,
    /// The operator who requested the campaign (`user@host`), if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// When the sender's server last answered as the primary, milliseconds before this was sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served_ms_ago: Option<u64>,
}
