//! The findings of `doctor`.

mod comparison;

pub use comparison::{Answered, compare_nodes};

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xenon_election::NodeId;

/// One node's findings about itself and its connections to the others.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CheckUp {
    /// The node.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub node: NodeId,
    /// Facts to compare with those of the other nodes.
    pub facts: NodeFacts,
    /// The findings, including passed checks.
    pub findings: Vec<Finding>,
}

/// Settings and versions that are compared across nodes.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeFacts {
    /// This node's clock when it answered, milliseconds since 1970.
    pub unix_ms: u64,
    /// Version of the agent.
    pub agent_version: String,
    /// `@@version`; empty = the server was not asked.
    pub mysql_version: String,
    /// `@@server_id`.
    pub server_id: Option<u64>,
    /// `@@server_uuid`; empty = not known.
    pub server_uuid: String,
    /// `@@gtid_domain_id` of a MariaDB server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gtid_domain_id: Option<u64>,
    /// `@@lower_case_table_names`: data made with one value cannot be read with another.
    pub lower_case_table_names: Option<u64>,
    /// The server's offset from UTC, seconds.
    pub utc_offset_s: Option<i64>,
    /// The server's variables that change results, logins or limits, except those that the agent sets by role.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub variables: BTreeMap<String, String>,
    /// The node's short name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The cluster's short name, as this node's configuration has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_name: Option<String>,
    /// The identity of the backup store that this node reaches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_store: Option<String>,
    /// The node's site. Each site may have a backup store of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    /// The node concerned; `None` for the whole cluster.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub node: Option<NodeId>,
    /// The stable name of the check. `docs/repair/findings.md` lists them.
    pub check: String,
    /// The severity.
    pub level: Level,
    /// The message.
    pub text: String,
    /// The suggested fix, if one is needed.
    #[serde(rename = "cure")]
    pub hint: String,
}

impl Finding {
    /// Returns an error for an unreachable agent, and an unknown result for each check that needs the agent.
    pub fn unreached(node: &NodeId, what: &str, hint: &str) -> Vec<Finding> {
        let finding = |check: &str, level, text: &str, hint: &str| Finding {
            node: Some(node.clone()),
            check: check.to_owned(),
            level,
            text: text.to_owned(),
            hint: hint.to_owned(),
        };
        let why = "not checked: its agent does not answer";
        let again = "start its agent, and run doctor again";
        let unknown = ["server", "settings", "host", "reach-agent", "reach-mysql"]
            .map(|check| finding(check, Level::Unknown, why, again));
        [finding("agent", Level::Error, what, hint)].into_iter().chain(unknown).collect()
    }
}

/// The findings about several nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Diagnosis {
    /// There is no error.
    pub ok: bool,
    /// Number of errors.
    pub errors: usize,
    /// Number of warnings.
    pub warnings: usize,
    /// Number of checks that could not be made.
    pub unknown: usize,
    /// All findings, passed checks included.
    pub findings: Vec<Finding>,
}

impl Diagnosis {
    /// Counts the findings by level.
    pub fn of(findings: Vec<Finding>) -> Self {
        let count = |level| findings.iter().filter(|finding| finding.level == level).count();
        let (errors, warnings) = (count(Level::Error), count(Level::Warn));
        let unknown = count(Level::Unknown);
        Self { ok: errors == 0, errors, warnings, unknown, findings }
    }
}

/// The level of a finding.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// The check passed.
    #[default]
    Ok,
    /// The check could not run.
    Unknown,
    /// The problem may cause a failure later.
    Warn,
    /// Data or service is in danger, or the cluster does not work.
    Error,
}

impl Level {
    /// Returns the name shown in tables.
    pub fn word(self) -> &'static str {
        match self {
            Level::Ok => "OK",
            Level::Unknown => "UNKNOWN",
            Level::Warn => "WARN",
            Level::Error => "ERROR",
        }
    }
}
