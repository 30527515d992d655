//! Maintenance windows, and the validation of variables before a rolling change.

use serde::{Deserialize, Serialize};
use std::fmt;
use xenon_election::NodeId;

/// A member in maintenance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Maintenance {
    /// The member.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// The end time, in Unix milliseconds.
    pub until_unix_ms: u64,
    /// The end time, formatted in the node's time zone.
    #[serde(default)]
    pub until: String,
    /// The operator who started the maintenance.
    #[serde(default)]
    pub by: String,
}

impl Maintenance {
    /// The longest maintenance window.
    pub const DAYS_MAX: u64 = 30;
}

/// `in maintenance until 2026-11-29 15:00:00 +01:00`.
impl fmt::Display for Maintenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "in maintenance until {}", self.until)
    }
}

/// A global variable whose new value the server would accept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckedGlobal {
    /// The variable's name on this server.
    pub name: String,
    /// The current value.
    pub value: String,
    /// A change takes effect only after a restart.
    pub at_start: bool,
}
