//! The claim of a command that works on the whole cluster. Only one command can hold a node's claim at a time.
//!
//! The claim is not saved. Its holder renews it on all members, so it outlasts the restart of any one agent.

use std::time::Instant;
use xenon_api::{CLAIM_LIFETIME, Claim, Operation, Reply, Response};

/// The last claim, and the time of its last renewal.
#[derive(Default)]
pub(crate) struct ClaimSlot(Option<(Claim, Instant)>);

impl ClaimSlot {
    pub(crate) fn holder(&self, now: Instant) -> Option<&Claim> {
        let (claim, renewed) = self.0.as_ref()?;
        (now < *renewed + CLAIM_LIFETIME).then_some(claim)
    }

    pub(crate) fn claim(&mut self, now: Instant, id: u32, operation: Operation, by: String) -> Reply {
        let renewals = match self.holder(now) {
            Some(holder) if holder.id != id => {
                return Reply::Ok(Response::Claimed { holder: holder.clone() });
            }
            Some(holder) => holder.renewals + 1,
            None => 0,
        };
        let holder = Claim { id, operation, by, renewals };
        self.0 = Some((holder.clone(), now));
        Reply::Ok(Response::Claimed { holder })
    }

    pub(crate) fn release(&mut self, id: u32) -> Reply {
        self.0.take_if(|(claim, _)| claim.id == id);
        Reply::done("the claim has ended")
    }
}
