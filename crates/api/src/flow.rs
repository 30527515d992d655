//! The expected failover time and the state of flow control.

use serde::{Deserialize, Serialize};
use std::net::IpAddr;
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
    /// The longest delay that flow control adds to a commit on the server, microseconds; 0 while it holds no commits.
    pub delay_us: u64,
    /// The share of time for which the server holds all commits, in percent.
    #[serde(default)]
    pub held_percent: u8,
    /// The accounts whose sessions have waited at a client port in the last five seconds; at most 20.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paced: Vec<PacedAccount>,
    /// The backlog is above its target, although flow control has slowed clients as much as it may.
    #[serde(default)]
    pub misses_target: bool,
    /// The reason why the last attempt to throttle failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A heavy writer at a client port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PacedAccount {
    /// The name with which the client has logged in.
    pub user: String,
    /// The client's address.
    pub client: IpAddr,
}

/// The largest number of accounts or hosts in a list of flow control.
pub const PACING_LIST_MAX: usize = 20;

/// The leader's order to the client ports. The default value paces nobody.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pacing {
    /// The wait for each written row, in nanoseconds.
    pub row_wait_ns: u64,
    /// The [`PortLoad::stalled_hosts`] of the other ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stalled_hosts: Vec<IpAddr>,
}

/// A client port's report to the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortLoad {
    /// The rows per second of the heaviest writer, or 0 if all writers are light.
    pub peak_rate: u64,
    /// The accounts whose sessions have waited recently.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paced: Vec<PacedAccount>,
    /// The client hosts with an idle transaction that holds row locks. It may be waiting for a paced session.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stalled_hosts: Vec<IpAddr>,
}
