//! L7: a working primary stays unless logins have proved that its successor can get replicas.

use crate::core::{Election, Out, Role};
use crate::effect::Refused;
use crate::handover::HandoverStage;
use crate::ids::NodeId;
use crate::leader::Leader;
use crate::message::{Report, Voters};
use crate::rules::Rule;
use std::collections::{BTreeMap, BTreeSet};

/// A voter checks this many others besides its leader, which covers all pairs of seven voters.
const CHECKED_VOTERS_MAX: usize = 5;

/// The results of this node's logins to other members' servers. A server that is in neither list is untested, or its
/// logins have only just begun to fail.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Logins {
    /// The servers that have accepted the last login.
    pub proved: BTreeSet<NodeId>,
    /// The servers to which logins keep failing.
    pub failing: BTreeMap<NodeId, LoginFailure>,
}

/// The reason why logins to a server keep failing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LoginFailure {
    /// The server rejects the replication account, which says nothing about clients.
    Rejects,
    /// The server accepts no new connections.
    Closed,
}

/// The gate for voluntary handovers.
impl Election {
    /// Returns the results that the host has reported last. The model's host makes no logins, and reports none.
    pub fn logins(&self) -> Option<&Logins> {
        self.logins.as_ref()
    }

    pub(crate) fn needs_logins(&self) -> bool {
        self.logins.is_some() && self.rules.keep(Rule::ProveSuccessor)
    }

    pub(crate) fn on_logins(&mut self, logins: Logins, out: &mut Out) {
        self.logins = Some(logins);
        self.yield_if_possible(out);
    }

    /// Returns whether logins to a member's server keep failing, so that it could not get all replicas.
    pub(crate) fn fails_logins(&self, id: &NodeId) -> bool {
        let fails_here = self.logins().is_some_and(|logins| logins.failing.contains_key(id));
        self.needs_logins() && (fails_here || self.voter_without_access_to(id).is_some())
    }

    fn voter_without_access_to(&self, id: &NodeId) -> Option<&NodeId> {
        let mut voters = self.serving_voters().into_iter();
        voters.find(|(_, report)| report.failing_logins.contains(id)).map(|(voter, _)| voter)
    }

    /// Returns whether a member's server has accepted this leader's last login, and no voter reports otherwise.
    pub(crate) fn is_proved(&self, id: &NodeId) -> bool {
        let is_proved_here = self.logins().is_some_and(|logins| logins.proved.contains(id));
        !self.needs_logins() || is_proved_here && !self.fails_logins(id)
    }

    /// The condition for a handover that nobody has asked for. The member itself remembers its failures, so they outlive
    /// this term.
    pub(crate) fn is_proved_usable(&self, leader: &Leader, id: &NodeId) -> bool {
        let has_failed = leader.peers.get(id).is_none_or(|peer| peer.report.failures > 0);
        !has_failed && self.is_proved(id)
    }

    /// Returns whether a member could lead, and would serve clients better than this leader's server without its agent.
    pub fn has_usable_successor(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        self.fit_peers(leader).any(|(id, _)| !leader.open || self.is_proved(id))
    }

    /// Refuses a target that another voter could not replicate from. The handover itself makes this leader's login.
    pub(crate) fn check_logins_of_voters(&self, target: &NodeId) -> Result<(), Refused> {
        match self.voter_without_access_to(target) {
            Some(voter) if self.needs_logins() => Err(Refused::new(
                format!("{voter} could not replicate from {target}, because its logins there fail"),
                format!(
                    "see why: xenoncli doctor; or switch over without this check: xenoncli switchover {target} --force"
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Returns the target of a handover that waits for a new login to the target's server.
    pub fn awaited_login(&self) -> Option<&NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        let handover = leader.handover.as_ref()?;
        (handover.stage == HandoverStage::Proving).then_some(&handover.target)
    }

    /// Continues or aborts that handover. Nothing has changed for clients or replicas yet.
    pub(crate) fn on_target_login(&mut self, target: &NodeId, result: Result<(), String>, out: &mut Out) {
        if self.awaited_login() != Some(target) {
            return;
        }
        match result {
            Ok(()) => self.prepare_handover(out),
            Err(cause) => self.undo_handover(&format!("a new login to its server has failed ({cause})"), out),
        }
    }
}

/// The checks between the voters.
impl Election {
    /// Returns the voters that `recipient` should check. A fault that the leader sees too needs no second report.
    pub(crate) fn voters_to_check(&self, leader: &Leader, recipient: &NodeId) -> Voters {
        let (Some(config), Some(logins)) = (self.config(), self.logins()) else { return Voters::new() };
        if !leader.open || !config.is_voter(recipient) {
            return Voters::new();
        }
        let others = config.voters().filter(|id| *id != recipient && leader.hears(id));
        let with_server = |id: &NodeId| {
            let server = if logins.proved.contains(id) { self.server_of(id) } else { None };
            (id.clone(), server.map(|(host, port)| (host.to_owned(), port)))
        };
        others.take(CHECKED_VOTERS_MAX).map(with_server).collect()
    }

    pub(crate) fn finds_primary_closed(&self) -> bool {
        let (Some((leader, _)), Some(logins)) = (self.followed(), self.logins()) else { return false };
        logins.failing.get(leader) == Some(&LoginFailure::Closed)
    }

    /// Returns the other voters to which logins keep failing. If the leader's server is out of reach too, the fault is
    /// probably on this host, and must not block every handover.
    pub(crate) fn failing_logins(&self) -> BTreeSet<NodeId> {
        match (self.followed(), self.logins()) {
            (Some((leader, _)), Some(logins)) if logins.proved.contains(leader) => {
                logins.failing.keys().cloned().collect()
            }
            _ => BTreeSet::new(),
        }
    }

    /// Returns the reports of the other voters that this leader hears, and whose servers answer.
    pub fn serving_voters(&self) -> Vec<(&NodeId, &Report)> {
        let (Role::Leader(leader), Some(config)) = (&self.role, self.config()) else { return Vec::new() };
        let heard = config.data_voters().filter(|id| leader.hears(id));
        let reports = heard.filter_map(|id| Some((id, &leader.peers.get(id)?.report)));
        reports.filter(|(_, report)| report.position.is_some()).collect()
    }

    /// Returns the member that should take over because no voter can connect to this leader's server.
    pub fn replacement_of_closed_primary(&self) -> Option<NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        if !self.serving_voters().iter().all(|(_, report)| report.primary_closed) {
            return None;
        }
        self.succession(leader).into_iter().find(|id| self.is_proved_usable(leader, id))
    }
}
