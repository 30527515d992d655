//! Keeps the operator's values of MySQL's group commit variables apart from those of flow control.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The server's upper limit for the delay.
const DELAY_MAX_US: u64 = 1_000_000;
/// A group size that no commit group reaches. It is not 0, so that an operator's change to 0 remains visible.
const UNREACHABLE_COUNT: u64 = 99_999;

/// MySQL's group commit variables.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupCommit {
    /// `binlog_group_commit_sync_delay`.
    pub delay_us: u64,
    /// `binlog_group_commit_sync_no_delay_count`: a group of this size ends the delay early, unless it is 0.
    pub count: u64,
}

/// One change of the variables. The agent saves it first, so that it can restore the operator's values after a crash
/// whether or not the change reached the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Override {
    /// The operator's values.
    pub own: GroupCommit,
    /// The values before the change. A variable that no longer has this value is left alone.
    pub from: GroupCommit,
    /// The values after the change.
    pub to: GroupCommit,
}

impl Override {
    /// Plans the change that adds `delay` to the operator's values. A `current` value that the `last` change does not
    /// explain is the operator's.
    pub fn plan(last: Option<Override>, current: GroupCommit, delay: Duration) -> Override {
        let own = |value: fn(GroupCommit) -> u64| match last {
            Some(last) if [value(last.from), value(last.to)].contains(&value(current)) => value(last.own),
            _ => value(current),
        };
        let own = GroupCommit { delay_us: own(|it| it.delay_us), count: own(|it| it.count) };
        let throttled = GroupCommit {
            delay_us: own.delay_us.saturating_add(delay.as_micros() as u64).min(DELAY_MAX_US),
            count: if own.count == 0 { 0 } else { UNREACHABLE_COUNT },
        };
        Override { own, from: current, to: if delay.is_zero() { own } else { throttled } }
    }

    /// Returns the change from this one's values back to the operator's.
    #[must_use]
    pub fn undone(&self) -> Override {
        Override { own: self.own, from: self.to, to: self.own }
    }

    /// Returns the values of a server that had `current` when it executed this change.
    pub fn applied_to(&self, current: GroupCommit) -> GroupCommit {
        let set = |value: fn(GroupCommit) -> u64| {
            value(if value(current) == value(self.from) { self.to } else { current })
        };
        GroupCommit { delay_us: set(|it| it.delay_us), count: set(|it| it.count) }
    }
}
