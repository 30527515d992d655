//! Decides whether empty nodes may form a cluster. Nodes that have all lost their volumes look like new ones.

use super::History;

/// The state of the store in `backup.to`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OwnStore {
    /// No store is configured, or it has no history.
    Unused,
    /// The store is also the one in `bootstrap.restore-from`.
    RestoreSource,
    /// The store is also the one in `bootstrap.restore-from`, and this history has replaced the point to restore.
    Superseded(String),
    /// The store has a history.
    Used,
    /// The store cannot be read, for this reason.
    Unreadable(String),
}

/// A point that the configuration selects instead of the end of the archive, in Unix milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestorePoint {
    /// The time in `bootstrap.restore-until`.
    Time(u64),
    /// The end of the history in `bootstrap.restore-history`.
    EndOfHistory(u64),
}

impl OwnStore {
    /// Judges a store that is also the source of the restore, from its histories, oldest first.
    ///
    /// A cluster that began to archive after the point was itself restored, possibly with these very settings. Its
    /// transactions are the newest data, and the same restore would silently drop them.
    pub fn restored_at(point: RestorePoint, histories: &[History]) -> Self {
        let is_later = |history: &History| match point {
            RestorePoint::Time(unix_ms) => history.unix_ms > unix_ms,
            // A copy that ran beside its original is no successor, and choosing between them is the key's purpose.
            RestorePoint::EndOfHistory(unix_ms) => history.unix_ms > unix_ms && !history.overlaps_parent,
        };
        let is_new_cluster = |at: usize| histories[..at].iter().all(|it| it.cluster != histories[at].cluster);
        let successor = (1..histories.len()).rfind(|at| is_new_cluster(*at) && is_later(&histories[*at]));
        successor.map_or(Self::RestoreSource, |at| Self::Superseded(histories[at].id.clone()))
    }
}

/// The next step of a founder whose members are all empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Founding {
    /// The founder forms an empty cluster.
    Empty,
    /// The founder restores `bootstrap.restore-from` first.
    Restore,
    /// The founder waits for an operator, because its own store has the data of an earlier cluster.
    StoreIsUsed,
    /// The founder waits for an operator, because a restore of the configured point would abandon this history.
    PointIsSuperseded(String),
    /// The founder waits until its own store can be read.
    StoreIsUnreadable(String),
}

impl Founding {
    /// Decides for a founder that has not restored anything yet. A cluster that was once created from another store has
    /// newer data in its own.
    pub fn decide(own: OwnStore, has_restore_source: bool) -> Self {
        match own {
            OwnStore::Used => Self::StoreIsUsed,
            OwnStore::Superseded(history) => Self::PointIsSuperseded(history),
            OwnStore::Unreadable(why) => Self::StoreIsUnreadable(why),
            OwnStore::Unused | OwnStore::RestoreSource if has_restore_source => Self::Restore,
            OwnStore::Unused | OwnStore::RestoreSource => Self::Empty,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::RestorePoint::{EndOfHistory, Time};
    use super::*;
    use xenon_gtid::Uuid;

    #[test]
    fn a_point_is_not_restored_once_a_later_cluster_has_archived() {
        // Each history is its cluster, its start, and whether it overlaps its parent.
        type Histories = &'static [(u8, u64, bool)];
        let table: [(&str, Histories, RestorePoint, Option<&str>); 8] = [
            ("the first restore", &[(1, 10, false)], Time(50), None),
            ("a point before the archive", &[(1, 10, false)], Time(5), None),
            ("an upgrade after the point", &[(1, 10, false), (1, 60, false)], Time(50), None),
            ("a forgotten time", &[(1, 10, false), (2, 60, false)], Time(50), Some("2")),
            ("restored while the old cluster ran", &[(1, 10, false), (2, 60, true)], Time(50), Some("2")),
            ("a point of the restored cluster", &[(1, 10, false), (2, 60, false)], Time(70), None),
            ("the original of a copy", &[(1, 10, false), (2, 60, true)], EndOfHistory(55), None),
            (
                "a forgotten history",
                &[(1, 10, false), (2, 30, true), (3, 60, false)],
                EndOfHistory(55),
                Some("3"),
            ),
        ];
        for (name, rows, point, abandoned) in table {
            let history = |(id, &(cluster, unix_ms, overlaps_parent)): (u8, &(u8, u64, bool))| History {
                id: id.to_string(),
                cluster: Uuid([cluster; 16]),
                unix_ms,
                overlaps_parent,
                ..History::default()
            };
            let histories: Vec<History> = (1..).zip(rows).map(history).collect();
            let expected =
                abandoned.map_or(Founding::Restore, |id| Founding::PointIsSuperseded(id.to_owned()));
            assert_eq!(Founding::decide(OwnStore::restored_at(point, &histories), true), expected, "{name}");
        }
    }
}
