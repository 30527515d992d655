//! W6: keeps the binary logs that roll the cluster's newest backup forward, while the disk has room for them.

use serde::{Deserialize, Serialize};
use xenon_gtid::{GtidSet, Uuid};

/// The newest backup of any member. Members learn of it from each other's status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NewestBackup {
    /// The cluster that was backed up.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub cluster: Uuid,
    /// The start of the backup, in Unix milliseconds.
    pub unix_ms: u64,
    /// The transactions executed at that start. Absent for a backup in the store, where the archive keeps the later ones.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub executed: Option<GtidSet>,
}

/// One node's hold on its binary logs. It survives agent restarts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHold {
    newest: Option<NewestBackup>,
    /// The node ran out of room, so its logs no longer reach back to the backup.
    released: bool,
}

impl BackupHold {
    /// Returns the newest known backup.
    pub fn newest(&self) -> Option<&NewestBackup> {
        self.newest.as_ref()
    }

    /// Records a backup that this node has just finished. It is the newest even if another host's clock is ahead.
    pub fn on_own_backup(&mut self, backup: NewestBackup) {
        let after_known = self.newest.as_ref().map_or(0, |known| known.unix_ms.saturating_add(1));
        let newest = Some(NewestBackup { unix_ms: backup.unix_ms.max(after_known), ..backup });
        *self = Self { newest, released: false };
    }

    /// Adopts the newest of the backups that the members of `cluster` report.
    pub fn on_reports<'a>(&mut self, cluster: Uuid, reports: impl IntoIterator<Item = &'a NewestBackup>) {
        self.newest.take_if(|known| known.cluster != cluster);
        for backup in reports.into_iter().filter(|backup| backup.cluster == cluster) {
            if self.newest.as_ref().is_none_or(|known| known.unix_ms < backup.unix_ms) {
                *self = Self { newest: Some(backup.clone()), released: false };
            }
        }
    }

    /// Returns the only transactions that may be purged, if the local logs still reach back to the backup.
    pub fn limit(&self, purged: &GtidSet) -> Option<&GtidSet> {
        self.newest.as_ref()?.executed.as_ref().filter(|set| !self.released && set.contains_set(purged))
    }

    /// Ends the hold until the next backup.
    pub fn release(&mut self) {
        self.released = true;
    }
}

/// Returns whether the logs use at most half of the space available to them. All nodes hold the same logs, so waiting
/// for a nearly full disk would leave no healthy node to fail over to.
pub fn has_room(log_bytes: u64, free_bytes: Option<u64>) -> bool {
    free_bytes.is_none_or(|free| log_bytes <= free)
}

#[cfg(test)]
mod tests {
    use super::*;

    const UUID: &str = "00000000-0000-0000-0000-000000000001";

    fn set(last: u64) -> GtidSet {
        format!("{UUID}:1-{last}").parse().unwrap()
    }

    fn backup(last: u64) -> NewestBackup {
        NewestBackup { cluster: UUID.parse().unwrap(), unix_ms: last, executed: Some(set(last)) }
    }

    #[test]
    fn holds_for_the_newest_backup_of_this_cluster() {
        let mut hold = BackupHold::default();
        let foreign = NewestBackup { cluster: Uuid::default(), ..backup(30) };
        hold.on_reports(backup(2).cluster, &[backup(20), foreign, backup(10)]);
        assert_eq!(hold.limit(&set(5)), Some(&set(20)));
        assert_eq!(hold.limit(&set(21)), None, "a rebuilt node's logs begin after the backup");
        hold.on_reports(Uuid::default(), &[]);
        assert_eq!(hold.newest(), None);
    }

    #[test]
    fn a_release_lasts_until_the_next_backup() {
        let (mut hold, cluster) = (BackupHold::default(), backup(2).cluster);
        hold.on_own_backup(backup(20));
        hold.release();
        hold.on_reports(cluster, &[backup(20)]);
        assert_eq!(hold.limit(&set(5)), None);
        hold.on_own_backup(NewestBackup { unix_ms: 3, ..backup(25) });
        hold.on_reports(cluster, &[backup(20)]);
        assert_eq!(hold.limit(&set(5)), Some(&set(25)));
    }
}
