//! Recent load and lag samples of a node's server.

use serde::{Deserialize, Serialize};

/// Evenly spaced samples, oldest first. A missing sample is `null`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct History {
    /// Seconds from one sample to the next.
    pub every_s: u64,
    /// The end of the last sample, in Unix milliseconds.
    pub until_unix_ms: u64,
    /// Transactions committed a second: those of clients on the primary, and those applied on a replica.
    pub commits_per_s: Vec<Option<f32>>,
    /// The peak of `Threads_connected`, including the agent's connections.
    pub connections: Vec<Option<u32>>,
    /// The greatest lag of a replica, milliseconds.
    pub lag_ms: Vec<Option<u32>>,
}
