//! The leader's side: heartbeats, the lease (L1), succession (V8), and stepping down when mysqld fails (L6).

use crate::candidate::OldPrimary;
use crate::core::{Election, Out, Role};
use crate::effect::{Delay, Note};
use crate::event::Timer;
use crate::group::{ConfigId, GroupConfig};
use crate::handover::{HandOver, SMALL_BACKLOG_MAX};
use crate::ids::{NodeId, Term};
use crate::message::{LeaderInfo, Message, Report};
use crate::position::{Led, Position};
use crate::reserves::Checkpoints;
use crate::rules::Rule;
use crate::semi_sync::StrictWait;
use crate::yielding::{Backlog, YieldAttempts};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use xenon_gtid::GtidSet;

/// A leader's volatile state. Resuming after a restart (T3) must work without any of it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Leader {
    /// Heartbeats sent in this term.
    pub(crate) round: u64,
    /// The newest round that a majority has answered.
    pub(crate) majority_round: u64,
    /// T3: leadership is being resumed. mysqld is left alone until a majority has answered.
    pub(crate) resuming: bool,
    /// D4: the reason for not serving, while the lease is lost but no newer term is known.
    pub(crate) suspended: Option<String>,
    /// The promotion is complete.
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
    /// L4: the transactions that former voters had when they stopped acknowledging.
    pub(crate) non_voter_acks: Option<NonVoterAcks>,
    /// C1: whether a majority of this config has everything acknowledged under earlier ones.
    pub(crate) carried_over: CarriedOver,
    /// Voters queued for removal, one at a time (C1).
    pub(crate) to_leave: BTreeSet<NodeId>,
    pub(crate) handover: Option<HandOver>,
    /// T1: elected with its receiver running, with the vote of the node that it replicates from.
    pub(crate) handed_over: bool,
    /// T1: enough voters already acknowledge to this node, so it opens before writing its marker.
    pub(crate) opens_at_once: bool,
    /// C5: the reason why commits need no acknowledgement; `None` while they need one.
    pub(crate) async_reason: Option<String>,
    /// C5: the DEGRADED reason last reported to operators.
    pub(crate) degraded: Option<String>,
    /// C5: commits wait strictly in preparation for a third voter.
    pub(crate) strict_wait: Option<StrictWait>,
    /// C5: strict waiting is not retried before this observation.
    pub(crate) strict_wait_not_before: u64,
    /// V8: no handover to a preferred node is tried before this observation.
    pub(crate) prefer_after_observation: u64,
    /// G6: the voter from which standby members replicate.
    pub(crate) relay: Option<NodeId>,
}

/// C1: tracks whether a majority of this config holds everything acknowledged under the previous one. Overlapping
/// majorities are not enough: two changes in a row could move the majority to nodes that lack those transactions.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum CarriedOver {
    /// A majority has reported those transactions.
    Yes,
    /// The config has just changed. The next observation supplies the position to wait for.
    AfterObservation,
    /// A majority must reach this position.
    When(Position),
}

/// An upper bound on the transactions that non-voters have acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct NonVoterAcks {
    /// The leader's observation in which they had stopped acknowledging.
    pub(crate) observation: u64,
    /// The data of those nodes that answer.
    pub(crate) data: GtidSet,
    /// The part of it that is errant or harmless.
    pub(crate) unreplicated: GtidSet,
    /// One of those nodes does not answer.
    pub(crate) silent: bool,
    /// The commits in progress two observations later, if known. A silent node can have acknowledged no later one.
    pub(crate) under_way: Option<Position>,
}

/// The leader's view of another member.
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
            non_voter_acks: None,
            // L2: a replica that acknowledges the marker has all earlier transactions. A restart (T3) loses that proof.
            carried_over: if resuming { CarriedOver::AfterObservation } else { CarriedOver::Yes },
            to_leave: BTreeSet::new(),
            handover: None,
            handed_over: false,
            opens_at_once: false,
            async_reason: None,
            degraded: None,
            strict_wait: None,
            strict_wait_not_before: 0,
            prefer_after_observation: 0,
            relay: None,
        }
    }

    /// Returns whether a member has answered one of the last three rounds.
    pub(crate) fn hears(&self, id: &NodeId) -> bool {
        self.peers.get(id).is_some_and(|peer| peer.round > 0 && peer.round + 3 > self.round)
    }
}

impl Election {
    pub(crate) fn become_leader(&mut self, position: Position, old: Option<OldPrimary>, out: &mut Out) {
        let term = self.record.term;
        out.note(Note::Leading { term, resumed: false });
        // S3: the winner has every acknowledged transaction (I2), or every surviving one (C6).
        self.clear_possible_loss("it was elected, so no other voter has more recent data", out);
        self.adopt_errant_transactions();
        out.disarm(Timer::HandOver);
        let mut leader = Leader { handed_over: old.is_some(), ..Leader::new(position.data.clone(), false) };
        if old.is_some_and(|old| old.served) {
            // C1: the leader opens without a marker, so heartbeat replies must show that a majority has its history.
            (leader.opens_at_once, leader.carried_over) = (true, CarriedOver::When(position));
        }
        if let Some(config) = self.config()
            && config.extra_voter.is_some()
        {
            // C10: the extra voter may be this node, or may not know yet that it must not acknowledge the marker.
            leader.previous_acknowledgements = Some(config.acknowledgements());
            leader.carried_over = CarriedOver::AfterObservation;
        }
        self.lead(leader, out);
    }

    /// T3: resumes leadership in the same term, without touching mysqld until a majority answers.
    pub(crate) fn resume_leading(&mut self, out: &mut Out) {
        let received = self.local.server.as_ref().map(|server| server.received.clone()).unwrap_or_default();
        let mut leader = Leader::new(received, true);
        leader.resuming = self.rules.keep(Rule::MajorityToResume);
        if let Some(config) = self.config() {
            // L4: a node that has just lost its vote may still acknowledge, so W is not lowered before that is
            // seen to have stopped.
            let before = config.acknowledgements_before_demotion();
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
        self.site_confirmations = None;
        self.deferred_pre_votes.clear();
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
        if self.is_in_every_majority() || !self.rules.keep(Rule::MajorityToResume) {
            // C5: no other leader can have been elected without this node, so no confirmation is needed.
            self.confirm_leadership(out);
        }
    }

    /// T3, D4: resumes serving, because this term is still the newest.
    fn confirm_leadership(&mut self, out: &mut Out) {
        let term = self.record.term;
        let Role::Leader(leader) = &mut self.role else { return };
        let suspended = leader.suspended.take().is_some();
        if std::mem::take(&mut leader.resuming) || suspended {
            out.note(Note::Leading { term, resumed: true });
        }
        if suspended {
            // Only a heartbeat that is no probe keeps the followers from campaigning.
            self.send_heartbeats(out);
        }
    }

    pub(crate) fn on_heartbeat_timer(&mut self, out: &mut Out) {
        if let (Role::Leader(_), Some(config)) = (&self.role, self.config())
            && config.id.term != self.record.term
        {
            self.save_config(config.clone());
        }
        self.begin_round(Delay::Heartbeat, out);
    }

    /// C2: stamps this leader's term on a config, and makes it the current one.
    pub(crate) fn save_config(&mut self, mut config: GroupConfig) {
        config.id.term = self.record.term;
        self.record_term_start(&mut config);
        self.record.config = Some(config);
        self.dirty = true;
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
        self.choose_relay();
        self.watch_partner(out);
        self.watch_target(out);
        self.advance_handover(out);
        self.send_heartbeats(out);
        self.advance_config(out);
        self.repeat_timeout_now(out);
        if let Role::Leader(leader) = &self.role {
            self.notify_lost_members(leader, out);
        }
        out.arm(Timer::Heartbeat, next);
        // A cluster of one has its majority without any answer.
        self.count_round(out);
        if matches!(&self.role, Role::Leader(leader) if leader.round == 1 && leader.majority_round == 0) {
            out.arm(Timer::Lease, Delay::LeaseFrom { round: 1 });
        }
    }

    /// Sends the current round to all members. Also called between rounds when something has changed.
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
            let voters = self.voters_to_check(leader, id);
            let mut info =
                LeaderInfo { applying, hands_over_here, target, of_targets, voters, ..info.clone() };
            let source =
                if leader.replicates_from_target(id) { below } else { self.relay_for(leader, config, id) };
            if let Some((host, port)) = source {
                // T1, G6: the member replicates from another server, but this node remains its leader.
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

    /// Describes the local server for heartbeats, using the last observed GTID set while it does not answer. The set
    /// from the election would make all later writes errant (F2), and no other node could lead.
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
            unconfirmed: self.is_unconfirmed(leader),
            reserves: self.reserves(leader),
            hands_over_here: false,
            primary: None,
            applying: None,
            voters: BTreeMap::new(),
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
        let before = self.current_reserves();
        let Role::Leader(leader) = &mut self.role else { return };
        let peer = leader.peers.entry(from).or_default();
        if round < peer.round {
            return;
        }
        *peer = Peer { round, config, report, rounds_without_server: peer.rounds_without_server };
        if self.current_reserves() > before {
            // Call on the reserves at once: the marker waits for them, and clients wait for the marker.
            self.send_heartbeats(out);
        }
        self.count_round(out);
        self.watch_partner(out);
        self.advance_config(out);
        self.advance_handover(out);
        self.yield_if_possible(out);
    }

    /// L1: the lease counts from the sending of the newest round that a majority has answered.
    fn count_round(&mut self, out: &mut Out) {
        let (Some(config), Role::Leader(leader)) = (&self.record.config, &mut self.role) else { return };
        let counts = |peer: &&Peer| peer.has_record() || !self.rules.keep(Rule::LeaseNeedsRecords);
        let mut rounds: Vec<u64> = config
            .voters()
            .map(|id| {
                if *id == self.id {
                    leader.round
                } else {
                    leader.peers.get(id).filter(counts).map_or(0, |peer| peer.round)
                }
            })
            .collect();
        rounds.sort_unstable_by_key(|round| Reverse(*round));
        let Some(round) = rounds.get(config.majority() - 1).copied() else { return };
        if round <= leader.majority_round {
            return;
        }
        leader.majority_round = round;
        if config.majority() == 1 {
            // The leader's own vote is a majority, so its lease cannot expire.
            out.disarm(Timer::Lease);
        } else {
            out.arm(Timer::Lease, Delay::LeaseFrom { round });
        }
        self.confirm_leadership(out);
    }

    /// L1: arms the lease for a third voter. With fewer voters, the timer may be off or have expired without effect (C5).
    pub(crate) fn start_lease(&self, out: &mut Out) {
        if let Role::Leader(leader) = &self.role {
            out.arm(Timer::Lease, Delay::LeaseFrom { round: leader.majority_round.max(1) });
        }
    }

    /// L1: no majority has answered within the lease.
    pub(crate) fn on_lease_expired(&mut self, out: &mut Out) {
        let (paused, alone, term) = (self.pause_has_settled(), self.is_in_every_majority(), self.record.term);
        let Role::Leader(leader) = &mut self.role else { return };
        // No other leader can be elected during a pause (T4), or if every majority includes this node (C5).
        if paused || alone || leader.suspended.is_some() {
            return;
        }
        if leader.resuming || !leader.open {
            // Suspending gains nothing if the server has not been confirmed open since the agent started.
            return self.step_down("no majority heard within the lease", out);
        }
        let why = "no majority heard within the lease".to_owned();
        leader.suspended = Some(why.clone());
        out.note(Note::Suspended { term, why });
        self.undo_handover("this node lost its lease", out);
        if !self.rules.keep(Rule::MajorityToResume) {
            self.confirm_leadership(out);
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
            // T1: do not stamp the config yet. Every member would save it, competing with the first commits for the
            // disk.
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
        self.observe_strict_wait();
        self.watch_partner(out);
        self.advance_config(out);
        self.hand_over_to_preferred(out);
    }

    /// L6: names a successor (T2) and steps down, without waiting for the lease to expire.
    pub(crate) fn on_cannot_serve(&mut self, term: Term, reason: String, out: &mut Out) {
        // T4: a paused leader keeps its role, and its mysqld is restarted.
        if term == self.record.term && !self.pause_has_settled() {
            self.resign(&reason, out);
        }
    }

    pub(crate) fn resign(&mut self, reason: &str, out: &mut Out) {
        let Role::Leader(leader) = &self.role else { return };
        let term = self.record.term;
        let successor = self.most_recent(leader);
        match &successor {
            Some(id) => {
                out.send(id, Message::TimeoutNow { term, after: None });
                let what = format!("{reason}: {id} is told to campaign");
                out.note(Note::HandOver { what, aborted: false });
            }
            None => out.warning(format!("{reason}, and no other member may lead")),
        }
        self.step_down(reason, out);
    }

    /// Selects the successor of a failed leader: the most recent voter, with ties broken by V8.
    pub(crate) fn most_recent(&self, leader: &Leader) -> Option<NodeId> {
        let config = self.config()?;
        // Under load, reported positions differ mostly by the age of the reports, so a much smaller backlog counts first.
        // If that node does lack a transaction, the vote shows it and the more recent node campaigns (V7).
        let receiving = self.fit_peers(leader).filter(|(_, peer)| peer.report.receives_from.is_some());
        let least = receiving.map(|(_, peer)| peer.report.unapplied).min().unwrap_or(u64::MAX);
        self.fit_peers(leader)
            .max_by_key(|(id, peer)| {
                let position = peer.report.position.as_ref();
                let is_ready = peer.report.unapplied <= least.saturating_add(SMALL_BACKLOG_MAX);
                let has = position.map(|position| (position.marker, is_ready, position.common().count()));
                (!self.fails_logins(id), has, Reverse(self.place(leader, config, id, &peer.report)))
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

    /// V8: returns the sort key among equally recent nodes. The smallest is preferred.
    pub(crate) fn place(
        &self,
        leader: &Leader,
        config: &GroupConfig,
        id: &NodeId,
        report: &Report,
    ) -> impl Ord + use<> {
        (
            self.fails_logins(id),
            config.is_remote(id),
            config.is_extra_voter(id),
            // Servers that are too old to replicate from the node cannot acknowledge its commits.
            self.too_old_for(leader, id).len(),
            // A recent failure overrides priority, or leadership would flap.
            report.failures > 0,
            Reverse(config.priority(id)),
            report.unapplied > SMALL_BACKLOG_MAX,
            self.left_behind(leader, id).len(),
            report.unapplied,
            id.clone(),
        )
    }

    /// V8: returns the members that would need a rebuild under `target`, because it has purged transactions that they
    /// lack. A member with an unknown position is assumed to have only what this leader has purged (W6).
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
