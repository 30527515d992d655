//! Read-only accessors for the election state.

use crate::core::{Election, Role};
use crate::effect::Directive;
use crate::event::State;
use crate::group::GroupConfig;
use crate::handover::HandoverStage;
use crate::ids::NodeId;
use crate::message::{LeaderInfo, Report};
use crate::record::Record;
use xenon_gtid::{GtidSet, Uuid};

impl Election {
    /// This node.
    pub fn id(&self) -> &NodeId {
        &self.id
    }

    /// The durable state as it stands in memory.
    pub fn record(&self) -> &Record {
        &self.record
    }

    /// Returns the member list, if this node belongs to a cluster.
    pub fn config(&self) -> Option<&GroupConfig> {
        self.record.config.as_ref()
    }

    /// Returns the cluster's UUID, which is also the UUID of its term markers.
    pub fn cluster(&self) -> Option<Uuid> {
        self.config().map(|config| config.cluster)
    }

    /// Returns whether the member list contains this node.
    pub fn has_member(&self, id: &NodeId) -> bool {
        self.config().is_some_and(|config| config.members.contains_key(id))
    }

    /// Returns whether this node's config no longer lists it.
    pub fn is_removed(&self) -> bool {
        self.config().is_some_and(|config| !config.members.contains_key(&self.id))
    }

    /// The state that tables show.
    pub fn state(&self) -> State {
        let removed = self.config().is_some_and(|config| config.standing(&self.id).is_none());
        if !self.enabled || removed {
            return State::Stopped;
        }
        match &self.role {
            Role::Leader(leader) if leader.suspended.is_none() => State::Leader,
            Role::Candidate(_) => State::Candidate,
            Role::Leader(_) | Role::Follower => State::of_follower(
                self.config().and_then(|config| config.standing(&self.id)),
                !self.record.errant.is_empty(),
            ),
        }
    }

    /// Returns the received GTID set from the last observation or freeze.
    pub fn received(&self) -> Option<&GtidSet> {
        self.local.server.as_ref().map(|server| &server.received)
    }

    /// The record as it stands in memory is on disk (S1).
    pub fn is_saved(&self) -> bool {
        self.unsaved.is_none()
    }

    /// The leader of the current term that this node hears or is.
    pub fn leader(&self) -> Option<&NodeId> {
        match &self.role {
            Role::Leader(leader) => leader.suspended.is_none().then_some(&self.id),
            _ if self.leader_fresh => self.leader.as_ref().map(|known| &known.id),
            _ => None,
        }
    }

    /// Returns the live leader that this node follows, and its last reported server state.
    pub fn followed(&self) -> Option<(&NodeId, &LeaderInfo)> {
        let known = self.leader.as_ref().filter(|_| self.leader_fresh)?;
        Some((&known.id, &known.info))
    }

    /// Returns whether this node leads and is not waiting for a majority after a restart (T3) or a lost lease (D4).
    pub fn is_confirmed_leader(&self) -> bool {
        self.enabled
            && matches!(&self.role, Role::Leader(leader) if !leader.resuming && leader.suspended.is_none())
    }

    /// Returns whether lease expiry is irrelevant, because no other node can lead (T4, C5, a single voter).
    pub fn outlives_its_lease(&self) -> bool {
        self.pause_has_settled()
            || self.is_in_every_majority()
            || self.record.config.as_ref().is_some_and(|config| config.majority() == 1)
    }

    /// L1: returns the newest of this leader's heartbeat rounds that a majority has answered; 0 if there is none.
    pub fn majority_round(&self) -> Option<u64> {
        let Role::Leader(leader) = &self.role else { return None };
        Some(leader.majority_round)
    }

    /// This node leads, and its server is open.
    pub fn is_open_leader(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.open && leader.suspended.is_none())
    }

    /// This node leads, and clients may not write yet.
    pub fn is_opening(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if !leader.open)
    }

    /// Returns the receiver error numbers that reachable voters report to this leader.
    pub fn receiver_errors(&self) -> Vec<u32> {
        let Role::Leader(leader) = &self.role else { return Vec::new() };
        let is_voter = |id: &NodeId| self.config().is_some_and(|config| config.is_voter(id));
        let heard = leader.peers.iter().filter(|(id, _)| is_voter(id) && leader.hears(id));
        heard.map(|(_, peer)| peer.report.receiver_errno).filter(|errno| *errno != 0).collect()
    }

    /// Returns the reports of the members that this leader can reach.
    pub fn heard_reports(&self) -> impl Iterator<Item = &Report> {
        let leader = match &self.role {
            Role::Leader(leader) => Some(leader),
            _ => None,
        };
        leader.into_iter().flat_map(|leader| {
            leader.peers.iter().filter(|(id, _)| leader.hears(id)).map(|(_, peer)| &peer.report)
        })
    }

    /// Returns a member's last report to this leader, and whether the member still answers.
    pub fn report_of(&self, id: &NodeId) -> Option<(&Report, bool)> {
        let Role::Leader(leader) = &self.role else { return None };
        Some((&leader.peers.get(id)?.report, leader.hears(id)))
    }

    /// Returns the mysqld host and port that a member has reported to this leader.
    pub fn server_of(&self, id: &NodeId) -> Option<(&str, u16)> {
        let Role::Leader(leader) = &self.role else { return None };
        let report = &leader.peers.get(id)?.report;
        (!report.source_host.is_empty()).then_some((&*report.source_host, report.source_port))
    }

    /// A planned handover is under way here.
    pub fn is_handing_over(&self) -> bool {
        self.handover_target().is_some()
    }

    /// Returns the target of the handover in progress.
    pub fn handover_target(&self) -> Option<&NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        Some(&leader.handover.as_ref()?.target)
    }

    /// T1: the target of a handover for which writes are not being closed yet.
    pub fn preparing_for(&self) -> Option<&NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        let handover = leader.handover.as_ref()?;
        matches!(handover.stage, HandoverStage::Proving | HandoverStage::Preparing { .. })
            .then_some(&handover.target)
    }

    /// The last directive given.
    pub fn directive(&self) -> &Directive {
        &self.directive
    }
}
