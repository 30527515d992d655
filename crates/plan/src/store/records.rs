//! The records of the store. `docs/reference/archive-format.md` specifies their stored form.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xenon_dialect::ServerVersion;
use xenon_gtid::{GtidSet, Uuid};

/// The start of a history. Each history has its own backups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// A decimal number, from [`History::id_after`].
    pub id: String,
    /// The UUID of the cluster that writes the history.
    pub cluster: Uuid,
    /// The term of the leader that began the history.
    pub term: u64,
    /// The ID of the history from which the data descends.
    pub parent: Option<String>,
    /// The transactions before the first entry.
    pub start: GtidSet,
    /// The time of that position, in Unix milliseconds.
    pub unix_ms: u64,
    /// The version of that leader's server. Empty if it is unknown.
    #[serde(default)]
    pub server_version: String,
    /// That leader's `backup.archive-interval`, or 0 if it is unknown.
    #[serde(default)]
    pub interval_ms: u64,
    /// The history was begun because the primary has a later release series than in its parent.
    #[serde(default)]
    pub follows_upgrade: bool,
    /// The parent's cluster kept archiving after this cluster had been made from its data.
    #[serde(default)]
    pub overlaps_parent: bool,
}

impl History {
    /// Returns the ID that follows the store's newest history. Concurrent writers get the same ID, so only one succeeds.
    pub fn id_after(newest: Option<&Self>) -> String {
        (newest.and_then(|history| history.id.parse::<u64>().ok()).unwrap_or(0) + 1).to_string()
    }

    /// Returns the header that stands for the start, while the history has no entry.
    pub fn start_header(&self) -> Header {
        Header {
            term: self.term,
            after: self.start.clone(),
            complete_until_ms: self.unix_ms,
            server_version: self.server_version.clone(),
            ..Header::default()
        }
    }
}

/// The writer's description of an entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The position in the history, counted from 1.
    pub number: u64,
    /// The term of the leader on whose behalf the entry was written.
    pub term: u64,
    /// The transactions before the entry.
    pub before: GtidSet,
    /// The transactions up to the end of the entry.
    pub after: GtidSet,
    /// The part of `after` that every server with this data has logged, if that is not all of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub required: Option<GtidSet>,
    /// The number of transactions in a piece.
    pub transactions: u64,
    /// The earliest and the latest commit time in a piece, in Unix microseconds.
    pub commit_us: (u64, u64),
    /// `after` includes every commit that finished before this time, in Unix milliseconds.
    pub complete_until_ms: u64,
    /// The latest server version that has written to the history so far. Empty if it is unknown.
    #[serde(default)]
    pub server_version: String,
    /// The state of the writer's server when it stored a piece, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<Box<ServerSetup>>,
}

impl Header {
    /// Returns the transactions that a leader must have to continue after this entry (A4).
    pub fn required(&self) -> &GtidSet {
        self.required.as_ref().unwrap_or(&self.after)
    }
}

/// The state of a server that logged statements depend on, and that changes without a trace in the binary log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerSetup {
    /// The plugin libraries that tables and accounts can use.
    pub plugins: Vec<String>,
    /// The URNs of MySQL's components, in the order of their installation.
    pub components: Vec<String>,
    /// The global variables that do not belong to one host.
    pub settings: BTreeMap<String, String>,
}

/// The writer's description of a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupInfo {
    /// The ID of the history that continues the backup.
    pub history: String,
    /// The endpoint of the copied node.
    pub node: String,
    /// The transactions in the backup.
    pub executed: GtidSet,
    /// The end of the copy, in Unix milliseconds.
    pub unix_ms: u64,
    /// The version of the copied server. Empty if it is unknown.
    #[serde(default)]
    pub server_version: String,
}

/// A backup in the store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Backup {
    /// The time in UTC, with a random suffix.
    pub id: String,
    /// The origin and the position. Of an unreadable backup, only the history and the time are known.
    pub info: BackupInfo,
    /// The uncompressed size.
    pub bytes: u64,
    /// The reason why no restore can start from the backup.
    pub defect: Option<Defect>,
}

impl Backup {
    /// Returns whether a restore can start from the backup. The status, listings, retention and restores all ask this.
    pub fn is_usable(&self) -> bool {
        self.defect.is_none()
    }

    /// Returns the backup's transactions, unless its record is unreadable.
    pub fn position(&self) -> Option<&GtidSet> {
        match self.defect {
            Some(Defect::Unreadable(_)) => None,
            _ => Some(&self.info.executed),
        }
    }
}

/// The reason why a backup is not usable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Defect {
    /// The record is damaged, or the store does not return it.
    #[error("its record cannot be read ({0})")]
    Unreadable(String),
    /// The store has fewer parts than the record names.
    #[error("a part of it is missing")]
    LacksParts,
    /// A download has failed.
    #[error("it could not be restored ({0})")]
    Damaged(String),
    /// The backup's position is in a gap, or ahead of the archive.
    #[error("the archive does not continue it")]
    NotContinued,
}

/// Returns whether `version` belongs to a later release series than `earlier`. An unknown version is not later.
pub fn is_later_series(version: &str, earlier: &str) -> bool {
    let series = |text| ServerVersion::parse(text).map(ServerVersion::series);
    series(version).zip(series(earlier)).is_some_and(|(series, earlier)| series > earlier)
}
