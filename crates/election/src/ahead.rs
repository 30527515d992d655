//! T1: the two votes that decide a handover are on disk before writes are closed, and so is the next term at those that
//! replicate from the target. Clients wait for none of these saves.
//!
//! Such a record promises nothing. An agent that starts on it is one that crashed after saving a vote and before
//! sending it: it freezes and compares as ever before anybody gets that vote (V3).

use crate::core::{Election, Role};
use crate::ids::NodeId;
use crate::leader::Leader;
use crate::message::Report;
use crate::record::Record;
use std::collections::BTreeSet;
use xenon_gtid::{GtidSet, Uuid};

/// Targets of handovers that were given up in one term. A further one waits for its marker.
const TARGETS_MAX: usize = 16;

impl Leader {
    /// The target of a handover that takes a while to prepare. Never that of a pair, whose leader must be able to resume
    /// alone after a restart (C5).
    pub(crate) fn prepares_for(&self) -> Option<&NodeId> {
        self.handover.as_ref().filter(|handover| !handover.below.is_empty()).map(|handover| &handover.target)
    }

    /// The `server_uuid` of that target.
    pub(crate) fn target_server(&self) -> Option<Uuid> {
        self.peers.get(self.prepares_for()?)?.report.server_uuid
    }

    /// What a member has reported to have of the targets that it has noted.
    pub(crate) fn reported_of_targets(&self, id: &NodeId) -> GtidSet {
        let report = self.peers.get(id).map(|peer| &peer.report);
        let Some(Report { targets, position: Some(position), .. }) = report else { return GtidSet::new() };
        targets.iter().fold(GtidSet::new(), |all, target| all.union(&position.data.only_uuid(target)))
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
        let (term, targets) = (self.record.term + 1, BTreeSet::new());
        Some(Box::new(Record { term, vote: vote.cloned(), targets, ..self.record.clone() }))
    }

    /// The leader prepares a handover to this server.
    pub(crate) fn note_target(&mut self, target: Uuid) {
        if self.record.targets.len() < TARGETS_MAX {
            self.dirty |= self.record.targets.insert(target);
        }
    }
}
