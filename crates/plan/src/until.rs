//! F4: tracks an operator's `START REPLICA UNTIL`, which usually keeps a mistake from reaching the last good copy.
//!
//! The server forgets the condition when it restarts or changes its source, so the agent remembers it.

use crate::observation::Replication;
use serde::{Deserialize, Serialize};

/// An operator stops a delayed replica and removes its delay before setting the condition. The agent must not start the
/// applier between these statements.
const EDIT_GRACE_MS: u64 = 10_000;

/// The origin of the applier's `UNTIL` condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UntilOwner {
    /// The agent compares tables or repairs data. If it is interrupted, it starts the applier again.
    Agent,
    /// Only the operator may start the applier again.
    Operator,
}

/// The restriction on starting the applier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ApplierHold {
    /// The agent keeps the applier running.
    #[default]
    None,
    /// A delayed applier was stopped a moment ago, and an `UNTIL` condition may follow.
    Grace,
    /// An operator has set an `UNTIL` condition, and has not started the applier without one since.
    Until,
}

/// Derives the [`ApplierHold`] from observations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UntilWatch {
    owner: Option<UntilOwner>,
    /// The last time that the applier ran, if it had a delay then.
    ran_delayed_ms: Option<u64>,
    is_in_grace: bool,
}

impl UntilWatch {
    /// Starts with a known owner, such as the one that an earlier agent saved.
    pub fn new(owner: Option<UntilOwner>) -> Self {
        Self { owner, ..Self::default() }
    }

    /// Returns the state that must survive an agent restart.
    pub fn owner(&self) -> Option<UntilOwner> {
        self.owner
    }

    /// Returns the current restriction.
    pub fn hold(&self) -> ApplierHold {
        match self.owner {
            Some(UntilOwner::Operator) => ApplierHold::Until,
            _ if self.is_in_grace => ApplierHold::Grace,
            _ => ApplierHold::None,
        }
    }

    /// Processes an observation of a replica.
    pub fn observe(&mut self, now_ms: u64, replication: &Replication) {
        if replication.has_until {
            self.owner.get_or_insert(UntilOwner::Operator);
        } else if replication.applier_running {
            self.owner = None;
        }
        if replication.applier_running {
            self.ran_delayed_ms = (replication.delay_s > 0).then_some(now_ms);
        }
        self.is_in_grace = !replication.applier_running
            && replication.applier_error.is_empty()
            && self.ran_delayed_ms.is_some_and(|at| now_ms.saturating_sub(at) < EDIT_GRACE_MS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applier(applier_running: bool, has_until: bool) -> Replication {
        Replication { applier_running, has_until, ..Replication::default() }
    }

    #[test]
    fn holds_until_the_applier_runs_without_a_condition() {
        let mut watch = UntilWatch::default();
        for (running, has_until) in [(true, true), (false, true), (false, false)] {
            watch.observe(0, &applier(running, has_until));
            assert_eq!(watch.hold(), ApplierHold::Until);
        }
        watch.observe(0, &applier(true, false));
        assert_eq!(watch.hold(), ApplierHold::None);
    }

    #[test]
    fn ignores_only_the_agents_own_condition() {
        let mut watch = UntilWatch::new(Some(UntilOwner::Agent));
        watch.observe(0, &applier(false, true));
        assert_eq!(watch.hold(), ApplierHold::None);
        watch.observe(0, &applier(true, false));
        watch.observe(0, &applier(false, true));
        assert_eq!(watch.hold(), ApplierHold::Until);
    }

    #[test]
    fn waits_briefly_after_a_delayed_applier_stops() {
        for (delay_s, hold) in [(0, ApplierHold::None), (60, ApplierHold::Grace)] {
            let mut watch = UntilWatch::default();
            watch.observe(0, &Replication { delay_s, ..applier(true, false) });
            watch.observe(EDIT_GRACE_MS - 1, &applier(false, false));
            assert_eq!(watch.hold(), hold);
            watch.observe(EDIT_GRACE_MS, &applier(false, false));
            assert_eq!(watch.hold(), ApplierHold::None);
        }
    }
}
