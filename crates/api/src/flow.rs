//! The expected failover time and the state of flow control.

use serde::{Deserialize, Serialize};
use std::time::Duration;
use xenon_election::NodeId;

/// The longest time for which a switchover without a wait throttles commits to let its target catch up.
pub const SWITCHOVER_CATCH_UP: Duration = Duration::from_secs(15);

/// Flow control on the primary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FlowStatus {
    /// The value of `flow-control.enabled`.
    pub enabled: bool,
    /// The value of `flow-control.target`.
    pub target_ms: u64,
    /// The time that a failover would now spend applying the backlog, in addition to detection and election. `None` if
    /// no replica can take over.
    pub expected_failover_ms: Option<u64>,
    /// The replica that a failover would wait for.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub replica: Option<NodeId>,
    /// The replica is not known to make progress, so the expected time is only a lower bound.
    pub stalled: bool,
    /// The delay that flow control adds to commits, microseconds; 0 while it does not throttle.
    pub delay_us: u64,
    /// The reason why the last attempt to throttle failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}
