//! T1: saves the next term's record before a handover closes writes, so that clients do not wait for the disk.
//!
//! The leader and the target save a vote for the target; the target's replicas save only the term. Such a record
//! promises nothing. An agent that starts from it acts as if it had crashed between saving and sending a vote: it still
//! freezes its server and compares positions before it grants that vote (V3).

use crate::core::{Election, Role};
use crate::ids::NodeId;
use crate::leader::Leader;
use crate::message::Report;
use crate::record::Record;
use std::collections::BTreeSet;
use xenon_gtid::{GtidSet, Uuid};

/// The most handover targets recorded in one term. Any further target must wait for its marker before it opens.
const TARGETS_MAX: usize = 16;

impl Leader {
    /// Returns the target of a handover that re-points replicas first. That never happens with two voters, whose leader
    /// must be able to resume alone after a restart (C5).
    pub(crate) fn prepares_for(&self) -> Option<&NodeId> {
        self.handover.as_ref().filter(|handover| !handover.below.is_empty()).map(|handover| &handover.target)
    }

    /// The `server_uuid` of that target.
    pub(crate) fn target_server(&self) -> Option<Uuid> {
        self.peers.get(self.prepares_for()?)?.report.server_uuid
    }

    /// Returns the transactions that a member reports to have from the handover targets in its record.
    pub(crate) fn reported_of_targets(&self, id: &NodeId) -> GtidSet {
        let report = self.peers.get(id).map(|peer| &peer.report);
        let Some(Report { targets, position: Some(position), .. }) = report else { return GtidSet::new() };
        targets.iter().fold(GtidSet::new(), |all, target| all.union(&position.data.only_uuid(target)))
    }
}

impl Election {
    /// Returns the record that the current handover will lead to, or `None` if the present record belongs on disk.
    pub(crate) fn record_ahead(&self) -> Option<Box<Record>> {
        let vote = match (&self.role, self.leader.as_ref().filter(|_| self.leader_fresh)) {
            (Role::Leader(leader), _) => Some(leader.prepares_for()?),
            (Role::Follower, Some(leader)) if leader.info.hands_over_here => Some(&self.id),
            // G6: a standby member replicates from another server even without a handover.
            (Role::Follower, Some(leader)) if leader.info.primary.is_some() && self.is_voter() => None,
            _ => return None,
        };
        let (term, targets) = (self.record.term + 1, BTreeSet::new());
        Some(Box::new(Record { term, vote: vote.cloned(), targets, ..self.record.clone() }))
    }

    /// Records that the leader is preparing a handover to this server.
    pub(crate) fn note_target(&mut self, target: Uuid) {
        if self.record.targets.len() < TARGETS_MAX {
            self.dirty |= self.record.targets.insert(target);
        }
    }
}
