//! The comparison of a running server with the version that is installed on its host.

use serde::{Deserialize, Serialize};

/// The facts that decide whether and how a node's server is upgraded.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UpgradeFacts {
    /// `@@version` of the running server.
    pub running: String,
    /// The version that the next start would run, in the same format.
    pub installed: String,
    /// A restart would run other files than the server has now.
    pub is_replaced: bool,
    /// The state of the system tables.
    pub system_tables: SystemTables,
    /// The installed program's complaint about the node's options.
    pub rejected_option: Option<String>,
    /// The accounts that can log in now, but not to the installed version.
    pub locked_out: Vec<String>,
}

/// The state of a server's system tables.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum SystemTables {
    /// They belong to the running series.
    #[default]
    Current,
    /// The agent is upgrading them.
    Upgrading,
    /// They belong to an older series, and the agent upgrades them after its next start of the server.
    Outdated,
    /// Their upgrade has failed with this error.
    Failed(String),
}
