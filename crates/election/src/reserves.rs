//! Who acknowledges where too few voters are in order (F2, L4).
//!
//! An INVALID node has parted from the leader by what it wrote itself. What it receives it has all the same, and its
//! vote compares that. So it may acknowledge; but it may not campaign, and what only it and a lost leader have keeps
//! everybody else from leading. Hence it does so only where the commits of the leader would stall without it.
//! Until then it rests: it goes on receiving, so that it is soon there when it is needed, and what it has received
//! since is held against no candidate.

use crate::core::{Election, Role};
use crate::effect::Directive;
use crate::event::ServerView;
use crate::leader::{Leader, Peer};
use crate::message::{Report, Reserves};
use xenon_gtid::GtidSet;

/// Rounds for the first answers of a new leader's voters, and for a server that does not answer for a moment.
const ROUNDS_TO_ANSWER: u64 = 3;
/// Rounds, five seconds, after which a marker that is not acknowledged needs everybody, whatever those others say who
/// should be enough.
const ROUNDS_TO_OPEN: u64 = 25;

/// Rounds, one second, between two checkpoints.
const ROUNDS_PER_CHECKPOINT: u64 = 5;

/// The leader's data at two recent moments. A voter's report is always a little old, so it is compared with the older one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct Checkpoints {
    older: Option<GtidSet>,
    newer: Option<GtidSet>,
}

impl Checkpoints {
    /// Returns whether a commit would wait for this voter to connect, or to receive a backlog first.
    fn is_behind(&self, report: &Report) -> bool {
        let (Some(older), Some(position)) = (&self.older, &report.position) else { return false };
        report.receives_from.is_none() || !position.data.contains_set(older)
    }
}

/// An INVALID node acknowledges nothing any more.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Rest {
    /// What the node had received when its rest began, or a moment later.
    received: GtidSet,
    /// An observation reads what was received before it reads whether that is acknowledged: the second one counts.
    is_certain: bool,
}

impl Election {
    /// Called with every observation of the server.
    pub(crate) fn note_rest(&mut self, server: &ServerView) {
        let rests = matches!(self.directive, Directive::Follow { acknowledge: false, .. });
        match &mut self.rest {
            // S3: a node in doubt may be fetching again what it had acknowledged before its rest.
            _ if server.acknowledging || self.record.possible_loss.is_some() => self.rest = None,
            None if rests && !self.record.errant.is_empty() => {
                self.rest = Some(Rest { received: server.received.clone(), is_certain: false });
            }
            Some(rest) if !rest.is_certain => {
                *rest = Rest { received: server.received.clone(), is_certain: true };
            }
            _ => {}
        }
    }

    /// V3: the part of this set that may have been acknowledged from here.
    pub(crate) fn may_be_acknowledged(&self, received: GtidSet) -> GtidSet {
        match self.rest.as_ref().filter(|rest| rest.is_certain) {
            Some(rest) => received.intersect(&rest.received),
            None => received,
        }
    }

    /// Records a checkpoint if one is due in this round of heartbeats.
    pub(crate) fn take_checkpoint(&mut self) {
        if !matches!(&self.role, Role::Leader(leader) if leader.round.is_multiple_of(ROUNDS_PER_CHECKPOINT)) {
            return;
        }
        if let (Some(position), Role::Leader(leader)) = (self.position_hint(), &mut self.role) {
            leader.checkpoints.older = leader.checkpoints.newer.replace(position.common());
        }
    }

    pub(crate) fn called_upon(&self) -> Reserves {
        match &self.role {
            Role::Leader(leader) => self.reserves(leader),
            _ => Reserves::Rest,
        }
    }

    pub(crate) fn reserves(&self, leader: &Leader) -> Reserves {
        let Some(config) = self.config() else { return Reserves::Rest };
        let needed = self.wait(leader, config).acknowledgements as usize;
        if !leader.open && leader.round > ROUNDS_TO_OPEN {
            return Reserves::All;
        }
        let (mut in_order, mut impaired) = (0, 0);
        for id in config.data_voters().filter(|id| **id != self.id) {
            match leader.peers.get(id) {
                None if leader.round <= ROUNDS_TO_ANSWER => in_order += 1,
                Some(peer) if leader.hears(id) && acknowledges(leader, peer) => {
                    let errant = peer.report.position.as_ref().is_some_and(|at| !at.errant.is_empty());
                    if errant || leader.checkpoints.is_behind(&peer.report) {
                        impaired += 1
                    } else {
                        in_order += 1
                    }
                }
                _ => {}
            }
        }
        if in_order >= needed {
            Reserves::Rest
        } else if in_order + impaired >= needed {
            Reserves::Invalid
        } else {
            Reserves::All
        }
    }
}

/// The peer's server answers, or has done so a moment ago.
fn acknowledges(leader: &Leader, peer: &Peer) -> bool {
    let silent = peer.rounds_without_server;
    // One that never has in this term has been silent ever since its first answer.
    let answered = silent <= ROUNDS_TO_ANSWER && silent + 1 < leader.round;
    (peer.report.position.is_some() || answered) && !peer.report.stuck
}
