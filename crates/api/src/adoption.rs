//! The requests of `xenoncli adopt` to a node that has no cluster yet.

use serde::{Deserialize, Serialize};
use xenon_plan::adoption::ServerChange;

/// A request about a server that is to be adopted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", content = "with", rename_all = "snake_case")]
pub enum AdoptRequest {
    /// Describes the server.
    Facts,
    /// Changes the server.
    Change(ServerChange),
}
