//! F4: keeps the owner of the applier's `UNTIL` condition in a state file.

use super::local::Local;
use crate::{Action, Op, Out, ServerContext, StateFile, StateWrite};
use xenon_plan::observation::ServerState;
use xenon_plan::{ApplierHold, Step, UntilOwner, UntilWatch};

pub(crate) struct Until {
    watch: UntilWatch,
    saved: Option<UntilOwner>,
    /// The agent is running statements with a condition of its own.
    is_in_use: bool,
}

impl Until {
    pub(super) fn new(saved: Option<Vec<u8>>, state: Option<&ServerState>) -> Until {
        let saved = saved.and_then(|text| serde_json::from_slice(&text).ok());
        let mut watch = UntilWatch::new(saved);
        if let Some(replication) = state.and_then(|state| state.replication.as_ref()) {
            watch.observe(0, replication);
        }
        Until { watch, saved, is_in_use: false }
    }

    /// Skips the wait for an operator's next statement if the agent itself stops replication.
    pub(super) fn on_operation(&mut self, op: &Op) {
        let stops_replication = match op {
            Op::RefetchRelayLogs => true,
            Op::Steps(steps, _) => steps.iter().any(|planned| {
                matches!(planned.step, Step::StopReplication | Step::ForgetOwn { .. } | Step::EndDelay)
            }),
            _ => false,
        };
        if stops_replication {
            self.end_grace();
        }
    }

    fn end_grace(&mut self) {
        self.watch = UntilWatch::new(self.watch.owner());
    }

    pub(super) fn observe(&mut self, cx: &ServerContext, state: &ServerState) {
        if !self.is_in_use
            && let Some(replication) = &state.replication
        {
            self.watch.observe(cx.now_ms(), replication);
        }
    }

    /// Returns whether only an operator may start the applier.
    pub(crate) fn is_applier_held(&self) -> bool {
        self.hold() == ApplierHold::Until
    }

    /// Saves a new owner before the next plan can make the server forget the condition.
    pub(super) fn save_owner(&mut self, local: &Local, out: &mut Out, is_in_use: bool) {
        self.is_in_use = is_in_use;
        if self.is_in_use {
            self.watch = UntilWatch::new(Some(UntilOwner::Agent));
        } else if !local.is_running() {
            self.end_grace();
        } else if local.role_is_primary() && local.server().is_some_and(|server| server.replication.is_none())
        {
            self.watch = UntilWatch::default();
        }
        let owner = self.watch.owner();
        if self.saved != owner {
            self.saved = owner;
            // The file is overwritten rather than removed, because a removal may not survive a power loss.
            let text = serde_json::to_vec(&owner).unwrap_or_default();
            out.act(Action::WriteState(StateWrite::new(StateFile::Until, text).awaited()));
        }
    }

    /// Ends a hold, because the data that it protected was replaced.
    pub(crate) fn release_applier(&mut self) {
        self.watch = UntilWatch::default();
    }

    pub(super) fn hold(&self) -> ApplierHold {
        self.watch.hold()
    }
}
