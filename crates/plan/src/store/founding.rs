//! Decides whether empty nodes may form a cluster. Nodes that have all lost their volumes look like new ones.

/// The state of the store in `backup.to`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OwnStore {
    /// No store is configured, or it has no history.
    Unused,
    /// The store is also the one in `bootstrap.restore-from`.
    RestoreSource,
    /// The store has a history.
    Used,
    /// The store cannot be read, for this reason.
    Unreadable(String),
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
    /// The founder waits until its own store can be read.
    StoreIsUnreadable(String),
}

impl Founding {
    /// Decides for a founder that has not restored anything yet. A cluster that was once created from another store has
    /// newer data in its own.
    pub fn decide(own: OwnStore, has_restore_source: bool) -> Self {
        match own {
            OwnStore::Used => Self::StoreIsUsed,
            OwnStore::Unreadable(why) => Self::StoreIsUnreadable(why),
            OwnStore::Unused | OwnStore::RestoreSource if has_restore_source => Self::Restore,
            OwnStore::Unused | OwnStore::RestoreSource => Self::Empty,
        }
    }
}
