//! Commits that the cluster has lost, and the directories that keep them.

use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;
use xenon_plan::lost_commits::LostCommits;

/// The time limit of [`crate::Request::LostCommits`], which reads binary logs.
pub const LOST_COMMITS_TIMEOUT: Duration = Duration::from_secs(20);

/// A directory on a node's host with data that a rebuild has removed from the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeptDirectory {
    /// The directory.
    pub path: PathBuf,
    /// The commits in a directory of the quarantine. Absent for an old data directory that was kept whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commits: Option<LostCommits>,
}
