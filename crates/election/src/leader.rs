//! Leading: heartbeats, the lease (L1), succession (V8), and giving up when unable to serve (L6).

use crate::candidate::OldPrimary;
use crate::core::{Election, Out, Role};
use crate::effect::{Delay, Note};
use crate::event::Timer;
use crate::group::{ConfigId, GroupConfig};
use crate::handover::{FEW_TO_APPLY, HandOver};
use crate::ids::{NodeId, Term};
use crate::message::{LeaderInfo, Message, Report};
use crate::position::{Led, Position};
use crate::reserves::Checkpoints;
use crate::rules::Rule;
use crate::waiting::Hardening;
use crate::yielding::{Backlog, YieldAttempts};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use xenon_gtid::GtidSet;

/// What a leader keeps in memory. All of it may be lost: T3 relies on that.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Leader {
    /// Heartbeats sent in this term.
    pub(crate) round: u64,
    /// The newest round that a majority has answered.
    pub(crate) majority_round: u64,
    /// T3: leadership is being taken up again and mysqld not touched until a majority has answered.
    pub(crate) resuming: bool,
    /// D4: why it serves nobody: its lease is lost, and nothing yet says that its term is.
    pub(crate) suspended: Option<String>,
    /// The server is open, behind the marker of this term.
    pub(crate) open: bool,
    /// T5: the relay logs that delay the opening.
    pub(crate) backlog: Option<Backlog>,
    /// received(leader) at its election: valid before the first observation, too.
    pub(crate) elected_at: GtidSet,
    pub(crate) peers: BTreeMap<NodeId, Peer>,
    /// F2: shows which voters have caught up.
    pub(crate) checkpoints: Checkpoints,
    /// L4: W of the config before the current one, until that has settled.
    pub(crate) previous_acknowledgements: Option<u32>,
    /// L4: W of the next config, while the server is being set to it.
    pub(crate) next_acknowledgements: Option<u32>,
    /// L4: what nodes that have lost their vote had when they acknowledged no more.
    pub(crate) strays_had: Option<StraysHad>,
    /// C1: that a majority of the current config has what was acknowledged under earlier ones.
    pub(crate) carried_over: CarriedOver,
    /// Voters that an operator let go, and whose turn has not come (one at a time, C1).
    pub(crate) to_leave: BTreeSet<NodeId>,
    pub(crate) handover: Option<HandOver>,
    /// T1: elected with its receiver running, with the vote of the node that it replicates from.
    pub(crate) handed_over: bool,
    /// T1: and enough voters acknowledge to it already, so that its marker waits for nobody.
    pub(crate) opens_at_once: bool,
    /// C5: why commits wait for nobody; `None` while they wait.
    pub(crate) without: Option<String>,
    /// C5: what was reported to operators last.
    pub(crate) degraded: Option<String>,
    /// C5: commits wait strictly, so that a third voter can come in.
    pub(crate) hardening: Option<Hardening>,
    /// C5: not tried before this observation.
    pub(crate) harden_after_observation: u64,
    /// V8: no handover to a preferred node is tried before this observation.
    pub(crate) prefer_after_observation: u64,
}

/// C1: a change needs not only overlapping majorities, but also that what was acknowledged under the config
/// before is held by a majority of the current one. Else two changes in a row could move the majority to nodes
/// that lack it, though each of them overlaps with the one before.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum CarriedOver {
    /// A majority was seen to have it.
    Yes,
    /// The config has just changed: what the local server has by now is not known yet.
    AfterObservation,
    /// A majority must be seen to have this.
    When(Position),
}

/// What was acknowledged by nodes without a vote, at most.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct StraysHad {
    /// The leader's observation in which they had stopped.
    pub(crate) observation: u64,
    /// The data of those nodes that answer.
    pub(crate) data: GtidSet,
    /// The part of it that a leader was seen not to have.
    pub(crate) errant: GtidSet,
    /// One of those nodes does not answer.
    pub(crate) silent: bool,
}

/// What a leader knows of another member.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct Peer {
    /// The last round it answered; 0 = none in this term.
    pub(crate) round: u64,
    /// The config it has.
    pub(crate) config: ConfigId,
    pub(crate) report: Report,
    /// Rounds since its server answered.
    pub(crate) rounds_without_server: u64,
}

impl Leader {
    fn new(elected_at: GtidSet, resuming: bool) -> Leader {
        Leader {
            round: 0,
            majority_round: 0,
            resuming,
            suspended: None,
            // T3: the marker of this term was seen in the local server, which is open.
            open: resuming,
            backlog: None,
            elected_at,
            peers: BTreeMap::new(),
            checkpoints: Checkpoints::default(),
            previous_acknowledgements: None,
            next_acknowledgements: None,
            strays_had: None,
            // L2: whoever acknowledged the marker has all that was before it. T3: what was known of it is
            // forgotten.
            carried_over: if resuming { CarriedOver::AfterObservation } else { CarriedOver::Yes },
            to_leave: BTreeSet::new(),
            handover: None,
            handed_over: false,
            opens_at_once: false,
            without: None,
            degraded: None,
            hardening: None,
            harden_after_observation: 0,
            prefer_after_observation: 0,
        }
    }

    /// Heard in one of the last rounds.
    pub(crate) fn hears(&self, id: &NodeId) -> bool {
        self.peers.get(id).is_some_and(|peer| peer.round > 0 && peer.round + 3 > self.round)
    }
}

impl Election {
    pub(crate) fn become_leader(&mut self, position: Position, old: Option<OldPrimary>, out: &mut Out) {
        let term = self.record.term;
        out.note(Note::Leading { term, resumed: false });
        // S3: by I2 it has all that was ever acknowledged; by C6 all that is left of that.
        self.trust_again("it was elected, so no other voter has more", out);
        self.own_what_was_errant();
        out.disarm(Timer::HandOver);
        let mut leader = Leader { handed_over: old.is_some(), ..Leader::new(position.data.clone(), false) };
        if old.is_some_and(|old| old.served) {
            // C1: no acknowledgement of its marker will show that a majority has what was before it.
            (leader.opens_at_once, leader.carried_over) = (true, CarriedOver::When(position));
        }
        self.lead(leader, out);
    }

    /// T3: take leadership up again in the same term, without touching mysqld before a majority answers.
    pub(crate) fn resume_leading(&mut self, out: &mut Out) {
        let received = self.local.server.as_ref().map(|server| server.received.clone()).unwrap_or_default();
        let mut leader = Leader::new(received, true);
        leader.resuming = self.rules.keep(Rule::MajorityToResume);
        if let Some(config) = self.config() {
            // L4: a node that has just lost its vote may still acknowledge, so W is not lowered before that is
            // seen to have stopped.
            let before = config.acknowledgements_before_a_loss();
            let waits_for_one = self.local.server.as_ref().is_some_and(|server| server.waits_for_one);
            leader.previous_acknowledgements =
                if waits_for_one { before.map(|before| before.min(1)) } else { before };
        }
        self.lead(leader, out);
    }

    fn lead(&mut self, leader: Leader, out: &mut Out) {
        self.leader = None;
        self.leader_fresh = false;
        self.just_started = false;
        self.patient.clear();
        let server = self.local.server.as_ref().map(|server| server.server_uuid);
        self.led = server.map(|server| Led { term: self.record.term, server });
        let opens_at_once = leader.opens_at_once;
        self.role = Role::Leader(Box::new(leader));
        out.disarm(Timer::Election);
        out.disarm(Timer::LeaderFresh);
        if opens_at_once {
            // T1: the opening waits for no other member, so they hear of this leader when it is open.
            out.arm(Timer::Heartbeat, Delay::ClientsFirst);
        } else {
            self.on_heartbeat_timer(out);
        }
        if self.rules_alone() || !self.rules.keep(Rule::MajorityToResume) {
            // C5: nobody can have been elected without this node, so there is nobody to ask.
            self.go_on_leading(out);
        }
    }

    /// T3, D4: its term is still the newest.
    fn go_on_leading(&mut self, out: &mut Out) {
        let term = self.record.term;
        let Role::Leader(leader) = &mut self.role else { return };
        let suspended = leader.suspended.take().is_some();
        if std::mem::take(&mut leader.resuming) || suspended {
            out.note(Note::Leading { term, resumed: true });
        }
    }

    pub(crate) fn on_heartbeat_timer(&mut self, out: &mut Out) {
        if let (Role::Leader(_), Some(config)) = (&self.role, &mut self.record.config)
            && config.id.term != self.record.term
        {
            // C2: a new leader stamps its term on the config.
            config.id.term = self.record.term;
            self.dirty = true;
        }
        self.begin_round(Delay::Heartbeat, out);
    }

    fn begin_round(&mut self, next: Delay, out: &mut Out) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.round += 1;
        for peer in leader.peers.values_mut() {
            peer.rounds_without_server += 1;
            // The last report of a silent peer says nothing about its server now.
            if peer.report.position.is_some() && peer.round + 3 > leader.round {
                peer.rounds_without_server = 0;
            }
        }
        self.take_checkpoint();
        self.watch_partner(out);
        self.watch_target(out);
        self.go_on_preparing(out);
        self.send_heartbeats(out);
        self.advance_config(out);
        self.tell_target_again(out);
        if let Role::Leader(leader) = &self.role {
            self.tell_given_up(leader, out);
        }
        out.arm(Timer::Heartbeat, next);
        // A cluster of one has its majority without any answer.
        self.count_round(out);
        if matches!(&self.role, Role::Leader(leader) if leader.round == 1 && leader.majority_round == 0) {
            out.arm(Timer::Lease, Delay::LeaseFrom { round: 1 });
        }
    }

    /// To everyone, in the current round. Also between two rounds, when something has changed.
    pub(crate) fn send_heartbeats(&mut self, out: &mut Out) {
        let (Some(config), Role::Leader(leader)) = (&self.record.config, &self.role) else { return };
        let info = self.leader_info(leader);
        let order = self.succession(leader);
        let below = leader.handover.as_ref().and_then(|handover| handover.sources(leader));
        for id in config.members.keys().filter(|id| **id != self.id) {
            let known = leader.peers.get(id).is_some_and(|peer| peer.config == config.id);
            let hands_over_here = leader.prepares_for() == Some(id);
            let target = leader.target_server().filter(|_| !hands_over_here);
            let of_targets = Box::new(leader.reported_of_targets(id));
            let applying = leader.applying_for(id);
            let mut info = LeaderInfo { applying, hands_over_here, target, of_targets, ..info.clone() };
            if let Some((host, port)) = below.filter(|_| leader.is_to_hang_below(id)) {
                // T1: it replicates from the target already, and follows this leader all the same.
                info.primary = Some(Box::new((info.source_host, info.source_port)));
                (info.source_host, info.source_port) = (host.to_owned(), port);
            }
            let rank = order.iter().position(|other| other == id).unwrap_or(order.len());
            out.send(
                id,
                Message::Heartbeat {
                    term: self.record.term,
                    round: leader.round,
                    config: config.id,
                    members: (!known).then(|| config.clone()),
                    info,
                    rank: u8::try_from(rank).unwrap_or(u8::MAX),
                },
            );
        }
    }

    /// While the server does not answer, followers are measured against what it was seen to have last. What it had at
    /// the election would make everything errant that it has written since (F2), and nobody could lead without it.
    fn leader_info(&self, leader: &Leader) -> LeaderInfo {
        let seen = self.local.server.as_ref().map(|server| (server.server_uuid, &server.received));
        let seen = seen.or(self.last_received.as_ref().map(|(uuid, received)| (*uuid, received)));
        LeaderInfo {
            source_host: self.local.source_host.clone(),
            source_port: self.local.source_port,
            server_uuid: seen.map(|(uuid, _)| uuid).or(self.record.server_uuid),
            received: match seen {
                Some((_, received)) => leader.elected_at.union(received),
                None => leader.elected_at.clone(),
            },
            // 0 means "never observed"; what was read at the election counts as an observation. After a restart (T3)
            // there may have been none yet, and followers must not be measured against nothing (F2).
            observation: if leader.elected_at.is_empty() && seen.is_none() {
                self.observations
            } else {
                self.observations + 1
            },
            open: leader.open,
            suspended: leader.suspended.is_some(),
            reserves: self.reserves(leader),
            hands_over_here: false,
            primary: None,
            applying: None,
            target: None,
            of_targets: Box::default(),
            received_by_all: self.received_by_all().map(Box::new),
            commits_wait: self.local.server.as_ref().is_none_or(|server| server.waiting_commits > 0),
        }
    }

    pub(crate) fn on_heartbeat_reply(
        &mut self,
        from: NodeId,
        term: Term,
        round: u64,
        config: ConfigId,
        report: Report,
        out: &mut Out,
    ) {
        let Role::Leader(leader) = &mut self.role else { return };
        if term != self.record.term || round > leader.round {
            return;
        }
        let before = self.called_upon();
        let Role::Leader(leader) = &mut self.role else { return };
        let peer = leader.peers.entry(from).or_default();
        if round < peer.round {
            return;
        }
        *peer = Peer { round, config, report, rounds_without_server: peer.rounds_without_server };
        if self.called_upon() > before {
            // Its marker waits for them, and clients for the marker.
            self.send_heartbeats(out);
        }
        self.count_round(out);
        self.watch_partner(out);
        self.advance_config(out);
        self.go_on_preparing(out);
        self.yield_if_possible(out);
    }

    /// L1: the lease counts from the sending of the newest round that a majority has answered.
    fn count_round(&mut self, out: &mut Out) {
        let (Some(config), Role::Leader(leader)) = (&self.record.config, &mut self.role) else { return };
        let mut rounds: Vec<u64> = config
            .voters()
            .map(|id| {
                if *id == self.id { leader.round } else { leader.peers.get(id).map_or(0, |peer| peer.round) }
            })
            .collect();
        rounds.sort_unstable_by_key(|round| Reverse(*round));
        let Some(round) = rounds.get(config.majority() - 1).copied() else { return };
        if round <= leader.majority_round {
            return;
        }
        leader.majority_round = round;
        if config.majority() == 1 {
            // Its own vote is the majority: there is nobody whose silence could end the lease.
            out.disarm(Timer::Lease);
        } else {
            out.arm(Timer::Lease, Delay::LeaseFrom { round });
        }
        self.go_on_leading(out);
    }

    /// L1: no majority has answered within the lease.
    pub(crate) fn on_lease_over(&mut self, out: &mut Out) {
        let (paused, alone, term) = (self.pause_has_settled(), self.rules_alone(), self.record.term);
        let Role::Leader(leader) = &mut self.role else { return };
        // T4. C5: no majority is without this node, so no other leader can come up.
        if paused || alone || leader.suspended.is_some() {
            return;
        }
        if leader.resuming || !leader.open {
            // Nothing of it is worth keeping: a server that was never seen open, or not since the agent started.
            return self.step_down("no majority heard within the lease", out);
        }
        let why = "no majority heard within the lease".to_owned();
        leader.suspended = Some(why.clone());
        out.note(Note::Suspended { term, why });
        self.undo_handover("this node lost its lease", out);
        if !self.rules.keep(Rule::MajorityToResume) {
            self.go_on_leading(out);
        }
    }

    pub(crate) fn on_promoted(&mut self, term: Term, out: &mut Out) {
        let Role::Leader(leader) = &mut self.role else { return };
        if term != self.record.term || leader.open {
            return;
        }
        leader.open = true;
        leader.backlog = None;
        self.yield_attempts = YieldAttempts::default();
        if leader.round == 0 {
            // T1: without the stamp, which every member would save on the disks for which the first commits wait.
            self.begin_round(Delay::ClientsFirst, out);
        }
        self.advance_config(out);
    }

    pub(crate) fn on_observed_as_leader(&mut self, out: &mut Out) {
        if let (Some(config), Some(server), Role::Leader(leader)) =
            (&self.record.config, &self.local.server, &mut self.role)
            && leader.carried_over == CarriedOver::AfterObservation
        {
            let position = Position::of(&server.received, &config.cluster, &GtidSet::new());
            leader.carried_over = CarriedOver::When(position);
        }
        self.note_hardened();
        self.watch_partner(out);
        self.advance_config(out);
        self.give_way_to_preferred(out);
    }

    /// L6: cannot serve: fence, and name the successor (T2) instead of sitting on the lease.
    pub(crate) fn on_cannot_serve(&mut self, term: Term, reason: String, out: &mut Out) {
        let Role::Leader(leader) = &self.role else { return };
        // T4: it leads on, and its mysqld is started again.
        if term != self.record.term || self.pause_has_settled() {
            return;
        }
        let successor = self.most_recent(leader);
        match &successor {
            Some(id) => {
                out.send(id, Message::TimeoutNow { term, after: None });
                let what = format!("{reason}: {id} is told to campaign");
                out.note(Note::HandOver { what, given_up: false });
            }
            None => out.warning(format!("{reason}, and no other member may lead")),
        }
        self.step_down(&reason, out);
    }

    /// Who is asked to campaign when this leader cannot serve: the most recent, then by V8.
    pub(crate) fn most_recent(&self, leader: &Leader) -> Option<NodeId> {
        let config = self.config()?;
        // Under load, reported positions differ mostly by the age of the reports, so a much smaller backlog counts first.
        // If that node does lack a transaction, the vote shows it and the more recent node campaigns (V7).
        let receiving = self.fit_peers(leader).filter(|(_, peer)| peer.report.receives_from.is_some());
        let least = receiving.map(|(_, peer)| peer.report.unapplied).min().unwrap_or(u64::MAX);
        self.fit_peers(leader)
            .max_by_key(|(id, peer)| {
                let position = peer.report.position.as_ref();
                let is_ready = peer.report.unapplied <= least.saturating_add(FEW_TO_APPLY);
                let has = position.map(|position| (position.marker, is_ready, position.common().count()));
                (has, Reverse(self.place(leader, config, id, &peer.report)))
            })
            .map(|(id, _)| id.clone())
    }

    /// V8: the order in which followers should campaign when they lose the leader.
    pub(crate) fn succession(&self, leader: &Leader) -> Vec<NodeId> {
        let Some(config) = self.config() else { return Vec::new() };
        let mut order: Vec<_> = self.fit_peers(leader).collect();
        order.sort_by_cached_key(|(id, peer)| self.place(leader, config, id, &peer.report));
        order.into_iter().map(|(id, _)| id.clone()).collect()
    }

    /// V8: the place of a node among equally recent ones; the least comes first.
    pub(crate) fn place(
        &self,
        leader: &Leader,
        config: &GroupConfig,
        id: &NodeId,
        report: &Report,
    ) -> impl Ord + use<> {
        (
            // Whoever cannot replicate from it acknowledges nothing to it.
            self.too_old_for(leader, id).len(),
            // A node that failed lately is not preferred, whatever its priority: leadership would go to and fro.
            report.failures > 0,
            Reverse(config.priority(id)),
            report.unapplied > FEW_TO_APPLY,
            self.left_behind(leader, id).len(),
            report.unapplied,
            id.clone(),
        )
    }

    /// V8: members that could follow this leader and not the target: they lack what its binary logs do not have any
    /// more, and would need a rebuild. Nobody lacks what is purged here (W6), so that is enough to know of a member whose
    /// position is not known.
    pub(crate) fn left_behind(&self, leader: &Leader, target: &NodeId) -> Vec<NodeId> {
        let (Some(config), Some(peer)) = (self.config(), leader.peers.get(target)) else { return Vec::new() };
        let own = self.local.server.as_ref().map(|server| &server.purged);
        let gone = own.map_or_else(GtidSet::new, |own| peer.report.purged.subtract(own));
        if gone.is_empty() {
            return Vec::new();
        }
        let gone = Position::of(&gone, &config.cluster, &GtidSet::new());
        let lacks = |id: &&NodeId| {
            let report = leader.peers.get(*id).map(|peer| &peer.report);
            report.and_then(|report| report.position.as_ref()).is_none_or(|position| {
                position.marker < gone.marker || !position.data.contains_set(&gone.data)
            })
        };
        let others = config.members.keys().filter(|id| **id != self.id && *id != target);
        others.filter(|id| !config.is_witness(id)).filter(lacks).cloned().collect()
    }

    /// Voters that are heard and may campaign.
    pub(crate) fn fit_peers<'a>(
        &'a self,
        leader: &'a Leader,
    ) -> impl Iterator<Item = (&'a NodeId, &'a crate::leader::Peer)> {
        leader.peers.iter().filter(|(id, peer)| {
            self.config().is_some_and(|config| config.is_voter(id))
                && leader.hears(id)
                && peer.report.unfit.is_none()
        })
    }
}
