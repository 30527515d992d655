//! T1: the two votes that decide a handover are on disk before writes are closed, and so is the next term at those that
//! replicate from the target. Clients wait for none of these saves.
//!
//! Such a record promises nothing. An agent that starts on it is one that crashed after saving a vote and before
//! sending it: it freezes and compares as ever before anybody gets that vote (V3).

use crate::core::{Election, Role};
use crate::ids::NodeId;
use crate::leader::Leader;
use crate::record::Record;

impl Leader {
    /// The target of a handover that takes a while to prepare. Never that of a pair, whose leader must be able to resume
    /// alone after a restart (C5).
    pub(crate) fn prepares_for(&self) -> Option<&NodeId> {
        self.handover.as_ref().filter(|handover| !handover.below.is_empty()).map(|handover| &handover.target)
    }
}

impl Election {
    /// The record that the handover under way will lead to here; `None` where the disk is to have the present one.
    pub(crate) fn record_ahead(&self) -> Option<Box<Record>> {
        let vote = match (&self.role, self.leader.as_ref().filter(|_| self.leader_fresh)) {
            (Role::Leader(leader), _) => Some(leader.prepares_for()?),
            (Role::Follower, Some(leader)) if leader.info.hands_over_here => Some(&self.id),
            (Role::Follower, Some(leader)) if leader.info.primary.is_some() => None,
            _ => return None,
        };
        Some(Box::new(Record { term: self.record.term + 1, vote: vote.cloned(), ..self.record.clone() }))
    }
}
