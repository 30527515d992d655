//! Computes W, the number of semi-sync acknowledgements that a commit waits for (L4, C5).
//!
//! With two voters, including one server and a witness, every majority includes the leader. Voters compare positions
//! (V3), so no election loses the leader's commits, and they need not wait for a lost replica. A third voter would let
//! the other two elect without the leader. Before adding one, commits wait strictly until a replica has caught up.

use crate::core::{Election, Out, Role};
use crate::group::{GroupConfig, Member, Standing};
use crate::ids::NodeId;
use crate::leader::Leader;
use crate::position::Position;
use crate::rules::Rule;
use xenon_gtid::GtidSet;

/// Silent heartbeat rounds before commits stop waiting for the partner: about a second, to tolerate one slow reply.
const SILENT_ROUNDS_MAX: u64 = 3;
/// Observations (about a second each) of strict waiting before the membership change is postponed.
const STRICT_WAIT_OBSERVATIONS_MAX: u64 = 10;
/// Observations before a postponed change is retried. Commits do not wait meanwhile.
const OBSERVATIONS_BETWEEN_ATTEMPTS: u64 = 30;

/// The semi-sync settings that the primary needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wait {
    /// W: how many acknowledgements a commit waits for.
    pub(crate) acknowledgements: u32,
    /// Commits wait only while a replica is connected.
    pub(crate) only_while_connected: bool,
}

/// The phase of strict waiting before a third voter is added.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct StrictWait {
    /// The observation with which it began.
    pub(crate) began: u64,
    /// An observation has shown the server to wait strictly.
    pub(crate) is_on: bool,
    /// The position one observation later, because commits already in the binlog may still finish without waiting.
    /// Every commit after this position is on the replica.
    pub(crate) at: Option<Position>,
}

impl Election {
    /// C5: no node can be elected without this leader, now and in any config that may be in force elsewhere.
    pub(crate) fn is_in_every_majority(&self) -> bool {
        let Some(config) = self.config() else { return false };
        if self.rules.keep(Rule::LowerOnlyAlone) {
            config.needs_every_voter() && self.record.settled == Some(config.id)
        } else {
            // Mutant: any leader.
            true
        }
    }

    /// C5, G3: returns whether commits may do without a replica. While votes move between sites, two voters are only
    /// a passing state of a cluster whose commits are all on two servers.
    fn may_commit_alone(&self) -> bool {
        let is_moving = self.config().is_some_and(GroupConfig::has_votes_in_transit);
        self.is_in_every_majority() && !(is_moving && self.rules.keep(Rule::WaitDuringSiteMove))
    }

    /// L4, C5: returns the current semi-sync requirement.
    pub(crate) fn wait(&self, leader: &Leader, config: &GroupConfig) -> Wait {
        // C5: every majority of three servers and a witness includes one of any two servers.
        let two_copies_suffice = config.surplus_witness().is_some() && self.has_quorum(leader);
        let strict = if two_copies_suffice { 1 } else { config.acknowledgements() };
        let strict = strict.max(leader.previous_acknowledgements.unwrap_or(0));
        let strict = strict.max(leader.next_acknowledgements.unwrap_or(0));
        if leader.strict_wait.is_some() {
            return Wait { acknowledgements: strict.max(1), only_while_connected: false };
        }
        if !self.may_commit_alone() {
            return Wait { acknowledgements: strict, only_while_connected: false };
        }
        let acknowledgements = if leader.async_reason.is_some() { 0 } else { strict };
        Wait { acknowledgements, only_while_connected: acknowledgements > 0 }
    }

    /// L4: raises W before the change that needs it, and returns whether the change must wait for that. At the old W, the
    /// new voter alone could acknowledge a commit while a majority of the old config elects a leader without it.
    pub(crate) fn raise_wait_for(&mut self, next: &GroupConfig) -> bool {
        let wanted = next.acknowledgements();
        let rises = self.config().is_some_and(|config| wanted > config.acknowledgements().max(1));
        // A late marker would wait for the new voter, and no observation could show the new W meanwhile.
        if rises && self.awaits_late_marker() {
            return true;
        }
        let is_pending = rises
            && self
                .local
                .server
                .as_ref()
                .is_none_or(|server| server.waits_for.is_some_and(|count| count < wanted));
        if let Role::Leader(leader) = &mut self.role {
            leader.next_acknowledgements = is_pending.then_some(wanted);
        }
        is_pending
    }

    /// T1.19: returns whether this leader has opened before its marker, and has not seen it committed yet.
    fn awaits_late_marker(&self) -> bool {
        let (Some(config), Some(server)) = (self.config(), &self.local.server) else { return false };
        self.opens_at_once() && server.received.last_number(&config.cluster) != Some(self.record.term)
    }

    /// Why commits do not wait for a replica though there should be one; `None` when they do.
    pub fn degraded(&self) -> Option<String> {
        let Role::Leader(leader) = &self.role else { return None };
        let config = self.config()?;
        if let Some(why) = &leader.async_reason {
            return Some(why.clone());
        }
        if let Some(id) = self.lost_beside_witness(config) {
            return Some(format!("{id} is unreachable and was made a learner; the witness has no data"));
        }
        let off = self.local.server.as_ref().is_some_and(|server| !server.semi_sync_on);
        let should = leader.open && config.acknowledgements() > 0 && self.may_commit_alone();
        (should && off).then(|| "no replica is connected that acknowledges".to_owned())
    }

    /// C5: a voter with data that became a learner because it was not reached.
    fn lost_beside_witness<'a>(&self, config: &'a GroupConfig) -> Option<&'a NodeId> {
        let short = config.has_witness() && config.data_voters().count() == 1;
        let joining = |id: &&NodeId| config.standing(id) == Some(Standing::Joining);
        config.members.keys().filter(|_| short).find(joining)
    }

    /// Enters or leaves DEGRADED mode. Runs with every heartbeat and reply.
    pub(crate) fn watch_partner(&mut self, out: &mut Out) {
        let without = self.partner_warning();
        let alone = self.may_commit_alone();
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.async_reason.is_some() != without.is_some() || !alone {
            leader.async_reason = without.filter(|_| alone);
        }
        if leader.strict_wait.is_some() && leader.async_reason.is_some() {
            leader.strict_wait = None;
        }
        let now = self.degraded();
        let Role::Leader(leader) = &mut self.role else { return };
        if now.is_some() == leader.degraded.is_some() {
            return;
        }
        match &now {
            Some(why) => out.lasting_warning(
                "degraded",
                format!(
                    "DEGRADED: {why}; commits do not wait for it. New commits exist only on this node's disk"
                ),
            ),
            None => out.over("degraded", "DEGRADED: commits wait for a replica again"),
        }
        leader.degraded = now;
    }

    /// Returns why commits cannot wait for the other of two servers. The primary detects a dead mysqld at once, but not
    /// a lost host or a hung process.
    fn partner_warning(&self) -> Option<String> {
        let (Some(config), Role::Leader(leader)) = (self.config(), &self.role) else { return None };
        if !self.may_commit_alone() || config.acknowledgements() == 0 {
            return None;
        }
        let partner = config.data_voters().find(|id| **id != self.id)?;
        let report = leader.peers.get(partner).map(|peer| &peer.report);
        let came_back = report.is_some_and(|report| report.position.is_some());
        if leader.round > SILENT_ROUNDS_MAX && !leader.hears(partner) {
            Some(format!("{partner} does not answer"))
        } else if report.is_some_and(|report| report.stuck) {
            Some(format!("mysqld of {partner} hangs"))
        } else if leader.async_reason.is_some() && !came_back {
            // The partner's agent answers again, but its server does not yet.
            leader.async_reason.clone()
        } else {
            None
        }
    }

    /// C5: beside a witness, a voter with data that cannot acknowledge must not keep commits waiting: it becomes a
    /// learner.
    pub(crate) fn must_demote(&self, leader: &Leader, id: &NodeId) -> bool {
        let Some(config) = self.config().filter(|config| !config.is_moving()) else { return false };
        // A new cluster waits for the copy on purpose (C9).
        let is_established = config.voters().any(|id| config.is_witness(id));
        let needs_copy = leader.peers.get(id).is_some_and(|peer| peer.report.needs_copy);
        let lost = || self.is_out_of_service(leader, id) || is_established && !leader.open && needs_copy;
        // A witness has no server to wait for; as a learner it would leave the one with data without a majority.
        // The config names a witness only after the first primary has opened, so until then its own report counts.
        let is_witness = |id: &NodeId| config.is_witness(id) || !leader.open && self.witness_wish(leader, id);
        let witnesses = config.voters().filter(|id| is_witness(id)).count();
        *id != self.id && !is_witness(id) && witnesses == 1 && config.voters().count() == 3 && lost()
    }

    /// Returns whether another member's agent or server has stopped answering.
    pub(crate) fn is_out_of_service(&self, leader: &Leader, id: &NodeId) -> bool {
        let is_silent = leader.round > SILENT_ROUNDS_MAX && !leader.hears(id);
        let has_server = self.config().is_some_and(|config| !config.is_witness(id));
        let server_fails = leader
            .peers
            .get(id)
            .is_some_and(|peer| peer.report.stuck || peer.rounds_without_server > SILENT_ROUNDS_MAX);
        *id != self.id && (is_silent || has_server && server_fails)
    }

    /// C5: returns whether the change may be made now. If it lets others elect without this leader, one of them must
    /// first have every commit acknowledged to clients.
    pub(crate) fn prepare_third_voter(&mut self, next: &GroupConfig, out: &mut Out) -> bool {
        let Some(config) = self.config() else { return false };
        if !config.needs_every_voter()
            || next.needs_every_voter()
            || !self.rules.keep(Rule::StrictBeforeThirdVoter)
        {
            return true;
        }
        // The future voters that already acknowledge.
        let acknowledging: Vec<NodeId> = next
            .data_voters()
            .filter(|id| **id != self.id && self.may_acknowledge(config, id))
            .cloned()
            .collect();
        let observations = self.observations;
        let strays = matches!(&self.role, Role::Leader(leader) if self.non_voters_acknowledge(leader));
        let Role::Leader(leader) = &mut self.role else { return false };
        let Some(strict_wait) = &leader.strict_wait else {
            if observations >= leader.strict_wait_not_before
                && !acknowledging.is_empty()
                && leader.async_reason.is_none()
            {
                leader.strict_wait = Some(StrictWait { began: observations, is_on: false, at: None });
            }
            return false;
        };
        let has = |id: &NodeId, wanted: &Position| {
            let position = leader.peers.get(id).and_then(|peer| peer.report.position.as_ref());
            position.is_some_and(|p| p.marker >= wanted.marker && p.data.contains_set(&wanted.data))
        };
        if let Some(wanted) = &strict_wait.at
            && acknowledging.iter().all(|id| has(id, wanted))
            && !strays
        {
            leader.strict_wait = None;
            return true;
        }
        if observations > strict_wait.began + STRICT_WAIT_OBSERVATIONS_MAX {
            leader.strict_wait = None;
            leader.strict_wait_not_before = observations + OBSERVATIONS_BETWEEN_ATTEMPTS;
            out.warning(
                "a membership change is postponed: no replica has caught up while commits waited for it",
            );
        }
        false
    }

    /// Records the position that replicas must reach, once the server is seen to wait strictly.
    pub(crate) fn observe_strict_wait(&mut self) {
        let (Some(config), Some(server), Role::Leader(leader)) =
            (&self.record.config, &self.local.server, &mut self.role)
        else {
            return;
        };
        if let Some(StrictWait { at: at @ None, is_on, .. }) = &mut leader.strict_wait
            && server.semi_sync_on
            && std::mem::replace(is_on, true)
        {
            *at = Some(Position::of(&server.received, &config.cluster, &GtidSet::new()));
        }
    }

    /// Voters acknowledge (L4), except the extra one (C10). While W is 0, so does the learner that will be the second voter
    /// with data (C5).
    pub(crate) fn may_acknowledge(&self, config: &GroupConfig, id: &NodeId) -> bool {
        let rests = config.is_extra_voter(id) && self.rules.keep(Rule::ExtraVoterRests);
        config.is_voter(id) && !rests || second_with_data(config) == Some(id)
    }

    /// Returns whether a learner may get a vote. While W is 0 only one qualifies, because acknowledgements of two
    /// learners could not be distinguished.
    pub(crate) fn may_become_voter(&self, config: &GroupConfig, id: &NodeId) -> bool {
        second_with_data(config).is_none_or(|second| second == id) && self.can_wait_for(config, id)
    }

    /// L4: returns whether the server supports the W that this extra voter needs. A server that can wait for only one
    /// acknowledgement allows three voters.
    pub(crate) fn can_wait_for(&self, config: &GroupConfig, id: &NodeId) -> bool {
        let waits_for_one = self.local.server.as_ref().is_some_and(|server| server.waits_for_one);
        if !waits_for_one || !self.rules.keep(Rule::VotersWithinWait) {
            return true;
        }
        let mut next = config.clone();
        next.members.insert(id.clone(), Member::voter());
        next.acknowledgements() <= 1
    }
}

/// Returns the learner that is next to get a vote, if only one voter has data.
fn second_with_data(config: &GroupConfig) -> Option<&NodeId> {
    let only_one = config.needs_every_voter() && config.acknowledgements() == 0;
    config
        .members
        .iter()
        .find(|(_, member)| only_one && member.standing == Standing::Joining && !member.witness)
        .map(|(id, _)| id)
}
