//! Following: heartbeats, errant transactions (F2), and observations of the local mysqld.

use crate::core::{Election, Out, Role, Suspect};
use crate::effect::{Delay, KnownLeader, Note};
use crate::event::{LocalView, Timer};
use crate::group::{ConfigId, GroupConfig};
use crate::ids::{NodeId, Term};
use crate::message::{LeaderInfo, Message};
use crate::record::KnownWrites;
use crate::rules::Rule;
use crate::yielding::YieldAttempts;
use xenon_gtid::{GtidSet, mariadb};

impl Election {
    #[expect(clippy::too_many_arguments, reason = "the fields of one message")]
    pub(crate) fn on_heartbeat(
        &mut self,
        from: NodeId,
        term: Term,
        round: u64,
        config: ConfigId,
        members: Option<GroupConfig>,
        info: LeaderInfo,
        rank: u8,
        out: &mut Out,
    ) {
        let lost_record = members.as_ref().is_some_and(|members| self.has_lost_its_record(members));
        if self.record.config.is_none() {
            // C4: a node that never had a config takes the one in which it is a member.
            match &members {
                // D4: adopt neither term nor config from a suspended leader. With a term but no config, this node could
                // no longer join any cluster.
                Some(members)
                    if members.members.contains_key(&self.id)
                        && term >= self.record.term
                        && !info.suspended
                        && !(lost_record && info.unconfirmed) =>
                {
                    if term > self.record.term {
                        self.adopt_term(term, &format!("{from} leads"), out);
                    }
                }
                _ => {
                    // Shows the leader that the config is unknown here.
                    let (id, report) = (ConfigId::default(), self.report());
                    return out.send(&from, Message::HeartbeatReply { term, round, config: id, report });
                }
            }
        }
        if term < self.record.term {
            let config = self.config().map(|config| config.id).unwrap_or_default();
            let (term, report) = (self.record.term, self.report());
            return out.send(&from, Message::HeartbeatReply { term, round, config, report });
        }
        if let Role::Leader(_) = self.role {
            // This cannot happen with intact records. Step down and let a new term decide.
            out.warning(format!("two leaders in one term: {from} leads in term {term}, too"));
            self.step_down("another node leads in the same term", out);
            return;
        }
        if info.suspended {
            // D4: a suspended leader only probes whether its term is current. If that delayed elections, a leader that
            // can send but not receive would block them indefinitely.
            if self.awaits_site_confirmation() {
                // G5: an answer would let it resume.
                return;
            }
            let mine = self.config().map(|config| config.id).unwrap_or_default();
            let report = self.report();
            return out.send(&from, Message::HeartbeatReply { term, round, config: mine, report });
        }
        if let Role::Candidate(_) = self.role {
            // A live leader also cancels a pre-vote.
            self.role = Role::Follower;
        }
        if let Some(members) = members {
            self.take_config(members, out);
        }
        if lost_record {
            self.on_record_restored(&from, out);
        }
        let new_leader = self.leader.as_ref().is_none_or(|leader| leader.id != from);
        if new_leader || !self.leader_fresh {
            out.note(Note::Following { leader: from.clone(), term });
        }
        if new_leader && self.frozen_in != term {
            // F2: the new leader may lack transactions that arrived here since the last observation.
            self.observe_first = true;
        }
        self.just_started = false;
        self.site_confirmations = None;
        self.chosen_by_operator = false;
        // T4: with an open leader, only the config decides whether the cluster is paused.
        self.resumed_here &= !info.open;
        if info.open {
            self.yield_attempts = YieldAttempts::default();
        }
        if let Some(target) = info.target {
            self.note_target(target);
        }
        self.leader = Some(KnownLeader { id: from.clone(), info });
        self.leader_fresh = true;
        self.deferred_pre_votes.clear();
        self.rank = rank;
        self.compare_with_leader(out);
        self.recover_from_possible_loss(out);
        self.fetch_from_backlog(out);
        out.arm(Timer::LeaderFresh, Delay::ElectionBase);
        out.arm(Timer::Election, Delay::Election { rank });
        let mine = self.config().map(|config| config.id).unwrap_or_default();
        let _ = config;
        let report = self.report();
        out.send(&from, Message::HeartbeatReply { term, round, config: mine, report });
    }

    /// C2: adopts a config if it is newer than the current one.
    pub(crate) fn take_config(&mut self, members: GroupConfig, out: &mut Out) {
        let newer = self.config().is_none_or(|mine| members.id > mine.id);
        if !newer && self.rules.keep(Rule::NewerConfigsOnly) {
            return;
        }
        self.adopt_config(members, out);
    }

    pub(crate) fn adopt_config(&mut self, members: GroupConfig, out: &mut Out) {
        if members.id.term > self.record.term {
            // Only a leader of that term can have made it: this node's own term is over.
            self.adopt_term(members.id.term, &format!("config {} exists", members.id), out);
        }
        let asked = match &self.role {
            // Only the leader creates configs in its term, so it already has the newest.
            Role::Leader(_) => {
                return out.warning(format!(
                    "config {} ignored: it has this leader's term, but another node created it",
                    members.id
                ));
            }
            // Votes were asked for under the old config, and must not be counted under the new one (C1).
            Role::Candidate(candidate) => Some(candidate.nominated),
            Role::Follower => None,
        };
        if asked.is_some() {
            self.role = Role::Follower;
        }
        out.note(Note::Config {
            what: format!("config {} with {} members adopted", members.id, members.members.len()),
        });
        if members.lost_members().any(|id| *id == self.id) {
            out.warning(
                "this node was given up as lost for good: it is no longer a member. Its data is unchanged",
            );
        }
        let is_forced = self.config().is_some_and(|mine| members.forced_in() > mine.forced_in());
        let previous = self.record.config.replace(members);
        self.dirty = true;
        if let Some(previous) = previous {
            self.expect_repaired_data(&previous, out);
            self.expect_decided_data(&previous, out);
        }
        if is_forced {
            self.site_confirmations = None;
            self.require_unanimous_vote();
        }
        // Retry with the new config, without waiting for another election timeout.
        match asked {
            Some(true) => self.campaign("its config was older than a voter's".to_owned(), true, out),
            Some(false) => out.arm(Timer::Election, Delay::Now),
            None => {}
        }
    }

    /// F2: detects errant transactions. The leader's own transactions and harmless ones are excluded.
    pub(crate) fn compare_with_leader(&mut self, out: &mut Out) {
        self.detect_skipped_own_writes(out);
        let (Some(config), Some(leader), Some(server)) =
            (self.config(), &self.leader, self.local.server.as_ref())
        else {
            return;
        };
        if leader.info.observation == 0 {
            return;
        }
        let known_writes = server.waits_for_one.then(|| KnownWrites {
            term: self.record.term,
            server_uuid: server.server_uuid,
            gtids: leader.info.received.only_uuid(&server.server_uuid),
        });
        let mut extra = server.received.subtract(&leader.info.received).without_uuid(&config.cluster);
        if let Some(own) = &leader.info.server_uuid {
            // A follower may hold what its leader has written and not yet marked executed.
            extra = extra.without_uuid(own);
        }
        for target in self.record.targets.iter().filter(|_| self.rules.keep(Rule::TargetsAreNotErrant)) {
            // T1: this leader's heartbeat may be older than what this node has acknowledged to the next one.
            let later =
                extra.only_uuid(target).subtract(&leader.info.of_targets).subtract(&self.record.errant);
            extra = extra.subtract(&later);
        }
        // The leader commits empty transactions with these GTIDs as soon as it is open.
        extra = extra.subtract(&self.local.harmless);
        let (observation, is_open) = (leader.info.observation, leader.info.open);
        // An earlier save would delay the failover.
        if is_open && self.record.known_writes != known_writes {
            self.record.known_writes.clone_from(&known_writes);
            self.dirty = true;
        }
        self.known_writes = known_writes;
        self.confirm_errant(extra.clone(), observation, is_open, out);
        self.note_checked_marker(&extra);
    }

    /// F2: decides which of the transactions that the leader lacked in its observation are errant.
    fn confirm_errant(&mut self, extra: GtidSet, observation: u64, is_open: bool, out: &mut Out) {
        if extra.is_empty() {
            self.suspect = None;
            return self.set_errant(GtidSet::new(), out);
        }
        let known_already = self.record.errant.contains_set(&extra);
        match &mut self.suspect {
            _ if known_already => self.set_errant(extra, out),
            // A leader that is not open yet stopped its receiver before the election, so nothing is in transit.
            _ if !is_open => {
                self.suspect = None;
                self.set_errant(extra, out);
            }
            // Transactions that the leader still lacks two observations later are not in transit.
            Some(suspect) if observation >= suspect.leader_observation + 2 => {
                let confirmed = suspect.set.intersect(&extra);
                self.suspect = None;
                if !confirmed.is_empty() {
                    self.set_errant(confirmed, out);
                }
            }
            // T3: a lower number would mean that the leader's agent restarted and reset its counter.
            Some(suspect) if observation >= suspect.leader_observation => {
                suspect.set = suspect.set.intersect(&extra);
            }
            _ => self.suspect = Some(Suspect { set: extra, leader_observation: observation }),
        }
        if self.suspect.as_ref().is_some_and(|suspect| suspect.set.is_empty()) {
            self.suspect = None;
        }
    }

    /// F2, MariaDB: judges the writes on a replica that hears no leader, and returns whether any were newly errant. By I2, no
    /// client was promised what the last leader lacked.
    pub(crate) fn declare_own_writes_errant(&mut self, out: &mut Out) -> bool {
        let (Some(known), Some(server)) = (&self.known_writes, &self.local.server) else { return false };
        if self.leader_fresh || known.server_uuid != server.server_uuid {
            return false;
        }
        // Such a write stops the applier, and the node could then neither lead nor vote for another.
        let is_stuck = server.cannot_apply && self.role == Role::Follower;
        // A later marker passes the write instead. If this node led, its replicas would resume behind it.
        let marker = self.config().and_then(|config| server.received.last_number(&config.cluster));
        let is_passed = marker > Some(known.term);
        if !is_stuck && !is_passed {
            return false;
        }
        let own = server
            .received
            .only_uuid(&server.server_uuid)
            .subtract(&known.gtids)
            .subtract(&self.local.harmless);
        // In the terms between, this node may have been the primary.
        let is_of_replica = |written_in: Term| written_in <= known.term || written_in > self.record.term;
        if !mariadb::last_term(&own).is_some_and(is_of_replica) || self.record.errant.contains_set(&own) {
            return false;
        }
        self.set_errant(self.record.errant.union(&own), out);
        true
    }

    pub(crate) fn set_errant(&mut self, errant: GtidSet, out: &mut Out) {
        if self.record.errant == errant {
            return;
        }
        out.note(Note::Errant { errant: errant.clone() });
        self.record.errant = errant;
        self.dirty = true;
    }

    pub(crate) fn on_observed(&mut self, view: LocalView, out: &mut Out) {
        self.detect_loss(&view, out);
        if let Some(server) = &view.server {
            // An observation that did not show the server says nothing about what it has (F2, S3).
            self.observations += 1;
            self.update_ack_cutoff(server);
        }
        let was_unfit = self.unfit_server().is_some();
        self.local = view;
        if self.record.errant.intersects(&self.local.harmless) {
            // This must also work without a leader, or no node might be eligible.
            self.set_errant(self.record.errant.subtract(&self.local.harmless), out);
        }
        if !matches!(self.role, Role::Leader(_)) {
            self.observe_first = false;
        }
        self.watch_undecided_xa(out);
        self.withdraw_after_loss(out);
        if let Role::Leader(_) = self.role {
            return self.on_observed_as_leader(out);
        }
        self.declare_own_writes_errant(out);
        if self.leader.is_some() {
            self.compare_with_leader(out);
            self.recover_from_possible_loss(out);
        }
        if was_unfit {
            self.hasten_election(out);
        }
    }
}
