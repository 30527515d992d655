//! The operator's external commands: start and stop hooks, fencing and reports.

mod fence;
pub(super) mod hooks;
mod mha;
mod report;
mod shell;

pub(super) use fence::Fencer;
pub(super) use report::Reporter;

use xenon_config::Endpoint;
use xenon_election::NodeId;

/// Returns the host part of a member's endpoint.
fn host_of(node: &NodeId) -> String {
    node.as_str().parse::<Endpoint>().map_or_else(|_| node.to_string(), |endpoint| endpoint.host().to_owned())
}
