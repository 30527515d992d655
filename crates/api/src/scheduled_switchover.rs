//! Scheduled switchovers.

use serde::{Deserialize, Serialize};
use std::fmt;
use xenon_election::NodeId;

/// A switchover that the leader starts at a given time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlannedSwitchover {
    /// The start time by the leader's clock, in Unix milliseconds.
    pub at_unix_ms: u64,
    /// The start time, formatted in the leader's time zone.
    #[serde(default)]
    pub at: String,
    /// The new primary; `None` selects the best candidate at the start.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub target: Option<NodeId>,
    /// The longest wait for blockers to clear, in milliseconds.
    #[serde(default)]
    pub wait_ms: u64,
    /// The operator who scheduled the switchover.
    #[serde(default)]
    pub by: String,
    /// The switchover has started.
    #[serde(default)]
    pub begun: bool,
}

impl PlannedSwitchover {
    /// The limit on scheduling ahead.
    pub const DAYS_MAX: u64 = 30;
}

/// `the switchover to 10.0.0.2:8801 scheduled for 2026-11-29 04:00:00 +01:00 by root@db1`.
impl fmt::Display for PlannedSwitchover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the switchover")?;
        if let Some(target) = &self.target {
            write!(f, " to {target}")?;
        }
        write!(f, " scheduled for {}", self.at)?;
        if !self.by.is_empty() {
            write!(f, " by {}", self.by)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tolerates_missing_and_unknown_fields() {
        let text = r#"{"at_unix_ms":5,"target":"b:1","of_tomorrow":true}"#;
        let planned: PlannedSwitchover = serde_json::from_str(text).expect("understood");
        assert_eq!(planned.target, Some(NodeId::from("b:1")));
        assert!(planned.to_string().starts_with("the switchover to b:1 scheduled for "), "{planned}");
    }
}
