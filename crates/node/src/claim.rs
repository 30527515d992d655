//! The claim of a command that works on the whole cluster. Only one command can hold a node's claim at a time.
//!
//! The claim is not saved. Its holder renews it on all members, so it outlasts the restart of any one agent.

use std::time::Instant;
use xenon_api::{CLAIM_LIFETIME, Claim, Reply, Response};

/// The last claim, and the time of its last renewal.
#[derive(Default)]
pub(crate) struct ClaimSlot(Option<(Claim, Instant)>);

impl ClaimSlot {
    pub(crate) fn holder(&self, now: Instant) -> Option<&Claim> {
        let (claim, renewed) = self.0.as_ref()?;
        (now < *renewed + CLAIM_LIFETIME).then_some(claim)
    }

    pub(crate) fn claim(&mut self, now: Instant, mut claim: Claim) -> Reply {
        if let Some(holder) = self.holder(now) {
            if holder.id != claim.id {
                return Reply::Ok(Response::Claimed { holder: holder.clone() });
            }
            claim.renewals = holder.renewals + 1;
            claim.stopped_by.clone_from(&holder.stopped_by);
        }
        self.0 = Some((claim.clone(), now));
        Reply::Ok(Response::Claimed { holder: claim })
    }

    /// The claim stays until the command releases it, so that no other command begins while this one still works.
    pub(crate) fn stop(&mut self, id: u32, by: String) -> Reply {
        let Some((claim, _)) = self.0.as_mut().filter(|(claim, _)| claim.id == id) else {
            return Reply::refused("that operation has ended", "see xenoncli status");
        };
        claim.stopped_by = Some(by);
        Reply::done(format!("the {} stops; a restart that has begun is finished", claim.operation.name()))
    }

    pub(crate) fn release(&mut self, id: u32) -> Reply {
        self.0.take_if(|(claim, _)| claim.id == id);
        Reply::done("the claim has ended")
    }
}
