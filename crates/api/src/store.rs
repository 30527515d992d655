//! The backups in the store, the times that they can restore, and restore drills.

use serde::{Deserialize, Serialize};

/// The leader's summary of the backup store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct StoreStatus {
    /// The ID of the history that this summary describes.
    pub history: String,
    /// The restorable periods, oldest first.
    pub windows: Vec<RestorableWindow>,
    /// The last window grows with the archive. False before the first backup, and between a gap and the next backup.
    pub current: bool,
    /// The number of usable backups.
    pub backups: u64,
    /// The number of gaps in the retained archive.
    pub gaps: u64,
    /// The newest usable backup.
    pub last_backup: Option<LastBackup>,
    /// The time at which the next backup is due, in Unix milliseconds. Absent if one is needed at once.
    pub next_backup_unix_ms: Option<u64>,
    /// The reason why a due backup has not succeeded, or why the store cannot be listed.
    pub backup_error: Option<String>,
    /// The result of the last scheduled restore drill.
    pub last_drill: Option<DrillResult>,
    /// The reason why a due drill has no result.
    pub drill_error: Option<String>,
    /// The reason why the members delete no expired backups.
    pub retention_error: Option<String>,
    /// The history began with an upgrade of the server, so earlier backups cannot restore it.
    pub follows_upgrade: bool,
}

/// A period in which every point can be restored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct RestorableWindow {
    /// The first point, in Unix milliseconds.
    pub from_unix_ms: u64,
    /// The last point, in Unix milliseconds.
    pub until_unix_ms: u64,
}

/// A backup in the store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct LastBackup {
    /// The ID that `xenoncli backup list` shows.
    pub id: String,
    /// The end of the copy, in Unix milliseconds.
    pub unix_ms: u64,
    /// The size before compression.
    pub bytes: u64,
}

/// The result of restoring the newest backup and the archive on a temporary server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct DrillResult {
    /// The node that ran the drill.
    pub node: String,
    /// The end of the drill, in Unix milliseconds.
    pub unix_ms: u64,
    /// The duration of the drill.
    pub duration_ms: u64,
    /// The reason for a failure. Absent if the drill passed.
    pub error: Option<String>,
    /// After a failure: the end of the last drill that passed, in Unix milliseconds.
    pub passed_unix_ms: Option<u64>,
}
