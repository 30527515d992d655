//! The check for a CLONE that deadlocks with a replica's applier (W4).

/// A request to check a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CloneCheck {
    /// The applier has stalled, so a CLONE that blocks it is to be aborted.
    pub is_stalled: bool,
}

/// The result of a [`CloneCheck`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CloneFindings {
    /// The XA transactions since the server started. On MySQL, 0 unless it has CLONE and parallel workers that commit in order.
    pub xa_count: u64,
    /// A deadlocked CLONE was aborted.
    pub aborted: bool,
}
